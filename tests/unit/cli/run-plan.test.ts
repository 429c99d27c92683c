import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { hostname } from 'node:os';
import test from 'ava';
import { CommandInput } from '../../../src/cli/input.ts';
import { placeOf, reachablePlaceOf } from '../../../src/cli/run/hosts/place.ts';
import { ownRepositoriesOf, planOf, termsOf } from '../../../src/cli/run/plan.ts';
import { runInside } from './support/run-inside.ts';
import { isInStep } from '../../../src/cli/run/hosts/slurm.ts';
import { endsWithin } from '../../../src/cli/run/command.ts';
import { waitFor } from '../../support/wait-for.ts';

const input = (values: Record<string, unknown> = {}) => new CommandInput(['true'], values);

const STEP = {
  SLURM_JOB_ID: '7',
  SLURM_STEP_ID: '0',
  SLURM_STEP_NUM_NODES: '4',
  SLURM_STEP_TASKS_PER_NODE: '3,2(x2),1',
  SLURM_NODEID: '2',
  SLURM_LOCALID: '1',
  SLURMD_NODENAME: 'gpu-03',
};

test('run: a task of srun knows its host, its fellow tasks and its job', (t) => {
  const { job, ...place } = placeOf(input(), STEP);
  t.deepEqual(place, { hostCount: 4, hostIndex: 2, host: 'gpu-03', taskCount: 2, taskIndex: 1 });
  const placeWith = (env: object, values = {}) => placeOf(input(values), { ...STEP, ...env });
  t.like(placeWith({ SLURM_NODEID: '3', SLURM_LOCALID: '0' }), { job, taskCount: 1 });
  t.like(placeWith({}, { host: 'gpu-03-ib' }), { job, host: 'gpu-03-ib' });
  t.not(placeWith({}, { job: 'second' }).job, job);
  for (const name of ['SLURM_JOB_ID', 'SLURM_STEP_ID', 'SLURM_RESTART_COUNT']) {
    t.not(placeWith({ [name]: '1' }).job, job);
  }
  const alone = { hostCount: 1, taskCount: 1, host: '127.0.0.1' };
  t.like(placeWith({}, { alone: true }), alone);
  for (const shell of ['4294967290', '-6']) t.like(placeWith({ SLURM_STEP_ID: shell }), alone);
  t.like(placeWith({}, { interface: 'lo' }), { job, host: '127.0.0.1', hostCount: 4 });
  t.throws(() => placeWith({}, { interface: 'none' }), { message: /'none' must be one.*\blo\b/ });
  t.like(placeOf(input(), { SLURM_JOB_ID: '7', SLURM_NODEID: '0' }), alone);
  t.throws(() => placeWith({ SLURM_STEP_TASKS_PER_NODE: '2' }), { message: /PER_NODE is '2'/ });
  t.throws(() => placeWith({ SLURM_LOCALID: '2' }), { message: /LOCALID is '2'/ });
});

test('run: a batch script is no step, although it has the variables of the step that sent it', (t) => {
  const env = { ...STEP, SLURM_NODEID: '0', SLURM_STEP_NUM_TASKS: '8', SLURM_NTASKS: '8' };
  t.true(isInStep(env, ['bash', 'slurmstepd: [7.0]']));
  t.false(isInStep(env, ['bash', 'slurmstepd: [7.batch]']));
  // In a container.
  t.true(isInStep({ ...env, SLURM_GTIDS: '0,1,2', SLURM_NTASKS: '1' }, []));
  for (const own of [{ SLURM_NTASKS: '1' }, { SLURM_JOB_NUM_NODES: '1' }, { SLURM_GTIDS: '0' }])
    t.false(isInStep({ ...env, ...own }, []));
});

test('run: a job has the name of --job, or else its id in Slurm', async (t) => {
  const write = { cluster: true, write: ['s3://b/w'], writeMount: ['/w'] };
  const identityOf = async (values: object, env = {}) =>
    (await planOf(input({ ...write, ...values }), env)).cluster?.identity;
  const slurm = { SLURM_JOB_ID: '7', SLURM_CLUSTER_NAME: 'gpu' };
  t.is(await identityOf({}), undefined);
  t.like(await identityOf({}, { ...slurm, SLURM_RESTART_COUNT: '2' }), {
    name: 'slurm-gpu-7',
    isBatchId: true,
    batch: 'slurm-gpu-7 (restart 2)',
  });
  const own = { name: 'x', isBatchId: false, batch: 'slurm-gpu-7', resumeMs: 7_200_000 };
  t.deepEqual(await identityOf({ job: 'x', resumeWithin: '2h' }, slurm), own);
  await t.throwsAsync(identityOf({ job: '' }), { message: /--job .* must be a name of 1 to 200/ });
  await t.throwsAsync(identityOf({ resumeWithin: '1d' }), { message: /needs --job/ });
  await t.throwsAsync(identityOf({ job: 'x', resumeWithin: 'long' }), { message: /long. must be/ });
});

test('run: a node whose name in Slurm does not resolve goes by its host name', async (t) => {
  const hostWith = async (known: string[], code = 'ENOTFOUND'): Promise<string> => {
    const resolve = async (name: string): Promise<void> => {
      if (!known.includes(name)) throw Object.assign(new Error(name), { code });
    };
    return (await reachablePlaceOf(input(), STEP, resolve)).host;
  };
  t.is(await hostWith(['gpu-03', hostname()]), 'gpu-03');
  t.is(await hostWith([hostname()]), hostname());
  t.is(await hostWith([], 'EAI_AGAIN'), 'gpu-03');
  await t.throwsAsync(hostWith([]), { message: /as gpu-03 or .*--interface/ });
});

test('run: the settings of a bucket hold for all its paths', async (t) => {
  const storesOf = async (values: object) => (await planOf(input({ ...values }), {})).stores;
  const [one, two] = ['endpoint=http://127.0.0.1:1', 'endpoint=http://127.0.0.1:2'];
  const write = { write: ['s3://b/w'], writeMount: ['/w'] };
  t.deepEqual(await storesOf({ load: ['s3://b/x', `s3://b/y,${one}`, 's3://c'], ...write }), [
    ...[`s3://b/x,${one}`, `s3://b,${one}`, `s3://b/y,${one}`, 's3://c'],
    `s3://b/w,writes=live,${one}`,
  ]);
  const live = { ...write, write: ['s3://b/w,writes=live'] };
  t.is(
    (await storesOf({ load: [`s3://b/x,${one}`], ...live })).at(-1),
    `s3://b/w,writes=live,${one}`,
  );
  const apart = [`s3://b/x,${one},credentials=env:A:B`, `s3://b/y,${two}`];
  t.deepEqual(await storesOf({ load: apart }), apart);
  t.deepEqual(await storesOf({ load: ['file:///d/x'] }), ['file:///d/x']);
  t.deepEqual(await storesOf({ load: [`hf://o/n@v,${one}`], hub: true }), [
    `hf://,${one}`,
    `hf://o/n,${one}`,
  ]);
});

test('run: an option of the command is explained by the missing --', async (t) => {
  const stderrOf = async (...words: string[]) => (await runInside(['run', ...words])).stderr;
  t.is(
    await stderrOf('--load', 's3://b', 'python', 'train.py', '--epochs', '3'),
    "ringload: unknown option '--epochs': if it is one of python, write -- before python\n",
  );
  t.regex(await stderrOf('--laod', 's3://b', 'python'), /'--laod' \(did you mean --load/);
});

test('run: the paths become mounts and one load', async (t) => {
  const load = ['s3://b/a,b/,endpoint=http://127.0.0.1:1', 'hf://org/name@v1'];
  t.like(await planOf(input({ load, mount: ['/a', '/b/'], replicas: '2' }), {}), {
    stores: [
      's3://b/a,b,endpoint=http://127.0.0.1:1',
      's3://b,endpoint=http://127.0.0.1:1',
      'hf://org/name',
    ],
    load: { replicas: 2 },
    folders: [
      { path: 's3://b/a,b', mountpoint: '/a' },
      { path: 'hf://org/name@v1', mountpoint: '/b' },
    ],
  });
});

test('run: a wrong option is refused with its value and the rule', async (t) => {
  const cases: [Record<string, unknown>, RegExp][] = [
    [{ load: [] }, /--load is missing/],
    [{ load: ['s3://b,secret=x'] }, /the settings of a store hold no secret/],
    [{ load: ['ftp://x/y'] }, /--load 'ftp:\/\/x\/y': path: expected s3:/],
    [{ load: ['s3://b,endpoint=x'] }, /--load 's3:\/\/b': endpoint: /],
    [{ load: ['/data/set'] }, /a directory is 'file:\/\/\/data\/set'/],
    [{ load: ['docs'] }, /a directory is 'file:\/\/\/.*\/docs'/],
    [{ maxLogPause: '1m' }, /--max-log-pause needs --write-mount/],
    [{ write: ['s3://b/w'] }, /1 --write and 0 --write-mount/],
    [{ write: ['hf://o/n'], writeMount: ['/w'] }, /hub takes no writes/],
    [{ write: ['file:///w/d'], writeMount: ['/w'] }, /--write-mount \/w would hide --write/],
    [{ write: ['s3://b/w'], writeMount: ['/w'], snapshot: true }, /s3:\/\/b\/w cannot take writes/],
    [{ mount: ['a', 'b'] }, /1 --load and 2 --mount/],
    [{ mount: [''] }, /--mount is empty/],
    [{ mount: ['.'] }, /would hide (the working directory|TMPDIR)/],
    [{ mount: ['/m'], cacheDir: '/m/c' }, /--mount \/m would hide --cache-dir \/m\/c/],
    [{ load: ['file:///d'], mount: ['/d'] }, /--mount \/d would hide --load \/d/],
    [{ load: ['file:///d'], mount: ['/d/m'] }, /--load \/d would include --mount \/d\/m/],
    [{ load: ['file:///d'], cacheDir: '/proc/self/root/d/c' }, /would include --cache-dir/],
    [{ replicas: '0' }, /--replicas .* not '0'/],
    [{ cacheSize: '1MiB' }, /at least 128MiB, not '1MiB'/],
    [{ cacheDir: 'c=1GiB' }, /'c=1GiB' takes only a directory: use --cache-size/],
    [{ load: ['s3://b,endpoint=http://h:1,regoin=x'] }, /regoin: did you mean region/],
    [{ load: ['s3://b,endpoint=http://h:1,foo=1'] }, /endpoint: expected http/],
    [{ load: ['hf://o/n,endpoint=http://h:99999'] }, /endpoint: expected http/],
    [{ hosts: 'a,b' }, /needs --job/],
    [{ hosts: 'a,a', job: 'j' }, /names a twice/],
    [{ hosts: 'a:1,b', job: 'j' }, /'a:1' must be a host name/],
    [{ hosts: 'a.invalid,b.invalid', job: 'j' }, /name it with --host/],
    [{ hosts: 'a,b', job: 'j', host: 'c' }, /--host c is not in --hosts a,b/],
  ];
  for (const [values, message] of cases) {
    await t.throwsAsync(planOf(input({ load: ['s3://b'], ...values }), {}), { message });
  }
});

test('run: --cluster refuses what would change the cluster, or needs a cache of its own', async (t) => {
  const refusals: [flags: string, message: RegExp][] = [
    ['--cluster --load s3://b/d --cache-size 1GiB', /--cache-size exclude each other/],
    ['--cluster --load s3://b/d --include *.jpg', /only a part/],
    ['--cluster --load s3://b/d,endpoint=http://127.0.0.1:1', /changes no store/],
    ['--cluster --load s3://b/d --write s3://b/w,writes=live', /changes no store/],
    ['--cluster --load s3://b/d,snapshot=', /name a snapshot/],
    ['--cluster --load s3://b/d --keep-written', /needs --write-mount/],
    ['--load s3://b/d --write s3://b/w,writes=through', /writes.*live/],
    ['--load s3://b/d --max-wait 1s', /--max-wait needs --cluster/],
    ['--load s3://b/d --peer 127.0.0.1:1', /--peer needs --cluster/],
    ['--load s3://b/d --timeout 1s', /--timeout needs --cluster/],
    ['--load s3://b/d --token-file t', /--token-file needs --cluster/],
    ['--load s3://b/d --ca-file c', /--ca-file needs --cluster/],
  ];
  for (const [flags, message] of refusals) {
    const { exitCode, stderr } = await runInside(['run', ...flags.split(' '), '--', 'true']);
    t.is(exitCode, 2, flags);
    t.regex(stderr, message);
  }
});

test('run: only --cluster makes it use RINGLOAD_PEER', async (t) => {
  const env = { RINGLOAD_PEER: '127.0.0.1:1', RINGLOAD_TOKEN: 'secret' };
  t.like(await planOf(input({ load: ['s3://b/d'] }), env), { cluster: undefined });
  const load = ['s3://b/d,snapshot=7', 's3://b/e,snapshot=current'];
  const plan = await planOf(input({ cluster: true, load }), env);
  t.deepEqual(plan.cluster?.paths, [
    { path: 's3://b/d', snapshot: '7' },
    { path: 's3://b/e', snapshot: 'current' },
  ]);
  t.deepEqual([plan.stores, plan.cluster?.peers], [[], ['http://127.0.0.1:1']]);
  t.notRegex(termsOf(plan, 'tasks'), /secret/);
  t.not(plan.load.segmented, false);
});

test('run: it warns of --peer before its name', async (t) => {
  const logsOf = async (line: string) =>
    (await runInside([...line.split(' '), '--', './missing'])).stderr;
  t.regex(await logsOf('--peer 127.0.0.1:1 run --load s3://b/d'), /warning: --peer.*\n.*not found/);
});

test('run: a group of zombies has ended, as the orphans of a container have', async (t) => {
  // `sleep` reaps no child.
  const script = 'setsid sleep 600 & echo $!; exec sleep 600';
  const parent = spawn('sh', ['-c', script], { stdio: ['ignore', 'pipe', 'ignore'] });
  t.teardown(() => void parent.kill());
  const pid = Number(String(await once(parent.stdout, 'data')));
  const isSleep = (own: unknown) => readFileSync(`/proc/${String(own)}/comm`, 'utf8') === 'sleep\n';
  await waitFor(() => [pid, parent.pid].every(isSleep), { what: 'both to sleep' });
  t.false(await endsWithin({ target: -pid }, 0));
  process.kill(pid);
  t.true(await endsWithin({ target: -pid }, 20_000));
});

test('run: --hub serves the loaded directories, but none in place of a loaded model of the hub', async (t) => {
  const load = ['s3://b/acme/chat', 's3://b/acme/base', 'hf://acme/base@v1'];
  t.deepEqual(ownRepositoriesOf(await planOf(input({ load, hub: true }), {})), [load[0]]);
  t.deepEqual(ownRepositoriesOf(await planOf(input({ load }), {})), []);
});
