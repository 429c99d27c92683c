/**
 * Lets the caller of a write keep it from the store until the last moment.
 *
 * A writer may wait for credentials, for a connection and between attempts. Meanwhile the write may become
 * unwanted, and a later one may be acknowledged. So a writer runs the check of its signal right before each
 * attempt leaves this peer. Unlike an abort, that never ends the wait for a request which has left.
 */
import type { StopSignal } from '../base/stop-signal.ts';
import { throwIfCancelled } from './cancel.ts';

/** What it throws ends the write. */
type ChangeCheck = () => Promise<void>;

const checks = new WeakMap<StopSignal, ChangeCheck>();

/** The signal for the calls of a `StoreWriter`. @param source aborts it */
export function checkedSignal(check: ChangeCheck, source?: AbortSignal): AbortSignal {
  const signal = source ? AbortSignal.any([source]) : new AbortController().signal;
  checks.set(signal, check);
  return signal;
}

export async function checkChange(signal: StopSignal): Promise<void> {
  throwIfCancelled(signal);
  await checks.get(signal)?.();
}
