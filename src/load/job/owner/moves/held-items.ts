/** Lists what this peer holds for a pass, from its own index and catalogue. */
import { sleep, type Clock } from '../../../../base/clock.ts';
import type { JobId, PeerId } from '../../../../base/ids.ts';
import type { FileSegment } from '../../../../base/model/placement.ts';
import {
  ownersWithout,
  ownersWithSpares,
  type RingOwners,
} from '../../../../base/model/stand-ins.ts';
import { RingloadError } from '../../../../base/errors.ts';
import { recordDigestText, segmentDigestText } from '../../../../cache/digest.ts';
import { nameOf, type FileCatalog, type FileRecord } from '../../../../cache/file-catalog.ts';
import type { ResidentSegment, SegmentCache, SegmentKey } from '../../../../cache/segment-cache.ts';
import type {
  ExpectedInventory,
  PassPlacement,
} from '../../../../cluster/state/records/job-record.ts';
import { InventorySum } from '../../leader/progress/counters.ts';
import { leaseOf, type MoveRequest } from '../../protocol.ts';
import { secondSpaceOf } from '../../../../cache/snapshots/shared-spaces.ts';
import type { RingView } from '../../../../cluster/membership/ring-view.ts';

export interface HeldParts {
  readonly self: PeerId;
  readonly cache: Pick<SegmentCache, 'segments'> & { leasesOf(key: SegmentKey): readonly JobId[] };
  readonly catalog: FileCatalog;
  readonly ring: RingView;
  readonly clock: Clock;
}

/** A segment or a record. */
export type HeldItem = { readonly place: FileSegment } & (
  | { readonly segment: ResidentSegment; readonly record?: undefined }
  | { readonly record: FileRecord; readonly segment?: undefined }
);

type Scope = Omit<MoveRequest, 'round' | 'from' | 'fullPeers'>;

const PAGE_COUNT = 1000;

/** Records come first, since a file without one is lost whole. Other work runs between two pages. */
export async function* heldItems(parts: HeldParts, scope: Scope): AsyncGenerator<HeldItem> {
  const { cache, catalog, clock } = parts;
  const { path = '', options } = scope;
  const space = secondSpaceOf(scope);
  const holder = leaseOf(scope);
  for (const root of space ? [nameOf({ path, space }), path] : [path]) {
    for (let after: string | undefined, isDone = false; !isDone;) {
      const page = await catalog.scan({ root, after, limit: PAGE_COUNT, heldBy: holder });
      for (const record of page)
        yield { record, place: { path: record.path, index: 0, segmented: true } };
      after = page.map(nameOf).at(-1);
      isDone = page.length < PAGE_COUNT;
    }
  }
  let count = 0;
  for await (const segment of cache.segments(path === '' ? undefined : [path])) {
    if (++count % PAGE_COUNT === 0) await sleep(clock, 0);
    const { key } = segment;
    if (!cache.leasesOf(key).includes(holder)) continue;
    yield { segment, place: { path: key.path, index: key.index, segmented: options.segmented } };
  }
}

export function ownersUnder(
  parts: HeldParts,
  { epoch, missed, hasSpares }: PassPlacement,
): RingOwners | undefined {
  const ring = parts.ring.ownersAt(epoch);
  const owners = ring && ownersWithout(ring, new Set(missed));
  return owners && hasSpares ? ownersWithSpares(owners) : owners;
}

/** @throws overloaded while this peer is behind the leader */
export function currentOwners(parts: HeldParts, to: PassPlacement): RingOwners {
  const owners = ownersUnder(parts, to);
  if (owners) return owners;
  throw new RingloadError('overloaded', `this peer does not know ring version ${to.epoch} yet`);
}

/** What this peer holds without being an owner by the ring. @throws overloaded */
export async function countBeyondRing(parts: HeldParts, scope: Scope): Promise<ExpectedInventory> {
  const ring = currentOwners(parts, scope.to);
  const sum = new InventorySum();
  for await (const { place, segment, record } of heldItems(parts, scope)) {
    if (ring.ownersOf(place, scope.options.replicaCount).includes(parts.self)) continue;
    if (record && record.space === secondSpaceOf(scope)) sum.addRecord(recordDigestText(record));
    if (!segment) continue;
    const { key, lengthBytes, crc32c } = segment;
    sum.add(lengthBytes, segmentDigestText(key, lengthBytes, crc32c));
  }
  return sum.toJSON();
}
