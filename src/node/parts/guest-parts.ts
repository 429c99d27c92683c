/** Opens what a guest has beside the parts of a member, and what a member does for the copies of guests. */
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import { SnapshotSharing } from '../../guests/snapshot-sharing.ts';
import { fillOf } from '../../read/engine/sources/segment-slice.ts';
import type { WaitMeter } from '../../base/waits/wait-meter.ts';
import type { RulesInForce } from '../../cluster/state/rule-book.ts';
import { COPY_CALLS } from '../../guests/copy-calls.ts';
import { CopyProgress } from '../../guests/copy-progress.ts';
import { CopyTurns } from '../../guests/copy-turns.ts';
import { GuestCopies } from '../../guests/guest-copies.ts';
import { RingCopies } from '../../guests/ring-copies.ts';
import { SelectionKeeper } from '../../guests/selection-keeper.ts';
import { compileFilters } from '../../load/job/spec/file-filter.ts';
import type { FileReader } from '../../read/engine/file-reader.ts';
import type { RecordSearchOptions } from '../../read/engine/records/record-search.ts';
import type { OwnCache } from '../../read/engine/sources/own-cache.ts';
import type { ReadLink } from '../../read/engine/sources/read-link.ts';
import type { SegmentSources } from '../../read/engine/sources/segment-sources.ts';
import { BorrowedRecords } from '../../guests/borrowed-records.ts';
import { OtherGuests, relayOffers } from '../../guests/other-guests.ts';
import { jobOrderOf } from './caches/repair-parts.ts';
import type { ChangeParts } from './write/change-parts.ts';
import type { GuestReadiness } from '../../read/readiness/path-readiness.ts';
import type { Wiring } from './cluster/cluster-parts.ts';

/** Of the cache, at least, for what readers read and for the ends of regions. */
const SPARE_SHARE = 0.05;
const SPARE_REGION_COUNT = 2;

interface Context extends Wiring {
  readonly order: ChangeParts;
  readonly readLink: ReadLink;
}

/** The parts that read, which are opened with what {@link openGuestParts} returns. */
interface Reading {
  readonly rules: RulesInForce;
  readonly files: () => FileReader;
  readonly sources: () => SegmentSources;
  readonly waits: Pick<WaitMeter, 'fetching'>;
  readonly inOrder: (peers: readonly PeerId[]) => readonly PeerId[];
}

export interface GuestParts {
  readonly reads: Pick<RecordSearchOptions, 'guest' | 'guestNames'>;
  readonly copy: NonNullable<OwnCache['copy']>;
  readonly readiness: GuestReadiness;
  /** Begins to copy what selects the guest. To be called when the cache knows all its segments. */
  readonly start: () => void;
}

/** Undefined on a member. */
export function openGuestParts(context: Context, reading: Reading): GuestParts | undefined {
  const { local, cluster, readLink, closer, logger } = context;
  const { state, changes, network, endpointOf, announcement, guests } = cluster;
  const { clock, cache, loader, copier, stores } = local;
  const calls = { ...cluster.bindCalls(COPY_CALLS), records: cluster.calls.records };
  const { follower, marks, host } = guests;
  const { catalog, guestNames: names, laterWrites, ownCopy } = context.order;
  if (!follower || !marks || !names) {
    relayOffers(calls, state, () => host?.list() ?? []);
    const isLinked = (guest: PeerId): boolean => network.linkTo(guest)?.connected === true;
    closer.own('turns of guests', new CopyTurns({ calls, cache, isLinked, clock }));
    return undefined;
  }
  const placement = () => cluster.ring.readPlacement();
  const shared = { calls, state, changes, placement, cache, catalog, names, marks };
  const { hung } = readLink;
  const ring = new RingCopies({ ...shared, hung, jobOrder: jobOrderOf(() => state.current) });
  readLink.onRecord = (record) => ring.compareFiles([record]).catch(() => undefined);
  const { dataEndpoint, zone, labels = [] } = announcement;
  const { rules, files } = reading;
  const {
    tls,
    cache: { regionSizeBytes },
  } = context.loaded.config;
  const endpoint = tls.certFile !== '' ? dataEndpoint.replace(/^http:/, 'https:') : dataEndpoint;
  const expires = (path: string): boolean => rules.expires(path);
  const others = new OtherGuests({ ...shared, self: cluster.self, endpoint });
  const progress = closer.own('progress of copies', openProgress(context));
  const copies = new GuestCopies({
    hung,
    progress,
    calls,
    ring,
    loader,
    copier,
    placement,
    endpointOf,
    inOrder: reading.inOrder,
    fillAtRing: (slice, signal) => {
      const filling = reading.sources().fillAtOwner(slice, signal);
      return reading.waits.fetching(fillOf(slice), filling);
    },
    endpoint,
    others,
    expires,
    zone,
  });
  const keeper = new SelectionKeeper({
    ...shared,
    ring,
    copies,
    copier,
    progress,
    others,
    laterWrites,
    labels,
    compileFilters,
    ownCopy,
    sharing: new SnapshotSharing({ ...local, catalog, ownCopy }),
    fillCall: guests.calls.fill,
    listRecords: (request) => files().listRecords(request),
    self: cluster.self,
    checker: context.order.checker,
    repaired: context.order.repaired,
    mounts: () => stores.mounts,
    roomBytes: (isHere) =>
      roomOf(isHere ? cache.configuredBytes : cache.usage().capacityBytes, regionSizeBytes),
    regionSizeBytes,
    diskFault: () => {
      const failed = cache.usage().directories.find((each) => each.state === 'failed');
      return failed && `its cache directory ${failed.path} has failed`;
    },
    expires,
    rulePaths: () => rules.book.rules.map(({ path }) => path),
    hasQuota: (path) => rules.book.quotasOf(path).length > 0,
    clock,
    logger,
  });
  closer.own('selected files', keeper);
  context.order.currency.onChange(() => keeper.retry());
  cache.disks.allowShrinking({
    hasAllLeases: () => keeper.hasAllLeases,
    onGrown: () => keeper.grown(),
  });
  cache.disks.onChange(() => keeper.diskChanged());
  follower.usage = () => {
    const { tally, fault } = keeper;
    const ailments = local.ailments.list();
    return {
      ...tally,
      usedBytes: cache.usage().usedBytes,
      ...(fault !== undefined && { fault }),
      ...(ailments.length > 0 && { ailments }),
    };
  };
  return {
    reads: { guest: new BorrowedRecords(shared), guestNames: names },
    copy: async (slice, signal) => {
      const { key, lengthBytes } = fillOf(slice);
      // A loaded file may be only at other guests.
      const mayPass = slice.record.loadedBy === undefined && !loader.isLoading(key);
      if (mayPass && cache.declines(key, lengthBytes, slice))
        throw new RingloadError('not_found', 'this guest would not keep the segment');
      return copies.forReader(slice, signal);
    },
    readiness: {
      isCopying: () => keeper.isCopying && !context.order.currency.isCutOff,
      hasAllNames: async (path) => (await names.wholeAt(path)) !== undefined,
    },
    start: () => keeper.start(),
  };
}

function openProgress({ local, cluster }: Context): CopyProgress {
  const kind = 'guest_stalled';
  const subject = cluster.announcement.address;
  const remedy = 'check its disk, and its way to the data ports of the members; it keeps trying';
  return new CopyProgress({
    ...local,
    onVerdict: (text) => local.ailments.report(kind, text ? [{ kind, subject, text, remedy }] : []),
  });
}

function roomOf(capacityBytes: number, regionSizeBytes: number): number {
  const spareBytes = Math.max(SPARE_SHARE * capacityBytes, SPARE_REGION_COUNT * regionSizeBytes);
  return capacityBytes - Math.min(capacityBytes / 2, spareBytes);
}
