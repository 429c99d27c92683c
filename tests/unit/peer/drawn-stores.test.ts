/**
 * Whole loads and listings of drawn stores through a node: whatever order, pages, tokens, names and
 * links a store has, a load that SUCCEEDED and a listing with status 200 hold exactly what the store
 * holds. While the store is away, they hold what it held at the last load.
 *
 */
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { randomInt, SeededRandom, type Random } from '../../../src/base/random.ts';
import type { JobStatus } from '../../../src/load/job/report/job-status.ts';
import { latin1 } from '../../../src/stores/file/names.ts';
import { sampleOf } from '../../support/depth.ts';
import { drawKeys, drawOrder } from '../../support/drawn-store.ts';
import { bytes, filesOf, growTree } from '../../support/drawn-tree.ts';
import { FaultyOrigin } from '../../support/faulty-origin.ts';
import { listingsIn } from '../../support/own-order.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { waitFor } from '../../support/wait-for.ts';
import { ready, startNode, type TestNode } from './support/test-node.ts';
import { seedOf } from '../../support/seed.ts';

const ROUNDS = sampleOf(8);

/** A mount, what its store holds, and the bucket and prefix that S3 clients use for it. */
interface Mounted {
  readonly root: string;
  readonly bucket: string;
  readonly prefix: string;
  /** By key below the mount. */
  readonly files: ReadonlyMap<string, Buffer>;
  /** The keys of the links that lead outside the store. A load fails at them. */
  readonly outside: readonly string[];
}

async function load({ api }: TestNode, path: string): Promise<JobStatus> {
  const { jobId } = await api.submit({ path });
  return waitFor(
    async () => {
      const status = await api.job(jobId);
      return (status.state === 'SUCCEEDED' || status.state === 'FAILED') && status;
    },
    { what: `the load of ${path} to end`, deadlineMs: 60_000 },
  );
}

/** The cached files below the mount, page by page. */
async function cachedKeys({ api }: TestNode, { root }: Mounted, limit: number): Promise<string[]> {
  const keys: string[] = [];
  for (let after = ''; ;) {
    const query = new URLSearchParams({ root, limit: String(limit), after }).toString();
    const page = await api.json<{ files: readonly { path: string }[]; next?: string }>(
      'GET',
      `/v1/files/list?${query}`,
    );
    keys.push(...page.files.map(({ path }) => path.slice(root.length + 1)));
    if (page.next === undefined) return keys;
    after = page.next;
  }
}

interface Listing {
  readonly limit: number;
  readonly delimiter: '' | '/';
  readonly version: 1 | 2;
}

/**
 * The keys below the mount as an S3 client lists them, level by level where there is a delimiter.
 * Undefined if a page has another status than 200.
 */
async function listedKeys(
  node: TestNode,
  mounted: Mounted,
  listing: Listing,
  prefix = mounted.prefix,
): Promise<string[] | undefined> {
  const { limit, delimiter, version } = listing;
  const keys: string[] = [];
  const groups: string[] = [];
  let from = {};
  for (;;) {
    const query = { prefix, delimiter, 'max-keys': String(limit), 'encoding-type': 'url', ...from };
    const type = version === 2 ? 'list-type=2&' : '';
    const url = `${node.node.s3Endpoint}/${mounted.bucket}?${type}${new URLSearchParams(query).toString()}`;
    const response = await fetch(url);
    const text = await response.text();
    if (response.status !== 200) return undefined;
    const all = (pattern: RegExp): string[] =>
      [...text.matchAll(pattern)].map(([, found = '']) => decodeURIComponent(found));
    keys.push(...all(/<Key>([^<]*)</g).map((key) => key.slice(mounted.prefix.length)));
    groups.push(...all(/<CommonPrefixes><Prefix>([^<]*)</g));
    const [next] = all(/<Next(?:ContinuationToken|Marker)>([^<]*)</g);
    if (next === undefined) break;
    from = version === 2 ? { 'continuation-token': next } : { marker: next };
  }
  for (const group of groups) {
    const below = await listedKeys(node, mounted, listing, group);
    if (!below) return undefined;
    keys.push(...below);
  }
  return keys;
}

function drawListing(random: Random): Listing {
  return {
    limit: 1 + randomInt(random, 8),
    delimiter: random.next() < 0.5 ? '' : '/',
    version: random.next() < 0.5 ? 1 : 2,
  };
}

async function expectExactly(
  t: ExecutionContext,
  node: TestNode,
  mounted: Mounted,
  random: Random,
): Promise<void> {
  const keys = [...mounted.files.keys()].sort();
  const { state, counters, failedFiles } = await load(node, mounted.root);
  const failed = failedFiles.map(({ path }) => path.slice(mounted.root.length + 1));
  t.deepEqual(failed.sort(), mounted.outside.toSorted(), JSON.stringify(failedFiles));
  t.is(state, failed.length > 0 ? 'FAILED' : 'SUCCEEDED');
  t.is(counters.loadedFiles, keys.length, JSON.stringify(counters));
  t.deepEqual((await cachedKeys(node, mounted, 1 + randomInt(random, 8))).sort(), keys);
  for (const [key, content] of mounted.files) {
    t.deepEqual(await node.api.readFile(`${mounted.root}/${key}`), content, key);
  }
  const listing = drawListing(random);
  const listed = await listedKeys(node, mounted, listing);
  t.deepEqual(listed?.sort(), keys, `${mounted.root}: ${JSON.stringify(listing)}`);
}

test('drawn stores: loads and listings hold exactly what the store holds', async (t) => {
  const random = new SeededRandom(seedOf(t));
  await using folder = await tempFolder('drawn-stores');
  await using origin = await FaultyOrigin.start();
  const rounds = Array.from({ length: ROUNDS }, (_, round) => round);
  const remote = rounds.map((round) => `s3://${FaultyOrigin.BUCKET}/r${round}`);
  const local = rounds.map((round) => join(folder.path, `tree${round}`));
  const settings = `endpoint=${origin.endpoint},credentials=anonymous`;
  const mounts = [
    ...remote.map((path) => `${path},${settings}`),
    ...local.map((path) => `file://${path}`),
  ];
  for (const path of local) await mkdir(path);
  await writeFile(join(folder.path, 'outside'), 'outside');
  await using node = await startNode({
    dataDir: join(folder.path, 'peer'),
    mount: folder.path,
    env: { RINGLOAD_UFS_MOUNTS: mounts.join(' '), RINGLOAD_UFS_RETRY_MAX_COUNT: '0' },
  });
  await ready(node);

  for (const round of rounds) {
    const prefix = `r${round}/`;
    const keys = drawKeys(random);
    for (const [position, key] of keys.entries()) origin.objects.put(prefix + key, position);
    const order = drawOrder(random);
    t.log(`round ${round}: ${JSON.stringify({ ...order, arrange: order.arrange(keys) })}`);
    origin.script(listingsIn(order, origin.objects));
    const files = new Map(keys.map((key) => [key, origin.expectedBytes(prefix + key)]));
    const bucket = {
      root: remote[round] ?? '',
      bucket: FaultyOrigin.BUCKET,
      prefix,
      files,
      outside: [],
    };
    await expectExactly(t, node, bucket, random);

    origin.objects.put(`${prefix}new`, 1);
    origin.script({ action: { kind: 'status', status: 503, code: 'SlowDown' } });
    t.deepEqual((await cachedKeys(node, bucket, 3)).sort(), keys.toSorted(), 'store away');
    const away = await listedKeys(node, bucket, drawListing(random));
    if (away) t.deepEqual(away.sort(), keys.toSorted(), 'listed with the store away');
    origin.script();

    const path = latin1(local[round] ?? '');
    await growTree(random, path, [latin1(join(folder.path, 'outside')), path], 1);
    const tree = new Map<string, Buffer>();
    const outside: string[] = [];
    for (const [key, real] of await filesOf(path, outside))
      tree.set(key, await readFile(bytes(real)));
    const root = `file://${local[round]}`;
    await expectExactly(
      t,
      node,
      { root, bucket: `tree${round}`, prefix: '', files: tree, outside },
      random,
    );
  }
});
