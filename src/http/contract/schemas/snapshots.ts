/** Requests and responses of the routes for snapshots. */
import { jobId } from './jobs.ts';
import {
  count,
  counts,
  described,
  flag,
  listOf,
  named,
  object,
  optional,
  path,
  text,
} from './json-schema.ts';

export const snapshot = named('Snapshot', {
  id: text,
  root: described(path, 'the path that was loaded'),
  path: described(path, 'the versioned path of this snapshot, which is read-only'),
  current: described(flag, 'true if the snapshot directory shows this snapshot'),
  jobId,
  ...counts('createdAtMs', 'fileCount', 'bytes', 'replicaCount'),
  on: optional(listOf(text), 'the peers that have a copy too: labels, or `*` for all'),
  madeBy: described(text, 'the principal that has loaded it'),
  owner: optional(text, 'the principal that may roll the snapshot directory back, as an admin may'),
  predecessor: optional(
    text,
    'id of the snapshot that readers were on when this one was published',
  ),
  holders: listOf(object({ name: text, by: text, ...counts('leaseMs', 'renewedAtMs') })),
  missing: optional(
    object({ count, examples: listOf(path) }),
    'only with `check`: the files that the reachable peers do not have in whole',
  ),
});

export const snapshotList = named('SnapshotList', {
  snapshots: listOf(snapshot),
  stale: described(flag, 'true if no leader has confirmed that the list is current'),
});

const id = described(text, 'the id of a snapshot, the number that it begins with, or `current`');

export const rollbackRequest = named('SnapshotRollback', {
  path,
  id: optional(id, 'default: the snapshot that readers were on before'),
});

export const removeRequest = named('SnapshotRemove', {
  path,
  id: optional(id),
  all: optional(flag, 'true removes all, and ends the loads and the schedule that would make more'),
  force: optional(flag, 'true also removes snapshots that somebody holds'),
});

export const snapshotsRemoved = named('SnapshotsRemoved', { removed: listOf(text, 'their ids') });

const holder = described(text, 'a name for the holder, such as its host and mount point');

export const holdRequest = named('SnapshotHold', {
  path: described(path, 'the snapshot directory, or a path below it'),
  id,
  holder,
  lease: optional(
    text,
    'the hold ends unless it is renewed within this time: 1s to 1d, default 5m',
  ),
});

export const releaseRequest = named('SnapshotRelease', { path, id, holder });

export const snapshotReleased = named('SnapshotReleased', { released: flag });
