/**
 * The journal that 0.3.0 to 0.9.0 have stored of *unordered writes*: those that a cut-off peer has made, or has told
 * this peer of. They enter the log once, as the writes that these releases would have entered.
 */
import type { PeerId } from '../base/ids.ts';
import type { ChangeDraft } from '../cluster/state/records/changes.ts';
import type { ChangesInForce } from '../versions/changes-in-force.ts';
import { isNewer, writersOf } from './old-intents.ts';

/** The group of another peer that has told of a write, and the newest number in the log at that time. */
interface Origin {
  readonly writer: PeerId;
  readonly generation: number;
  readonly sequence: number;
  readonly after: number;
}

/** Paths of files or of whole directories. Without an origin, the writes are this peer's own. */
export type JournalEntry = readonly [
  kind: 'written' | 'trees',
  paths: readonly string[],
  origin?: Origin,
];

/** The writes that the log lacks. One that came twice would also lie on top of the snapshots in between. */
export function unorderedIn(
  journal: readonly JournalEntry[],
  changes: Pick<ChangesInForce, 'log' | 'numberOf'>,
): ChangeDraft[] {
  const writers = writersOf({ changes: changes.log });
  const isLogged = (path: string, origin: Origin): boolean =>
    writers.some((writer) => writer.id === origin.writer && isNewer(writer, origin)) &&
    changes.numberOf(path) > origin.after;
  const drafts = new Map<string, ChangeDraft>();
  for (const [kind, paths, origin] of journal) {
    for (const path of paths.filter((each) => !origin || !isLogged(each, origin)))
      drafts.set(`${kind} ${path}`, {
        kind: 'write',
        path,
        ...(kind === 'trees' && { isDeep: true }),
      });
  }
  return [...drafts.values()];
}
