/**
 * Takes what another peer offers in a round of moves: copies the segments from it, stores the records, and
 * holds both for the pass. The store is never read. The copies bypass the queue of tasks, so slow fetches do
 * not hold them up.
 *
 * Each change of the ring begins the offers anew, so what the pass holds here already has to cost little.
 */
import { RingloadError } from '../../../../base/errors.ts';
import type { PeerId } from '../../../../base/ids.ts';
import { isDiskFull } from '../../../../base/model/reports/disk-shortage.ts';
import type { StopSignal } from '../../../../base/stop-signal.ts';
import {
  isSameContent,
  nameOf,
  type FileCatalog,
  type FileRecord,
} from '../../../../cache/file-catalog.ts';
import type { SegmentCache } from '../../../../cache/segment-cache.ts';
import { isStoredNow, type SegmentCopier } from '../../../../transfer/copier.ts';
import { leaseOf, shareOf, type MoveOffer, type OfferedSegment } from '../../protocol.ts';
import type { JobTallies } from '../job-tallies.ts';
import type { HeldParts } from './held-items.ts';
import type { ChangesInForce } from '../../../../versions/changes-in-force.ts';
import type { OfferedRecords } from '../../../../versions/offered-records.ts';

export interface TakerParts {
  readonly cache: Pick<SegmentCache, 'lease'> & Pick<HeldParts['cache'], 'leasesOf'>;
  readonly catalog: FileCatalog;
  readonly copier: SegmentCopier;
  readonly tallies: JobTallies;
  readonly endpointOf: (peer: PeerId) => string | undefined;
  readonly changes: ChangesInForce;
  readonly offered: OfferedRecords;
  /** Lets snapshots keep segments. Resolves with the indexes that are kept, for each file. */
  readonly keep: (
    files: readonly { readonly record: FileRecord; readonly indexes: readonly number[] }[],
  ) => Promise<readonly (readonly number[])[]>;
}

/** Resolves with the positions of the segments for which the disk is too full. @throws any other failure */
export async function takeOffer(
  parts: TakerParts,
  from: PeerId,
  offer: MoveOffer,
  signal: StopSignal,
): Promise<number[]> {
  const { segments, records, afterFree } = offer;
  const files = [...records, ...segments.map(({ key }) => key)];
  if (!files.every(({ path }) => parts.changes.mayStore({ path, afterFree })))
    throw new RingloadError('overloaded', 'this peer must first remove freed files from its cache');
  const lease = leaseOf(offer);
  const lacking = segments.filter(({ key }) => !parts.cache.leasesOf(key).includes(lease));
  const [refused] = await Promise.all([
    copy(parts, from, { ...offer, segments: lacking }, signal),
    holdRecords(parts, offer),
  ]);
  const stored = segments.filter((segment) => !refused.has(segment));
  const ofSnapshot = stored.flatMap(({ record, key }) =>
    record ? { record, indexes: [key.index] } : [],
  );
  const kept = ofSnapshot.length > 0 ? await parts.keep(ofSnapshot) : [];
  signal.throwIfAborted();
  // The lease of the pass comes last, because it counts in the inventory.
  const isHeld =
    kept.every((indexes) => indexes.length > 0) &&
    stored.every(({ key }) => parts.cache.lease(key, lease));
  if (!isHeld)
    throw new RingloadError(
      'cache_io',
      'a segment was evicted before it could be protected from eviction',
    );
  return segments.flatMap((segment, at) => (refused.has(segment) ? at : []));
}

/** Resolves with the segments for which the disk is too full. */
async function copy(
  { copier, tallies, endpointOf }: TakerParts,
  from: PeerId,
  { jobId, options, segments }: MoveOffer,
  signal: StopSignal,
): Promise<Set<OfferedSegment>> {
  const common = {
    // Only a fetch needs it.
    fileSizeBytes: 0,
    peerEndpoints: [endpointOf(from) ?? []].flat(),
    allowUfs: false,
    job: jobId,
    isSparing: options.isSparing,
    reload: options.reload,
    share: shareOf(jobId, options),
    bandwidthBps: options.bandwidthBps,
    meter: tallies.meterOf(jobId),
  };
  const requests = segments.map((it) => ({
    segment: it,
    key: it.key,
    lengthBytes: it.lengthBytes,
    ...common,
  }));
  const refused = new Set<OfferedSegment>();
  await copier.inUnits([requests], async (unit) => {
    const loaded = await copier.load(unit, signal);
    for (const { request } of loaded.filter(isStoredNow))
      tallies.countStored(jobId, request.lengthBytes);
    for (const { request, outcome } of loaded) {
      if (!(outcome instanceof RingloadError)) continue;
      if (!isDiskFull(outcome)) throw outcome;
      refused.add(request.segment);
    }
  });
  return refused;
}

/** A record that is not stored is missing in the inventory, and the next pass looks at its file. */
async function holdRecords({ catalog, offered }: TakerParts, offer: MoveOffer): Promise<void> {
  const { records } = offer;
  if (records.length === 0) return;
  await offered.store(records);
  const stored = await catalog.getAll(records.map(nameOf));
  const held = records.flatMap((offered, at) => {
    const record = stored[at];
    return record && isSameContent(record, offered)
      ? { record, holder: leaseOf(offer), isNew: false }
      : [];
  });
  await catalog.hold(held);
}
