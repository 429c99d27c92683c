/** The words with which a change of a hidden version is refused. */
import type { RingloadError } from '../../base/errors.ts';
import { shellWord } from '../../base/text/shell-word.ts';
import { REPEAT_ADVICE, type NextSnapshot } from '../../base/model/snapshot-risk.ts';
import { refusal } from '../objects/refusals.ts';
import type { Act } from './rule.ts';

/** Why a reader may have the older version. */
export type OlderVersionCause = keyof typeof CAUSES;

const CAUSES = {
  read: 'Its loaded path was read after the newer one was written.',
  mounted: 'A FUSE mount may have served the older one after the newer one was written.',
  empty: 'The older one is empty, so a client can copy it without a read.',
  blind: 'A peer has restarted or left since, so the cluster cannot tell whether it was read.',
  silent: 'A member or guest does not respond, so the cluster cannot tell whether it was read.',
} as const;

const NEWER = 'the store has a newer version than readers get.';

const TEXTS: Readonly<Record<Act, readonly [what: string, otherWay: string]>> = {
  delete: [`is not deleted: ${NEWER}`, ' To discard the newer one, delete with If-Match: *.'],
  replace: [`is not replaced: this mount has read it, and ${NEWER}`, ''],
  rewrite: [
    "is not copied onto itself: the store has a version that the directory's snapshot does not show.",
    " To restore the snapshot's version, copy it from the versioned path.",
  ],
  'copy range': [`is not copied in parts: ${NEWER}`, ''],
  'join ranges': [`is not copied: the parts do not make up one whole version, and ${NEWER}`, ''],
};

/** @param next of the snapshot directory of the file, if it has one */
export function hiddenRefusal(
  act: Act,
  path: string,
  next: NextSnapshot | undefined,
  cause?: OlderVersionCause,
): RingloadError {
  const [what, otherWay] = TEXTS[act];
  const why = cause === undefined ? '' : ` ${CAUSES[cause]}`;
  const load = next
    ? snapshotAdvice(next)
    : `Run \`ringload load ${shellWord(path)}\`, or load its whole directory.`;
  const remedy = `${load} Then repeat the whole command.`;
  return refusal('hidden', `${path} ${what}${why} ${remedy}${otherWay}`);
}

function snapshotAdvice({ command, obstacle = REPEAT_ADVICE }: NextSnapshot): string {
  return command
    ? `Run \`${command}\`, or ask whoever publishes that directory.`
    : `Its directory needs a new snapshot: ${obstacle}.`;
}
