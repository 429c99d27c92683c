import type { ResponseWatch } from '../../src/stores/range-reads.ts';

/** Waits so long for everything, and then for a byte of a body. */
export function patientWatch(deadlineMs: number): ResponseWatch {
  return {
    connectTimeoutMs: deadlineMs,
    headTimeoutMs: deadlineMs,
    windowMs: deadlineMs,
    minBytesPerWindow: 1,
    bodyTimeoutMs: deadlineMs,
  };
}
