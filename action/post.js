// Asks the keeper to end its wait or to release the lock, and fails the job if the lock was lost.
'use strict';

const { spawnSync } = require('node:child_process');
const fs = require('node:fs');
const net = require('node:net');
const path = require('node:path');
const { text } = require('node:stream/consumers');
const files = require('./files');
const { say, fail, step } = require('./runner');

const { STATE_dir: dir, STATE_dlock: dlock, STATE_name: name, STATE_token: token } = process.env;
const exitLost = 76;

// Returns the exit code of the release, or undefined if the keeper is gone.
async function askKeeper() {
  const workspace = process.cwd();
  try {
    process.chdir(dir);
    const answer = await text(net.connect(files.socket));
    return answer ? Number(answer) : undefined;
  } catch {
    return undefined;
  } finally {
    process.chdir(workspace);
  }
}

// Takes the place of a keeper that was killed. dlock finds the settings of the lock through DLOCK_JOB_LOCKS.
const releaseHere = () => spawnSync(dlock, ['release', '--', name, token], { stdio: 'inherit' }).status ?? 1;

function report(code) {
  const log = path.join(dir, files.log);
  if (fs.existsSync(log)) process.stderr.write(fs.readFileSync(log));
  if (code === exitLost) {
    fail(`The lock ${name} was lost. Steps without "dlock run --token" may have run beside another job.`, code);
  } else if (code !== 0) {
    fail(`The lock ${name} was not released, and may have been lost. Otherwise it stays until it expires.`, code);
  } else {
    say(`Released the lock ${name}.`);
  }
}

step(async () => {
  if (!dir) return;
  const releasedEarly = fs.existsSync(path.join(dir, files.released));
  const code = await askKeeper();
  if (token && releasedEarly) {
    say(`An earlier step has released the lock ${name}.`);
  } else if (token) {
    report(code ?? releaseHere());
  }
  fs.rmSync(dir, { recursive: true, force: true });
});
