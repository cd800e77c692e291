// Runs the action as the runner of GitHub Actions does. It needs dlock in PATH, and an empty lock service in
// DLOCK_BACKEND. TestAction in testscripts provides both.
'use strict';

const assert = require('node:assert/strict');
const { execFileSync, spawn } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const { describe, it } = require('node:test');
const { setTimeout: sleep } = require('node:timers/promises');

assert.ok(process.env.DLOCK_BACKEND, 'set DLOCK_BACKEND');

const metadata = fs.readFileSync(path.join(__dirname, '../action.yml'), 'utf8');
const script = (key) => path.join(__dirname, '..', metadata.match(`\n  ${key}: (.*)`)[1]);
const inspect = (name) => JSON.parse(execFileSync('dlock', ['inspect', '--json', '--', name])).locks[0];
const lines = (file) => (fs.existsSync(file) ? fs.readFileSync(file, 'utf8').split('\n').slice(0, -1) : []);
const values = (file) => Object.fromEntries(lines(file).map((line) => line.match(/(.*?)=(.*)/).slice(1)));
const prefixed = (prefix, object) => Object.fromEntries(Object.entries(object).map(([k, v]) => [prefix + k, v]));

const patience = 60_000; // ms

// The tests mostly wait, and each has its own lock.
const tests = [];
const test = (name, work) => tests.push([name, work]);

async function until(condition) {
  for (const began = performance.now(); !condition(); await sleep(50)) {
    assert.ok(performance.now() - began < patience, `still false: ${condition}`);
  }
}

// A job with one use of the action. Each of its steps is a process with the fields log and code.
class Job {
  constructor(t, inputs, env = {}) {
    this.t = t;
    this.dir = fs.mkdtempSync(path.join(os.tmpdir(), 'dlock-job-'));
    this.files = Object.fromEntries(['OUTPUT', 'STATE', 'ENV', 'PATH'].map((name) => [`GITHUB_${name}`, `${this.dir}/${name}`]));
    this.env = { ...process.env, CI: 'true', GITHUB_ACTIONS: 'true', RUNNER_TEMP: this.dir, ...this.files, ...env };
    this.inputs = prefixed('INPUT_', { TTL: '2m', WAIT: '', ...inputs });
    t.after(() => fs.rmSync(this.dir, { recursive: true, force: true }));
  }

  // Returns a further use of the action in this job.
  again(inputs) {
    return new Job(this.t, inputs, { GITHUB_ENV: this.files.GITHUB_ENV });
  }

  start(program, args, own) {
    const env = { ...this.env, ...values(this.env.GITHUB_ENV), ...own };
    env.PATH = [...lines(this.files.GITHUB_PATH), env.PATH].join(':');
    const step = spawn(program, args, { env, stdio: ['ignore', 'pipe', 'pipe'] });
    step.log = '';
    for (const stream of [step.stdout, step.stderr]) stream.on('data', (data) => (step.log += data));
    step.code = once(step, 'close').then(([code, signal]) => code ?? signal);
    this.t.after(() => step.kill());
    return step;
  }

  get outputs() {
    return values(this.files.GITHUB_OUTPUT);
  }

  main(...nodeOptions) {
    return this.start(process.execPath, [...nodeOptions, script('main')], this.inputs);
  }

  // It gets no inputs, as in a nested composite action.
  post() {
    return this.start(process.execPath, [script('post')], prefixed('STATE_', values(this.files.GITHUB_STATE)));
  }

  plain(command, env = {}) {
    return this.start('/bin/bash', ['-ec', command], { TOKEN: this.outputs.token, NAME: this.inputs.INPUT_NAME, ...env });
  }

  guarded(command) {
    return this.plain('exec dlock run --token "$TOKEN" "$NAME" -c "$COMMAND"', { COMMAND: command });
  }
}

async function waits(job) {
  const step = job.main();
  await until(() => step.log.includes('waiting'));
  return step;
}

async function ends(step, code = 0) {
  const limit = sleep(patience, 'the step or one of its processes does not end', { ref: false });
  assert.equal(await Promise.race([step.code, limit]), code, step.log);
  return step.log;
}

for (const outcome of ['succeeds', 'fails', 'is cancelled']) {
  test(`two jobs of three steps do not interleave if the first ${outcome}`, async (t) => {
    const a = new Job(t, { NAME: outcome });
    const b = new Job(t, { NAME: outcome });
    const trace = `${a.dir}/trace`;
    const note = (word) => `echo ${word} >>"${trace}"`;
    await ends(a.main());
    const waiting = b.main();
    const second = ends(waiting).then(async () => {
      await ends(b.plain(note('b1')));
      await ends(b.guarded(note('b2')));
      await ends(b.guarded(note('b3')));
      await ends(b.post());
    });
    await until(() => waiting.log.includes('waiting'));
    await ends(a.guarded(note('a1')));
    await ends(a.plain(note('a2')));
    if (outcome === 'is cancelled') {
      const step = a.guarded(`trap 'sleep 0.3; ${note('a3')}; exit 3' INT; echo running; while :; do sleep 0.1; done`);
      await until(() => step.log.includes('running'));
      step.kill('SIGINT');
      await ends(step, 3);
    } else {
      const code = outcome === 'fails' ? 3 : 0;
      await ends(a.guarded(`${note('a3')}; exit ${code}`), code);
    }
    await ends(a.post());
    await second;
    assert.deepEqual(lines(trace), ['a1', 'a2', 'a3', 'b1', 'b2', 'b3']);
    assert.ok(BigInt(b.outputs.fence) > BigInt(a.outputs.fence));
    assert.equal(inspect(outcome).state, 'free');
  });
}

test('a job that is cancelled while it waits leaves the queue, and releases nothing', async (t) => {
  const [holder, waiter] = [new Job(t, { NAME: '-x y=z' }), new Job(t, { NAME: '-x y=z' })];
  await ends(holder.main());
  const step = waiter.main();
  await until(() => step.log.includes('waiting'));
  step.kill('SIGINT');
  await ends(step, 143);
  await ends(waiter.post());
  await ends(new Job(t, { NAME: '-x y=z', WAIT: '0' }).main(), 75);
  await ends(holder.post());
  assert.equal(inspect('-x y=z').state, 'free');
});

// Runs inside a step. As on a busy machine, dlock already waits when spawn returns, and the job is cancelled then.
function cancelDuringSpawn() {
  const processes = require('node:child_process');
  const { spawn, execFileSync } = processes;
  processes.spawn = (...args) => {
    const child = spawn(...args);
    while (!/^waiter/m.test(execFileSync('dlock', ['inspect', process.env.INPUT_NAME])));
    process.kill(process.pid, 'SIGINT');
    return child;
  };
}

test('a job that is cancelled while it starts dlock leaves no waiter behind', async (t) => {
  const [holder, waiter] = [new Job(t, { NAME: 'early' }), new Job(t, { NAME: 'early', WAIT: '1m' })];
  await ends(holder.main());
  const preload = `${waiter.dir}/cancel.js`;
  fs.writeFileSync(preload, `(${cancelDuringSpawn})();`);
  await ends(waiter.main('--require', preload), 143);
  await ends(holder.post());
  assert.equal(inspect('early').state, 'free');
});

test('the lock outlasts its TTL between steps, and expires if the post step never runs', async (t) => {
  const holder = new Job(t, { NAME: 'renewed', TTL: '4s' });
  await ends(holder.main());
  assert.match(await ends(new Job(t, { NAME: 'renewed', WAIT: '5s' }).main(), 75), /::error::/);
  fs.rmSync(holder.dir, { recursive: true });
  await ends(holder.plain('dlock run --wait 1m renewed -- true'));
});

test('a lost lock stops guarded steps and fails the job', async (t) => {
  const job = new Job(t, { NAME: 'lost' });
  await ends(job.main());
  const step = job.guarded('echo running; exec sleep 60');
  await until(() => step.log.includes('running'));
  execFileSync('dlock', ['release', '--force', '--now', '--yes', 'lost']);
  await ends(step, 76);
  assert.doesNotMatch(await ends(job.guarded('echo deployed'), 76), /deployed/);
  assert.match(await ends(job.post(), 76), /::error::The lock lost was lost/);
});

test('inputs reach dlock', async (t) => {
  const inputs = { NAME: 'inputs', BACKEND: process.env.DLOCK_BACKEND, SHARED: 'false', SLOTS: '2', REASON: 'a $b' };
  const job = new Job(t, inputs, { DLOCK_BACKEND: '' });
  await ends(job.main());
  assert.match(execFileSync('dlock', ['inspect', 'inputs']).toString(), /slots 2/);
  assert.equal(inspect('inputs').holders[0].owner.reason, 'a $b');
  await ends(job.post());
});

test('mistakes fail the step', async (t) => {
  await ends(new Job(t, { NAME: '' }).main(), 64);
  await ends(new Job(t, { NAME: 'x', TTL: 'soon' }).main(), 64);
  assert.match(await ends(new Job(t, { NAME: 'x' }, { PATH: '/nonexistent', RUNNER_TOOL_CACHE: undefined }).main(), 1), /::error::dlock was not found/);
});

// In a container, the runner signals only the client of docker exec. Without one, it signals only the step's shell. The
// step's command goes on in both cases, and the post step begins.
const cancellations = {
  'in a container': { line: 'exec dlock run --token "$TOKEN"', cancel() {} },
  'in a step without exec': { line: 'dlock run --token "$TOKEN"', cancel: (step) => step.kill('SIGKILL') },
  'in a step with --reentrant': { line: 'exec dlock run --reentrant', cancel() {} },
};

for (const [where, { line, cancel }] of Object.entries(cancellations)) {
  test(`a job that is cancelled ${where} ends before the next one begins`, async (t) => {
    const [a, b] = [new Job(t, { NAME: where }), new Job(t, { NAME: where })];
    const trace = `${a.dir}/trace`;
    await ends(a.main());
    const slow = `trap 'sleep 0.5; echo stopped >>${trace}; exit' TERM; echo running; while :; do sleep 0.1; done`;
    const step = a.plain(`${line} "$NAME" -c "$COMMAND"; echo went on >>${trace}`, { COMMAND: slow });
    await until(() => step.log.includes('running'));
    const next = ends(await waits(b)).then(() => ends(b.plain(`echo next >>${trace}`)));
    cancel(step);
    await ends(a.post());
    await Promise.all([next, step.code]);
    await ends(b.post());
    assert.deepEqual(lines(trace), ['stopped', 'next']);
  });
}

for (const granted of [false, true]) {
  test(`a container job that is cancelled while it waits keeps nothing${granted ? ', even if the lock comes then' : ''}`, async (t) => {
    const name = `container ${granted}`;
    const [holder, waiter] = [new Job(t, { NAME: name }), new Job(t, { NAME: name })];
    await ends(holder.main());
    const step = await waits(waiter);
    const state = fs.readFileSync(waiter.files.GITHUB_STATE); // the runner reads it when it gives up the step
    if (granted) await Promise.all([ends(holder.post()), ends(step)]);
    fs.writeFileSync(waiter.files.GITHUB_STATE, state);
    await ends(waiter.post());
    if (!granted) await Promise.all([ends(step, 143), ends(holder.post())]);
    assert.equal(inspect(name).state, 'free');
  });
}

test('later steps and the post step need no settings, and keep their own', async (t) => {
  const job = new Job(t, { NAME: 'settings', BACKEND: process.env.DLOCK_BACKEND }, { DLOCK_BACKEND: undefined });
  await ends(job.main());
  assert.deepEqual(Object.keys(values(job.files.GITHUB_ENV)), ['DLOCK_JOB_LOCKS']);
  assert.match(await ends(job.plain('dlock run "$NAME" -- true'), 64), /this job holds/);
  fs.appendFileSync(job.files.GITHUB_ENV, `DLOCK_NAMESPACE=other\nDLOCK_BACKEND=file://${job.dir}/other\nAWS_PROFILE=deploy\n`);
  assert.equal(await ends(job.guarded('echo $DLOCK_NAMESPACE $AWS_PROFILE; dlock run -n "$NAME" -- echo other lock')), 'other deploy\nother lock\n');
  await ends(job.post());
  assert.equal(inspect('settings').state, 'free');
});

test('the release survives a checkout that removes the backend file', async (t) => {
  const job = new Job(t, { NAME: 'file' }, { DLOCK_BACKEND: undefined });
  job.env.DLOCK_BACKEND_FILE = `${job.dir}/backend`;
  fs.writeFileSync(job.env.DLOCK_BACKEND_FILE, process.env.DLOCK_BACKEND);
  await ends(job.main());
  fs.rmSync(job.env.DLOCK_BACKEND_FILE);
  await ends(job.post());
  assert.equal(inspect('file').state, 'free');
});

test('a job does not wait for itself', async (t) => {
  const job = new Job(t, { NAME: 'self' });
  const second = job.again({ NAME: 'self too' });
  await ends(job.main());
  await ends(second.main());
  for (const name of ['self', 'self too']) {
    assert.match(await ends(job.plain(`dlock run '${name}' -- true`), 64), /--reentrant/);
    await ends(job.again({ NAME: name }).main(), 64);
  }
  assert.equal(await ends(job.plain('dlock run --reentrant self -- printenv DLOCK_TOKEN')), `${job.outputs.token}\n`);
  await ends(job.plain('dlock acquire --pid $$ --reentrant self'), 64);
  await ends(job.plain(`dlock run --reentrant self -c 'dlock acquire --pid $$ --reentrant self'`));
  await ends(second.post());
  await ends(job.post());
});

test('a job with a namespace knows its lock too', async (t) => {
  const job = new Job(t, { NAME: 'spaced', BACKEND: process.env.DLOCK_BACKEND }, { DLOCK_BACKEND: undefined, DLOCK_NAMESPACE: 'team' });
  await ends(job.main());
  await ends(job.plain('dlock run spaced -- true'), 64);
  assert.equal(await ends(job.plain('dlock run --reentrant spaced -- printenv DLOCK_TOKEN')), `${job.outputs.token}\n`);
  await ends(job.post());
});

test('an early release is no loss, and leaves the next holder alone', async (t) => {
  const job = new Job(t, { NAME: 'short', BACKEND: process.env.DLOCK_BACKEND }, { DLOCK_BACKEND: undefined });
  const next = new Job(t, { NAME: 'short', WAIT: '0' });
  await ends(job.main());
  await ends(job.plain('dlock release "$NAME" "$TOKEN"'));
  await ends(next.main());
  assert.doesNotMatch(await ends(job.post()), /lost/);
  await ends(next.post());
});

test('the post step releases the lock of a keeper that was killed', async (t) => {
  const job = new Job(t, { NAME: 'killed', BACKEND: process.env.DLOCK_BACKEND }, { DLOCK_BACKEND: undefined });
  await ends(job.main());
  const { dir } = values(job.files.GITHUB_STATE);
  await ends(job.plain(`for p in /proc/[0-9]*; do if [ $p/cwd -ef ${dir} ]; then kill -9 \${p#/proc/}; echo killed; fi; done | grep -q killed`));
  await ends(job.post());
  assert.equal(inspect('killed').state, 'free');
});

test('without a lock service, there is a warning', async (t) => {
  const job = new Job(t, { NAME: '##[error]', WAIT: 'never' }, { DLOCK_BACKEND: undefined });
  const log = await ends(job.main(), 64);
  assert.match(log, /^::warning::No lock service is set/m);
  assert.doesNotMatch(log, /##\[/);
  assert.doesNotMatch(await ends(new Job(t, { NAME: 'x', WAIT: 'never' }).main(), 64), /::warning::/);
});

test('supersede and max-waiters end other waits', async (t) => {
  const [holder, older, newer] = [{}, { SUPERSEDE: 'true' }, { SUPERSEDE: 'true' }].map((more) => new Job(t, { NAME: 'queue', ...more }));
  await ends(holder.main());
  const superseded = await waits(older);
  await ends(new Job(t, { NAME: 'queue', 'MAX-WAITERS': '1' }).main(), 75);
  const newest = await waits(newer);
  await ends(superseded, 76);
  await ends(older.post());
  await ends(holder.post());
  await ends(newest);
  await ends(newer.post());
});

if (!process.env.DLOCK_BACKEND.startsWith('file:')) { // files have no outages
  test('an outage chooses the TTL', async (t) => {
    await ends(new Job(t, { NAME: 'outage', OUTAGE: '10m', TTL: '10s' }).main(), 64);
    const job = new Job(t, { NAME: 'outage', OUTAGE: '10m' });
    await ends(job.main());
    await ends(job.guarded('true'));
    assert.ok(inspect('outage').holders[0].left_seconds > 500);
    await ends(job.post());
  });

  test('an outage in a backend file chooses the TTL too', async (t) => {
    const url = process.env.DLOCK_BACKEND;
    const job = new Job(t, { NAME: 'outage-file' }, { DLOCK_BACKEND: undefined });
    job.env.DLOCK_BACKEND_FILE = `${job.dir}/backend`;
    fs.writeFileSync(job.env.DLOCK_BACKEND_FILE, `${url}${url.includes('?') ? '&' : '?'}outage=10m\n`);
    await ends(job.main());
    assert.ok(inspect('outage-file').holders[0].left_seconds > 500);
    await ends(job.post());
  });
}

const recipe = fs.readFileSync(path.join(__dirname, '../docs/ci.md'), 'utf8').match(/```yaml\n(.*?)```/s)[1];

// Starts a step with the shell of the manual's recipe.
function recipeStep(job, text) {
  fs.writeFileSync(`${job.dir}/step`, text);
  const [program, ...args] = recipe.match(/shell: (.*)/)[1].replace('{0}', `${job.dir}/step`).split(' ');
  return job.start(program, args);
}

test('the recipe of the manual stops a job without its secret', async (t) => {
  const job = new Job(t, { NAME: 'no secret' }, { [recipe.match(/(\w+): \$\{\{ secrets/)[1]]: '' });
  assert.match(await ends(job.main(), 64), /DLOCK_BACKEND/);
  await ends(recipeStep(job, 'echo rollback'), 64);
  await ends(job.post());
});

test('the recipe of the manual runs all lines of a step, and none without the lock', async (t) => {
  const name = recipe.match(/name: ([\w-]+)/)[1];
  const job = new Job(t, { NAME: name });
  await ends(job.main());
  assert.equal(await ends(recipeStep(job, 'echo one\necho "$DLOCK_FENCE"\n')), `one\n${job.outputs.fence}\n`);
  const step = recipeStep(job, 'echo running\nsleep 300\necho unlocked\n');
  await until(() => step.log.includes('running'));
  await ends(job.plain('dlock release --force --yes "$NAME"'));
  assert.doesNotMatch(await ends(step, 76), /unlocked/);
  const next = new Job(t, { NAME: name });
  await ends(next.main());
  await ends(recipeStep(job, 'echo rollback'), 75);
  await ends(next.post());
  await ends(recipeStep(job, `dlock inspect --quiet ${name}`)); // it takes the free lock again
  await ends(job.post(), 76);
});

// The stand-in for Go copies dlock. TestActionBuildsDlock uses the real one.
test('without dlock in PATH, it is built with the newest Go of the runner, outside the workspace', async (t) => {
  const job = new Job(t, { NAME: 'built' }, { PATH: '/usr/bin:/bin', GOTOOLCHAIN: 'local', GOOS: 'windows' });
  const dlock = execFileSync('sh', ['-c', 'command -v dlock']).toString().trim();
  job.env.RUNNER_TOOL_CACHE = `${job.dir}/cache`;
  for (const [version, work] of [['1.9.0', 'exit 1'], ['1.25.0', `[ "$GOTOOLCHAIN$GOOS$GOFLAGS" = auto-modcacherw -a -f go.mod ] && ln -s ${dlock} "$5"`]]) {
    const bin = `${job.dir}/cache/go/${version}/${process.arch}/bin`;
    fs.mkdirSync(bin, { recursive: true });
    fs.writeFileSync(`${bin}/go`, `#!/bin/sh\n${work}\n`, { mode: 0o755 });
  }
  await ends(job.main());
  assert.ok(lines(job.files.GITHUB_PATH)[0].startsWith(job.env.RUNNER_TEMP));
  assert.equal(await ends(job.guarded('echo $GOTOOLCHAIN $GOOS')), 'local windows\n');
  await ends(job.post());
});

describe('the action', { concurrency: 6 }, () => tests.forEach(([name, work]) => it(name, work)));
