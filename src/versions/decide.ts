/**
 * The one place that decides which version of a file is served. Reads, listings and copies ask it, at members
 * and at guests. Serving threads get only the records for which it says `serve` or `snapshot`.
 * `docs/design/versions.md` has it as a table, which a test compares with it for all facts.
 *
 * A fact that is left out has its ordinary value. `away` is known only with the store's response, so a
 * read that has gone to the store decides a second time.
 */
import type { Freshness } from '../base/model/path-rule.ts';
import { isCorrupt, type FileRecord } from '../cache/file-catalog.ts';
import type { Standing } from '../cluster/state/records/changes.ts';

/**
 * What members that do not respond have of a file.
 * - `unknown`: they may have its loaded version, and nobody can tell which that is.
 * - `other`: another version than the store's, and one of them is not down yet.
 * - `lost`: the same, and all of them are down.
 */
export type Away = 'unknown' | 'other' | 'lost';

export interface FileFacts {
  /** Of the best record at the peers that respond. Without one, a file that is being written is `changing` too. */
  readonly record?: 'holds' | 'doubted' | 'changing' | 'corrupt' | undefined;
  /** A snapshot covers the path. `overwritten`: the file was written through a peer since. */
  readonly snapshot?: 'shown' | 'overwritten' | undefined;
  /** The file is the source of a copy. */
  readonly isCopied?: boolean;
  /** Only if a rule or the mount states it. */
  readonly freshness?: Freshness | undefined;
  /** This peer may have missed a write, and the store has not failed to respond. */
  readonly mayLackWrites?: boolean;
  readonly away?: Away | undefined;
}

export type Decision =
  | 'snapshot'
  | 'bypass'
  | 'avoid'
  | 'confirm now'
  | 'try to confirm'
  | 'revalidate'
  | 'serve'
  | 'refuse'
  | 'switch'
  | 'unsure'
  | 'confirm'
  | 'remember'
  | 'look up';

export function decide(facts: FileFacts): Decision {
  const { record, freshness, away } = facts;
  if (facts.snapshot === 'shown') return 'snapshot';
  if (facts.isCopied || freshness === 'skip') return 'bypass';
  if (record === 'corrupt') return 'avoid';
  if (record === 'changing') return 'confirm now';
  if (facts.mayLackWrites) return 'try to confirm';
  if (typeof freshness === 'object') return 'revalidate';
  if (record === 'holds') return 'serve';
  if (away === 'other') return 'refuse';
  if (away === 'lost') return 'switch';
  if (away === 'unknown') return 'unsure';
  if (record === 'doubted') return 'confirm';
  return freshness === 'immutable' ? 'remember' : 'look up';
}

interface Standings {
  standingOf(record: FileRecord): Standing;
}

/** @param changes absent: there are none */
export function recordFactOf(record: FileRecord, changes?: Standings): FileFacts['record'] {
  const standing = changes?.standingOf(record) ?? 'holds';
  if (standing === 'freed') return undefined;
  return isCorrupt(record) ? 'corrupt' : standing;
}

/** Whether the record is served where no rule or snapshot comes before it. */
export function isInForce(record: FileRecord, changes?: Standings): boolean {
  return decide({ record: recordFactOf(record, changes) }) === 'serve';
}
