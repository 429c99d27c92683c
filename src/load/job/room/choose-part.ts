/**
 * Chooses the part that a load with `fit` caches: lists everything, adds up for each owner the bytes of each
 * step (`base/model/part.ts`), and takes the largest part for which every owner has room.
 */
import { ownersOfCopies } from '../../../base/model/copies.ts';
import { ownersWithout } from '../../../base/model/stand-ins.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { stepOf, WHOLE_PART } from '../../../base/model/part.ts';
import { Sampler } from '../../../cache/plan/listed-sample.ts';
import { bytesBelow, largestPart, type PartDemand } from '../../../cache/plan/part-room.ts';
import { paddedBytesOf } from '../../../cache/regions/layout.ts';
import { segmentLengthOf } from '../../../cache/segment-cache.ts';
import type { Fit } from '../../../cluster/state/records/job-record.ts';
import type { ListPage, UfsObject } from '../../../stores/under-store.ts';
import type { Placement } from '../../../base/model/placement.ts';
import { compileFilters } from '../spec/file-filter.ts';
import type { JobSpec } from '../spec/spec.ts';
import type { RoomCalls } from './rooms.ts';

export interface PartOptions {
  readonly spec: JobSpec;
  readonly placement: Placement;
  readonly calls: Pick<RoomCalls, 'roomParts' | 'roomExtra'>;
  readonly list: (after: string | undefined, limit: number) => Promise<ListPage>;
  /** Lets other work run. */
  readonly rest: () => Promise<void>;
  /** Repeats a question that has failed. */
  readonly insist: <T>(ask: () => Promise<T>) => Promise<T>;
}

const PAGE_MAX_COUNT = 1000;
const SEGMENTS_BETWEEN_RESTS = 4096;

class Demand {
  readonly steps = new Map<number, number>();
  #bytes = 0;
  #squares = 0;
  #least = Infinity;
  #most = 0;

  add(step: number, bytes: number): void {
    this.steps.set(step, (this.steps.get(step) ?? 0) + bytes);
    this.#bytes += bytes;
    this.#squares += bytes ** 2;
    this.#least = Math.min(this.#least, bytes);
    this.#most = Math.max(this.#most, bytes);
  }

  toJSON(): PartDemand {
    const isUniform = this.#least === this.#most;
    const typicalBytes = isUniform ? this.#most : Math.ceil(this.#squares / this.#bytes);
    return { steps: [...this.steps], typicalBytes, isUniform };
  }
}

/** @returns also the owners that hold some of the files, with their demands @throws what `list` throws; peer_unreachable */
export async function choosePart(
  options: PartOptions,
): Promise<{ fit: Fit; owners: [PeerId, PartDemand][] }> {
  const { spec, placement, calls, insist } = options;
  const { one, all, byOwner, sampler } = await demandsOf(options);
  const reachable = [...byOwner].filter(([peer]) => placement.isReachable(peer));
  if (reachable.length === 0 && byOwner.size > 0)
    throw new RingloadError('peer_unreachable', 'no owner can be asked for its room');
  const parts = await Promise.all(
    reachable.map(([peer, demand]) =>
      insist(() => calls.roomParts.ask(peer, { spec, demand: demand.toJSON() })),
    ),
  );
  const diskless = new Set(reachable.flatMap(([peer], at) => (parts[at]?.hasNoDisk ? peer : [])));
  if (diskless.size > 0)
    return choosePart({
      ...options,
      placement: { ...placement, ...ownersWithout(placement, diskless) },
    });
  const sparing = Math.min(WHOLE_PART, ...parts.map((each) => each.sparing));
  const { fit: sizeBytes } = spec;
  const part =
    typeof sizeBytes === 'number'
      ? Math.min(
          largestPart((each) => bytesBelow(all.steps, each) <= sizeBytes),
          ...parts.map((each) => each.wanted),
        )
      : sparing;
  const owners = reachable.map(([peer, demand]): [PeerId, PartDemand] => [peer, demand.toJSON()]);
  const sample = sampler.sample();
  const askExtra = ([peer, demand]: [PeerId, PartDemand]): Promise<PartDemand['steps']> =>
    insist(() => calls.roomExtra.ask(peer, { spec, demand, part, sample }));
  const extras = part < WHOLE_PART ? await Promise.all(owners.map(askExtra)) : [];
  const extraBytes = oneCopyOf(extras, one.steps, all.steps);
  const fit = {
    part,
    bytes: bytesBelow(one.steps, part),
    totalBytes: bytesBelow(one.steps, WHOLE_PART),
    ...(extraBytes > 0 && { extraBytes }),
    evictsLoaded: part > sparing,
  };
  return { fit, owners };
}

/**
 * The least that the owners hold without counting a copy twice.
 * @param one the bytes of each step @param all the same for all copies
 */
function oneCopyOf(
  held: readonly PartDemand['steps'][],
  one: ReadonlyMap<number, number>,
  all: ReadonlyMap<number, number>,
): number {
  const steps = new Map<number, { sum: number; most: number }>();
  for (const [step, bytes] of held.flat()) {
    const { sum, most } = steps.get(step) ?? { sum: 0, most: 0 };
    steps.set(step, { sum: sum + bytes, most: Math.max(most, bytes) });
  }
  let total = 0;
  for (const [step, { sum, most }] of steps) {
    const bytes = one.get(step) ?? 0;
    total += Math.min(bytes, Math.max(most, Math.floor(sum * (bytes / (all.get(step) ?? 1)))));
  }
  return total;
}

/** Of one copy, of all copies, and of each owner. */
async function demandsOf({ spec, placement, list, rest }: PartOptions) {
  const { segmentSizeBytes, segmented } = spec;
  const accepts = compileFilters(spec);
  const demands = { one: new Demand(), all: new Demand(), byOwner: new Map<PeerId, Demand>() };
  const sampler = new Sampler();
  const add = ({ path, version }: UfsObject, index: number, length: number): void => {
    const step = stepOf(path, index);
    sampler.add(step, { path, version, segmentSizeBytes, index });
    demands.one.add(step, length);
    for (const owner of ownersOfCopies(placement, { path, index, segmented }, spec)) {
      const demand = demands.byOwner.getOrInsertComputed(owner, () => new Demand());
      demand.add(step, paddedBytesOf(length));
      demands.all.add(step, length);
    }
  };
  let count = 0;
  for (let after: string | undefined, isDone = false; !isDone;) {
    const page = await list(after, PAGE_MAX_COUNT);
    for (const object of page.objects.filter(accepts)) {
      const { sizeBytes } = object;
      for (let index = 0; index * segmentSizeBytes < sizeBytes; index += 1) {
        add(object, index, segmentLengthOf({ sizeBytes, segmentSizeBytes }, index));
        if (++count % SEGMENTS_BETWEEN_RESTS === 0) await rest();
      }
    }
    after = page.cursor ?? after;
    isDone = page.done;
  }
  return { ...demands, sampler };
}
