/** Opens what deals with bytes that the caches have lost. Works over any transport. */
import { catchUp } from '../../admin/services/catch-up.ts';
import type { Logger } from '../../base/logger.ts';
import {
  loadedPathsOf,
  provedLoadOf,
  recordsAround,
} from '../../cluster/state/records/loaded-paths.ts';
import { snapshotSetAt } from '../../cluster/state/records/snapshot-record.ts';
import type { ClusterParts } from '../../peers/cluster-parts.ts';
import { LostVersions } from '../../read/engine/records/lost-versions.ts';
import type { FileReader } from '../../read/engine/file-reader.ts';
import type { ReadLink } from '../../read/engine/sources/read-link.ts';
import type { SnapshotParts } from '../../read/snapshots/snapshot-reader.ts';
import type { RulesInForce } from '../../cluster/state/rule-book.ts';
import type { LoadedVersions } from '../../stores/dependencies.ts';
import { reachesMajority } from './cluster/quorum.ts';
import type { LocalParts } from './local-parts.ts';
import type { ChangeParts } from './write/change-parts.ts';
import { atLoadedCommit } from '../../versions/loads/loaded-commit.ts';
import type { FileFinderOptions } from '../../read/engine/records/file-finder.ts';
import { AbsentRecords } from '../../read/engine/records/absent-records.ts';

interface Context {
  readonly local: Pick<LocalParts, 'clock'>;
  readonly cluster: ClusterParts;
  readonly readLink: ReadLink;
  readonly order: Pick<ChangeParts, 'writes' | 'currency'>;
  readonly logger: Logger;
}

/** What the finder needs for files whose bytes or records the members that respond do not have. */
export function openLostParts({
  local,
  cluster,
  readLink,
  order,
  logger,
}: Context): Pick<FileFinderOptions, 'lost' | 'absent' | 'partOf' | 'atLoadedCommit'> {
  const { ring, state, changes, calls } = cluster;
  const placement = () => ring.readPlacement();
  const hasQuorum = (): boolean =>
    cluster.guests.follower ? cluster.leader() !== undefined : reachesMajority(cluster);
  const absent = new AbsentRecords({
    calls,
    state,
    changes,
    placement,
    hasQuorum,
    ownersWithDown: (segment, count) => ring.ownersWithDown(segment, count),
    currency: order.currency,
  });
  const lost = new LostVersions({
    network: readLink,
    placement,
    stateOf: (member) => state.current.members.get(member)?.state,
    hasQuorum,
    order: async (change) => {
      const { last } = changes.log;
      const isApplied = (): boolean => changes.numberOf(change.path) > last;
      await order.writes.order([change]);
      if (!isApplied()) await catchUp({ ...cluster, clock: local.clock });
      return isApplied();
    },
    logger,
  });
  return {
    lost,
    absent,
    partOf: (path) => partOfChanged(cluster, path),
    atLoadedCommit: (path) => atLoadedCommit(state.current, path, changes.numberOf(path)),
  };
}

function partOfChanged({ state, changes }: ClusterParts, path: string): number | undefined {
  const number = changes.numberOf(path);
  if (number === 0 || loadedPathsOf(state.current).every(({ part }) => part === undefined))
    return undefined;
  const load = provedLoadOf(state.current, path);
  return load && load.number < number ? load.part : undefined;
}

export function loadedVersionsOf(
  { state }: ClusterParts,
  { names }: SnapshotParts,
  files: Pick<FileReader, 'listRecords' | 'keptRecordOf'>,
  rules: RulesInForce,
): LoadedVersions {
  async function* inSnapshots(path: string): AsyncGenerator<string> {
    for (const snapshot of snapshotSetAt(state.current, path)?.snapshots.toReversed() ?? []) {
      // A snapshot that has lost its metadata says nothing about the others.
      const record = await names.get(snapshot, path).catch(() => undefined);
      if (record) yield record.version;
    }
  }
  return {
    isInSnapshot: async (path, version) => {
      for await (const each of inSnapshots(path)) if (each === version) return true;
      return false;
    },
    staysOn: async (path, version) => {
      const kept = rules.expires(path) ? undefined : await files.keptRecordOf(path);
      return kept?.loadedBy !== undefined && kept.version === version;
    },
    async *commitsOf({ path, root, indexPath }) {
      yield* recordsAround(state.current, path)
        .flatMap(({ commits }) => commits?.[root] ?? [])
        .reverse();
      // Snapshots, and the loads of earlier releases, have their commit only as the version of the index.
      yield* inSnapshots(indexPath);
      yield* (await files.listRecords({ root: indexPath, limit: 1 })).files.map(
        ({ version }) => version,
      );
    },
  };
}
