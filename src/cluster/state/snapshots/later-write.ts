/** Which writes lie on top of a snapshot, and what they have left in the store. */
import type { Change, LaterWrite, WriteResult } from '../records/changes.ts';
import type { SnapshotRecord } from './snapshot-record.ts';

/** When the store was listed for a snapshot. */
export type SnapshotTime = Pick<SnapshotRecord, 'number' | 'afterChange'>;

type Write = Pick<Change, 'number' | 'afterSnapshot' | 'result'>;

/** The one rule: a snapshot has the writes that had ended when its load was submitted, or listed the store. */
export function isLaterThan(snapshot: SnapshotTime, { number, afterSnapshot = 0 }: Write): boolean {
  return afterSnapshot >= snapshot.number && number > (snapshot.afterChange ?? 0);
}

/** Without its number, a write may be the newest of all. */
export function writeOf([, afterSnapshot, number = Infinity, isDeleted]: LaterWrite): Write {
  return {
    number,
    afterSnapshot,
    ...(isDeleted && { result: { afterChange: number, file: null } }),
  };
}

/** @param writes all of one path, in the order of the log */
export function folded(path: string, writes: readonly Write[]): LaterWrite {
  const afterSnapshot = writes.reduce((most, it) => Math.max(most, it.afterSnapshot ?? 0), 0);
  const { number = Infinity } = writes.at(-1) ?? {};
  if (number === Infinity) return [path, afterSnapshot];
  return fileAfter(writes) === null
    ? [path, afterSnapshot, number, true]
    : [path, afterSnapshot, number];
}

/**
 * What the writes of one path have left. Null: no file. Undefined: nobody knows. The store may have taken
 * overlapping writes in another order than the log, so they have to agree on the name.
 */
export function fileAfter(writes: readonly Write[]): WriteResult['file'] {
  const last = writes.at(-1);
  if (last?.result?.file === undefined) return undefined;
  const { file, afterChange } = last.result;
  const agrees = ({ number, result }: Write): boolean =>
    number <= afterChange || (file ? !!result?.file : result?.file === null);
  return writes.every(agrees) ? file : undefined;
}
