/**
 * Tells which peer moves a file after a series of rings, so that its record travels once, and only to new homes.
 * That is each home that gives the file up, or else the first one that stays. No peer makes sure that another one
 * does its part: the sums show afterwards what is left.
 */
import type { Call } from '../base/calls/peer-call.ts';
import type { PeerId } from '../base/ids.ts';
import {
  EVERY_PEER,
  copiesOf,
  homesOf,
  isSameCopies,
  ownersOfCopies,
} from '../base/model/copies.ts';
import type { RepairPlacement } from '../base/model/repair-placement.ts';
import type { RingOwners } from '../base/model/stand-ins.ts';
import {
  type FileCatalog,
  type FileRecord,
  JOINT_SPACE,
  LIVE_SPACES,
} from '../cache/file-catalog.ts';
import { frozenFileOf, isSameFile } from '../cache/snapshots/stored-forms.ts';
import { segmentCountOf } from './copy-plan.ts';
import { type FileTask, checkOf } from './repair-page.ts';

/** A file with more segments is almost sure to have one that moves. */
const SEGMENT_MAX_COUNT = 256;

/** Undefined: this peer has nothing to do for the file. */
type RingMoves = (record: FileRecord, ring: RepairPlacement) => FileTask | undefined;

/** A plain record on its way, which also stands for the joint record of these snapshots. */
type MovedRecord = FileRecord & { readonly sharedBy?: readonly string[] | undefined };

/**
 * Undefined if a ring is forgotten.
 * @param given from the ring of the last whole move on, without the present one
 */
export function movesIn(
  self: PeerId,
  given: readonly (RingOwners | undefined)[],
): RingMoves | undefined {
  const rings = given.filter((ring) => ring !== undefined);
  if (rings.length < given.length) return undefined;
  return (record, ring) => {
    const homes = homesOf(ring, record.path, record);
    const before = rings.map((each) => homesOf(each, record.path, record));
    const targets = homes.filter((home) => !before.every((list) => list.includes(home)));
    if (!homes.includes(self)) {
      const wasHome = before.some((list) => list.includes(self));
      // A former home keeps the record of a snapshot that it has handed on.
      if (!wasHome && record.space) return undefined;
      const isUsual = wasHome && targets.length > 0 && homes.every(ring.isReachable);
      const task = { ...checkOf(record, ring, self), plans: true };
      return isUsual && !task.waits ? { ...task, targets } : task;
    }
    if (targets.length === 0 && !hasMovedSegment(record, rings, ring)) return undefined;
    const leaving = before.flat().filter((peer) => !homes.includes(peer));
    if (leaving.length > 0 && leaving.every((it) => ring.isReachable(it) && !ring.isSlow?.(it)))
      return undefined;
    const first = homes.find((home) => !targets.includes(home) && ring.isReachable(home)) ?? self;
    return first === self
      ? { record, targets: targets.filter((it) => it !== self), plans: true }
      : undefined;
  };
}

export function peersOn({ selected }: RingOwners): PeerId[] {
  return selected?.([EVERY_PEER]).map(({ id }) => id) ?? [];
}

/** Whether all members respond, and have finished a walk of repair under this ring. */
export async function isRepaired(
  calls: {
    readonly repairStatus: Pick<Call<null, { readonly epoch: number | undefined }>, 'askAll'>;
  },
  ring: RepairPlacement,
): Promise<boolean> {
  const peers = peersOn(ring);
  const { responses } = await calls.repairStatus.askAll(peers, null);
  return peers.every((peer) => responses.get(peer)?.epoch === ring.epoch);
}

function hasMovedSegment(
  record: FileRecord,
  rings: readonly RingOwners[],
  now: RingOwners,
): boolean {
  const { path, segmented } = record;
  const count = segmented ? segmentCountOf(record) : 1;
  for (let index = 1; index < count && count <= SEGMENT_MAX_COUNT; index++) {
    const ownersIn = (ring: RingOwners): string =>
      ownersOfCopies(ring, { path, index, segmented }, record).join();
    if (rings.some((ring) => ownersIn(ring) !== ownersIn(now))) return true;
  }
  return count > SEGMENT_MAX_COUNT;
}

/** Whether the joint record tells no more than the plain one, and its snapshots. */
function isTwin(joint: FileRecord, plain: FileRecord): boolean {
  const isPair = !!joint.spaces && !plain.space && joint.path === plain.path;
  return isPair && isSameFile(joint, plain) && isSameCopies(joint, plain);
}

/** The tasks for a page. A joint record that leaves takes its plain twin along. */
export async function withTwins(
  catalog: Pick<FileCatalog, 'getAll'>,
  page: readonly FileRecord[],
  taskOf: (record: FileRecord) => FileTask | undefined,
): Promise<FileTask[]> {
  const tasks = page.flatMap((record) =>
    LIVE_SPACES.includes(record.space ?? '') ? [] : (taskOf(record) ?? []),
  );
  const paths = tasks.flatMap(({ record, leaves }) => (record.spaces && leaves ? record.path : []));
  if (paths.length === 0) return tasks;
  const plain = new Map((await catalog.getAll(paths)).map((record) => [record?.path, record]));
  const taken = new Set<string>();
  return tasks.flatMap((task) => {
    const { path, space } = task.record;
    const record = plain.get(path);
    if (taken.has(path)) return space ? task : [];
    if (!record || !isTwin(task.record, record)) return task;
    taken.add(path);
    return [task, { ...task, record, plans: false }];
  });
}

/** Makes one record of a joint one and the twin that follows it. */
export function folded(records: readonly FileRecord[]): MovedRecord[] {
  const all: MovedRecord[] = [];
  for (const record of records) {
    const last = all.at(-1);
    all.push(last && isTwin(last, record) ? { sharedBy: all.pop()?.spaces, ...record } : record);
  }
  return all;
}

export function unfolded(records: readonly MovedRecord[]): FileRecord[] {
  return records.flatMap((record) => {
    if (!record.sharedBy) return record;
    const { sharedBy: spaces, ...plain } = record;
    return [
      plain,
      { path: plain.path, space: JOINT_SPACE, spaces, ...copiesOf(plain), ...frozenFileOf(plain) },
    ];
  });
}
