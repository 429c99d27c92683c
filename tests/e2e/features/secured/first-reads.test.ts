/** The first read of a snapshot's file needs no main thread, at any door and any member. */
import test from 'ava';
import { DOORS as NAMES } from '../../../../src/read/engine/door.ts';
import { Cells } from '../../fault/door-cells.ts';
import { DOORS } from '../../fault/doors.ts';
import { lookupsAt, untilReadInThreads } from '../../fault/first-reads.ts';
import { doors, peers } from './cluster.ts';

const SIZES = Array.from({ length: 40 }, () => 100);
let directoryCount = 0;

/** Files that nobody has read, each with its path in the directory and in two snapshots. */
async function* unread(store: keyof typeof doors.stores) {
  for (;;) {
    const { path: root, files } = doors.stores[store].add(`first-${++directoryCount}`, SIZES);
    const [earlier, current] = [await doors.snapshot(root), await doors.snapshot(root)];
    // As the hub's clients do. `main` needs the main thread here, because the name may become own.
    const info = store === 'hub' && `/hf/api/models/${root.slice('hf://'.length)}`;
    const commit = info && (await peers[0].api.json<{ sha: string }>('GET', info)).sha;
    const directories = { ordinary: commit ? `${root}@${commit}` : root, current, earlier };
    for (const file of files)
      yield (kind: keyof typeof directories) => ({
        ...file,
        path: file.path.replace(root, directories[kind]),
      });
  }
}

test.serial('first reads: threads answer for a snapshot at every door and path', async (t) => {
  const cells = new Cells();
  const files = { s3: unread('s3'), hub: unread('hub') };
  for (const name of NAMES) {
    const { store } = DOORS[name];
    for (const kind of ['ordinary', 'current', 'earlier'] as const) {
      // The protocol of the hub names commits, and has no versioned paths.
      if (store === 'hub' && kind !== 'ordinary') continue;
      await untilReadInThreads(`the ${kind} path by ${name}`, peers, async () => {
        const file = (await files[store].next()).value!(kind);
        for (const peer of peers) await cells.read(name, doors.clientAt(peer), file);
      });
    }
  }
  const before = await lookupsAt(peers);
  const [unloaded] = doors.stores.s3.add('first-unloaded', [100]).files;
  await cells.read('s3', doors.clientAt(peers[0]), unloaded!);
  t.true((await lookupsAt(peers)) > before, 'a lookup by a main thread counts');
  cells.check(t);
});
