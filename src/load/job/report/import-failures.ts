/** What leaders and clients both know of the failures of an import. */
import type { WireError } from '../../../base/errors.ts';

/** An import stops when it has so many files behind it, and all have failed. */
const ALL_FAILED_COUNT = 100;
export const ALL_FAILED: WireError = {
  code: 'partially_failed',
  message: `it has stopped, because its first ${ALL_FAILED_COUNT} files have all failed; --plan checks every file`,
};

const OF_ONE_FILE = / \(version [^()]*\)$/;

export function haveAllFailed(
  settled: Readonly<Record<'failedFiles' | 'loadedBytes' | 'skippedBytes', number>>,
): boolean {
  return (
    settled.failedFiles >= ALL_FAILED_COUNT && settled.loadedBytes + settled.skippedBytes === 0
  );
}

/** The cause that a failed file shares with others, and the rest of its message. */
export function splitCause(message: string): readonly [cause: string, own: string] {
  const [own = ''] = OF_ONE_FILE.exec(message) ?? [];
  return [message.slice(0, message.length - own.length), own];
}
