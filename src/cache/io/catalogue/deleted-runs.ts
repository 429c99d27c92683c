/**
 * Compacts the ranges that a walk has emptied. LevelDB keeps a marker for each deleted key until later writes
 * happen to compact its table, and a scan steps over all markers up to the next entry, also beyond its own range.
 * So after a large free, each small scan near it would cost as much as the freed files.
 */
import { compareUtf8 } from '../../../base/text/utf8-order.ts';
import type { Level, Operation } from './open-level.ts';

/** A batch with fewer deletions is no page of a walk. */
const PAGE_MIN_COUNT = 256;
/** About the entries of one table, which is the least that a compaction rewrites. */
const RUN_COUNT = 32_000;
/** A range with more bytes for each deletion has entries between them, at which scans end. */
const DENSE_MAX_BYTES = 1024;

interface Run {
  readonly first: string;
  readonly last: string;
  readonly count: number;
}

export class DeletedRuns {
  /** By the space or scheme of their keys, since walks of these go on side by side. */
  readonly #runs = new Map<string, Run>();
  #work: Promise<void> = Promise.resolve();

  /** For each batch, once it is written. */
  note(level: Level, operations: readonly Operation[]): void {
    const keys = operations.filter(({ type }) => type === 'del').map(({ key }) => key);
    const [start = ''] = keys;
    if (keys.length < PAGE_MIN_COUNT) return;
    const space = start.slice(0, start.indexOf('/'));
    const last = keys.findLast((key) => key.startsWith(space)) ?? start;
    const known = this.#runs.get(space);
    const before = known && compareUtf8(known.last, start) < 0 ? known : { first: start, count: 0 };
    const run = { first: before.first, last, count: before.count + keys.length };
    this.#runs.delete(space);
    if (run.count < RUN_COUNT) this.#runs.set(space, run);
    // A failure of the disk shows at the next write.
    else this.#work = this.#work.then(() => compact(level, run)).catch(() => undefined);
  }
}

async function compact(level: Level, { first, last, count }: Run): Promise<void> {
  if ((await level.approximateSize(first, last)) <= count * DENSE_MAX_BYTES)
    await level.compactRange(first, last);
}
