// Runs the action as the runner of GitHub Actions does. It needs dlock in PATH, and an empty lock service in
// DLOCK_BACKEND. TestAction in testscripts provides both.
'use strict';

const assert = require('node:assert/strict');
const { execFileSync, spawn } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const { test } = require('node:test');
const { setTimeout: sleep } = require('node:timers/promises');

assert.ok(process.env.DLOCK_BACKEND, 'set DLOCK_BACKEND');

const metadata = fs.readFileSync(path.join(__dirname, '../action.yml'), 'utf8');
const script = (key) => path.join(__dirname, '..', metadata.match(`\n  ${key}: (.*)`)[1]);
const inspect = (name) => JSON.parse(execFileSync('dlock', ['inspect', '--json', '--', name])).locks[0];
const lines = (file) => (fs.existsSync(file) ? fs.readFileSync(file, 'utf8').split('\n').slice(0, -1) : []);
const values = (file) => Object.fromEntries(lines(file).map((line) => line.match(/(.*?)=(.*)/).slice(1)));
const prefixed = (prefix, object) => Object.fromEntries(Object.entries(object).map(([k, v]) => [prefix + k, v]));

const patience = 60_000; // ms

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
    this.files = { GITHUB_OUTPUT: `${this.dir}/output`, GITHUB_STATE: `${this.dir}/state` };
    this.env = { ...process.env, CI: 'true', GITHUB_ACTIONS: 'true', RUNNER_TEMP: this.dir, ...this.files, ...env };
    this.inputs = prefixed('INPUT_', { TTL: '2m', WAIT: '', ...inputs });
    t.after(() => fs.rmSync(this.dir, { recursive: true, force: true }));
  }

  start(program, args, env) {
    const step = spawn(program, args, { env: { ...this.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'] });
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

  post() {
    const state = prefixed('STATE_', values(this.files.GITHUB_STATE));
    return this.start(process.execPath, [script('post')], { ...this.inputs, ...state });
  }

  plain(command) {
    return this.start('bash', ['-ec', command]);
  }

  guarded(command) {
    const env = { TOKEN: this.outputs.token, NAME: this.inputs.INPUT_NAME, COMMAND: command };
    return this.start('bash', ['-ec', 'exec dlock run --token "$TOKEN" "$NAME" -c "$COMMAND"'], env);
  }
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
  execFileSync('dlock', ['release', 'lost', job.outputs.token]);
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
  assert.match(await ends(new Job(t, { NAME: 'x' }, { PATH: '/nonexistent' }).main(), 1), /::error::dlock was not found/);
});
