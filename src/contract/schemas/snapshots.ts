/** Responses of the routes for snapshots. */
import {
  choice,
  jobId,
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
} from '../../base/model/json-schema.ts';
import { fileChange, snapshotDiff } from '../../base/model/reports/file-changes.ts';
import { lineError } from './files.ts';
import { endedTags } from '../../retention/cache-report.ts';

const tag = object({
  name: text,
  by: text,
  on: optional(listOf(text), 'its places: labels, or `*` for all'),
});

export const snapshot = named('Snapshot', {
  id: text,
  root: described(path, 'the path that was loaded'),
  path: described(path, 'the versioned path of this snapshot, which is read-only'),
  current: described(flag, 'true if the snapshot directory shows this snapshot'),
  jobId,
  ...counts('createdAtMs', 'fileCount', 'bytes', 'replicaCount'),
  wantedReplicaCount: optional(
    count,
    'present if it has fewer copies than this, for lack of peers or room',
  ),
  on: optional(listOf(text), 'the peers that have a copy too: labels, or `*` for all'),
  madeBy: described(text, 'the principal that has loaded it, or to which it was handed over'),
  owner: optional(
    text,
    'the principal that may publish the snapshot directory and roll it back, as an admin may',
  ),
  predecessor: optional(
    text,
    'id of the snapshot that readers were on when these files were published',
  ),
  imported: optional(flag, 'true if it was loaded from a lock file'),
  staged: optional(flag, 'true if it waits for its promotion'),
  holders: listOf(object({ name: text, by: text, ...counts('leaseMs', 'renewedAtMs') })),
  tags: optional(listOf(tag), 'its tags and their makers, if it has any'),
  formerTags: optional(listOf(tag), 'the tags that have last moved from it, which still keep it'),
  pinned: optional(flag, 'true if a pin at or below its versioned path keeps it'),
  madeWith: optional(
    object({
      when: optional(text),
      fileFilterRegex: optional(text),
      include: optional(listOf(text)),
      exclude: optional(listOf(text)),
      minSize: optional(count),
      maxSize: optional(count),
      modifiedAfter: optional(count),
      modifiedBefore: optional(count),
    }),
    'only with `id`, if its load had a marker or filters: these, as fields of a JobRequest',
  ),
  frees: optional(
    object({
      bytes: count,
      earlierBytes: optional(
        count,
        'only for the current snapshot: what the removal of all others frees',
      ),
      isAtMost: optional(flag, 'true if a pin may go on protecting some of them'),
    }),
    'only with `frees`, if all running members respond: what no other snapshot keeps, with all copies. For the current snapshot: what the removal of all frees',
  ),
  missing: optional(
    object({ count, examples: listOf(path) }),
    'only with `check`: the files that the reachable peers do not have in whole',
  ),
  written: optional(
    object({ count, examples: listOf(path), directories: listOf(path) }),
    'only from a rollback: the files that stay as a release before 0.10.0 has written or deleted them, and the directories of which all files do',
  ),
  warning: optional(text, 'only with `written`: the same in words, and the way back'),
});

export const snapshotList = named('SnapshotList', {
  snapshots: listOf(snapshot),
  next: optional(path, 'only with `limit`, if there are more: the `after` of the next page'),
  stale: described(flag, 'true if no leader has confirmed that the list is current'),
  guest: optional(flag, 'only with `stale`: true if the peer is a guest'),
});

export const shownSnapshots = named('ShownSnapshots', {
  snapshots: listOf(
    object({
      root: described(path, 'the snapshot directory'),
      id: text,
      choice: described(
        text,
        'a request whose header X-Ringload-Snapshots has this text reads that snapshot under the ordinary paths. Join up to 256 of them without a separator',
      ),
    }),
  ),
});

export const snapshotsRemoved = named('SnapshotsRemoved', {
  removed: listOf(text, 'their ids'),
  endedTags,
});

export const snapshotUntagged = named('SnapshotUntagged', {
  id: described(text, 'of the snapshot that had the tag'),
  removed: described(flag, 'true if only the tag has kept that snapshot, so that it is gone'),
});

export const lockReceived = named('LockReceived', {
  from: described(text, 'what a load names as `from`, within ten minutes'),
});

export const snapshotReleased = named('SnapshotReleased', {
  released: flag,
  absentCount: optional(count, 'with `start`: so many hosts of the job have not got its snapshot'),
});

const namedJob = named('NamedJob', {
  name: text,
  by: described(text, 'its principal'),
  root: described(path, 'the snapshot directory'),
  choice: described(text, 'what it has asked for: `current`, an id, a tag or a lock file'),
  id: described(text, 'of its snapshot'),
  state: described(
    choice(['open', 'expired', 'rolledBack', 'succeeded']),
    'only an `open` job holds its snapshot',
  ),
  gone: described(flag, 'true if the cluster no longer has that snapshot'),
  seenAtMs: described(count, 'its last sign of life'),
  keepMs: described(count, 'it expires so long after that'),
  batch: optional(text, 'the job of a batch system in which it has started last'),
});

export const namedJobList = named('NamedJobList', {
  jobs: listOf(namedJob),
  stale: described(flag, 'true if no leader has confirmed that the list is current'),
});

export const namedJobStarted = named('NamedJobStarted', {
  id: described(text, 'of its snapshot'),
  root: described(path, 'the snapshot directory'),
  resumed: described(flag, 'true if an earlier start has chosen that snapshot'),
  earlier: optional(
    text,
    'the snapshot with other files that this name had last, until a start reports `hasRun`',
  ),
  rolledBack: optional(text, 'the snapshot that the job had until a rollback'),
});

export const namedJobReported = object({});

export const namedJobsForgotten = named('NamedJobsForgotten', { forgotten: listOf(namedJob) });

export const diffEvent = object({
  offset: optional(
    count,
    'the number of changes before these. A line may be repeated, and then has the same',
  ),
  changes: optional(listOf(fileChange)),
  report: optional(snapshotDiff),
  error: optional(lineError),
});
