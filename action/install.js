// Finds dlock, or builds it from the source around this action.
'use strict';

const { spawn } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const path = require('node:path');
const { say } = require('./runner');

function isProgram(file) {
  try {
    fs.accessSync(file, fs.constants.X_OK);
    return fs.statSync(file).isFile();
  } catch {
    return false;
  }
}

const inPath = (name) => (process.env.PATH ?? '').split(':').map((dir) => path.resolve(dir, name)).find(isProgram);

// Returns the newest Go of the runner's tool cache. Jobs on macOS and in containers have no other.
function cachedGo() {
  const cache = path.join(process.env.RUNNER_TOOL_CACHE ?? '/nonexistent', 'go');
  const versions = fs.existsSync(cache) ? fs.readdirSync(cache) : [];
  versions.sort((a, b) => b.localeCompare(a, 'en', { numeric: true }));
  return versions.map((version) => path.join(cache, version, process.arch, 'bin/go')).find(isProgram);
}

// Go fetches the version that go.mod asks for, for this build alone. The job's own settings for Go do not apply.
const goSettings = {
  GOTOOLCHAIN: 'auto', CGO_ENABLED: '0', GOWORK: 'off', GO111MODULE: 'on',
  GOOS: '', GOARCH: '', GOROOT: '', GOEXPERIMENT: '',
  GOFLAGS: '-modcacherw', // a later setup-go cannot restore its cache into read-only directories
};

// Returns the path of dlock. A new build lies outside the workspace, which a checkout cleans, and joins PATH.
async function findDlock(signal) {
  const installed = inPath('dlock');
  if (installed) return installed;

  const go = cachedGo() ?? inPath('go');
  if (!go) throw new Error('dlock was not found in PATH, and neither was Go to build it. Install one in an earlier step.');
  const dir = fs.mkdtempSync(path.join(process.env.RUNNER_TEMP, 'dlock-bin-'));
  const program = path.join(dir, 'dlock');
  fs.chmodSync(dir, 0o755); // for steps with sudo -u
  say('Building dlock, since it is not in PATH.');
  const build = spawn(go, ['build', '-trimpath', '-buildvcs=false', '-o', program, '.'], {
    cwd: path.join(__dirname, '..'),
    env: { ...process.env, ...goSettings },
    stdio: ['ignore', 'inherit', 'inherit'],
    signal,
  });
  const [code] = await once(build, 'exit');
  if (code !== 0) throw new Error('dlock could not be built. That needs Go 1.21 or later, and access to its modules.');
  fs.appendFileSync(process.env.GITHUB_PATH, `${dir}\n`);
  return program;
}

module.exports = { findDlock };
