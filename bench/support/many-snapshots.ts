/**
 * Gives the only peer of a cluster, which does not run, further snapshot directories of one file each. It writes
 * what their loads would leave: the cached bytes, the records, the freezes, and the sets in the cluster state.
 * Ten thousand loads take a quarter of an hour, and this takes seconds.
 */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { logIndex, term, type JobId } from '../../src/base/ids.ts';
import { silentLogger } from '../../src/base/logger.ts';
import { SHARED_END, snapshotIdOf } from '../../src/base/model/snapshots/snapshot-path.ts';
import { recordDigestText } from '../../src/cache/digest.ts';
import { LevelFileCatalog } from '../../src/cache/io/catalogue/level-file-catalog.ts';
import { noteOf } from '../../src/cache/snapshots/stored-forms.ts';
import { ReplicatedState } from '../../src/cluster/membership/consensus/replicated-state.ts';
import { raftFolder } from '../../src/cluster/membership/io/identity.ts';
import { serializeState, type ClusterState } from '../../src/cluster/state/cluster-state.ts';
import {
  currentOf,
  isPublished,
  type PublishedSet,
} from '../../src/cluster/state/snapshots/snapshot-record.ts';
import { SnapshotSets } from '../../src/cluster/state/snapshots/snapshot-sets.ts';
import { openEnvelope } from '../../src/raft/calls/proposals.ts';
import { openFileLogStorage } from '../../src/raft/io/file-log-storage.ts';
import { ENTRY_TYPE } from '../../src/raft/log/log-storage.ts';
import { fillCache } from '../../tests/support/fill-cache.ts';

export interface ManySnapshots {
  readonly dataDir: string;
  readonly capacityBytes: number;
  readonly roots: readonly string[];
}

const SIZE_BYTES = 1024;

/** The cluster must have a snapshot, after which the new ones are modelled. */
export async function addSnapshots(many: ManySnapshots): Promise<void> {
  const { dataDir, capacityBytes, roots } = many;
  const paths = roots.map((root) => `${root}/0`);
  await fillCache({
    dataDir,
    cache: { path: join(dataDir, 'cache'), capacityBytes },
    count: roots.length,
    sizeBytes: SIZE_BYTES,
    root: '',
    pathOf: (_root, number) => paths[number]!,
  });
  const catalog = await LevelFileCatalog.open(join(dataDir, 'catalog'), silentLogger);
  const digests = (await catalog.getAll(paths)).map((record) => recordDigestText(record!));
  let added: PublishedSet[] = [];
  await changeState(dataDir, (state) => {
    const sets = state.snapshots.values().filter(isPublished);
    const { predecessor: _, ...model } = currentOf(sets[0]!);
    added = roots.map((root, at) => {
      const [number, jobId] = [state.lastSnapshot + 1 + at, randomUUID() as JobId];
      const id = snapshotIdOf(root, number, jobId);
      const names = { id, number, jobId, space: `@${number}.${jobId}.1${SHARED_END}` };
      const files = { fileCount: 1, bytes: SIZE_BYTES, digest: digests[at]! };
      return { ...sets[0]!, root, current: id, snapshots: [{ ...model, ...names, ...files }] };
    });
    const snapshots = SnapshotSets.of([...sets, ...added]);
    return { ...state, snapshots, lastSnapshot: state.lastSnapshot + roots.length };
  });
  await catalog.putAll(
    added.map((set) => {
      const { number: counter, space, digest, replicaCount } = currentOf(set);
      const sum = { recordCount: 1, digest };
      return noteOf({ counter, space, root: set.root, copies: { replicaCount }, sum });
    }),
  );
  await catalog.close();
}

/** Replaces the Raft log by a snapshot of the changed state. */
async function changeState(
  dataDir: string,
  change: (state: ClusterState) => ClusterState,
): Promise<void> {
  const log = await openFileLogStorage(raftFolder(dataDir), silentLogger);
  const { snapshot, hardState, entries } = (await log.load())!;
  const state = new ReplicatedState();
  state.restore(snapshot.data);
  for (const { index, type, data } of entries)
    if (index > snapshot.index && type === ENTRY_TYPE.normal && typeof data === 'string')
      state.apply(openEnvelope(data).command);
  const last = entries.at(-1) ?? snapshot;
  const end = { index: logIndex(last.index), term: term(last.term) };
  await log.replaceWith({
    snapshot: { ...snapshot, ...end, data: serializeState(change(state.current)) },
    hardState: { ...hardState, commit: end.index },
    entries: [],
  });
  await log.close();
}
