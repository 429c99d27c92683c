/**
 * The rule for what becomes of a record in doubt, at members and at guests. The first row that fits decides.
 *
 * | facts | the record |
 * |---|---|
 * | a peer has one that holds, with the same content or from a pass that is no earlier | is replaced by that |
 * | a member checks a mark, and a peer near the file is silent but not down | waits |
 * | a guest checks a mark, and the first metadata owner does not respond | waits |
 * | a guest checks a mark, and a change of the file has followed, or a snapshot covers it | goes |
 * | the cause is `run` | stays |
 * | the cause is `frees` | stays if its path is still loaded |
 * | the store has its version, or cannot prove that the file is absent | stays |
 * | the cause is `change` | goes |
 * | the store will never confirm it | goes |
 * | the store has another version | goes if the filters of a missed pass take that |
 * | the store has deleted the file | goes unless each missed pass would have kept it |
 *
 * That silent peer may have the loaded version, even if the store has gone back to the member's. And a member
 * removes a record through the log, which would also take the loaded version from that peer.
 */
import { isSameContent, type FileRecord } from '../../cache/file-catalog.ts';
import type { LoadMark } from '../../cluster/state/records/load-marks.ts';
import type { UfsObject } from '../../stores/under-store.ts';

/** `change`: the log has a later change of the file or its directory. See `guest-marks.ts` for the others. */
export type DoubtCause = 'change' | 'pass' | 'run' | 'frees';
export type Stored = UfsObject | 'absent' | 'unproved' | 'refused';
export type Fate = 'replaced' | 'stays' | 'goes' | 'waits';

export interface Facts {
  readonly record: FileRecord;
  readonly cause: DoubtCause;
  /** The record in force at the peers. Null: there is none, and the first metadata owner has not responded. */
  readonly other: FileRecord | null | undefined;
  readonly hasSilentPeer: boolean;
  readonly isGuest: boolean;
  readonly isOvertaken: boolean;
  readonly isCovered: boolean;
  readonly isPinned: () => boolean;
  readonly isStillLoaded: () => boolean;
  /** The missed passes whose filters take such a file. */
  readonly passesOver: (file: UfsObject) => readonly Pick<LoadMark, 'keeps'>[];
}

/** Undefined: the store has to be asked. */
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
