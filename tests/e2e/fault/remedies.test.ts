/** Each remedy that is a command is run as it is printed, and its finding has to go. */
import { execFileSync } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { KIB } from '../../../src/base/units.ts';
import type { Finding } from '../../../src/findings/findings.ts';
import { inCampaign } from '../../support/campaign.ts';
import { sharedByTests } from '../../support/shared.ts';
import { waitFor } from '../../support/wait-for.ts';
import { cli, somePeer } from './commands.ts';
import { Stage, type FileSet } from './stage.ts';
import { Cluster } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import type { Usage } from '../../../src/contract/schemas/usage.ts';
import type { SnapshotList } from '../../../src/contract/values.ts';

let stage: Stage;
sharedByTests(
  async () => {
    const env = { RINGLOAD_CACHE_REGION_SIZE_BYTES: '512KiB' };
    stage = await Stage.open({ peers: 1, cacheCapacity: '16MiB', env });
  },
  () => stage[Symbol.asyncDispose](),
);

const TOP = ['top', '--count', '1'];
const STATUS = ['cluster', 'status'];
const DOCTOR = ['doctor'];
const FAR = { action: { kind: 'delay', delayMs: 100 } } as const;

async function find(words: string[], pattern: RegExp, isThere = true, at = stage) {
  let all: Finding[] = [];
  const match = () => all.find(({ text, remedy }) => pattern.test(`${text} → ${remedy}`));
  const look = async (): Promise<boolean> => {
    await delay(500);
    const told = JSON.parse((await cli(at, ...words, '--json')).stdout) as Record<
      string,
      Finding[]
    >;
    all = told['findings'] ?? told['checks']!;
    return (match() !== undefined) === isThere;
  };
  const what = `${String(pattern)} to ${isThere ? 'come' : 'go'}`;
  await waitFor(look, { what, deadlineMs: 60_000, context: () => JSON.stringify(all) });
  return match();
}

async function mend(t: ExecutionContext, words: string[], pattern: RegExp, at = stage) {
  const { text, remedy = '' } = (await find(words, pattern, true, at))!;
  t.log(`${text} → ${remedy}`);
  await runPrinted(t, remedy, at);
  await find(words, pattern, false, at);
}

/** The user puts the address of the store in the place of `…`. */
async function runPrinted(t: ExecutionContext, remedy: string, at = stage) {
  const command = /(?<=ringload )[^),]*/.exec(remedy)?.[0]?.replace('…', at.origin.endpoint);
  const given = execFileSync('sh', ['-c', `printf '%s\\n' ${command}`], { encoding: 'utf8' });
  const { exitCode, stderr } = await cli(at, ...given.trimEnd().split('\n'));
  t.is(exitCode, 0, stderr);
}

async function fresh(sizeBytes = KIB): Promise<FileSet> {
  await cli(stage, 'cache', 'free', 's3://origin');
  stage.script(FAR);
  return stage.addFiles({ count: 100, sizeBytes, below: 'my data/' });
}

/** Epochs, until the test ends. */
function read(t: ExecutionContext, { keys }: FileSet): void {
  const stop = new AbortController();
  const reading = (async () => {
    for (let at = 0; !stop.signal.aborted; at++) {
      const path = `s3://origin/${keys[at % (keys.length - 2)]}`;
      await somePeer(stage)
        .api.readFile(path)
        .catch(() => undefined);
      await delay(50);
    }
  })();
  t.teardown(async () => {
    stop.abort();
    await reading;
  });
}

test.serial('remedies: reads that fail, then skip the caches, then lack a load', async (t) => {
  const files = await fresh();
  await cli(stage, 'cache', 'rule', files.path, '--freshness', 'skip');
  stage.script({ action: { kind: 'status', status: 403, code: 'AccessDenied' } });
  read(t, files);
  t.is((await find(TOP, /failed requests?: .*403/))?.remedy, undefined);
  stage.script(FAR);
  for (const words of [DOCTOR, STATUS]) await find(words, /freshness skip/);
  await mend(t, TOP, /freshness skip/);
  await mend(t, TOP, /is not loaded/);
});

inCampaign('remedies: the snapshot of a pinned versioned path is gone', async (t) => {
  stage.script();
  const { path } = stage.addFiles({ count: 1, below: 'pinned data/' });
  await cli(stage, 'load', path, '--snapshot');
  const { snapshots } = await somePeer(stage).api.json<SnapshotList>('GET', '/v1/snapshots');
  t.like(await cli(stage, 'cache', 'pin', snapshots[0]!.path), { exitCode: 0, stderr: '' });
  t.regex((await cli(stage, 'snapshot', 'remove', path, '--all')).stderr, /a pin keeps it/);
  await cli(stage, 'snapshot', 'remove', path, '--all', '--force');
  await mend(t, DOCTOR, /keeps nothing, because that snapshot is gone/);
});

test.serial(
  'remedies: snapshots fill the cache, and a restart has not made the read one unread',
  async (t) => {
    await cli(stage, 'cache', 'free', 's3://origin');
    stage.script();
    const setOf = (count: number, below: string) =>
      stage.addFiles({ count, sizeBytes: 256 * KIB, below });
    const [used, unused, next] = [setOf(24, 'used/'), setOf(20, 'un used/'), setOf(24, 'next/')];
    for (const { path } of [used, unused])
      t.is((await cli(stage, 'load', path, '--snapshot')).exitCode, 0);
    const peer = somePeer(stage);
    await peer.api.readFile(`s3://origin/${used.keys[0]}`);
    const usageOf = () => peer.api.json<Usage>('GET', '/v1/cache/usage');
    await waitFor(async () => (await usageOf()).unread?.length === 1, {
      what: 'the read to count',
    });
    await peer.restart('stop');
    await peer.waitReady();

    const { exitCode, stdout } = await cli(stage, 'load', next.path, '--snapshot');
    t.is(exitCode, 1);
    // A peer that is too slow to tell its room lets the load begin, which then fails in some of its files.
    t.regex(stdout, /^state +FAILED \(cache_full/);
    t.regex(stdout, /^to do .*ringload snapshot remove '[^']*un used[^']*' --all/m);
    t.false(stdout.includes(used.path), stdout);
    const { room } = await usageOf();
    t.true(room!.protectedBytes > 44 * 256 * KIB && room!.protectedBytes < 48 * 256 * KIB);
    t.is(room!.freeBytes, room!.capacityBytes - room!.protectedBytes);
    await peer.api.readFile(`s3://origin/${used.keys[0]}`);
    const isSpared = async () =>
      /is free for new data[^]*spared the store 256(?:\.0)? KiB/.test(
        (await cli(stage, 'cache', 'usage')).stdout,
      );
    await waitFor(isSpared, { what: 'the spared bytes' });
    const first = await peer.api.json<SnapshotList>('GET', '/v1/snapshots?limit=1');
    const after = encodeURIComponent(first.next ?? '');
    const second = await peer.api.json<SnapshotList>('GET', `/v1/snapshots?limit=1&after=${after}`);
    t.is(second.next, undefined);
    t.deepEqual(
      [...first.snapshots, ...second.snapshots].map(({ fileCount }) => fileCount).sort(),
      [22, 26],
    );

    await runPrinted(t, (await find(DOCTOR, /a load has lacked room/))!.remedy!);
    t.is((await cli(stage, 'load', next.path, '--snapshot')).exitCode, 0);
    await find(DOCTOR, /snapshots and pins protect/, false);
    await cli(stage, 'cache', 'free', 's3://origin', '--even-pinned');
  },
);

/** What was done to the path, and the findings that follow each other. */
const SCENES: Record<string, readonly [commands: string[], ...RegExp[]]> = {
  'a freshness': [['load @', 'cache rule @ --freshness always'], /freshness always/],
  'a time to live': [['load @', 'cache rule @ --ttl 1s'], /: a rule lets the files/],
  'a load of metadata': [['load @ --metadata-only'], /only the metadata/],
  filters: [['load @ --include odd'], /filters .* have left files out/],
  'a free': [['load @ --exclude o*', 'cache free @/dir'], /was freed/],
  'a small part': [['load @ --fit=100KiB'], /--fit has loaded only/],
  'a quota': [['cache rule @ --quota 64KiB', 'load @'], /quota of 64/, /failed for lack of room/],
  'a stopped load': [['job load --path @ --submit --bandwidth 1KiB', 'job stop @'], /was stopped/],
};
for (const [name, [commands, ...patterns]] of Object.entries(SCENES)) {
  inCampaign(`remedies: a reader waits after ${name}`, async (t) => {
    const files = await fresh(4 * KIB);
    for (const command of commands)
      await cli(stage, ...command.split(' ').map((word) => word.replace('@', files.path)));
    read(t, files);
    for (const pattern of patterns)
      await mend(t, TOP, new RegExp(`waits(?=.*${files.path}\\b).*${pattern.source}`));
  });
}

inCampaign(
  'remedies: data that is larger than the caches gets --fit, and then no load',
  async (t) => {
    read(t, await fresh(256 * KIB));
    await mend(t, TOP, /is not loaded, and the caches have no room/);
    t.notRegex((await find(TOP, /--fit has loaded only/))!.remedy!, /ringload/);
  },
);

inCampaign('remedies: new files of a loaded path, at a store that throttles', async (t) => {
  const files = await fresh();
  await cli(stage, 'load', files.path);
  const keys = files.keys.map((key) => `${key}-new`);
  for (const key of keys) stage.origin.objects.put(key, KIB);
  stage.script(
    { probability: 0.1, action: { kind: 'status', status: 503, code: 'SlowDown' } },
    FAR,
  );
  read(t, { ...files, keys });
  await find(DOCTOR, /last minute, the store limits requests/);
  await mend(t, TOP, /store limits requests.* new or changed/);
});

inCampaign(
  'remedies: a load that has failed, and one that was evicted, without a reader',
  async (t) => {
    await cli(stage, 'load', (await fresh(256 * KIB)).path);
    await mend(t, STATUS, /^the last load .* lack of room/);
    const { path } = await fresh(100 * KIB);
    await cli(stage, 'load', path, '--exclude', 'o*');
    const other = stage.addFiles({ count: 100, sizeBytes: 100 * KIB });
    await cli(stage, 'load', other.path);
    await find(STATUS, /lack a part .* beside .* → add disks/);
    await cli(stage, 'cache', 'free', other.path);
    await mend(t, STATUS, new RegExp(`^the caches lack a part of ${path}`));
  },
);

inCampaign('remedies: a store that does not exist', async (t) => {
  stage.calm();
  await cli(
    stage,
    'mount',
    'add',
    's3://none',
    `endpoint=${stage.origin.endpoint}`,
    'credentials=anonymous',
    '--force',
  );
  await mend(t, DOCTOR, /^s3:\/\/none: cannot/);
});

inCampaign(
  'remedies: zones, and a host that is gone, with a part of a pinned path and of a snapshot',
  async (t) => {
    await using own = await Stage.open({
      timers: 'quick',
      envOf: (at) => ({ RINGLOAD_PEER_ZONE: `z${at}` }),
    });
    await cli(own, 'cluster', 'placement', 'ring');
    await mend(t, DOCTOR, /no effect on placement/, own);
    const [pinned, frozen] = [0, 1].map(() => own.addFiles({ count: 30, sizeBytes: KIB })) as [
      FileSet,
      FileSet,
    ];
    await cli(own, 'load', pinned.path, '--keep', '1h');
    await cli(own, 'load', frozen.path, '--snapshot', '--replicas', '1');
    for (const key of [...pinned.keys, ...frozen.keys]) own.origin.objects.put(key, 2 * KIB);
    await own.restore();
    await own.cluster.peers[2]!.kill();
    await mend(t, STATUS, /^peer \S+ is down/, own);
    await mend(t, STATUS, new RegExp(`^the caches lack a part of ${pinned.path}`), own);
    await mend(t, STATUS, /^snapshot .* is lost in part.* --snapshot$/, own);
    await mend(t, STATUS, /^snapshot /, own);
  },
);

inCampaign(
  'remedies: no store, one without credentials, at a wrong address, and on one peer only',
  async (t) => {
    const { origin } = stage;
    stage.calm();
    const env = {
      AWS_ENDPOINT_URL: origin.endpoint,
      AWS_EC2_METADATA_DISABLED: 'true',
      ID: 'id',
      SECRET: 'secret',
    };
    const envOf = (at: number) => (at === 1 ? { RINGLOAD_UFS_MOUNTS: 's3://origin/other' } : {});
    await using cluster = await Cluster.start({ peers: 1, mounts: [], env, envOf });
    const own = { cluster, origin } as Stage;
    // Its bucket is an example.
    await find(DOCTOR, /no store is configured → ringload mount add s3:/, true, own);
    await cli(
      own,
      'mount',
      'add',
      's3://origin',
      `endpoint=http://127.0.0.1:${await freePort()}`,
      'credentials=env:NO:SUCH',
      '--force',
    );
    await find(DOCTOR, /no store is configured/, false, own);
    await mend(t, DOCTOR, /mount set \S+ credentials=/, own);
    await mend(t, DOCTOR, /mount set \S+ endpoint=/, own);
    await cluster.addPeer();
    await mend(t, DOCTOR, /s3:..origin.other differs/, own);
  },
);

inCampaign('remedies: a snapshot whose load has failed', async (t) => {
  const { path, keys } = await fresh();
  stage.script({ key: keys[0]!, action: { kind: 'status', status: 403, code: 'AccessDenied' } });
  t.not((await cli(stage, 'load', path, '--snapshot')).exitCode, 0);
  const finding = /^the last load of \S+ .*has failed: .*403/;
  for (const words of [DOCTOR, STATUS, TOP]) await find(words, finding);
  stage.calm();
  await cli(stage, 'load', path, '--snapshot');
  await find(STATUS, finding, false);
  const other = await fresh();
  stage.script({
    key: other.keys[0]!,
    action: { kind: 'status', status: 403, code: 'AccessDenied' },
  });
  await cli(stage, 'load', other.path, '--snapshot');
  await mend(t, STATUS, finding);
});

inCampaign('remedies: data of unknown size gets a load that cannot lack room', async (t) => {
  await cli(stage, 'load', (await fresh()).path);
  stage.script({ operation: 'list', action: { kind: 'delay', delayMs: 20_000 } }, FAR);
  read(t, stage.addFiles({ count: 400, sizeBytes: 128 * KIB }));
  const { remedy } = (await find(TOP, /is not loaded, and it is not known yet whether/))!;
  stage.script(FAR);
  await runPrinted(t, remedy!);
  await find(TOP, /is not loaded/, false);
});

inCampaign('remedies: a schedule whose readers stay on a snapshot', async (t) => {
  const { path } = stage.addFiles({ count: 1, sizeBytes: KIB });
  for (const flags of [['--every', '1h'], ['--snapshot']])
    t.like(await cli(stage, 'load', path, ...flags), { exitCode: 0 });
  t.regex((await cli(stage, 'job', 'list')).stdout, / FROZEN /);
  await mend(t, DOCTOR, /does not reach readers/);
  t.like(await cli(stage, 'snapshot', 'remove', path, '--all'), { exitCode: 0 });
});
