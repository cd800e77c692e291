// Connects dlock to the runner of GitHub Actions, through the runner's variables and files.
'use strict';

const { spawn } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');

const input = (name) => (process.env[`INPUT_${name.toUpperCase()}`] ?? '').trim();

// Appends values without line breaks to the file that a variable such as GITHUB_OUTPUT names.
function save(variable, values) {
  const lines = Object.entries(values).map(([key, value]) => `${key}=${value}\n`);
  fs.appendFileSync(process.env[variable], lines.join(''));
}

// The URL goes into a variable, since other users can read arguments.
function start(args, options) {
  const env = { ...process.env };
  if (input('backend')) env.DLOCK_BACKEND = input('backend');
  return spawn('dlock', args, { env, ...options });
}

// Runs dlock, and returns its exit code and output. The runner signals only this process when it cancels a step.
async function dlock(args) {
  // The handlers come first, or a signal would end this process and leave dlock waiting.
  // Node calls them from its event loop, so child is set by then.
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => child.kill('SIGTERM'));
  const child = start(args, { stdio: ['ignore', 'pipe', 'inherit'] });
  let stdout = '';
  child.stdout.on('data', (data) => (stdout += data));
  const [code] = await once(child, 'close');
  return { code: code ?? 1, stdout };
}

function fail(message, code = 1) {
  console.log(`::error::${message.replace(/[%\r\n]/g, encodeURIComponent)}`);
  process.exitCode = code;
}

function step(work) {
  work().catch((error) => {
    const missing = error.code === 'ENOENT' && error.path === 'dlock';
    fail(missing ? 'dlock was not found in PATH. Install it in an earlier step.' : error.message);
  });
}

module.exports = { input, save, start, dlock, fail, step };
