/** `ringload run --cluster`, against a real peer with TLS and tokens. The hosts of a job are processes. */
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import type { Usage } from '../../../src/contract/schemas/usage.ts';
import type { SnapshotList } from '../../../src/contract/values.ts';
import { runInside } from '../../unit/cli/support/run-inside.ts';
import { principalOf } from '../fault/doors.ts';
import { inCampaignWith } from '../../support/campaign.ts';
import { CertificateFiles } from '../../support/certificate-files.ts';
import type { Child } from '../../support/child.ts';
import { Cluster } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { waitFor } from '../../support/wait-for.ts';
import { NO_FUSE } from './folder.ts';
import { after, openSite, RUN, said } from './run-site.ts';

const test = requires(NO_FUSE);
const further = inCampaignWith(NO_FUSE);
const SEE = 'echo "saw [$RINGLOAD_SNAPSHOT] $(cat "$M/version")"';
const SAW = /^saw (.*)$/m;

async function open() {
  const site = await openSite();
  const { store, at } = site;
  const path = store.root;
  const principals = [
    principalOf('admin', 'admin'),
    principalOf('writer', 'load'),
    principalOf('reader', 'read', [path, `file://${at('out')}`]),
  ];
  await writeFile(at('access.yaml'), JSON.stringify(principals), { mode: 0o600 });
  await writeFile(at('token'), 'reader\n');
  await mkdir(at('out'));
  const certificates = await CertificateFiles.write(at(''));
  const cluster = await Cluster.start({
    peers: 1,
    mounts: [store.mount, `file://${at('out')},writes=live`],
    token: 'admin',
    env: { ...certificates.env, RINGLOAD_ACCESS_FILE: at('access.yaml') },
  });
  const { api, restPort } = cluster.peers[0]!;
  const access = {
    RINGLOAD_PEER: `https://127.0.0.1:${restPort}`,
    RINGLOAD_CA_FILE: certificates.caFile,
  };
  const admin = async (...words: string[]): Promise<string> => {
    const env = { ...access, RINGLOAD_TOKEN: 'admin' };
    const { exitCode, stdout, stderr } = await runInside(words, { env });
    if (exitCode !== 0) throw new Error(stderr);
    return stdout;
  };
  const snapshots = async () => (await api.json<SnapshotList>('GET', '/v1/snapshots')).snapshots;
  const holders = async () => (await snapshots()).flatMap((it) => it.holders);
  const put = (version: string) => store.put('version', Buffer.from(version));
  /** @param name of the directory above its mount */
  const start = (name: string, flags: string[], script = SEE, env = {}): Promise<Child> => {
    const folder = `mnt-${name}/data`;
    const load = flags.includes('--load') ? [] : ['--load', path, '--mount', folder];
    const words = [...RUN, '--cluster', ...load, ...flags, '--', 'sh', '-c', script];
    return site.launch(words, { ...access, RINGLOAD_TOKEN: 'reader', M: folder, ...env });
  };
  return {
    site,
    path,
    access,
    admin,
    snapshots,
    holders,
    put,
    start,
    async run(...given: Parameters<typeof start>) {
      const job = await start(...given);
      const { code } = await job.exited;
      return { code, saw: SAW.exec(job.logs())?.[1], logs: job.logs() };
    },
    /** @returns what a job sees of the new snapshot */
    async publish(version: string): Promise<string> {
      await put(version);
      await admin('load', path, '--snapshot');
      return `[${(await snapshots()).find(({ current }) => current)?.id}] ${version}`;
    },
    async untilClean(): Promise<void> {
      await site.untilClean();
      await waitFor(async () => (await holders()).length === 0, { what: 'the end of all holds' });
    },
    async [Symbol.asyncDispose](): Promise<void> {
      site.signal('SIGKILL');
      await cluster[Symbol.asyncDispose]();
      await site[Symbol.asyncDispose]();
    },
  };
}

const hostOfList = (host: string): string[] => ['--hosts', 'a,b', '--job', 'j', '--host', host];
const sawOf = async (job: Child) => (await said(job, SAW))[1];

test('run --cluster: hosts share a snapshot until a rollback, and a killed job leaves nothing', async (t) => {
  t.timeout(300_000);
  await using world = await open();
  const { site, path } = world;
  const back = await world.publish('good');
  await world.admin('snapshot', 'tag', path, 'good');
  const bad = await world.publish('bad');
  const first = await world.start('a', hostOfList('a'), `${SEE}; ${after('never')}`);
  t.is(await sawOf(first), bad);
  await world.publish('newer');
  t.like(await world.run('b', hostOfList('b'), `${SEE}; exit 3`), { code: 3, saw: bad });

  // The other host of the earlier job still runs.
  await world.admin('snapshot', 'rollback', path, 'good');
  t.like(await world.run('b', hostOfList('b')), { code: 0, saw: back });
  process.kill(first.pid, 'SIGKILL');
  await site.untilClean();
  await world.publish('newest');
  t.like(await world.run('a', hostOfList('a')), { code: 0, saw: back });
  t.deepEqual([await site.leftovers(), await world.holders()], [[], []]);
});

test('run --cluster: a named job resumes on its snapshot until it succeeds without a signal', async (t) => {
  t.timeout(300_000);
  await using world = await open();
  const name = ['--job', 'train 7'];
  const mistyped = await world.run('a', [...name, '--load', `${world.path}/x`]);
  t.regex(mistyped.logs, /x has no files/);
  await world.put('plain');
  const unpublished = await world.run('a', name, SEE, { RINGLOAD_TOKEN: 'writer' });
  t.like(unpublished, { code: 3, saw: undefined });
  t.regex(unpublished.logs, /job train 7 could not resume .* add --snapshot.*,snapshot=none/);
  t.notRegex(
    await world.admin('job', 'list'),
    /s3:/,
    'a plain load would be in the way of --snapshot',
  );
  const chosen = [...name, '--load', `${world.path},snapshot=none`, '--mount', 'mnt-a/data'];
  t.like(await world.run('a', chosen), { code: 0, saw: '[] plain' });
  const first = await world.publish('first');
  const script = `trap 'exit 0' TERM; ${SEE}; ${after('never')}`;
  const stopped = await world.start('a', name, script);
  t.is(await sawOf(stopped), first);
  process.kill(stopped.pid, 'SIGTERM');
  t.is((await stopped.exited).code, 0);
  await world.publish('second');
  const third = await world.publish('third');
  t.regex(await world.admin('snapshot', 'list'), /^train 7 +reader +1-\w+ +\S+Z +\S+Z +s3:/m);
  const resumed = await world.run('a', name);
  t.like(resumed, { code: 0, saw: first });
  t.regex(resumed.logs, /the job reads snapshot 1-\w+ of \S+, which is \d\w+ old/);
  t.like(await world.run('a', name), { code: 0, saw: third });
  t.deepEqual(await world.holders(), []);
});

further(
  'run --cluster: each run of a recurring job gets its snapshot, and is told once',
  async (t) => {
    t.timeout(300_000);
    await using world = await open();
    const runOf = (count: number, script = SEE) =>
      world.run('a', [], script, { SLURM_JOB_ID: '7', SLURM_RESTART_COUNT: String(count) });
    const TOLD = /warning: job slurm-7 has succeeded on snapshot 1-\w+ of \S+, and now gets 2-/;
    const first = await world.publish('first');
    t.like(await runOf(0), { code: 0, saw: first });
    const second = await world.publish('second');
    t.like(await runOf(0), { saw: first }, 'a later step of the same run');
    const failed = await runOf(1, `${SEE}; exit 1`);
    t.is(failed.saw, second);
    t.regex(failed.logs, TOLD);
    const resumed = await runOf(2);
    t.like(resumed, { code: 0, saw: second });
    t.notRegex(resumed.logs, TOLD);
  },
);

further('run --cluster: a named job never switches in silence', async (t) => {
  t.timeout(300_000);
  await using world = await open();
  const { path } = world;
  const fail = (...flags: string[]) => world.run('a', ['--job', 'j', ...flags], `${SEE}; exit 1`);
  await world.publish('first');
  await fail('--resume-within', '1s');
  await world.untilClean();
  const good = await world.publish('good');
  const bad = await world.publish('bad');
  const late = await fail();
  t.is(late.saw, undefined);
  t.regex(late.logs, /is gone: the job was silent .* run: ringload snapshot forget-job j$/m);
  await t.throwsAsync(world.admin('snapshot', 'forget-job', 'j'), { message: /you have no job/ });
  await world.admin('snapshot', 'forget-job', 'j', '--by', 'reader');
  t.like(await fail(), { saw: bad });

  await world.admin('snapshot', 'rollback', path);
  const back = await fail();
  t.is(back.saw, good);
  t.regex(back.logs, /warning: snapshot 3-\w+ of \S+ was rolled back, so job j now gets 2-/);
  const other = await fail('--load', `${path},snapshot=3`, '--mount', 'mnt-a/data');
  t.is(other.saw, undefined);
  t.regex(other.logs, /job j has read snapshot 2-\w+ .* gives 3-.* forget-job j$/m);
  await t.throwsAsync(world.admin('snapshot', 'remove', path, '--all'), {
    message: /job j holds it; .* forget-job NAME --by reader/,
  });

  await world.admin('snapshot', 'remove', path, '--all', '--force');
  t.regex((await fail()).logs, /is gone: somebody has removed it/);
});

further('run --cluster: a job may only write, and hears of its own store', async (t) => {
  t.timeout(300_000);
  await using world = await open();
  const { site, access } = world;
  const store = site.store.mount.replace('s3://bucket', 's3://bucket/runs');
  await world.admin('mount', 'add', `${store},writes=live`);
  const run = async (path: string) => {
    const flags = ['--cluster', '--write', path, '--write-mount', 'mnt-out'];
    const words = [...RUN, ...flags, '--', 'sh', '-c', 'echo weights > mnt-out/model'];
    const job = await site.launch(words, { ...access, RINGLOAD_TOKEN: 'writer' });
    return { code: (await job.exited).code, logs: job.logs() };
  };
  t.like(await run(`file://${site.at('out')}`), { code: 0 });
  t.is(await readFile(site.at('out/model'), 'utf8'), 'weights\n');
  await site.store[Symbol.asyncDispose]();
  await t.throwsAsync(world.admin('cat', 's3://bucket/data/of-another'));
  await t.throwsAsync(world.admin('cat', 's3://bucket/runs/of-another'));
  const { code, logs } = await run('s3://bucket/runs/7');
  t.log(logs);
  t.is(code, 69);
  t.regex(logs, /s3:\/\/bucket\/runs\/7.*ECONNREFUSED/);
  t.notRegex(logs, /of-another/);
});

further('run --cluster: the last reads of a short job count as reads', async (t) => {
  t.timeout(300_000);
  await using world = await open();
  await world.publish('one');
  t.like(await world.run('a', [], SEE, { RINGLOAD_TOKEN: 'writer' }), { code: 0 });
  const env = { ...world.access, RINGLOAD_TOKEN: 'reader' };
  const { paths, unread } = JSON.parse(
    (await runInside(['cache', 'usage', '--json'], { env })).stdout,
  ) as Usage;
  t.truthy(paths.find(({ path }) => path === world.path)?.lastReadAtMs);
  t.deepEqual(unread, []);
});

further('run --cluster: hosts with a lock file get its files, or fail', async (t) => {
  t.timeout(300_000);
  await using world = await open();
  const { site, path, access } = world;
  const env = { ...access, RINGLOAD_TOKEN: 'writer' };
  for (const version of ['old', 'newer']) {
    await world.publish(version);
    const { stdout } = await runInside(['snapshot', 'export', path], { env });
    const partial = stdout.replace('"segmentSize"', '"partial":true,"segmentSize"');
    await writeFile(site.at(`${version}.lock`), partial);
  }
  const loadOf = (version: string) => ['--load', `${path},from=${site.at(`${version}.lock`)}`];
  const script = `echo "saw $(${RUN.slice(0, -1).join(' ')} cat "$RINGLOAD_SNAPSHOT_PATH/version")"`;
  const run = (host: string, version: string) =>
    world.run(host, [...hostOfList(host), ...loadOf(version)], script, env);
  t.like(await run('a', 'old'), { code: 0, saw: 'old' });
  const other = await run('b', 'newer');
  t.like(other, { code: 1, saw: undefined });
  t.regex(other.logs, /give all hosts the same lock file/);

  // The same import, whichever command asks for it.
  const loaded = await runInside(['load', path, '--from', site.at('old.lock'), '--verify'], {
    env,
  });
  t.is(loaded.exitCode, 0, loaded.stderr);
  t.is((await world.snapshots()).filter(({ imported }) => imported).length, 2);

  const mount = site.store.mount.replace('s3://bucket', `${path},from=newer.lock`);
  const lone = [...RUN, '--load', mount, '--cache-size', '128MiB', '--', 'echo', 'has trained'];
  const alone = await site.launch(lone);
  t.is((await alone.exited).code, 0, alone.logs());
  t.regex(alone.logs(), /warning: .* has only a part of its snapshot/);
  t.notRegex(alone.logs(), /publishes/);
  for (const name of ['version', ...(await readdir(site.at('copy')))])
    await site.store.delete(name);
  const gone = await site.launch(lone);
  t.not((await gone.exited).code, 0);
  t.regex(gone.logs(), /\/file 0 {2}ufs_\w+: the store [^]*\/version {2}the same/);
  t.notRegex(gone.logs(), /has trained/);
});

further('run --cluster: a reader needs no load, and a job chooses its snapshot', async (t) => {
  t.timeout(300_000);
  await using world = await open();
  const { site, path, access } = world;
  const writer = { RINGLOAD_TOKEN: 'writer' };
  await world.put('one');
  t.like(await world.run('a', [], SEE, { RINGLOAD_SNAPSHOT: 'outer' }), { code: 0, saw: '[] one' });
  await world.put('two');
  const made = await world.run('a', ['--snapshot'], SEE, writer);
  const [{ id } = { id: '' }] = await world.snapshots();
  t.like(made, { code: 0, saw: `[${id}] two` });
  t.notRegex(made.logs, /warning/);
  await world.publish('three');
  const byNumber = ['--load', `${path},snapshot=${id.split('-')[0]}`, '--mount', 'mnt-a/data'];
  t.like(await world.run('a', byNumber), { code: 0, saw: `[${id}] two` });
  await world.admin('snapshot', 'tag', path, 'paper', id);
  await world.publish('four');
  const byTag = ['--load', `${path},snapshot=paper`, '--mount', 'mnt-a/data'];
  t.like(await world.run('a', byTag), { code: 0, saw: `[${id}] two` });
  const file = ['--load', `${path}/version,snapshot=paper`];
  const unmounted = await world.run('a', file, 'echo "saw $RINGLOAD_SNAPSHOT_PATH"');
  t.is(unmounted.saw, `${path}/.snapshot/${id}/version`);
  t.notRegex(unmounted.logs, /waited|did not use/);
  const untrusted = await world.run('a', ['--timeout', '1s'], SEE, { RINGLOAD_CA_FILE: '' });
  t.regex(untrusted.logs, /unknown CA.*check --peer or RINGLOAD_PEER$/m);
  await world.publish('three');
  const unknown = await world.run('a', ['--load', `${path},snapshot=99`]);
  t.regex(unknown.logs, /has no snapshot .99.: it has/);
  t.not(unknown.code, 0);

  const output = ['--write', `file://${site.at('out')}`, '--write-mount', 'mnt-out'];
  t.like(await world.run('a', output), { code: 5, saw: undefined });
  t.like(await world.run('a', output, 'cp "$M/version" mnt-out/model', writer), { code: 0 });
  t.is(await readFile(site.at('out/model'), 'utf8'), 'three');
  const closed = await world.run(
    'a',
    ['--write', `${path}/x`, '--write-mount', 'mnt-out'],
    SEE,
    writer,
  );
  t.regex(closed.logs, /cannot write/);

  // Without a mount and a store, and with options in place of the variables.
  await site.store[Symbol.asyncDispose]();
  const flags = ['--peer', access.RINGLOAD_PEER, '--ca-file', access.RINGLOAD_CA_FILE];
  const cat = `${RUN.slice(0, 2).join(' ')} cat "$RINGLOAD_SNAPSHOT_PATH/version"`;
  const job = await world.start(
    'a',
    [...flags, '--token-file', 'token', '--load', path],
    `echo "saw $(${cat})"; ${after('never')}`,
    { RINGLOAD_PEER: '', RINGLOAD_CA_FILE: '', RINGLOAD_TOKEN: '' },
  );
  t.is(await sawOf(job), 'three');
  t.like(await world.holders(), [{ by: 'reader' }]);
  t.regex((await world.run('b', [])).saw ?? '', / three$/);
  process.kill(job.pid, 'SIGKILL');
  await world.untilClean();
});

test('run --cluster: a job publishes nothing, gets the newest files, and starts without the store', async (t) => {
  t.timeout(300_000);
  await using world = await open();
  const run = () => world.run('a', [], SEE, { RINGLOAD_TOKEN: 'writer' });
  for (const version of ['one', 'two']) {
    await world.put(version);
    const job = await run();
    t.like(job, { code: 0, saw: `[] ${version}` });
    t.regex(job.logs, /its files follow the store/);
  }
  t.deepEqual(await world.snapshots(), []);
  await world.site.store[Symbol.asyncDispose]();
  const job = await world.run('a', [], `ls "$M" && ${SEE}`, { RINGLOAD_TOKEN: 'writer' });
  t.like(job, { code: 0, saw: '[] two' });
  t.regex(job.logs, /the job starts on what the cluster has/);
  t.regex(job.logs, /so the job gets the files of the last load/);
});

further(
  'run --cluster: in a live store the job reads the store, and chooses once there is a snapshot',
  async (t) => {
    t.timeout(300_000);
    await using world = await open();
    const [file, path] = [world.site.at('out/version'), `file://${world.site.at('out')}`];
    const run = (load: string) =>
      world.run('a', ['--load', load, '--mount', 'mnt-a/data'], SEE, { RINGLOAD_TOKEN: 'writer' });
    const see = async (load: string) => (await run(load)).saw;
    await writeFile(file, 'one');
    t.is(await see(path), '[] one');
    t.deepEqual(await world.snapshots(), []);
    await world.admin('load', path, '--snapshot');
    await writeFile(file, 'newer');
    const { saw, logs } = await run(path);
    t.is(saw, undefined);
    t.regex(logs, /has to choose: --load \S+,snapshot=current .* --load \S+,snapshot=none /);
    t.is(await see(`${path},snapshot=none`), '[] newer');
    t.is(await see(`${path},snapshot=current`), `[${(await world.snapshots())[0]?.id}] one`);
  },
);

further('run --cluster: a late host stays with its job, also after a rollback', async (t) => {
  t.timeout(300_000);
  await using world = await open();
  const { site, path } = world;
  const step = (node: number, task: number) => ({
    ...{ SLURM_JOB_ID: '7', SLURM_STEP_ID: '0', SLURM_STEP_NUM_NODES: '2' },
    ...{ SLURM_STEP_TASKS_PER_NODE: '2,1', SLURMD_NODENAME: `gpu${node}` },
    ...{ SLURM_NODEID: String(node), SLURM_LOCALID: String(task) },
  });
  const good = await world.publish('good');
  const bad = await world.publish('bad');
  const tasks = await Promise.all([0, 1].map((task) => world.run('a', [], SEE, step(0, task))));
  t.like(tasks, [{ saw: bad }, { saw: bad }]);
  const lease = ['--start-timeout', '20s'];
  const first = await world.start('a', [...hostOfList('a'), ...lease], `${SEE}; ${after('never')}`);
  t.is(await sawOf(first), bad);
  await world.admin('snapshot', 'rollback', path);
  t.like(await world.run('b', [], SEE, step(1, 0)), { code: 0, saw: bad });
  t.like(await world.run('b', [...hostOfList('b'), ...lease]), { code: 0, saw: bad });
  const requeued = { ...step(1, 0), SLURM_RESTART_COUNT: '1' };
  t.like(await world.run('b', lease, SEE, requeued), { code: 0, saw: good });
  await world.admin('snapshot', 'forget-job', 'slurm-7', '--by', 'reader');

  // The steward dies too, so only the lease ends the job's hold.
  site.signal(
    'SIGKILL',
    site
      .processes()
      .filter(({ words }) => / run(?:-steward| )/.test(words) && !words.includes('fuse')),
  );
  await waitFor(async () => (await world.holders()).length === 0, {
    what: 'the leases to end',
    deadlineMs: 120_000,
  });
  t.deepEqual(
    (await site.leftovers()).filter((it) => it.endsWith('/data')),
    [],
  );
});

further('run --cluster: a retry stays on one snapshot', async (t) => {
  t.timeout(300_000);
  await using world = await open();
  const old = await world.publish('old');
  const failed = await world.run('a', hostOfList('a'), `${SEE}; exit 1`);
  t.like(failed, { code: 1, saw: old });
  await world.publish('new');
  for (const host of ['b', 'a']) {
    const retried = await world.run(host, hostOfList(host));
    t.like(retried, { code: 0, saw: old });
    t.notRegex(retried.logs, /warning/);
  }
  t.deepEqual(await world.holders(), []);
});

further('run --cluster: hosts wait for a leader, say so, and keep to their limits', async (t) => {
  t.timeout(300_000);
  await using site = await openSite();
  await using cluster = await Cluster.start({ peers: 3, mounts: [site.store.mount] });
  const env = { RINGLOAD_PEER: `127.0.0.1:${cluster.peers[0]!.restPort}` };
  await site.store.put('version', Buffer.from('one'));
  await runInside(['load', site.store.root, '--snapshot', '--replicas', '3'], { env });
  await Promise.all(cluster.peers.slice(1).map((peer) => peer.kill()));
  const ended = ['--max-wait', '--start-timeout'].map(async (limit, at) => {
    const flags = [...hostOfList('ab'[at]!), limit, '1s', '--load', site.store.root];
    const job = await site.launch([...RUN, '--cluster', ...flags, '--', 'true'], env);
    t.is((await job.exited).code, 6, job.logs());
    t.regex(job.logs(), new RegExp(`${limit} is over: the cluster has no leader`));
  });
  await Promise.all(ended);
});

further(
  'run --cluster: a lone member keeps its snapshot, and starts only a job with an id',
  async (t) => {
    t.timeout(300_000);
    await using site = await openSite();
    await using cluster = await Cluster.start({ peers: 3, mounts: [site.store.mount] });
    const { root } = site.store;
    const lone = cluster.peers[0]!;
    const env = { RINGLOAD_PEER: lone.restUrl, M: 'mnt-a' };
    const current = async () =>
      (await lone.api.json<SnapshotList>('GET', '/v1/snapshots')).snapshots.find(
        (it) => it.current,
      )!;
    for (const version of ['good', 'bad']) {
      await site.store.put('version', Buffer.from(version));
      await runInside(['load', root, '--snapshot', '--replicas', '3'], { env });
    }
    await runInside(['snapshot', 'rollback', root], { env });
    await runInside(['snapshot', 'tag', root, 'prod'], { env });
    const { id } = await current();
    await Promise.all(cluster.peers.map((peer) => peer.kill()));
    await lone.start();
    t.like(await waitFor(() => current().catch(() => false), { what: 'the lone peer' }), { id });

    const run = async (load: string, ...flags: string[]) => {
      const own = ['--cluster', '--max-wait', '1s', '--load', load, '--mount', 'mnt-a', ...flags];
      const job = await site.launch([...RUN, ...own, '--', 'sh', '-c', SEE], env);
      return { code: (await job.exited).code, saw: SAW.exec(job.logs())?.[1], logs: job.logs() };
    };
    for (const flags of [[], ['--job', 'j']]) {
      for (const load of [root, `${root},snapshot=prod`])
        t.like(await run(load, ...flags), { code: 6, saw: undefined });
      t.like(await run(`${root},snapshot=${id}`, ...flags), { code: 0, saw: `[${id}] good` });
    }
    const words = ['fuse', 'mount', root, site.at('mnt-b'), '--snapshot'];
    for (const name of ['current', 'prod'])
      t.regex((await runInside([...words, name], { env })).stderr, /no leader confirms which/);
  },
);

further('run: a start that cannot work names its real cause', async (t) => {
  t.timeout(300_000);
  await using world = await open();
  const { site, path, access } = world;
  const env = { ...access, RINGLOAD_TOKEN: 'writer' };
  const failure = async (...flags: string[]): Promise<string> => {
    const job = await site.launch([...RUN, ...flags, '--', 'true'], env);
    t.not((await job.exited).code, 0, job.logs());
    return job.logs();
  };
  t.regex(await failure('--cluster', '--load', path, '--snapshot', 'r2'), /PATH,snapshot=r2/);
  t.regex(
    await failure('--cluster', '--load', `${path}/mistyped`),
    /no file at or below \S+mistyped/,
  );
  const own = site.store.mount.replace('s3://bucket', `${path}/mistyped`);
  const alone = await failure('--load', own, '--cache-size', '128MiB');
  t.regex(alone, /RINGLOAD_PEER, add --cluster[^]*mistyped has no files/);

  const add = ['mount', 'add', 's3://bucket/out', 'writes=live'];
  const { stderr } = await runInside(add, { env: { ...access, RINGLOAD_TOKEN: 'admin' } });
  t.regex(stderr, /reads of s3:\/\/bucket\/out now ask the store/, 'it has no loaded files');
  await site.store.stop();
  const outage = await failure(
    '--cluster',
    '--write',
    's3://bucket/out',
    '--write-mount',
    'mnt-out',
  );
  t.regex(
    outage,
    /^ringload: cannot mount s3:\/\/bucket\/out, .*; --write needs that store at the start\n?$/,
  );
});
