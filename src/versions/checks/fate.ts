/**
 * The rule for what happens to a record that is in doubt, at members and at guests. The first row that fits
 * decides.
 *
 * | facts | the record |
 * |---|---|
 * | another peer has a valid record, with the same content or from a pass that is no earlier | is replaced by that one |
 * | a member checks a mark, and a peer near the file is unreachable but not down | waits |
 * | a guest checks a mark, and the first metadata owner does not respond | waits |
 * | a guest checks a mark, and the file has changed since, or a snapshot covers it | goes |
 * | the cause is `run` | stays |
 * | the cause is `frees` | stays if its path is still loaded |
 * | the store has its version, or cannot prove that the file is absent | stays |
 * | the cause is `change` | goes |
 * | the store refuses the lookup with an error that will not pass | goes |
 * | the store has another version | goes if the filters of a missed pass accept that version |
 * | the store has deleted the file | goes unless each missed pass would have kept it |
 *
 * In the second row, the unreachable peer may have the loaded version, even if the store has gone back to the
 * version of this member. A member removes a record by a change in the log, which would remove the loaded
 * version at that peer too.
 */
import { isSameContent, type FileRecord } from '../../cache/file-catalog.ts';
import type { LoadMark } from '../../cluster/state/records/load-marks.ts';
import type { UfsObject } from '../../stores/under-store.ts';

/**
 * Why a record is in doubt. `change`: the log has a later change of the file or its directory.
 * `loads/guest-marks.ts` explains the others.
 */
export type DoubtCause = 'change' | 'pass' | 'run' | 'frees';
export type Stored = UfsObject | 'absent' | 'unproved' | 'refused';
export type Fate = 'replaced' | 'stays' | 'goes' | 'waits';

export interface Facts {
  readonly record: FileRecord;
  readonly cause: DoubtCause;
  /**
   * The valid record that other peers have. Null: none was found, and the first metadata owner has not
   * responded.
   */
  readonly other: FileRecord | null | undefined;
  readonly hasSilentPeer: boolean;
  readonly isGuest: boolean;
  readonly isOvertaken: boolean;
  readonly isCovered: boolean;
  readonly isPinned: () => boolean;
  readonly isStillLoaded: () => boolean;
  /** The missed passes whose filters accept this file. */
  readonly passesOver: (file: UfsObject) => readonly Pick<LoadMark, 'keeps'>[];
}

/** Decides by what other peers have. Undefined: the store has to be asked. */
export function fateByPeers(facts: Facts): Fate | undefined {
  const { record, cause, other } = facts;
  const isNoEarlier = (other?.loadNumber ?? 0) >= (record.loadNumber ?? 0);
  if (other && (isNoEarlier || isSameContent(other, record))) return 'replaced';
  if (cause === 'change') return undefined;
  if (!facts.isGuest) return facts.hasSilentPeer ? 'waits' : undefined;
  if (other === null) return 'waits';
  if (facts.isOvertaken || facts.isCovered) return 'goes';
  if (cause === 'pass') return undefined;
  return cause === 'run' || facts.isStillLoaded() ? 'stays' : 'goes';
}

export function fateByStore(facts: Facts, stored: Stored): Fate {
  const { record, cause, passesOver, isPinned } = facts;
  if (stored === 'unproved') return 'stays';
  if (typeof stored === 'object' && stored.version === record.version) return 'stays';
  if (cause === 'change') return 'goes';
  if (stored === 'refused') return 'goes';
  if (stored !== 'absent') return passesOver(stored).length > 0 ? 'goes' : 'stays';
  const isKept = passesOver(record).every(
    ({ keeps }) => keeps === 'all' || (keeps === 'pinned' && isPinned()),
  );
  return isKept ? 'stays' : 'goes';
}
