// Watches Runner.Worker, the process that GitHub's runner starts for each job. If it is killed, no post step runs.
'use strict';

const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const path = require('node:path');

// See proc_pid_stat(5).
function readProc(pid) {
  const [, name, rest] = fs.readFileSync(`/proc/${pid}/stat`, 'utf8').match(/\((.*)\) (.*)/s);
  const fields = rest.split(' ');
  return { name, zombie: fields[0] === 'Z', parent: Number(fields[1]), start: fields[19] };
}

function askPs(pid) {
  const [, parent, program] = execFileSync('ps', ['-o', 'ppid=', '-o', 'comm=', '-p', `${pid}`], { encoding: 'utf8' }).match(/(\d+) +(.*)/);
  return { name: path.basename(program), parent: Number(parent) };
}

// Returns the worker among the ancestors of this process, or null, as in a container.
function findWorker() {
  const describe = process.platform === 'linux' ? readProc : askPs;
  try {
    for (let pid = process.ppid; pid > 0; ) {
      const { name, parent, start } = describe(pid);
      if (name === 'Runner.Worker') return { pid, start };
      pid = parent;
    }
  } catch {
    // An ancestor is hidden.
  }
  return null;
}

// Returns true only with proof, since a job that still runs must keep its lock.
function hasEnded({ pid, start }) {
  try {
    process.kill(pid, 0);
    if (!start) return false;
    const now = readProc(pid);
    return now.zombie || now.start !== start;
  } catch (error) {
    return error.code === 'ESRCH';
  }
}

module.exports = { findWorker, hasEnded };
