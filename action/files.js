// The files in the private directory of one use of the action. dlock knows the first two, see engine/cijob.
'use strict';

module.exports = {
  settings: 'settings.json', // the variables with which the lock was taken
  released: 'released', // dlock creates it when this job has released the lock
  log: 'log', // the messages of the keeper after the wait
  socket: 'keeper.sock', // always used as a relative path, since a socket's path has at most 103 bytes
};
