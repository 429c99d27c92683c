/** The times of last reads, and the snapshots that are named for removal by them. */
import test from 'ava';
import type { NoteFile } from '../../../src/base/model/note-file.ts';
import { EMPTY_STATE } from '../../../src/cluster/state/cluster-state.ts';
import type { SnapshotSet } from '../../../src/cluster/state/snapshots/snapshot-set.ts';
import { SnapshotSets } from '../../../src/cluster/state/snapshots/snapshot-sets.ts';
import { loadRemedyOf } from '../../../src/findings/room-checks.ts';
import { NamedPaths } from '../../../src/retention/usage/named-paths.ts';
import { NO_READS, ReadBook } from '../../../src/retention/usage/read-book.ts';
import { ReadDates, type StoredReadDates } from '../../../src/retention/usage/read-dates.ts';
import {
  largestSnapshotsOf,
  spareSnapshotOf,
  unreadSnapshotsOf,
} from '../../../src/retention/snapshots/unread-snapshots.ts';
import { ManualClock } from '../../support/memory/manual-clock.ts';
import { setOf } from '../../support/snapshot-sets.ts';

const DAY_MS = 86_400_000;

test('unread snapshots: the largest come first, without those that are read, held, pinned or not shown', (t) => {
  const holders = [{ name: 'job', by: 'ann', leaseMs: 1, renewedAtMs: 0 }];
  const wallMs = 100 * DAY_MS;
  const snapshots = SnapshotSets.of([
    ...['small', 'large', 'read', 'read-below', 'secret', 'kept'].map((it, at) =>
      setOf(`s3://b/${it}`, at),
    ),
    setOf('s3://b/held', 7, { holders }),
    setOf('s3://b/new', 8, { createdAtMs: wallMs - DAY_MS }),
  ]);
  const peerOf = (sizes: Record<string, number>, daysAgo: Record<string, number>) => ({
    cached: Object.entries(sizes).map(([name, bytes]) => ({
      path: `s3://b/${name}`,
      bytes,
      snapshotBytes: bytes,
    })),
    reads: Object.entries(daysAgo).map(([name, days]) => ({
      ...NO_READS,
      principal: 'bob',
      path: `s3://b/${name}`,
      lastReadAtMs: wallMs - days * DAY_MS,
    })),
    lookups: [],
  });
  const peers = [
    peerOf({ small: 3, large: 2, read: 9, 'read-below': 9, secret: 9 }, { read: 30, large: 8 }),
    peerOf(
      { 'large/pinned': 2, held: 9, new: 9, kept: 9, 'small/kept': 9 },
      { read: 6, 'read-below/pinned': 1 },
    ),
  ];
  const isShown = (root: string): boolean => root !== 's3://b/secret';
  const choice = {
    wallMs,
    isShown,
    isPinned: (path: string) => path.endsWith('/kept'),
    mayRemove: ({ root }: SnapshotSet) => root !== 's3://b/small',
  };
  t.deepEqual(unreadSnapshotsOf({ ...EMPTY_STATE, snapshots }, peers, choice), [
    { path: 's3://b/large', bytes: 4, loadedAtMs: 0, lastReadAtMs: wallMs - 8 * DAY_MS },
    { path: 's3://b/small', bytes: 3, loadedAtMs: 0, isOfOthers: true },
    { path: 's3://b/new', bytes: 9, loadedAtMs: wallMs - DAY_MS },
  ]);
});

test('room: a load is advised what would help, and never to remove all of its own directory', (t) => {
  const sizes = { 's3://b/tiny': 4, 's3://b/train': 1000 };
  const snapshots = SnapshotSets.of(
    Object.keys(sizes).map((root, at) => {
      const set = setOf(root, at);
      return {
        ...set,
        snapshots: [{ ...set.snapshots[0]!, id: 'old', space: root }, ...set.snapshots],
      };
    }),
  );
  const cached = Object.entries(sizes).map(([path, bytes]) => ({
    path,
    bytes,
    snapshotBytes: bytes,
  }));
  const choice = {
    wallMs: 100 * DAY_MS,
    isShown: () => true,
    isPinned: () => false,
    mayRemove: () => true,
  };
  const [state, peers] = [{ ...EMPTY_STATE, snapshots }, [{ cached, reads: [] }]];
  const usage = { unread: unreadSnapshotsOf(state, peers, choice) };
  const largest = largestSnapshotsOf(state, peers, choice)!;
  const remedy = (path: string, bytes: number, ownBytes = 0): string => {
    const ownBytesOf = (space: string): number => (space === 's3://b/tiny' ? 0 : ownBytes);
    const spare = spareSnapshotOf(state, { ownBytesOf }, choice);
    return loadRemedyOf(usage, { largest, spare }, { path, bytes }) ?? '';
  };
  t.regex(remedy('s3://b/other', 900), /run: ringload snapshot remove s3:\/\/b\/train --all$/);
  t.regex(remedy('s3://b/train', 20), /run: ringload snapshot remove s3:\/\/b\/tiny --all$/);
  t.regex(remedy('s3://b/train', 900), /^the snapshots of s3:\/\/b\/train take (?!.*remove)/);
  t.regex(remedy('s3://b/train', 900, 100), /alone keeps 100 B; .* remove s3:\/\/b\/train old$/);
  // Its 900 bytes need 1,800 in two copies, and 100 are free.
  const room = {
    capacityBytes: 1104,
    usedBytes: 1004,
    freeBytes: 100,
    protectedBytes: 1004,
    snapshotBytes: 1004,
    fullestPercent: 91,
  };
  const needing = (neededBytes: number): string => {
    const load = { path: 's3://b/other', bytes: 900, neededBytes };
    return loadRemedyOf({ ...usage, room }, { largest, spare: undefined }, load) ?? '';
  };
  t.regex(
    needing(1800),
    /^the load lacks at least 1.66 KiB, which no single removal frees; (?!.*run:)/,
  );
  t.regex(needing(900), /run: ringload snapshot remove s3:\/\/b\/train --all$/);
  t.regex(remedy('s3://b/other', 0), /^this may free too little, .*--plan.* run: /);
  // A load that is refused at once has listed nothing.
  t.regex(remedy('s3://b/train', 0), /^the snapshots of s3:\/\/b\/train take (?!.*remove)/);
});

test('read dates: each of 10,000 directories keeps the time of its last read, through a crash and a stop', async (t) => {
  const sets = Array.from({ length: 10_000 }, (_, at) => setOf(`s3://b/days/${at}`, at + 1));
  const state = { ...EMPTY_STATE, snapshots: SnapshotSets.of(sets) };
  let stored: StoredReadDates | undefined;
  const start = () => {
    const clock = new ManualClock();
    const book = new ReadBook(
      clock,
      () => undefined,
      () => false,
    );
    book.changePaths({ ...new NamedPaths().follow(state, []), mounts: ['s3://b'] });
    const file: NoteFile<StoredReadDates> = {
      found: stored,
      write: (note) => Promise.resolve(void (stored = note)),
    };
    return { clock, book, dates: new ReadDates(book, file, clock) };
  };
  const timesOf = ({ dates }: { dates: ReadDates }) =>
    new Map(dates.withBook().map(({ path, lastReadAtMs }) => [path, lastReadAtMs]));
  const crashing = start();
  const readAtMs = crashing.clock.wallMs();
  for (const { root } of sets.slice(1)) crashing.book.count('ann', `${root}/f`, 'hit', 1);
  crashing.clock.advance(60_000);
  const stopping = start();
  const known = timesOf(stopping);
  t.deepEqual([known.size, known.get('s3://b/days/1')], [9999, readAtMs]);
  t.false(known.has('s3://b/days/0'));
  stopping.book.count('ann', 's3://b/days/0/f', 'hit', 1);
  await stopping.dates.close();
  t.is(timesOf(start()).size, 10_000);
});
