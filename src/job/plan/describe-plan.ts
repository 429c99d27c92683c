/** Puts what a plan has found into the answer for its caller. */
import { formatSize } from '../../base/units.ts';
import type { PeerId } from '../../base/ids.ts';
import type { ClusterState } from '../../cluster/cluster-state.ts';
import { lackOfCapacity, lackOfPeers } from '../leader/feasibility.ts';
import type { Placement } from '../placement.ts';
import { keptFileWarnings } from '../report/kept-files.ts';
import type { LoadPlan, PlannedCounters, PlannedPeer } from '../report/load-plan.ts';
import { noMatchWarning } from '../report/no-match.ts';
import type { JobSpec } from '../spec/spec.ts';
import type { CountedListing } from './counted-listing.ts';
import { expectedTime } from './expected-time.ts';
import type { FilterCount } from './filter-count.ts';
import { FolderSums } from './folder-sums.ts';
import type { PlannedOwners } from './planned-owners.ts';
import type { PassOutcome } from './planned-pass.ts';
import type { PlannedRemoval } from './planned-removal.ts';
import type { PlannedOutcome } from './protocol.ts';

export interface PlannedCluster {
  readonly placement: Placement;
  readonly state: ClusterState;
}

/** Failed paths that a plan names. */
const FAILURE_MAX_COUNT = 100;

export interface Findings {
  readonly spec: JobSpec;
  readonly outcome: PassOutcome;
  readonly owners: PlannedOwners;
  readonly peers: ReadonlyMap<PeerId, PlannedOutcome | undefined>;
  readonly listing: Pick<CountedListing, 'requestCount' | 'warning'>;
  readonly filters: Pick<FilterCount, 'counts'>;
  readonly removal: Pick<PlannedRemoval, 'removedFiles' | 'kept' | 'isCut'>;
}

export function describePlan(found: Findings, options: PlannedCluster): LoadPlan {
  const { spec, outcome, owners, peers, listing, filters } = found;
  const { state } = options;
  const { counters: passed, isWhole, cursor, checksumCount } = outcome;
  const counters: PlannedCounters = {
    listedFiles: passed.listedFiles,
    loadedFiles: passed.loadedFiles,
    skippedFiles: passed.skippedFiles,
    failedFiles: passed.failedFiles,
    filteredFiles: passed.filteredFiles,
    removedFiles: found.removal.removedFiles,
    listedBytes: passed.listedBytes,
    loadedBytes: passed.loadedBytes,
    skippedBytes: passed.skippedBytes,
    failedBytes: passed.failedBytes,
    replicaBytes: passed.replicaBytes,
    ufsBytes: owners.readBytes,
    copiedBytes: owners.copiedBytes,
  };
  const rows = [...peers].map(([peerId, told]) => peerRow(peerId, told, found, state));
  const obstacles = obstaclesOf(found, rows, options);
  const evictions = new FolderSums();
  for (const told of peers.values()) told?.evictions.forEach((each) => evictions.add(each));
  // A verification lists again, and asks for checksums again.
  const passCount = spec.verify ? 2 : 1;
  const time = expectedTime(state.jobs.values(), spec, counters);
  return {
    spec,
    complete: isWhole,
    ...(!isWhole && cursor !== undefined && { coveredTo: cursor }),
    fits: obstacles.length === 0,
    warnings: [...obstacles, ...remarksOf(found, options)],
    counters,
    filtered: filters.counts(),
    storeRequests: {
      list: passCount * listing.requestCount,
      head: passCount * checksumCount,
      get: owners.readCount,
    },
    peers: rows,
    evictions: evictions.largest(),
    failedFiles: outcome.failures.slice(-FAILURE_MAX_COUNT),
    ...(time && { time }),
  };
}

function peerRow(
  peerId: PeerId,
  told: PlannedOutcome | undefined,
  { owners }: Findings,
  { members }: ClusterState,
): PlannedPeer {
  const sum = owners.sums.get(peerId);
  return {
    peerId,
    address: members.get(peerId)?.address ?? '',
    ...(told && {
      capacityBytes: told.capacityBytes,
      usedBytes: told.usedBytes,
      usedAfterBytes: told.usedAfterBytes,
      evictedBytes: told.evictedBytes,
    }),
    storedBytes: sum?.storedBytes ?? 0,
    skippedBytes: sum?.heldBytes ?? 0,
    lackingBytes: sum?.lackingBytes ?? 0,
  };
}

/** Why the load cannot succeed. */
function obstaclesOf(
  { spec, outcome, peers }: Findings,
  rows: readonly PlannedPeer[],
  { placement }: PlannedCluster,
): string[] {
  const general = [
    lackOfPeers(spec, placement),
    lackOfCapacity(spec, outcome.counters.listedBytes, placement),
  ].flatMap((error) => error?.message ?? []);
  const lacking = rows.filter(({ lackingBytes }) => lackingBytes > 0);
  return [
    ...general,
    ...lacking.map(({ peerId, address, lackingBytes }) => {
      const reason = peers.get(peerId)?.obstacle ?? 'its cache is full';
      return `peer ${address} has no room for ${formatSize(lackingBytes)} of the load: ${reason}`;
    }),
  ];
}

/** What else a user should know. */
function remarksOf(
  { spec, outcome, peers, removal, listing }: Findings,
  { state, placement }: PlannedCluster,
): string[] {
  const nameOf = (id: PeerId): string => state.members.get(id)?.address ?? id;
  const remarks: string[] = [];
  const noMatch = outcome.isWhole ? noMatchWarning(spec, outcome.counters) : undefined;
  if (noMatch !== undefined) remarks.push(noMatch);
  if (listing.warning !== undefined) remarks.push(listing.warning);
  if (!outcome.isWhole) {
    const upTo = outcome.cursor === undefined ? 'nothing' : `the files up to ${outcome.cursor}`;
    remarks.push(`the plan covers ${upTo}: its time was over before the end of the listing`);
  }
  if (outcome.isWhole && removal.isCut) {
    remarks.push('the load may remove more files: the time was over before all were counted');
  }
  if (removal.kept) remarks.push(...keptFileWarnings(removal.kept));
  if (outcome.missedPeers.length > 0) {
    const names = outcome.missedPeers.map(nameOf).join(', ');
    remarks.push(`${names} does not answer: other peers stand in for it`);
  }
  const untold = [...peers].filter(([id, told]) => !told && placement.isReachable(id));
  for (const [id] of untold) remarks.push(`${nameOf(id)} did not tell what it would evict`);
  return remarks;
}
