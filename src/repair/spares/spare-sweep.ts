/**
 * The duty to give the room of spare copies back. `spare-judge.ts` decides; this file only chooses what to look at,
 * and when.
 *
 * It walks the pinned segments of the cache, because the record of a file leaves with its first segment. It does
 * so after repair, for a new pin, after a start, and as a routine. Snapshots name the copies that they let go of.
 * What cannot be dropped yet waits by name, and too many names lead to another walk. What the owners still lack when
 * repair has ended is looked at again after a load or a restore, which may have brought it to them.
 *
 * A spare copy is dropped, and not only unprotected. It would otherwise push out data that has no other copy, and a
 * restart would have to remember that its pin does not count.
 */
import { isUnder } from '../../cache/snapshots/snapshot-view.ts';
import type { Logger } from '../../base/logger.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import {
  type KeptCopies,
  segmentKeyOf,
  segmentKeysOf,
  segmentName,
} from '../../cache/segment-cache.ts';
import type { Duty, RepairLoop } from '../repair-loop.ts';
import type { RecordSegment } from '../repair-network.ts';
import type { Pins } from '../repair-page.ts';
import type { OwnerWait } from './owner-wait.ts';
import type { SpareJudge, Suspect } from './spare-judge.ts';

export interface SpareSweepOptions {
  readonly loop: RepairLoop;
  readonly judge: Pick<SpareJudge, 'judge'>;
  readonly wait: OwnerWait;
  readonly copies: Pick<KeptCopies, 'isKnown' | 'pinned'>;
  readonly pins: () => Pins;
  readonly state: { onChange(listener: () => void): unknown };
  readonly logger: Logger;
}

const BATCH_MAX_COUNT = 1000;
/** Copies that wait by name. They take about 20 MB. */
const WAITING_MAX_COUNT = 50_000;

export class SpareSweep {
  readonly #options: SpareSweepOptions;
  readonly #duty: Duty;
  readonly #waiting = new Map<string, Suspect>();
  /** They have waited until repair ended. */
  readonly #lacked = new Map<string, Suspect>();
  /** To walk. Empty text: all that is pinned. */
  readonly #roots = new Set<string>();
  #isRequested = false;

  constructor(options: SpareSweepOptions) {
    const { loop, pins, state } = options;
    this.#options = options;
    this.#duty = loop.add({
      isRoutine: true,
      round: (count, signal) => this.#round(count, signal),
    });
    let known: readonly string[] = [];
    const follow = (): void => {
      const { roots } = pins();
      if (roots === known) return;
      const before = new Set(known);
      known = roots;
      for (const root of roots) if (!before.has(root)) void this.walk(root);
    };
    state.onChange(follow);
    follow();
  }

  /** Resolves when it has looked at the pinned copies below the root, and at all that wait. Never rejects. */
  walk(root: string): Promise<void> {
    this.#roots.add(root);
    return this.#request();
  }

  /** Snapshots have ended their leases, because the owners keep these segments. */
  released(segments: readonly RecordSegment[]): void {
    for (const { record, index } of segments)
      this.#wait({ key: segmentKeyOf(record, index), released: record });
    if (segments.length > 0) void this.#request();
  }

  /** No snapshot has these files any more, so a pin may be all that keeps a spare copy of them. */
  givenUp(records: readonly FileRecord[]): void {
    const pinned = records.filter(({ path }) => this.#options.pins().has(path));
    for (const record of pinned) for (const key of segmentKeysOf(record)) this.#wait({ key });
    if (pinned.length > 0) void this.#request();
  }

  /** A load below the root has succeeded, or files were restored. Empty text: anywhere. */
  loaded(root: string): void {
    const meant = [...this.#lacked].filter(([, { key }]) => root === '' || isUnder(root, key.path));
    for (const [name, suspect] of meant) {
      this.#lacked.delete(name);
      this.#wait(suspect);
    }
    if (meant.length > 0) void this.#request();
  }

  #request(): Promise<void> {
    this.#isRequested = true;
    return this.#duty.run();
  }

  #wait(suspect: Suspect): void {
    const name = segmentName(suspect.key);
    if (this.#waiting.size >= WAITING_MAX_COUNT) this.#roots.add('');
    else if (suspect.released || !this.#waiting.has(name)) this.#waiting.set(name, suspect);
  }

  async #round(failureCount: number, signal: StopSignal): Promise<boolean> {
    const { judge, wait, logger } = this.#options;
    if (!this.#isRequested && failureCount === 0) {
      this.#roots.add('');
      this.#lacked.clear();
    }
    this.#isRequested = false;
    let [droppedCount, unknownCount] = [0, 0];
    const isOver = await wait.isOverAfter(async () => {
      let lackedCount = 0;
      for await (const batch of this.#batches()) {
        signal.throwIfAborted();
        const { lacked, unknown, ...done } = await judge.judge(batch);
        for (const suspect of [...lacked, ...unknown]) this.#wait(suspect);
        droppedCount += done.droppedCount;
        unknownCount += unknown.length;
        lackedCount += lacked.length;
      }
      return lackedCount > 0;
    });
    if (droppedCount > 0) logger.info('spare copies dropped', { segments: droppedCount });
    if (!isOver || unknownCount > 0) return false;
    if (this.#isRequested as boolean) return true;
    // A walk that had to be put off is still owed. One for too many names is not.
    if (this.#waiting.size < WAITING_MAX_COUNT && this.#roots.size > 0) return false;
    for (const [name, suspect] of this.#waiting)
      if (this.#lacked.size < WAITING_MAX_COUNT) this.#lacked.set(name, suspect);
    this.#waiting.clear();
    this.#roots.clear();
    return true;
  }

  async *#batches(): AsyncGenerator<readonly Suspect[]> {
    const { copies, pins, loop } = this.#options;
    const [waiting, asked] = [[...this.#waiting.values()], [...this.#roots]];
    this.#waiting.clear();
    this.#roots.clear();
    const { has, roots: pinned } = pins();
    const roots = asked.flatMap((root) =>
      root !== '' && has(root) ? root : pinned.filter((it) => root === '' || isUnder(root, it)),
    );
    let isDone = false;
    try {
      while (waiting.length > 0) yield waiting.splice(0, BATCH_MAX_COUNT);
      // While the cache sorts its segments by new rules, a walk would miss some.
      if (roots.length > 0 && !copies.isKnown()) return;
      const batch: Suspect[] = [];
      for await (const key of roots.length > 0 ? copies.pinned(roots) : []) {
        if (batch.push({ key }) < BATCH_MAX_COUNT) continue;
        await loop.giveWay();
        yield batch.splice(0);
      }
      if (batch.length > 0) yield batch;
      isDone = true;
    } finally {
      if (!isDone) for (const root of asked) this.#roots.add(root);
    }
  }
}
