/** Who changed what: one entry for each change that a client of REST made. */

export const AUDIT_ACTIONS = [
  'submit',
  'stop',
  'retry',
  'schedule',
  'free',
  'rule',
  'mount',
  'transfer',
  'remove',
  'restart',
  'recover',
  'placement',
  'snapshot',
  'user',
] as const;
export type AuditAction = (typeof AUDIT_ACTIONS)[number];

export interface AuditEntry {
  /** Wall-clock milliseconds. */
  readonly atMs: number;
  readonly action: AuditAction;
  /** Name of the principal; `anyone` while nobody has to present a token. */
  readonly who: string;
  /** Address from which the request came. Behind a proxy it is that of the proxy. */
  readonly from: string;
  /** What was changed: a path, a job, a member. */
  readonly subject: string;
  /** The new settings, or the id of the new job. */
  readonly details?: string;
}

/** Entries that are kept, and shown. */
export const AUDIT_MAX_COUNT = 1000;

/** The newest entries of several lists, oldest first. */
export function newestOf<Entry extends AuditEntry>(
  lists: readonly (readonly Entry[])[],
): readonly Entry[] {
  const all = lists.flat().sort((left, right) => left.atMs - right.atMs);
  return all.slice(-AUDIT_MAX_COUNT);
}
