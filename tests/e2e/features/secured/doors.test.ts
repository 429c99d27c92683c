/**
 * The matrix of doors and cases: every door tells the same truth about a short file and about one of
 * several segments. A new door is one entry in `tests/e2e/fault/doors.ts`.
 *
 * Each test is a case. It fills one cell for each door, file and question, and compares them all at
 * once, so that a failure shows which doors differ.
 */
import test from 'ava';
import { DOORS as PRODUCT_DOORS } from '../../../../src/read/engine/door.ts';
import type { StoredFile } from '../../fault/door-stage.ts';
import {
  type Client,
  type DoorName,
  DOORS,
  type Result,
  SEGMENT_BYTES,
} from '../../fault/doors.ts';
import {
  RIGHT,
  Cells,
  outcomeOf,
  cellOf,
  shared,
  separate,
  fetchCount,
} from '../../fault/door-cells.ts';
import { doors as stage, peers } from './cluster.ts';
import { inCampaign } from '../../../support/campaign.ts';

/** Statuses that differ by protocol, for a file that only an unreachable store has. */
const AWAY_STATUS: Record<DoorName, number> = {
  s3: 503,
  rest: 502,
  // The name may be that of an own model, whose store is away too.
  hub: 409,
  batch: 502,
  alluxio: 502,
  peer: 502,
};
const segmentCount = (file: StoredFile): number => Math.ceil(file.sizeBytes / SEGMENT_BYTES);

test.serial('doors: the matrix has every door of the product, and the data port', (t) => {
  t.deepEqual(new Set(Object.keys(DOORS)), new Set([...PRODUCT_DOORS, 'peer']));
});

test.serial('doors: cached here', async (t) => {
  const cells = new Cells();
  for (const { name, door, files } of await shared(stage, 'here', 3)) {
    for (const file of files) {
      const before = fetchCount(stage, door, file);
      for (const peer of peers) await cells.read(name, stage.clientAt(peer), file);
      cells.add(`${name}: fetches of ${file.path}`, fetchCount(stage, door, file) - before, 0);
    }
  }
  cells.check(t);
});

test.serial('doors: cached at another peer', async (t) => {
  const cells = new Cells();
  for (const { name, door, files } of await shared(stage, 'there', 1)) {
    // The data port serves only its own cache. It is the other end of each of these reads.
    if (name === 'peer') continue;
    for (const file of files) {
      const before = fetchCount(stage, door, file);
      for (const peer of peers) await cells.read(name, stage.clientAt(peer), file);
      cells.add(`${name}: fetches of ${file.path}`, fetchCount(stage, door, file) - before, 0);
    }
  }
  cells.check(t);
});

test.serial('doors: not cached', async (t) => {
  const cells = new Cells();
  for (const { name, door, files } of await separate(stage, 'cold')) {
    for (const file of files) {
      // A data port fills its own cache, whoever owns the segment.
      const readers = name === 'peer' ? peers.slice(0, 1) : peers;
      await Promise.all(readers.map((peer) => cells.read(name, stage.clientAt(peer), file)));
      cells.add(
        `${name}: fetches of ${file.path}`,
        fetchCount(stage, door, file),
        segmentCount(file),
      );
    }
  }
  cells.check(t);
});

test.serial('doors: a version that changed after a load comes with the next load', async (t) => {
  const cells = new Cells();
  const rows = await shared(stage, 'changed', 3);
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

inCampaign('doors: a snapshot, under its root and under its own path', async (t) => {
  const cells = new Cells();
  const rows = (await shared(stage, 'snapshot')).filter(({ name }) => name !== 'peer');
  const roots = [...new Set(rows.map(({ path }) => path))];
  const ownPaths = new Map(
    await Promise.all(roots.map(async (root) => [root, await stage.snapshot(root)] as const)),
  );
  const old = new Map(rows.flatMap(({ files }) => files).map((file) => [file, file.bytes()]));
  for (const file of old.keys()) file.change();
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

inCampaign(
  'doors: a version that changes during a read is never mixed with the other',
  async (t) => {
    const cells = new Cells();
    const client = stage.clientAt(peers[0]);
    const changed: { name: DoorName; file: StoredFile; old: Buffer }[] = [];
    for (const { name, door, files } of await separate(stage, 'changing')) {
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
  const [cached, cold] = [await shared(stage, 'secret', 2), await shared(stage, 'secret-cold')];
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
      cells.add(`${name}: fetches of ${file.path}`, fetchCount(stage, door, file), 0);
  }
  cells.check(t);
});

test.serial('doors: the store is away', async (t) => {
  const cells = new Cells();
  const [everywhere, once] = [await shared(stage, 'away-3', 3), await shared(stage, 'away-1', 1)];
  const cold = await shared(stage, 'away-cold');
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
