/**
 * The matrix of doors and cases: every door tells the same truth about a short file and about one of
 * several segments. A new door is one entry in `doors.ts`.
 *
 * Each test is a case. It fills one cell for each door, file and question, and compares them all at
 * once, so that a failure shows which doors differ.
 */
import { setTimeout as delay } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { LARGE_SEGMENT_MIN_BYTES } from '../../../src/cache/regions/layout.ts';
import { DOORS as PRODUCT_DOORS } from '../../../src/read/engine/door.ts';
import type { Peer } from '../../support/peer-process.ts';
import { sharedByTests } from '../../support/shared.ts';
import { flipCopies } from '../damage.ts';
import { openDoorStage, type StoredFile } from '../door-stage.ts';
import {
  type Client,
  type Door,
  type DoorName,
  DOORS,
  type Range,
  type Result,
  SEGMENT_BYTES,
} from '../doors.ts';
import { metricOf } from '../expect.ts';

const SHORT_BYTES = 8_192;
const LONG_BYTES = 2 * SEGMENT_BYTES + 200_001;
const SIZES = [SHORT_BYTES, LONG_BYTES];
const ALL = Object.entries(DOORS) as [DoorName, Door][];
const RIGHT = 'right';

/** Statuses that differ by protocol, for a file that only an unreachable store has. */
const AWAY_STATUS: Record<DoorName, number> = {
  s3: 503,
  rest: 502,
  hub: 502,
  batch: 502,
  alluxio: 502,
  peer: 502,
};

let stage: Awaited<ReturnType<typeof openDoorStage>>;
let peers: [Peer, Peer, Peer];
sharedByTests(
  async () => {
    stage = await openDoorStage();
    peers = stage.cluster.peers as typeof peers;
  },
  async () => {
    await stage.close();
  },
);
test.serial.beforeEach(() => {
  for (const store of Object.values(stage.stores)) store.setAway(false);
});

/** The cells of one case. */
class Cells {
  readonly #wrong: string[] = [];
  #count = 0;

  add(name: string, seen: unknown, expected: unknown): void {
    const [is, should] = [JSON.stringify(seen), JSON.stringify(expected)];
    if (is !== should) this.#wrong.push(`${name} is ${is}, not ${should}`);
    this.#count++;
  }

  /** Reads the whole file and a range of it, which crosses segments where there are several. */
  async read(
    name: DoorName,
    client: Client,
    file: StoredFile,
    expected: Outcome = RIGHT,
    bytes = file.bytes(),
  ): Promise<void> {
    const middle = { offset: Math.floor(file.sizeBytes / 3), length: file.sizeBytes >> 1 };
    for (const range of [undefined, middle]) {
      const cell = cellOf(name, client, file, range ? 'range' : 'whole');
      this.add(cell, await outcomeOf(name, client, file, [bytes], range), expected);
    }
  }

  check(t: ExecutionContext): void {
    t.log(`${this.#count} cells`);
    t.true(this.#count > 0);
    t.deepEqual(this.#wrong, []);
  }
}

/** A number is the status of a refusal. */
type Outcome = typeof RIGHT | 'wrong bytes' | 'cut' | number;

async function outcomeOf(
  name: DoorName,
  client: Client,
  file: StoredFile,
  versions: readonly Buffer[],
  range?: Range,
): Promise<Outcome> {
  const door: Door = DOORS[name];
  const result = await door.read(client, file, range).catch(() => undefined);
  if (result === undefined) return 'cut';
  if ('status' in result) return result.status;
  const { offset, length } = range ?? { offset: 0, length: file.sizeBytes };
  const isRight = versions.some((bytes) =>
    result.value.equals(bytes.subarray(offset, offset + length)),
  );
  return isRight ? RIGHT : 'wrong bytes';
}

function cellOf(
  name: DoorName,
  { peer, principal }: Client,
  { path }: { path: string },
  what: string,
): string {
  return `${name}: ${what} of ${path} by ${principal} at peer ${peer.index}`;
}

/** A directory in each store, for all of its doors. @param replicas absent: it is not loaded */
async function shared(name: string, replicas?: number, sizes = SIZES) {
  const both = { s3: stage.stores.s3.add(name, sizes), hub: stage.stores.hub.add(name, sizes) };
  if (replicas !== undefined)
    await Promise.all(Object.values(both).map(({ path }) => stage.load(path, replicas)));
  return ALL.map(([name, door]) => ({ name, door, ...both[door.store] }));
}

/** A directory for each door, for cases in which the first read changes the caches. */
async function separate(prefix: string, replicas?: number, sizes = SIZES) {
  const rows = ALL.map(([name, door]) => ({
    name,
    door,
    ...stage.stores[door.store].add(`${prefix}-${name}`, sizes),
  }));
  if (replicas !== undefined) await Promise.all(rows.map(({ path }) => stage.load(path, replicas)));
  return rows;
}

const fetchCount = (door: Door, file: StoredFile): number =>
  stage.stores[door.store].fetchCount(file);
const segmentCount = (file: StoredFile): number => Math.ceil(file.sizeBytes / SEGMENT_BYTES);

test.serial('doors: the matrix has every door of the product, and the data port', (t) => {
  t.deepEqual(new Set(Object.keys(DOORS)), new Set([...PRODUCT_DOORS, 'peer']));
});

test.serial('doors: cached here', async (t) => {
  const cells = new Cells();
  for (const { name, door, files } of await shared('here', 3)) {
    for (const file of files) {
      const before = fetchCount(door, file);
      for (const peer of peers) await cells.read(name, stage.clientAt(peer), file);
      cells.add(`${name}: fetches of ${file.path}`, fetchCount(door, file) - before, 0);
    }
  }
  cells.check(t);
});

test.serial('doors: cached at another peer', async (t) => {
  const cells = new Cells();
  for (const { name, door, files } of await shared('there', 1)) {
    // The data port serves only its own cache. It is the other end of each of these reads.
    if (name === 'peer') continue;
    for (const file of files) {
      const before = fetchCount(door, file);
      for (const peer of peers) await cells.read(name, stage.clientAt(peer), file);
      cells.add(`${name}: fetches of ${file.path}`, fetchCount(door, file) - before, 0);
    }
  }
  cells.check(t);
});

test.serial('doors: not cached', async (t) => {
  const cells = new Cells();
  for (const { name, door, files } of await separate('cold')) {
    for (const file of files) {
      // A data port fills its own cache, whoever owns the segment.
      const readers = name === 'peer' ? peers.slice(0, 1) : peers;
      await Promise.all(readers.map((peer) => cells.read(name, stage.clientAt(peer), file)));
      cells.add(`${name}: fetches of ${file.path}`, fetchCount(door, file), segmentCount(file));
    }
  }
  cells.check(t);
});

test.serial('doors: a version that changed after a load comes with the next load', async (t) => {
  const cells = new Cells();
  const rows = await shared('changed', 3);
  const old = new Map(rows.flatMap(({ files }) => files).map((file) => [file, file.bytes()]));
  for (const file of old.keys()) file.change();
  for (const { name, files } of rows) {
    for (const file of files) {
      for (const peer of peers)
        await cells.read(name, stage.clientAt(peer), file, RIGHT, old.get(file));
    }
  }
  cells.check(t);
  await Promise.all([...new Set(rows.map(({ path }) => path))].map((path) => stage.load(path, 3)));
  const later = new Cells();
  for (const { name, files } of rows) {
    for (const file of files) {
      for (const peer of peers) await later.read(name, stage.clientAt(peer), file);
    }
  }
  later.check(t);
});

test.serial('doors: a snapshot, under its root and under its own path', async (t) => {
  const cells = new Cells();
  const rows = (await shared('snapshot')).filter(({ name }) => name !== 'peer');
  const roots = [...new Set(rows.map(({ path }) => path))];
  const ownPaths = new Map(
    await Promise.all(roots.map(async (root) => [root, await stage.snapshot(root)] as const)),
  );
  const old = new Map(rows.flatMap(({ files }) => files).map((file) => [file, file.bytes()]));
  for (const file of old.keys()) file.change();
  await Promise.all(roots.map((root) => stage.load(root, 1)));
  for (const { name, door, path, files } of rows) {
    for (const root of name === 'hub' ? [path] : [path, ownPaths.get(path) ?? '']) {
      for (const client of peers.map((peer) => stage.clientAt(peer))) {
        for (const file of files) {
          await cells.read(
            name,
            client,
            { ...file, path: file.path.replace(path, root) },
            RIGHT,
            old.get(file),
          );
        }
        const names = await door.list?.(client, root);
        if (names)
          cells.add(cellOf(name, client, { path: root }, 'names'), names, { value: ['0', '1'] });
      }
    }
  }
  cells.check(t);
});

test.serial(
  'doors: a version that changes during a read is never mixed with the other',
  async (t) => {
    const cells = new Cells();
    const client = stage.clientAt(peers[0]);
    const changed: { name: DoorName; file: StoredFile; old: Buffer }[] = [];
    for (const { name, door, files } of await separate('changing')) {
      for (const file of files) {
        const old = file.bytes();
        file.changeAtRequest(Math.min(2, segmentCount(file)));
        const result = await door.read(client, file).catch(() => undefined);
        const got = result && 'value' in result ? result.value : undefined;
        const isMixed = got !== undefined && !got.equals(old) && !got.equals(file.bytes());
        cells.add(cellOf(name, client, file, 'a mix'), isMixed, false);
        cells.add(`${name}: ${file.path} has changed`, file.bytes().equals(old), false);
        changed.push({ name, file, old });
      }
    }
    cells.check(t);
    // The hub still has the old commit, and peers ask for a newer one only every 30 s, or at a load.
    await stage.load('hf://org/changing-hub', 1);
    for (const { name, file, old } of changed) {
      await stage.cluster.waitFor(async () => {
        if ((await outcomeOf(name, client, file, [file.bytes()])) === RIGHT) return true;
        t.not(await outcomeOf(name, client, file, [old, file.bytes()]), 'wrong bytes', file.path);
        return false;
      }, `the new version of ${file.path} at the door ${name}`);
    }
  },
);

for (const [where, replicas] of [
  ['here', 3],
  ['in the only copy, at another peer', 1],
] as const) {
  test.serial(`doors: a damaged block ${where}`, async (t) => {
    const cells = new Cells();
    const corruptCount = (peer: Peer) => metricOf(peer, 'ringload_segments_corrupt_total');
    // Only segments of this size begin at the edge of a page, where `flipCopies` looks for them.
    const sizes = [LARGE_SEGMENT_MIN_BYTES, LONG_BYTES];
    for (const { name, door, files } of await separate(`damaged-${replicas}`, replicas, sizes)) {
      if (name === 'peer' && replicas === 1) continue;
      for (const file of files) {
        // In a long file it is the second block of the second segment: the head has left by then.
        const [index, at] = file.sizeBytes > SEGMENT_BYTES ? [1, 70_000] : [0, 1_000];
        const holder = (await stage.ownersOf(file))[index]?.[0] as Peer;
        const segment = file.bytes().subarray(index * SEGMENT_BYTES, (index + 1) * SEGMENT_BYTES);
        const before = { corrupt: await corruptCount(holder), fetches: fetchCount(door, file) };
        t.true((await flipCopies(holder, segment, at)) > 0, `no copy of ${file.path} was found`);
        const client = stage.clientAt(
          replicas === 3 ? holder : (peers.find((peer) => peer !== holder) as Peer),
        );
        if (name === 'peer') {
          // The reader's peer chooses another source; this port only has to hold the block back.
          const outcome = await outcomeOf(name, client, file, [file.bytes()]);
          cells.add(cellOf(name, client, file, 'wrong bytes'), outcome === 'wrong bytes', false);
        } else {
          await cells.read(name, client, file);
          const fetches = fetchCount(door, file) - before.fetches;
          cells.add(`${name}: fetches of ${file.path}`, fetches, replicas === 1 ? 1 : 0);
        }
        await stage.cluster.waitFor(
          async () => (await corruptCount(holder)) > before.corrupt,
          `the damage of ${file.path} to be counted`,
        );
      }
    }
    cells.check(t);
  });
}

/** Stat of each file and the list of the directory, at a door that has them. */
async function addMetadata(
  cells: Cells,
  client: Client,
  { name, door, path, files }: Awaited<ReturnType<typeof shared>>[number],
  status?: number,
): Promise<void> {
  const expected = (value: unknown): Result<unknown> =>
    status === undefined ? { value } : { status };
  for (const file of files) {
    if (!door.stat) break;
    cells.add(
      cellOf(name, client, file, 'stat'),
      await door.stat(client, file.path),
      expected(file.sizeBytes),
    );
  }
  if (!door.list) return;
  // At the S3 port, a listing leaves out what the caller may not see.
  const isHidden = name === 's3' && client.principal === 'outsider';
  const listed = isHidden ? { value: [] } : expected(files.map((_, at) => String(at)));
  cells.add(cellOf(name, client, { path }, 'list'), await door.list(client, path), listed);
}

test.serial('doors: forbidden', async (t) => {
  const cells = new Cells();
  const [cached, cold] = [await shared('secret', 2), await shared('secret-cold')];
  for (const row of [...cached, ...cold]) {
    const { name, files } = row;
    for (const peer of peers) {
      // What a reader has just got is on the fastest way.
      if (cached.includes(row) && name !== 'peer') {
        for (const file of files) await cells.read(name, stage.clientAt(peer), file);
        await addMetadata(cells, stage.clientAt(peer), row);
      }
      // S3 has no 401. The data port knows no principals, only the secret of the cluster.
      const statuses = {
        outsider: name === 'peer' ? 401 : 403,
        unknown: name === 's3' ? 403 : 401,
      };
      for (const [principal, status] of Object.entries(statuses)) {
        const client = stage.clientAt(peer, principal);
        for (const file of files) await cells.read(name, client, file, status);
        await addMetadata(cells, client, row, status);
      }
    }
  }
  for (const { name, door, files } of cold) {
    for (const file of files)
      cells.add(`${name}: fetches of ${file.path}`, fetchCount(door, file), 0);
  }
  cells.check(t);
});

test.serial('doors: the store is away', async (t) => {
  const cells = new Cells();
  const [everywhere, once] = [await shared('away-3', 3), await shared('away-1', 1)];
  const cold = await shared('away-cold');
  for (const store of Object.values(stage.stores)) store.setAway(true);
  for (const peer of peers) {
    const client = stage.clientAt(peer);
    for (const row of [...everywhere, ...once.filter(({ name }) => name !== 'peer')]) {
      for (const file of row.files) await cells.read(row.name, client, file);
      await addMetadata(cells, client, row);
    }
    for (const row of cold) {
      for (const file of row.files) await cells.read(row.name, client, file, AWAY_STATUS[row.name]);
      await addMetadata(cells, client, row, AWAY_STATUS[row.name]);
    }
  }
  cells.check(t);
});

test.serial('doors: an owner is killed while it is asked', async (t) => {
  const cells = new Cells();
  // So many files that the victim is the first owner of some, of either size.
  const sizes = [
    ...Array.from({ length: 12 }, () => SHORT_BYTES),
    LONG_BYTES,
    LONG_BYTES,
    LONG_BYTES,
  ];
  const twice = await shared('killed-2', 2, sizes);
  const once = await shared('killed-1', 1, sizes);
  const [reader, , victim] = peers;
  const wanted: { name: DoorName; door: Door; file: StoredFile; before: number | undefined }[] = [];
  for (const row of [...twice, ...once].filter(({ name }) => name !== 'peer')) {
    const owned = new Map<number, StoredFile>();
    for (const file of row.files) {
      if ((await stage.ownersOf(file)).some(([first]) => first === victim))
        owned.set(file.sizeBytes, file);
    }
    for (const file of owned.values()) {
      wanted.push({
        ...row,
        file,
        before: twice.includes(row) ? fetchCount(row.door, file) : undefined,
      });
    }
  }
  t.deepEqual(new Set(wanted.map(({ name }) => name)).size, ALL.length - 1);
  victim.pause();
  const reads = wanted.map(({ name, file }) => cells.read(name, stage.clientAt(reader), file));
  await delay(200);
  await victim.kill();
  await Promise.all(reads);
  for (const { name, door, file, before } of wanted) {
    await cells.read(name, stage.clientAt(peers[1]), file);
    if (before !== undefined)
      cells.add(`${name}: fetches of ${file.path}`, fetchCount(door, file) - before, 0);
  }
  cells.check(t);
});
