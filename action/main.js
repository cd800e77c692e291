// Takes the lock, and starts a process that renews it until the post step.
'use strict';

const { once } = require('node:events');
const fs = require('node:fs');
const path = require('node:path');
const { input, save, start, dlock, fail, step } = require('./runner');

// The renewals end when their log is removed: by the post step, or when the runner empties its temporary directory.
const idle = 'echo started; while [ -e "$0" ]; do sleep 1; done';

async function startRenewals(name, token, log) {
  const child = start(['run', `--token=${token}`, '--', name, '--', '/bin/sh', '-c', idle, log], {
    detached: true,
    stdio: ['ignore', 'pipe', fs.openSync(log, 'wx', 0o600)],
  });
  const started = await Promise.race([
    once(child.stdout, 'data').then(() => true),
    once(child, 'exit').then(() => false),
  ]);
  child.stdout.destroy();
  child.unref();
  if (!started) throw new Error(`The lock ${name} cannot be renewed: ${fs.readFileSync(log, 'utf8')}`);
}

step(async () => {
  const name = input('name');
  const flags = ['wait', 'ttl', 'shared', 'slots', 'reason'].filter(input).map((flag) => `--${flag}=${input(flag)}`);
  const { code, stdout } = await dlock(['acquire', '--json', ...flags, '--', name]);
  if (code !== 0) return fail(`The lock ${name} was not acquired.`, code);

  const { token } = JSON.parse(stdout);
  const [, fence] = stdout.match(/"fence":\s*(\d+)/); // a JavaScript number has only 53 bits
  const log = path.join(process.env.RUNNER_TEMP, `dlock-${token}.log`);
  save('GITHUB_STATE', { name, token, log });
  await startRenewals(name, token, log);
  save('GITHUB_OUTPUT', { token, fence });
  console.log(`This job holds the lock ${name}.`);
});
