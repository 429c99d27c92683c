/**
 * Three members and a guest on stored data, in a network namespace that this process was started in:
 * there the addresses in the data are free, and only the store of `stored-writes.ts` listens.
 *
 *   stored-peers.js write PROGRAM FOLDER    loads files and leaves the peers' data in FOLDER
 *   stored-peers.js read PROGRAM FOLDER     opens that data and tells what the peers answer
 *
 * PROGRAM is the `cli/main.js` of a build. The last line on stdout is JSON: {@link Written} or
 * {@link Answers}.
 */
import { execFile, execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isDeepStrictEqual, promisify } from 'node:util';
import {
  DeleteObjectCommand,
  DeleteObjectsCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  S3Client,
} from '@aws-sdk/client-s3';
import type { Usage } from '../../../src/contract/schemas/usage.ts';
import type { MountList, SelfView } from '../../../src/contract/values.ts';
import type { JobStatus } from '../../../src/load/job/report/job-status.ts';
import { sha256Of } from '../../support/sample-objects.ts';
import { FaultyOrigin } from '../../support/faulty-origin.ts';
import { Peer } from '../../support/peer-process.ts';
import { waitFor } from '../../support/wait-for.ts';
import { type LockOutcome, StoredLocks } from './stored-locks.ts';
import { StoredTeam, TEAM, type TeamOutcome } from './stored-teams.ts';
import { StoredWrites, WRITTEN, WRITTEN_SNAPSHOTS, type WriteOutcome } from './stored-writes.ts';

/** Hex digests of the objects that were loaded, by path. */
export type Written = Readonly<Record<string, string>>;

/** What has to be the same after an upgrade. */
export interface Answers {
  readonly placement: unknown;
  readonly members: readonly { readonly id: string }[];
  /** Without what a job's leader counts anew. */
  readonly jobs: readonly Partial<JobStatus>[];
  readonly rules: readonly object[];
  /** Of each file in the catalogues: where how many of its bytes are. */
  readonly cached: readonly CachedFile[];
  /** Digests of the files that are cached whole, as each peer serves them. */
  readonly files: Readonly<Record<string, readonly string[]>>;
  readonly mounts: readonly object[];
  /** Summaries of regions that the peers accepted: one that they cannot use is written again. */
  readonly summaries: readonly string[];
  /** What the access file allows and refuses: the status of each request. */
  readonly access?: Readonly<Record<string, number | undefined>>;
  /** If the file of `cluster export` lies beside the data. */
  readonly setup?: {
    readonly schedules: readonly object[];
    /** What `cluster apply --prune` of that file would change. */
    readonly applied: unknown;
    /** The status of a listing at the S3 port: a note of a write forbids one from the caches. */
    readonly listings: Readonly<Record<string, number>>;
  };
  /** From 0.3.0 on. */
  readonly snapshots?: { readonly snapshots: readonly { readonly root: string }[] };
  /** From 0.3.0 on: what a job does on the `--cache-dir` of an earlier one. */
  readonly run?: RunOutcome;
  /** From 0.4.0 on: as `files`, for those that no load has. Only the space `#` has their versions. */
  readonly readThrough?: Answers['files'];
  /** From 0.4.0 on. */
  readonly guest?: GuestOutcome;
  /** From 0.5.0 on: what the guest serves while no member runs. */
  readonly guestAlone?: Answers['files'];
  /** From 0.5.0 on: the records of a loaded path. */
  readonly loads?: unknown;
  /** From 0.5.0 on: the response to a repeat of a stored request. */
  readonly repeated?: { readonly jobId: string };
  /** From 0.7.0 on: the time of a read before the peers' start. */
  readonly lastReadAtMs?: number | undefined;
  /** From 0.8.0 on. */
  readonly locks?: LockOutcome;
  /** From 0.9.0 on. */
  readonly team?: TeamOutcome;
  /** From 0.9.0 on. */
  readonly writes?: WriteOutcome;
}

/** What a guest does on the cache that it has kept. */
interface GuestOutcome {
  /** Digests of the files that a load has selected it for. */
  readonly files: Answers['files'];
  /** What these reads have found in its own cache. */
  readonly hitBytes: number;
  /** What it has copied since its start. */
  readonly copiedBytes: number;
}

interface RunOutcome {
  readonly peerId: string;
  readonly digest: string;
  /** Requests for bytes that the store got. */
  readonly fetchCount: number;
}

/** Lies beside the data of the peers, if they have an access file. */
interface Notes {
  readonly writtenAtMs: number;
  readonly adminToken: string;
  /** Of a principal that may read `loaded` and nothing else. */
  readonly readerToken: string;
  readonly readerKeys: Keys;
  readonly adminKeys?: Keys;
  /** Of a principal with a role for each path. Such data also has the writes of `stored-writes.ts`. */
  readonly teamToken?: string;
  /** Further settings of each peer. */
  readonly settings?: readonly Readonly<Record<string, string>>[];
}

interface Keys {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
}

interface CachedFile {
  readonly path: string;
  readonly sizeBytes: number;
  readonly replicaBytes: readonly number[];
  readonly peerBytes: Readonly<Record<string, number>>;
}

const SEGMENT_BYTES = 64 * 1024;
const ROOT = `s3://${FaultyOrigin.BUCKET}`;
/** A mount of the cluster, with a store of its own. */
const MOUNTED = `${ROOT}/mounted`;
/** Its name at the S3 port. */
const MOUNTED_BUCKET = 'second';
const SNAPSHOTS = `${ROOT}/snapshots`;
/** Sizes by key. */
const FOR_GUEST = { 'for-guest/small': 3_000, 'for-guest/large': 2 * SEGMENT_BYTES + 99 };
const READ_THROUGH = { 'immutable/small': 2_500, 'immutable/large': SEGMENT_BYTES + 77 };
const GUEST_LABEL = 'pool=guests';
const FIRST_PORT = 19_999;
const PEER_COUNT = 3;
const DEADLINE_MS = 120_000;
/** Nothing listens there. */
const NO_STORE = 'http://127.0.0.1:9';
const SETTINGS = {
  RINGLOAD_CACHE_REGION_SIZE_BYTES: '128KiB',
  RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: String(SEGMENT_BYTES),
  RINGLOAD_LOAD_CONCURRENCY: '1',
  RINGLOAD_LOAD_TASK_RETRY_MAX_COUNT: '0',
  RINGLOAD_UFS_RETRY_MAX_COUNT: '0',
  RINGLOAD_RAFT_SNAPSHOT_EVERY_ENTRIES: '20',
  RINGLOAD_LOG_FORMAT: 'plain',
};

const [task, program = '', folder = ''] = process.argv.slice(2);
const ACCESS_FILE = join(folder, 'access.yaml');
const NOTES_FILE = join(folder, 'notes.json');
const SETUP_FILE = join(folder, 'cluster.yaml');
const RUN_CACHE = join(folder, 'run');
const GUEST_DATA = join(folder, 'guest');
if (task === 'write') await writeAccessFile();
const notes = existsSync(NOTES_FILE)
  ? (JSON.parse(await readFile(NOTES_FILE, 'utf8')) as Notes)
  : undefined;
/** The peers read on the day after the data was written, so that a `keep` in it has not ended. */
const CLOCK_OFFSET_MS = notes && task === 'read' ? notes.writtenAtMs + 86_400_000 - Date.now() : 0;
const HEADERS = bearer(notes?.adminToken);
const locks = new StoredLocks(folder, SNAPSHOTS, notes?.adminToken);
const team =
  notes?.teamToken === undefined
    ? undefined
    : new StoredTeam(notes.teamToken, `${ROOT}/loaded`, WRITTEN_SNAPSHOTS);
const result = task === 'write' ? await write() : await read();
console.log(JSON.stringify(result));

async function writeAccessFile(): Promise<void> {
  const make = (...words: string[]): unknown => {
    const all = [program, 'access', ...words, '--file', ACCESS_FILE, '--json'];
    return JSON.parse(execFileSync(process.execPath, all, { encoding: 'utf8' }));
  };
  const token = (...words: string[]): string =>
    (make('token', ...words) as { token: string }).token;
  const adminToken = token('admin', '--role', 'admin');
  const readerToken = token('reader', '--role', 'read', '--path', `${ROOT}/loaded`);
  const teamToken = token(TEAM, '--read', `${ROOT}/loaded`, '--load', WRITTEN_SNAPSHOTS);
  const keysOf = (name: string): Keys => {
    const { accessKeyId, secretAccessKey } = make('key', name) as Keys;
    return { accessKeyId, secretAccessKey };
  };
  const readerKeys = keysOf('reader');
  const settings = ['east', 'east', 'west'].map((zone, index) => ({
    RINGLOAD_PEER_ZONE: zone,
    RINGLOAD_PEER_LABELS: `team=${index === 0 ? 'a' : 'b'}`,
  }));
  const adminKeys = keysOf('admin');
  const writtenAtMs = Date.now();
  const tokens = { adminToken, readerToken, teamToken };
  const made: Notes = { writtenAtMs, ...tokens, adminKeys, readerKeys, settings };
  await writeFile(NOTES_FILE, JSON.stringify(made));
}

function bearer(token: string | undefined): Record<string, string> {
  return token === undefined ? {} : { authorization: `Bearer ${token}` };
}

async function write(): Promise<Written> {
  await using origin = await FaultyOrigin.start();
  await using writes = await StoredWrites.start('write');
  const peers = peersOf(origin.endpoint);
  const [first, second, last] = peers as [Peer, Peer, Peer];
  const guest = peerOf(PEER_COUNT, origin.endpoint);
  try {
    for (const peer of [...peers, guest]) {
      await mkdir(peer.dataDir, { recursive: true });
      await peer.start();
      await peer.waitReady();
    }
    const written: Record<string, string> = {};
    const put = (key: string, sizeBytes: number): void => {
      written[`${ROOT}/${key}`] = sha256Of(origin.objects.put(key, sizeBytes));
    };
    for (const [name, sizeBytes] of [
      ['empty', 0],
      ['one byte', 1],
      ['Grüße 🙂', 1_234],
      ['whole segment', SEGMENT_BYTES],
      ['three segments', 2 * SEGMENT_BYTES + 4_321],
    ] as const) {
      put(`loaded/${name}`, sizeBytes);
    }
    await load(first, 'loaded', 'SUCCEEDED');
    await repairCatalogue(second);

    for (const name of ['good', 'refused']) put(`failed/${name}`, 10_000);
    const refusal = { kind: 'status', status: 403, code: 'AccessDenied' } as const;
    origin.script({ operation: 'get', key: 'failed/refused', action: refusal });
    await load(second, 'failed', 'FAILED');

    for (let number = 0; number < 8; number++) put(`stopped/${number}`, 5_000);
    const held = new Promise<void>(() => undefined);
    origin.script({
      operation: 'get',
      key: /^stopped\/[4-7]/,
      action: { kind: 'hold', until: held },
    });
    const { jobId } = await first.api.submit({ path: `${ROOT}/stopped`, replicas: 2 });
    await waitFor(async () => (await first.api.job(jobId)).counters.loadedFiles >= 2, {
      what: 'two files of the job that is stopped',
      deadlineMs: DEADLINE_MS,
    });
    await first.api.stop(jobId);
    await ends(first, jobId, 'STOPPED');
    origin.script();

    const setRule = (rule: object): Promise<unknown> =>
      first.api.json('POST', '/v1/cache/rules', rule);
    await setRule({ path: `${ROOT}/loaded`, pinned: true });
    await setRule({ path: `${ROOT}/failed`, priority: 'low', quota: '1GiB' });
    await setRule({ path: `${ROOT}/elsewhere`, freshness: 'always', ttl: '7d' });

    // Files with one copy have a second record, in the space `$` of another member.
    for (let number = 0; number < 6; number++) put(`single/${number}`, 1_000);
    await ends(first, (await submitWithKey(first)).jobId, 'SUCCEEDED');

    await setRule({ path: `${ROOT}/immutable`, freshness: 'immutable' });
    for (const [key, size] of Object.entries({ ...FOR_GUEST, ...READ_THROUGH })) put(key, size);
    const selected = await first.api.submit({ path: `${ROOT}/for-guest`, on: GUEST_LABEL });
    await ends(first, selected.jobId, 'SUCCEEDED');
    await untilFilled(guest);
    await readThroughAt(peers);
    await first.api.readFile(`${ROOT}/loaded/one byte`);

    await using other = await FaultyOrigin.start();
    const mount = { path: MOUNTED, endpoint: other.endpoint, credentials: { kind: 'anonymous' } };
    const named = { ...mount, bucket: MOUNTED_BUCKET, writes: 'live' };
    await first.api.json('POST', '/v1/mounts', named);
    written[`${MOUNTED}/kept/file`] = sha256Of(other.objects.put('mounted/kept/file', 70_000));
    const kept = await first.api.submit({ path: `${MOUNTED}/kept`, replicas: 2, keep: '30d' });
    await ends(first, kept.jobId, 'SUCCEEDED');

    for (const [name, settings] of Object.entries({
      scheduled: { on: 'team=b', exclude: ['*.tmp'] },
      'scheduled-even-pinned': { evenPinned: true },
      'scheduled-keep-deleted': { keepDeleted: true },
    })) {
      put(`${name}/file`, 3_000);
      const path = `${ROOT}/${name}`;
      await first.api.json('POST', '/v1/schedules', { path, ...settings, every: '300d' });
      const run = await waitFor(() => first.api.newestJobOf(path), { what: 'a run' });
      await ends(first, run.id, 'SUCCEEDED');
    }

    // A listing finds that the store has deleted a loaded file.
    put('followed/stays', 1_000);
    put('followed/goes', 0);
    await load(first, 'followed', 'SUCCEEDED');
    origin.objects.delete('followed/goes');
    await first.api.json('GET', `/v1/files/children?path=${ROOT}/followed`);

    // The last snapshot repeats the one before it, and shares its records.
    for (const name of ['first', 'second', 'third', undefined]) {
      if (name) put(`snapshots/${name}`, 4_000);
      const settings = { snapshot: true, keepSnapshots: 3, exclude: ['*.tmp'] };
      const made = await first.api.submit({ path: SNAPSHOTS, replicas: 2, ...settings });
      await ends(first, made.jobId, 'SUCCEEDED');
      if (name === 'first') await locks.exportAt(first);
    }
    await locks.tagAndImport(first);

    const live = { ...mount, path: `${ROOT}/live`, writes: 'live', oldVersions: 'load' };
    await first.api.json('POST', '/v1/mounts', live);

    const doors: Parameters<StoredWrites['begin']>[1] = {
      load: async (request) => ends(first, (await first.api.submit(request)).jobId, 'SUCCEEDED'),
      write: (peer, Key, Body) => {
        const file = { Bucket: FaultyOrigin.BUCKET, Key };
        return withS3<unknown>(peer, notes?.adminKeys, (s3) =>
          Body
            ? s3.send(new PutObjectCommand({ ...file, Body }))
            : s3.send(new DeleteObjectCommand(file)),
        );
      },
    };
    await writes.begin(first, doors);
    await team?.writeAt(first);

    // The second load inherits its copies, and stamps the unchanged records.
    for (let number = 0; number < 6; number++) put(`unchanged/${number}`, 1_000);
    await load(first, 'unchanged', 'SUCCEEDED');
    await ends(first, (await first.api.submit({ path: `${ROOT}/unchanged` })).jobId, 'SUCCEEDED');

    for (const name of ['noted', 'unsent']) {
      for (const key of [`mounted/${name}/stays`, `mounted/${name}/goes`]) {
        written[`${ROOT}/${key}`] = sha256Of(other.objects.put(key, 2_000));
      }
      await load(first, `mounted/${name}`, 'SUCCEEDED', 'all');
    }
    await guest.stop();
    other.script({
      when: ({ method }) => method === 'DELETE',
      action: { kind: 'status', status: 204 },
    });
    const remove = (Key: string): Promise<unknown> =>
      withS3(first, notes?.adminKeys, (s3) =>
        s3.send(new DeleteObjectCommand({ Bucket: MOUNTED_BUCKET, Key })),
      );
    // A peer stores how far it has swept after so many changes.
    const Objects = Array.from({ length: 1000 }, (_, at) => ({ Key: `mounted/many/${at}` }));
    await withS3(first, notes?.adminKeys, (s3) =>
      s3.send(new DeleteObjectsCommand({ Bucket: MOUNTED_BUCKET, Delete: { Objects } })),
    );
    await waitFor(() => existsSync(join(first.dataDir, 'swept-changes.json')), {
      what: 'the sweep',
      deadlineMs: DEADLINE_MS,
    });
    await remove('mounted/noted/goes');

    // One peer is away, so that its data still has what is let go of: it hears of it when it is back.
    put('freed/file', 20_000);
    await load(first, 'freed', 'SUCCEEDED', PEER_COUNT);
    put('missed/file', 1_000);
    await load(first, 'missed', 'SUCCEEDED', PEER_COUNT);
    await last.stop();
    // This load leaves a mark for it in the cluster state.
    put('missed/file', 1_500);
    await load(first, 'missed', 'SUCCEEDED');
    await free(first, `${ROOT}/freed`);
    await remove('mounted/unsent/goes');
    // Only a read-only store serves its loaded files while it is away.
    await first.api.json('PATCH', '/v1/mounts', { path: MOUNTED, writes: 'refused' });
    await writes.leaveIntent(second, first, doors);
    await writeFile(SETUP_FILE, command(first, 'cluster', 'export'));
    await second.kill();
    await writes.writeUnordered(first, doors);
    await runJob();
    return written;
  } finally {
    await Promise.all([...peers, guest].map((peer) => peer.stop()));
  }
}

/** Makes the peer repair its catalogue, which loses no record, and note that it has checked them. */
async function repairCatalogue(peer: Peer): Promise<void> {
  const catalogue = join(peer.dataDir, 'catalog');
  await peer.stop();
  await writeFile(join(catalogue, 'CURRENT'), 'MANIFEST-999999\n');
  await peer.start();
  await peer.waitReady(DEADLINE_MS);
  await waitFor(() => readFile(join(catalogue, 'repaired'), 'utf8').then((text) => text !== ''), {
    what: 'the check of the repaired catalogue',
    deadlineMs: DEADLINE_MS,
    context: () => peer.logs(),
  });
}

/** Runs a job of `ringload run` that reads one file. Its store has the same file each time. */
async function runJob(): Promise<RunOutcome> {
  await using origin = await FaultyOrigin.start();
  origin.objects.put('job/file', 100_000);
  const script = `"$0" "$1" cat ${ROOT}/job/file | sha256sum`;
  const words = [
    ...[program, 'run', '--cache-dir', RUN_CACHE, '--cache-size', '128MiB'],
    ...['--load', `${ROOT}/job,endpoint=${origin.endpoint},credentials=anonymous`],
    ...['--', 'sh', '-c', script, process.execPath, program],
  ];
  const env = { ...process.env, ...SETTINGS };
  const { stdout } = await promisify(execFile)(process.execPath, words, { env });
  return {
    peerId: await readFile(join(RUN_CACHE, 'cache-1/peer-id'), 'utf8'),
    digest: stdout.slice(0, 64),
    fetchCount: origin.requests.filter(({ operation }) => operation === 'get').length,
  };
}

/** What the command prints. */
function command({ advertisedAddress }: Peer, ...words: string[]): string {
  const env = { RINGLOAD_PEER: advertisedAddress, RINGLOAD_TOKEN: notes?.adminToken };
  return execFileSync(process.execPath, [program, ...words], { encoding: 'utf8', env });
}

async function withS3<T>(
  { s3Url }: Peer,
  credentials: Keys | undefined,
  use: (s3: S3Client) => Promise<T>,
): Promise<T> {
  if (!credentials) throw new Error('the notes have no key pair');
  const s3 = new S3Client({
    ...{ endpoint: s3Url, region: 'us-east-1', forcePathStyle: true, maxAttempts: 1 },
    ...{ credentials, systemClockOffset: CLOCK_OFFSET_MS },
  });
  try {
    return await use(s3);
  } finally {
    s3.destroy();
  }
}

async function statusOf(
  sent: Promise<{ $metadata: { httpStatusCode?: number } }>,
): Promise<number> {
  const { $metadata } = await sent.catch((error: unknown) => error as Awaited<typeof sent>);
  return $metadata.httpStatusCode ?? 0;
}

async function load(
  peer: Peer,
  name: string,
  state: string,
  replicas: number | 'all' = 2,
): Promise<void> {
  const { jobId } = await peer.api.submit({ path: `${ROOT}/${name}`, replicas });
  await ends(peer, jobId, state);
}

async function submitWithKey({ restUrl }: Peer): Promise<{ jobId: string }> {
  const body = JSON.stringify({ path: `${ROOT}/single`, replicas: 1 });
  const headers = { ...HEADERS, 'content-type': 'application/json', 'idempotency-key': 'stored' };
  const response = await fetch(`${restUrl}/v1/jobs`, { method: 'POST', headers, body });
  if (!response.ok) throw new Error(`the submit answered ${await response.text()}`);
  return (await response.json()) as { jobId: string };
}

async function ends(peer: Peer, jobId: string, state: string): Promise<void> {
  let seen = '';
  const isThere = async (): Promise<boolean> =>
    (seen = (await peer.api.job(jobId)).state) === state;
  const context = (): string => `it is ${seen}\n${peer.logs()}`;
  await waitFor(isThere, { what: `job ${jobId} to be ${state}`, deadlineMs: DEADLINE_MS, context });
}

async function free(peer: Peer, path: string, evenPinned = false): Promise<void> {
  const body = JSON.stringify({ path, evenPinned });
  const headers = { ...HEADERS, 'content-type': 'application/json' };
  const response = await fetch(`${peer.restUrl}/v1/cache/free`, { method: 'POST', headers, body });
  const text = await response.text();
  if (!text.includes('"report"')) throw new Error(`free ${path} answered ${text}`);
}

async function read(): Promise<Answers> {
  await using writes = team && (await StoredWrites.start('read'));
  const peers = peersOf(NO_STORE);
  const found = await summaryTimes();
  const guestAlone = existsSync(join(GUEST_DATA, 'guest-state.json')) && (await readAtLoneGuest());
  const hasReadDates = existsSync(join(peers[0]!.dataDir, 'last-reads.json'));
  try {
    for (const peer of peers) await peer.start();
    for (const peer of peers) await peer.waitReady(DEADLINE_MS);
    const lastRead = hasReadDates && { lastReadAtMs: await lastReadAt(peers[0]!) };
    const responses = await settledAnswers(peers);
    const withGuest = existsSync(GUEST_DATA) && {
      readThrough: await readThroughAt(peers),
      guest: await readAtGuest(),
    };
    const left = await summaryTimes();
    const summaries = [...found.keys()].filter((name) => left.get(name) === found.get(name));
    const answers: Answers = {
      ...responses,
      ...withGuest,
      ...lastRead,
      summaries,
      ...(notes && { access: await accessOf(peers[0]!, notes) }),
      ...(existsSync(SETUP_FILE) && { setup: await setupOf(peers[0]!) }),
      ...(existsSync(RUN_CACHE) && {
        snapshots: await peers[0]!.api.json('GET', `/v1/snapshots?path=${SNAPSHOTS}`),
        run: await runJob(),
      }),
      ...(guestAlone && {
        guestAlone,
        loads: await loadsAt(peers[0]!),
        repeated: await submitWithKey(peers[1]!),
      }),
      ...(locks.exist && { locks: await locks.readAt(peers[1]!) }),
      ...(team && { team: await team.readAt(peers[2]!) }),
      ...(writes && { writes: await writes.readAt(peers) }),
    };
    await expectNoOtherSegments(peers);
    return answers;
  } finally {
    await Promise.all(peers.map((peer) => peer.stop()));
  }
}

/** Without what the running peers have found out about the store. */
async function loadsAt({ api }: Peer): Promise<unknown> {
  const all = await api.json<{ loads: Record<string, unknown>[] }>(
    'GET',
    `/v1/loads?path=${ROOT}/single`,
  );
  return { ...all, loads: all.loads.map(({ checksFailSinceMs: _, ...load }) => load) };
}

/**
 * Each peer has exactly the segments of the listed files, so what was freed or replaced while it was away is gone.
 *
 * The files without a record are freed first. Among them are the deleted ones, whose bytes a peer may keep until it
 * needs the room. It drops them earlier only if it hears of the delete after its start has ended.
 */
async function expectNoOtherSegments(peers: readonly Peer[]): Promise<void> {
  const deleted = ['noted', 'unordered', 'unsent'].map((name) => `mounted/${name}/goes`);
  for (const key of ['immutable', 'written', ...deleted])
    await free(peers[0]!, `${ROOT}/${key}`, true);
  let counts: number[] = [];
  const isExact = async (): Promise<boolean> => {
    const cached = await cachedAt(peers[0]!);
    counts = await Promise.all(peers.map((peer) => unlistedCountAt(peer, cached)));
    return counts.every((count) => count === 0);
  };
  const context = (): string => `further segments: ${counts.join()}`;
  await waitFor(isExact, { what: 'only listed segments', deadlineMs: DEADLINE_MS, context });
}

async function lastReadAt({ api }: Peer): Promise<number | undefined> {
  const { paths } = await api.json<Usage>('GET', '/v1/cache/usage');
  return paths.find(({ path }) => path === `${ROOT}/loaded`)?.lastReadAtMs;
}

function readThroughAt(peers: readonly Peer[]): Promise<Answers['files']> {
  return digestsAt(
    peers,
    Object.keys(READ_THROUGH).map((key) => `${ROOT}/${key}`),
  );
}

async function digestsAt(
  peers: readonly Peer[],
  paths: readonly string[],
): Promise<Answers['files']> {
  const files: Record<string, string[]> = {};
  for (const path of paths) {
    files[path] = [];
    for (const peer of peers) files[path].push(sha256(await peer.api.readFile(path)));
  }
  return files;
}

async function untilFilled(guest: Peer): Promise<void> {
  await waitFor(() => guest.api.json('GET', `/readyz?path=${ROOT}/for-guest`), {
    what: 'the guest to have its files',
    deadlineMs: DEADLINE_MS,
    context: () => guest.logs(),
  });
}

function selectedAt(guest: Peer): Promise<Answers['files']> {
  return digestsAt(
    [guest],
    Object.keys(FOR_GUEST).map((key) => `${ROOT}/${key}`),
  );
}

async function readAtLoneGuest(): Promise<Answers['files']> {
  const guest = peerOf(PEER_COUNT, NO_STORE);
  try {
    await guest.start();
    await untilFilled(guest);
    return await selectedAt(guest);
  } finally {
    await guest.stop();
  }
}

async function readAtGuest(): Promise<GuestOutcome> {
  const guest = peerOf(PEER_COUNT, NO_STORE);
  const sumOf = async (series: string): Promise<number> =>
    (await guest.api.metrics())
      .split('\n')
      .filter((line) => line.startsWith(`ringload_${series}`))
      .reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
  const sizeBytes = Object.values(FOR_GUEST).reduce((sum, size) => sum + size);
  const untilCounted = (series: string): Promise<unknown> =>
    waitFor(async () => (await sumOf(series)) >= sizeBytes, {
      what: `the files of the guest in ${series}`,
      deadlineMs: DEADLINE_MS,
      context: () => guest.logs(),
    });
  try {
    await guest.start();
    await untilFilled(guest);
    // Only the selection in the cluster state makes it keep them.
    await untilCounted('guest_selected_bytes{state="kept"}');
    const files = await selectedAt(guest);
    await untilCounted('read_bytes_total');
    return {
      files,
      hitBytes: await sumOf('read_bytes_total{result="hit"}'),
      copiedBytes: await sumOf('load_bytes_total'),
    };
  } finally {
    await guest.stop();
  }
}

/** When each summary of a region was written. */
async function summaryTimes(): Promise<Map<string, number>> {
  const names = (await readdir(folder, { recursive: true })).filter((name) =>
    name.endsWith('.sum'),
  );
  const times = new Map<string, number>();
  for (const name of names.sort()) times.set(name, (await stat(join(folder, name))).mtimeMs);
  return times;
}

async function accessOf(
  peer: Peer,
  { readerToken, readerKeys }: Notes,
): Promise<NonNullable<Answers['access']>> {
  const byRest = async (key: string, token?: string): Promise<number> => {
    const url = `${peer.restUrl}/v1/files/content?path=${ROOT}/${key}`;
    return (await fetch(url, { headers: bearer(token) })).status;
  };
  const byS3 = (Key: string): Promise<number> =>
    withS3(peer, readerKeys, (s3) =>
      statusOf(s3.send(new GetObjectCommand({ Bucket: FaultyOrigin.BUCKET, Key }))),
    );
  return {
    'no token': await byRest('loaded/empty'),
    'token, own path': await byRest('loaded/empty', readerToken),
    'token, other path': await byRest('failed/good', readerToken),
    'key pair, own path': await byS3('loaded/empty'),
    'key pair, other path': await byS3('failed/good'),
  };
}

async function setupOf(peer: Peer): Promise<NonNullable<Answers['setup']>> {
  const listings: Record<string, number> = {};
  for (const Prefix of ['mounted/kept/', 'mounted/noted/']) {
    listings[Prefix] = await withS3(peer, notes?.adminKeys, (s3) =>
      statusOf(s3.send(new ListObjectsV2Command({ Bucket: MOUNTED_BUCKET, Prefix }))),
    );
  }
  const { schedules } = await peer.api.json<{ schedules: object[] }>('GET', '/v1/schedules');
  const applied = command(peer, 'cluster', 'apply', SETUP_FILE, '--prune', '--dry-run', '--json');
  return { schedules, applied: JSON.parse(applied), listings };
}

type Settled = Omit<Answers, 'summaries'>;

/** When all members are up and have put their copies in order, and answers no longer change. */
async function settledAnswers(peers: readonly Peer[]): Promise<Settled> {
  let former: Settled | undefined;
  return waitFor(
    async () => {
      const { members, repair, stale } = await peers[0]!.api.cluster();
      const isSettled =
        members.every(({ state }) => state === 'up') && repair.every(({ idle }) => idle);
      if (stale || !isSettled) return undefined;
      const latest = await answersOf(peers);
      const isSame = isDeepStrictEqual(latest, former);
      former = latest;
      return isSame ? latest : undefined;
    },
    {
      what: 'answers that stay the same',
      deadlineMs: DEADLINE_MS,
      intervalMs: 1_000,
      context: () => [JSON.stringify(former), ...peers.map((peer) => peer.logs())].join('\n'),
    },
  );
}

async function answersOf(peers: readonly Peer[]): Promise<Settled> {
  const { api } = peers[0]!;
  const { members, placement } = await api.cluster();
  const { jobs } = await api.json<{ jobs: readonly JobStatus[] }>('GET', '/v1/jobs');
  const { rules } = await api.json<{ rules: readonly object[] }>('GET', '/v1/cache/rules');
  const { mounts } = await api.json<MountList>('GET', '/v1/mounts');
  // What counts of the written files is what readers get.
  const cached = (await cachedAt(peers[0]!)).filter(({ path }) => !path.startsWith(`${WRITTEN}/`));
  const whole = cached.filter(
    ({ sizeBytes, replicaBytes }) => (replicaBytes[0] ?? 0) === sizeBytes,
  );
  const files = await digestsAt(
    peers,
    whole.map(({ path }) => path),
  );
  return {
    placement,
    members: members.map(({ id, address, dataEndpoint, state, weight, zone, labels, share }) => {
      return { id, address, dataEndpoint, state, weight, zone, labels, share };
    }),
    jobs: jobs.map(
      ({
        id,
        spec,
        state,
        createdAtMs,
        endedAtMs,
        counters,
        failure,
        failedFiles,
        certificate,
      }) => ({
        ...{ id, spec, state, createdAtMs, counters, failedFiles },
        ...(endedAtMs !== undefined && { endedAtMs }),
        ...(failure && { failure }),
        ...(certificate && { certificate }),
      }),
    ),
    rules,
    mounts: mounts.map(({ peers: _peers, ...mount }) => mount),
    cached,
    files,
  };
}

async function cachedAt({ restUrl }: Peer): Promise<CachedFile[]> {
  const check = `${restUrl}/v1/cache/check?path=${ROOT}&store=false`;
  return (await (await fetch(check, { headers: HEADERS })).text())
    .split('\n')
    .filter((line) => line !== '')
    .flatMap((line) => (JSON.parse(line) as { file?: CachedFile }).file ?? []);
}

/** The segments of the peer that belong to none of these files. Negative if it lacks some of theirs. */
async function unlistedCountAt({ api }: Peer, cached: readonly CachedFile[]): Promise<number> {
  const { id, usage } = await api.json<SelfView>('GET', '/v1/self');
  const listed = cached.map(({ peerBytes }) => Math.ceil((peerBytes[id] ?? 0) / SEGMENT_BYTES));
  return listed.reduce((left, count) => left - count, usage.segmentCount);
}

function sha256(bytes: Buffer): string {
  return createHash('sha256').update(bytes).digest('hex');
}

function peersOf(endpoint: string): Peer[] {
  return Array.from({ length: PEER_COUNT }, (_, index) => peerOf(index, endpoint));
}

/** The guest comes after the members. */
function peerOf(index: number, endpoint: string): Peer {
  const shift = `const{now}=Date;Date.now=()=>now()+${String(CLOCK_OFFSET_MS)}`;
  const clock = `--import=data:text/javascript,${encodeURIComponent(shift)}`;
  const isGuest = index === PEER_COUNT;
  const dataDir = isGuest ? GUEST_DATA : join(folder, `peer-${index}`);
  const restPort = FIRST_PORT + index;
  return new Peer({
    ...{ index, program, dataDir, restPort },
    dataPort: restPort + 100,
    s3Port: restPort + 200,
    join: Array.from({ length: index }, (_, at) => `127.0.0.1:${FIRST_PORT + at}`),
    mounts: [`${ROOT},endpoint=${endpoint},credentials=anonymous`],
    args: [
      ...['--cache-dir', `${join(dataDir, 'cache')}=16MiB`],
      ...(isGuest ? ['--guest', '--label', GUEST_LABEL] : []),
    ],
    env: {
      ...SETTINGS,
      ...notes?.settings?.[index],
      ...(notes && { RINGLOAD_ACCESS_FILE: ACCESS_FILE, NODE_OPTIONS: clock }),
    },
    ...(notes && { token: notes.adminToken }),
  });
}
