/**
 * The one place that decides whether a change may destroy a version of the store. A version is *hidden* if the
 * store has it, and readers get an older one or none. Nothing destroys it on the strength of an older one.
 *
 * Every other change needs no rule. A plain PUT rests on nothing that was read. An append, a write in place and
 * the source of a rename name the version that they continue, and a link and a directory replace no file.
 */
import type { Shown } from '../../read/engine/records/shown-version.ts';

/**
 * - `replace`: a FUSE mount empties a file, or renames another one over it.
 * - `rewrite`: an object is copied onto itself, as for a change of its metadata.
 * - `copy range`: a range of the store's version becomes a part of an upload.
 * - `join ranges`: such an upload is completed.
 */
export type Act = 'delete' | 'replace' | 'rewrite' | 'copy range' | 'join ranges';

/** A fact that is left out is unknown, which counts against the change. */
export interface ChangeFacts {
  readonly act: Act;
  readonly shown: Shown;
  /** The setting `protectHidden` of the store. */
  readonly isProtected: boolean;
  /** The client has named the store's version in a condition. */
  readonly isBound: boolean;
  readonly isInSnapshot: boolean;
  /** Some reader may have got the older version since the hidden one was written. */
  readonly mayBeHandedOut?: boolean;
  /** The cluster has copied all of the hidden version to another path. */
  readonly wasCopied?: boolean;
  /** The mount has opened an older version for reading. */
  readonly wasOpened?: boolean;
  /** The client has taken its ranges from a size that is the hidden version's too, or they cover that version. */
  readonly fitsHidden?: boolean;
}

export function isRefused(facts: ChangeFacts): boolean {
  const { act, shown } = facts;
  if (!facts.isProtected || facts.isBound || shown === 'stored' || shown === 'deleted')
    return false;
  // It takes the store's version, which readers of the snapshot would then get.
  if (act === 'rewrite') return facts.isInSnapshot;
  if (shown === 'none') return false;
  if (act === 'delete') return facts.mayBeHandedOut !== false && facts.wasCopied !== true;
  if (act === 'replace') return facts.wasOpened !== false;
  return facts.fitsHidden !== true;
}
