// Releases the lock, and fails the job if it was lost.
'use strict';

const fs = require('node:fs');
const { dlock, fail, step } = require('./runner');

const exitLost = 76;

step(async () => {
  const { STATE_name: name, STATE_token: token, STATE_log: log } = process.env;
  if (!token) return; // the lock was not acquired

  if (fs.existsSync(log)) process.stderr.write(fs.readFileSync(log));
  fs.rmSync(log, { force: true });
  const { code } = await dlock(['release', '--', name, token]);
  if (code === exitLost) {
    fail(`The lock ${name} was lost. Steps without "dlock run --token" may have run beside another job.`, code);
  } else if (code !== 0) {
    fail(`The lock ${name} was not released, and may have been lost. It expires after its TTL.`, code);
  } else {
    console.log(`Released the lock ${name}.`);
  }
});
