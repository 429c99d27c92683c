/**
 * The files that the walks of a guest have taken, until a load, a write or a free touches them. The ring
 * cannot list a file whose only record is on a lost member, and the guest goes on keeping that file.
 */
import { BoundedMap } from '../base/collections/bounded-map.ts';
import { isInPart } from '../base/model/part.ts';
import type { FileRecord } from '../cache/file-catalog.ts';
import { segmentKeysOf, type SegmentCache } from '../cache/segment-cache.ts';
import { isWithin } from '../cluster/state/records/guests.ts';
import type { ChangesInForce } from '../versions/changes-in-force.ts';

const FILE_MAX_COUNT = 100_000;

export interface TakenFilesOptions {
  readonly changes: Pick<ChangesInForce, 'standingOf' | 'keepCurrent'>;
  readonly cache: Pick<SegmentCache, 'lacks'>;
}

export class TakenFiles {
  readonly #options: TakenFilesOptions;
  readonly #records = new BoundedMap<string, FileRecord>(FILE_MAX_COUNT);

  constructor(options: TakenFilesOptions) {
    this.#options = options;
    options.changes.keepCurrent(this);
  }

  add(record: FileRecord): void {
    this.#records.set(record.path, record);
  }

  /** Those that are whole in the cache, in no order. */
  below(root: string): FileRecord[] {
    const { changes, cache } = this.#options;
    const isWhole = (record: FileRecord): boolean =>
      [...segmentKeysOf(record)].every((key) => !isInPart(record, key.index) || !cache.lacks(key));
    return [...this.#records.values()].filter(
      (record) =>
        isWithin(root, record.path) && changes.standingOf(record) === 'holds' && isWhole(record),
    );
  }

  forget(path: string): void {
    this.#records.delete(path);
  }

  forgetBelow(root: string): void {
    for (const path of this.#records.keys()) if (isWithin(root, path)) this.#records.delete(path);
  }
}
