/**
 * The one place that decides which version of a file is served. Reads and listings ask it, at members
 * and at guests. Serving threads get only the records for which it says `serve` or `snapshot`.
 *
 * A fact that is left out has its ordinary value.
 *
 * The first row that fits decides. A test checks that the function agrees with this table.
 *
 * | fact | meaning | decision | the reader gets |
 * |---|---|---|---|
 * | `snapshot: shown` | a snapshot covers the path | `snapshot` | the snapshot's version, or "not found" |
 * | `freshness: skip` | | `bypass` | the store's version, which is not cached |
 * | `record: corrupt` | a load found it damaged | `avoid` | any other version, or `ufs_corrupt` |
 * | `freshness: duration` | that includes `always` | `revalidate` | the store's version of at most so long ago |
 * | `record: holds` | nothing doubts the record | `serve` | the loaded version |
 * | `record: doubted` | a later change covers it | `confirm` | the store's version of at most a second ago |
 * | `freshness: immutable` | | `remember` | the store's version at the first read |
 * | none | the file is not loaded | `look up` | the store's version of at most a second ago |
 */
import type { Freshness } from '../base/model/path-rule.ts';
import { isCorrupt, type FileRecord } from '../cache/file-catalog.ts';
import type { Standing } from '../cluster/state/records/changes.ts';

export interface FileFacts {
  /** The state of the best record at the peers that respond. */
  readonly record?: 'holds' | 'doubted' | 'corrupt' | undefined;
  /** A snapshot covers the path. `overwritten`: an earlier release has written the file on top of it. */
  readonly snapshot?: 'shown' | 'overwritten' | undefined;
  /** Present only if a rule or the store's mount sets a freshness. */
  readonly freshness?: Freshness | undefined;
}

export type Decision =
  | 'snapshot'
  | 'bypass'
  | 'avoid'
  | 'revalidate'
  | 'serve'
  | 'confirm'
  | 'remember'
  | 'look up';

export function decide(facts: FileFacts): Decision {
  const { record, freshness } = facts;
  if (facts.snapshot === 'shown') return 'snapshot';
  if (freshness === 'skip') return 'bypass';
  if (record === 'corrupt') return 'avoid';
  if (typeof freshness === 'object') return 'revalidate';
  if (record === 'holds') return 'serve';
  if (record === 'doubted') return 'confirm';
  return freshness === 'immutable' ? 'remember' : 'look up';
}

interface Standings {
  standingOf(record: FileRecord): Standing;
}

/** @param changes Default: no change has happened. */
export function recordFactOf(record: FileRecord, changes?: Standings): FileFacts['record'] {
  const standing = changes?.standingOf(record) ?? 'holds';
  if (standing === 'freed') return undefined;
  return isCorrupt(record) ? 'corrupt' : standing;
}

/** Whether readers get the version of this record, if no rule of freshness and no snapshot applies. */
export function isInForce(record: FileRecord, changes?: Standings): boolean {
  return decide({ record: recordFactOf(record, changes) }) === 'serve';
}
