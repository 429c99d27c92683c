/** Forms the results of checks. */
import { shell } from '../base/text/shell.ts';
import { withTimeout, type Clock } from '../base/clock.ts';
import { toRingloadError } from '../base/errors.ts';
import { unlessAborted } from '../base/stop-signal.ts';
import type { CheckResult } from '../contract/values.ts';

export const AFTER_FAILURE = 'when the cause is fixed, load it again';
export const MORE_ROOM = 'add disks or peers, or free or unpin other data';
export const MORE_CAPACITY = 'add disks or peers, or choose fewer files with --include';
export const CLUSTER = 'cluster';
export const BUSY_REMEDY =
  'give the peer more CPU time: CPUWeight= in its systemd unit, a CPU request in its pod';

/** A result, before the peer has compared it with its own stalls. */
export type TimedCheck = CheckResult & { readonly isTimed?: true };

/** Marks a result that rests on a duration or a timeout: a busy host gives it too. */
export function timed(result: CheckResult): TimedCheck {
  return { ...result, isTimed: true };
}

export function ok(subject: string, text: string): CheckResult {
  return { level: 'ok', subject, text };
}

/** It works, and could be better or safer. */
export function note(subject: string, text: string, remedy?: string): CheckResult {
  return { level: 'note', subject, text, ...(remedy !== undefined && { remedy }) };
}

/** A note that asks for no action soon. */
export function hint(subject: string, text: string, remedy?: string): CheckResult {
  return { ...note(subject, text, remedy), isHint: true };
}

export function wrong(subject: string, text: string, remedy?: string): CheckResult {
  return { ...note(subject, text, remedy), level: 'wrong' };
}

/** For a peer that does not run. @param mayRemove false without a leader: a removal needs one */
export function startOrRemove(address: string, mayRemove: boolean): string {
  const removal = `; if it is gone for good: ${shell`ringload cluster remove ${address} --force`}`;
  return `start it${mayRemove ? removal : ''}`;
}

/** The results of `work`; one that says so if it fails, or is not done in time. */
export async function inTime(
  clock: Clock,
  maxMs: number,
  subject: string,
  work: (signal: AbortSignal) => Promise<readonly CheckResult[]>,
): Promise<readonly CheckResult[]> {
  try {
    return await withTimeout(clock, maxMs, (signal) => unlessAborted(work(signal), signal));
  } catch (thrown) {
    const { code, message } = toRingloadError(thrown);
    const isLate = code === 'deadline_exceeded';
    const text = isLate ? `no result within ${String(maxMs / 1000)} s` : message;
    const result = wrong(subject, text, 'see the log of the peer');
    return [isLate ? timed(result) : result];
  }
}
