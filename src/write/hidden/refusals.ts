/** The words with which a change of a hidden version is refused. */
import { shell } from '../../base/text/shell.ts';
import type { RingloadError } from '../../base/errors.ts';
import type { NextSnapshot } from '../../base/model/snapshot-risk.ts';
import { refusal } from '../objects/refusals.ts';
import type { Act } from './rule.ts';

/** Why a reader may have the older version. */
export type OlderVersionCause = keyof typeof CAUSES;

export interface RefusalFacts {
  /** Nobody knows whether the file has an older version. */
  readonly isUnsure: boolean;
  readonly cause: OlderVersionCause | undefined;
  /** The snapshot directory of the file, if readers get it from there. */
  readonly snapshot: (NextSnapshot & { readonly root: string }) | undefined;
}

const CAUSES = {
  read: 'Its loaded path was read after the newer one was written.',
  mounted: 'A FUSE mount may have served the older one after the newer one was written.',
  empty: 'The older one is empty, so a client can copy it without a read.',
  blind: 'A peer has restarted or left since, so the cluster cannot tell whether it was read.',
  silent: 'A member or guest does not respond, so the cluster cannot tell whether it was read.',
} as const;

const NEWER = 'the store has a newer version than readers get.';
const UNSURE =
  'the cluster cannot tell whether readers have got an older version. The members that may know its loaded version do not respond.';

const TEXTS: Readonly<Record<Act, readonly [what: string, why: string, otherWay?: string]>> = {
  delete: ['deleted', NEWER, "discard the store's version by a delete with If-Match: *"],
  replace: ['replaced', `this mount has read it, and ${NEWER}`],
  rewrite: [
    'copied onto itself',
    "the store has a version that the directory's snapshot does not show. A copy from the versioned path restores the snapshot's version.",
    "name the store's version in x-amz-copy-source-if-match",
  ],
  'copy range': ['copied in parts', NEWER],
  'join ranges': ['copied', `the parts do not make up one whole version, and ${NEWER}`],
};

export function hiddenRefusal(act: Act, path: string, facts: RefusalFacts): RingloadError {
  const { isUnsure, cause, snapshot } = facts;
  const [what, known, otherWay] = TEXTS[act];
  const why = isUnsure ? UNSURE : cause ? `${known} ${CAUSES[cause]}` : known;
  const load = snapshot ? snapshotAdvice(snapshot) : `Run \`${shell`ringload load ${path}`}\``;
  const remedy = `${load} and repeat the whole command${otherWay ? `, or ${otherWay}` : ''}.`;
  return refusal('hidden', `${path} is not ${what}: ${why} ${remedy}`);
}

function snapshotAdvice(next: NonNullable<RefusalFacts['snapshot']>): string {
  const { root, command, obstacle } = next;
  const load = command
    ? `\`${command}\``
    : `\`${shell`ringload load ${root} --snapshot`}\` with the options of the current snapshot,`;
  return `If the directory's publisher agrees${obstacle ? ` (${obstacle})` : ''}, run ${load}`;
}
