/** Opens what a guest has beside the parts of a member, and what a member does for guests and for its own labels. */
import type { PeerId } from '../../base/ids.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { GuestUsage } from '../../cluster/membership/guests/log-follower.ts';
import { MemberPlaces } from '../../guests/snapshots/member-places.ts';
import { SnapshotSharing } from '../../guests/snapshots/snapshot-sharing.ts';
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
import type { OwnCache } from '../../read/engine/sources/own-cache.ts';
import type { ReadLink } from '../../read/engine/sources/read-link.ts';
import type { SegmentSources } from '../../read/engine/sources/segment-sources.ts';
import { BorrowedRecords } from '../../guests/borrowed-records.ts';
import { OtherGuests, relayOffers } from '../../guests/other-guests.ts';
import type { ChangeParts } from './write/change-parts.ts';
import type { GuestReadiness } from '../../read/readiness/path-readiness.ts';
import type { Wiring } from './cluster/cluster-parts.ts';
import { selectableBytesOf } from '../../guests/guest-room.ts';
import { copyForReader } from '../../guests/reader-copies.ts';

interface Context {
  readonly wiring: Wiring;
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
  readonly records: BorrowedRecords;
  readonly copy: NonNullable<OwnCache['copy']>;
  readonly readiness: GuestReadiness;
  readonly usage: () => GuestUsage;
  /** Compares the guest's copy of the file with the ring's. Never rejects. */
  readonly compare: (record: FileRecord) => Promise<void>;
  /** Begins to copy what selects the guest. To be called when the cache knows all its segments. */
  readonly start: () => void;
}

/** Undefined on a member. */
export function openGuestParts(context: Context, reading: Reading): GuestParts | undefined {
  const { readLink } = context;
  const { local, cluster, closer, logger } = context.wiring;
  const { state, changes, network, endpointOf, announcement, guests } = cluster;
  const { clock, cache, loader, copier, stores } = local;
  const calls = { ...cluster.bindCalls(COPY_CALLS), records: cluster.calls.records };
  const { follower, marks, host } = guests;
  const { catalog, guestNames: names, laterWrites, ownCopy } = context.order;
  const placement = () => cluster.ring.readPlacement();
  const { hung } = readLink;
  const ring = new RingCopies({
    calls,
    cache,
    placement,
    changes,
    hung,
    jobOrder: cluster.jobOrder,
  });
  if (!follower || !marks || !names) {
    relayOffers(calls, state, () => host?.list() ?? []);
    const isLinked = (guest: PeerId): boolean => network.linkTo(guest)?.connected === true;
    closer.own('turns of guests', new CopyTurns({ calls, cache, isLinked, clock }));
    openMemberPlaces(context, reading, ring);
    return undefined;
  }
  const { dataEndpoint, zone, labels = [] } = announcement;
  const { rules, files } = reading;
  const {
    tls,
    cache: { regionSizeBytes },
  } = context.wiring.settings.config;
  const endpoint = tls.certFile !== '' ? dataEndpoint.replace(/^http:/, 'https:') : dataEndpoint;
  const expires = (path: string): boolean => rules.expires(path);
  const others = new OtherGuests({
    calls,
    state,
    placement,
    catalog,
    cache,
    names,
    changes,
    self: cluster.self,
    endpoint,
  });
  const progress = closer.own(
    'progress of copies',
    openProgress(context, () => keeper.isAwaited),
  );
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
  const keeper: SelectionKeeper = new SelectionKeeper({
    marks,
    names,
    cache,
    changes,
    state,
    placement,
    catalog,
    ring,
    copies,
    copier,
    progress,
    others,
    laterWrites,
    labels,
    compileFilters,
    ownCopy,
    sharing: new SnapshotSharing({ snapshotRecords: local.snapshotRecords, catalog, ownCopy }),
    fillCall: guests.calls.fill,
    listRecords: (request) => files().listRecords(request),
    self: cluster.self,
    checker: context.order.checker,
    repaired: context.order.repaired,
    mounts: () => stores.mounts,
    roomBytes: (isHere) =>
      selectableBytesOf(
        isHere ? cache.figures.configuredBytes : cache.usage().capacityBytes,
        regionSizeBytes,
      ),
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
  const usage = (): GuestUsage => {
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
    records: new BorrowedRecords({ changes, catalog, names }),
    copy: (slice, signal) => copyForReader({ cache, loader, copies }, slice, signal),
    readiness: {
      isCopying: () => keeper.isCopying && !context.order.currency.isCutOff,
      labels,
      hasAllNames: async (path) => (await names.wholeAt(path)) !== undefined,
    },
    usage,
    compare: (record) => ring.compareFiles([record]).catch(() => undefined),
    start: () => keeper.start(),
  };
}

function openMemberPlaces(
  { wiring: { local, cluster, closer, logger } }: Context,
  { files, inOrder }: Reading,
  ring: RingCopies,
): void {
  const { cache, copier, clock } = local;
  const { state, announcement, endpointOf } = cluster;
  const places = new MemberPlaces({
    labels: announcement.labels ?? [],
    state,
    list: (request) => files().list(request),
    cache,
    ring,
    copier,
    endpointsOf: (peers) => inOrder(peers).flatMap((peer) => endpointOf(peer) ?? []),
    clock,
    logger,
  });
  closer.own('placed snapshots', places);
  cache.disks.onChange(() => places.walkAgain());
  void cache.readRest().then(() => places.start());
}

function openProgress(
  { wiring: { local, cluster } }: Context,
  isAwaited: () => boolean,
): CopyProgress {
  const kind = 'guest_stalled';
  const subject = cluster.announcement.address;
  const remedy = 'check its disk, and its way to the data ports of the members; it keeps trying';
  return new CopyProgress({
    loader: local.loader,
    isAwaited,
    clock: local.clock,
    onVerdict: (text) => local.ailments.report(kind, text ? [{ kind, subject, text, remedy }] : []),
  });
}
