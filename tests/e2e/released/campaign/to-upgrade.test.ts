/**
 * An operator upgrades three peers of the previous release, one at a time.
 * A mount of that release reads all the while, and a job of that release trains and saves checkpoints.
 */
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { ExecutionContext } from 'ava';
import type { SnapshotList } from '../../../../src/contract/values.ts';
import { Cluster, DEFAULT_PROGRAM } from '../../../support/cluster.ts';
import { requires } from '../../../support/requires.ts';
import { tempFolder } from '../../../support/temp-folder.ts';
import { principalOf } from '../../fault/doors.ts';
import { PATIENT } from '../../fault/members.ts';
import { Folder, NO_FUSE, ringload } from '../../fuse/folder.ts';
import { openSite } from '../../fuse/run-site.ts';
import { missingFor, PREVIOUS, releasedProgram } from '../releases.ts';
import { replace } from '../upgrade-steps.ts';

const test = requires(NO_FUSE ?? missingFor(PREVIOUS));

/** `main` has the data sets and the prefix `runs`, `out` only output, and `own` is in the peers' configuration. */
const [MAIN, OUT, OWN] = ['s3://bucket/main', 's3://bucket/out', 's3://bucket/own'];
/** The files of `main` that readers have to get from the beginning to the end, with their texts. */
const KEPT = { 'set/a': 'set', 'plain/a': 'plain' };
const KEPT_LINES = Object.entries(KEPT).map((entry) => entry.join(' '));

/** Bypasses the page cache. */
const READ = `for key in ${Object.keys(KEPT).join(' ')}; do
  echo "$key $(dd if="$M/$key" bs=1M iflag=direct status=none 2>&1)"
done`;
/** It also ends when a failed test has removed the mount. */
const READER = `while [ -d "$T" ] && [ ! -e "$T/stop" ]; do ${READ}; sleep 0.5; done | sort -u`;
const TRAIN = `
for ((step = 1; ; step++)); do
  [ "$(dd if=data/a bs=1M iflag=direct status=none)" = set ]
  for output in runs out own; do
    seq $step 3000 >$output/draft
    mv $output/draft $output/step-$step
    echo $step >>$output/log
  done
  echo $step >steps
  [ ! -e stop ] || break
  sleep 0.5
done`;

/** A bucket that takes writes: the S3 port of a peer, in front of a directory. */
async function openBucket() {
  const folder = await tempFolder('bucket');
  const fileOf = (key: string): string => join(folder.path, 'bucket', key);
  await mkdir(fileOf(''));
  const mounts = [`file://${folder.path}/bucket,writes=live`];
  const server = await Cluster.start({ peers: 1, mounts });
  return {
    settings: [`endpoint=${server.peers[0]!.s3Url}`, 'credentials=anonymous'],
    fileOf,
    async put(key: string, text: string): Promise<void> {
      await mkdir(dirname(fileOf(key)), { recursive: true });
      await writeFile(fileOf(key), text);
    },
    async [Symbol.asyncDispose](): Promise<void> {
      await server[Symbol.asyncDispose]();
      await folder[Symbol.asyncDispose]();
    },
  };
}

async function follow(t: ExecutionContext, hasTokens: boolean): Promise<void> {
  t.timeout(900_000);
  const old = releasedProgram(PREVIOUS);
  await using bucket = await openBucket();
  await using site = await openSite();
  const users = [principalOf('ops', 'admin'), ...['ann', 'bob'].map((n) => principalOf(n, 'load'))];
  await writeFile(site.at('access.yaml'), JSON.stringify(users), { mode: 0o600 });
  const ownStore = (...settings: string[]) => ({
    RINGLOAD_UFS_MOUNTS: [OWN, ...bucket.settings, ...settings].join(),
  });
  const place = { host: '127.0.0.1', listensOn: '0.0.0.0', prefix: [] };
  await using cluster = await Cluster.start({
    program: old,
    mounts: [],
    places: [place, place, place],
    advertiseHostOf: () => place.host,
    token: 'ops',
    env: {
      ...PATIENT,
      ...ownStore('writes=live'),
      RINGLOAD_CLUSTER_SECRET: 'a-secret-of-the-cluster',
      RINGLOAD_UFS_CHECK_INTERVAL_MS: '',
      ...(hasTokens
        ? { RINGLOAD_ACCESS_FILE: site.at('access.yaml') }
        : { RINGLOAD_ACCESS_ANONYMOUS_ROLE: 'admin' }),
    },
  });

  const RINGLOAD_PEER = cluster.peers.map(({ restUrl }) => restUrl).join();
  const envOf = (user: string) => ({ RINGLOAD_PEER, ...(hasTokens && { RINGLOAD_TOKEN: user }) });
  let program = old;
  const attempt = (line: string, user = 'ops') =>
    ringload(line.split(' ').slice(1), { program, env: envOf(user) });
  const run = async (line: string, user?: string): Promise<string> => {
    const { code, stdout, stderr } = await attempt(line, user);
    if (code !== 0) throw new Error(`${line}: ${stdout}${stderr}`);
    return stdout;
  };

  // The cluster as its users have left it.
  const SETTINGS = bucket.settings.join(' ');
  for (const [key, text] of Object.entries(KEPT)) await bucket.put(`main/${key}`, text);
  const outputs = { runs: 'main/runs', out: 'out', own: 'own' };
  for (const key of Object.values(outputs)) await bucket.put(`${key}/log`, '');
  await run(`ringload mount add ${MAIN} ${SETTINGS}`);
  for (const store of [`${MAIN}/runs`, OUT])
    await run(`ringload mount add ${store} ${SETTINGS} writes=live`);
  await run(`ringload load ${MAIN}/set --snapshot --replicas 2`, 'ann');
  await run(`ringload load ${MAIN}/plain --replicas 2`);
  await bucket.put('main/set/a', 'unpublished');

  const oldEnv = envOf('bob');
  await using mount = await Folder.mount(RINGLOAD_PEER, MAIN, [], { program, env: oldEnv });
  const reader = mount.sh(READER, { deadlineS: 800 });
  reader.catch(() => undefined);
  const job = await site.launch(
    [
      ...[process.execPath, old, 'run', '--cluster', '--load', `${MAIN}/set`, '--mount', 'data'],
      ...Object.entries(outputs).flatMap(([name, key]) => [
        `--write=s3://bucket/${key}`,
        `--write-mount=${name}`,
      ]),
      ...['--', 'bash', '-ec', TRAIN],
    ],
    oldEnv,
  );
  const stepCount = async () => Number(await readFile(site.at('steps'), 'utf8').catch(() => 0));
  const untilTrained = async (when: string): Promise<void> => {
    const before = await stepCount();
    const hasSaved = async () => job.exit !== undefined || (await stepCount()) > before + 1;
    await cluster.waitFor(hasSaved, `checkpoints ${when}`, 120_000);
    if (job.exit) throw new Error(`the job has ended ${when}: ${job.logs()}`);
  };
  await untilTrained('before the upgrade');

  program = DEFAULT_PROGRAM;
  for (const peer of cluster.peers) {
    await replace(t, peer, program);
    const isSynced = async () => (await fetch(`${peer.restUrl}/readyz?synced=true`)).ok;
    await cluster.waitFor(isSynced, 'the peer to catch up');
    await untilTrained(`after the upgrade of peer ${peer.index}`);
  }

  await using newMount = await Folder.mount(RINGLOAD_PEER, MAIN, [], { env: envOf('bob') });
  await bucket.put('main/follows/a', 'loaded');
  await run(`ringload load ${MAIN}/follows`);
  await bucket.put('main/follows/a', 'replaced');
  const follows = async (): Promise<boolean> => {
    await run(`ringload ls ${MAIN}/follows`);
    return (await run(`ringload cat ${MAIN}/follows/a`)) === 'replaced';
  };
  await cluster.waitFor(follows, 'a listing to find the change');
  for (const key of Object.keys(KEPT)) await attempt(`ringload ls ${MAIN}/${dirname(key)}`);
  t.deepEqual((await newMount.sh(READ)).trim().split('\n'), KEPT_LINES);
  await untilTrained('after the upgrade');

  await Promise.all([site.touch('stop'), mount.sh('touch "$T/stop"')]);
  t.is((await job.exited).code, 0, job.logs());
  t.deepEqual((await reader).trim().split('\n').sort(), KEPT_LINES.toSorted());
  const numbers = Array.from({ length: await stepCount() }, (_, at) => at + 1);
  for (const key of Object.values(outputs)) {
    const textOf = (name: string) => readFile(bucket.fileOf(`${key}/${name}`), 'utf8');
    t.is(await textOf('log'), `${numbers.join('\n')}\n`, key);
    t.is((await readdir(bucket.fileOf(key))).length, numbers.length + 1, key);
    for (const step of numbers)
      t.regex(await textOf(`step-${step}`), new RegExp(`^${step}\n[^]*\n3000\n$`));
  }

  await run(`ringload load ${MAIN}/set --snapshot`, 'ann');
  const { snapshots } = JSON.parse(
    await run(`ringload snapshot list ${MAIN}/set --json`),
  ) as SnapshotList;
  t.is(snapshots.length, 2);

  const doctor = await attempt('ringload doctor');
  t.is(doctor.code, 0, doctor.stdout);
}

test('to upgrade: a cluster with tokens', (t) => follow(t, true));
test('to upgrade: a cluster without an access file', (t) => follow(t, false));
