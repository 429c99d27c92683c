/**
 * Brings the files of a pass into its window, and their units to the assigner, each as far as there is room. Pure.
 */
import type { WireError } from '../../../../base/errors.ts';
import type { UfsObject, UnlistedPath } from '../../../../stores/under-store.ts';
import { comparePaths } from '../../../../stores/path.ts';
import type { Fit } from '../../../../cluster/state/records/job-record.ts';
import type { Assigner } from '../tasks/assigner.ts';
import { countedOf, openFile, type PassFile, type FileWindow } from './file-window.ts';
import { Fifo } from '../../fifo.ts';
import type { OriginChecks } from './origin-checks.ts';
import type { RunStart } from '../run/run-contract.ts';
import type { ListedPage, RunEffect } from '../run/run-events.ts';
import { cutUnit, partOf, someUnitsOf, unitCountOf } from '../tasks/unit.ts';
import { entryOf } from '../../listing/left-out.ts';

const LIST_PAGE_MAX_COUNT = 1000;

/** Most files in a page of a pass. */
export function pageLimitOf({ windowFiles }: Pick<RunStart['limits'], 'windowFiles'>): number {
  return Math.min(LIST_PAGE_MAX_COUNT, Math.max(1, Math.floor(windowFiles / 4)));
}

export interface PassListingOptions extends Pick<RunStart, 'spec' | 'limits' | 'accepts'> {
  /** The files that are settled already, when the pass continues from a checkpoint. */
  readonly window: FileWindow;
  readonly listingDone: boolean;
  /** Of a load with `fit`. It is known before the first page. */
  readonly fit?: () => Fit | undefined;
  readonly emit: (effect: RunEffect) => void;
}

interface Parts extends PassListingOptions {
  readonly assigner: Assigner;
  readonly checks: OriginChecks;
  readonly fail: (file: PassFile, error: WireError) => void;
}

export class PassListing {
  /** Files with units that the assigner has not got yet. */
  readonly toOpen = new Fifo<PassFile>();
  isAsking = false;
  isDone: boolean;
  readonly #options: Parts;
  #listed: string | undefined;

  constructor(options: Parts) {
    this.#options = options;
    this.#listed = options.window.cursor;
    this.isDone = options.listingDone;
  }

  pump(): void {
    this.#openUnits();
    this.#listMore();
  }

  /** Twice what the owners take, because files leave the window only in their order. */
  #widened(leastCount: number): number {
    const { windowMaxCount = 0 } = this.#options.limits;
    return Math.max(
      leastCount,
      Math.min(windowMaxCount, 2 * this.#options.assigner.grantedTaskCount),
    );
  }

  #listMore(): void {
    if (this.isAsking || this.isDone) return;
    // Each page costs a request, so a page is requested only when there is room for many files.
    const { limits, window } = this.#options;
    const limit = pageLimitOf(limits);
    if (window.length + limit > this.#widened(limits.windowFiles)) return;
    this.isAsking = true;
    this.#options.emit({ kind: 'list', after: this.#listed, limit });
  }

  takePage({ page, lacking, skipped = [] }: ListedPage): void {
    if (!this.isAsking) return;
    this.isAsking = false;
    const { unlisted = [] } = page;
    let [unlistedCount, skippedCount, isSkipping] = [0, 0, false];
    for (const object of page.objects) {
      for (let root = unlisted[unlistedCount]; root; root = unlisted[unlistedCount]) {
        if (comparePaths(root.path, object.path) > 0) break;
        this.#addUnlisted(root);
        unlistedCount += 1;
      }
      const files = skipped[skippedCount];
      isSkipping ||= object === files?.first;
      if (object === files?.last) {
        this.#options.window.addSkipped(files);
        [skippedCount, isSkipping] = [skippedCount + 1, false];
      } else if (!isSkipping || !this.#options.accepts(object)) {
        this.#addFile(object, lacking && (lacking.get(object.path) ?? []));
      }
    }
    for (const root of unlisted.slice(unlistedCount)) this.#addUnlisted(root);
    if (page.cursor !== undefined) this.#listed = page.cursor;
    this.isDone = page.done;
  }

  /**
   * Adds a path that cannot be listed, at its place in the order. It counts as a failed file, or as
   * filtered if a rule of the store excludes it.
   */
  #addUnlisted(unlisted: UnlistedPath): void {
    const { path, error, isExcluded } = unlisted;
    const object = { path, sizeBytes: 0, version: '', mtimeMs: 0 };
    if (isExcluded) {
      this.#options.window.addFiltered(object, entryOf(unlisted));
      return;
    }
    const file = openFile(object, 0);
    this.#options.window.add(file);
    this.#options.fail(file, error);
  }

  #addFile(object: UfsObject, lacking: readonly number[] | undefined): void {
    if (!this.#options.accepts(object) || (lacking?.length === 0 && !object.refusal)) {
      this.#options.window.addFiltered(object);
      return;
    }
    const file = openFile(object, 0);
    this.cut(file, object, lacking);
    if (file.partial) countedOf(file).listedBytes = file.partial.bytes;
    this.#options.window.add(file);
    // The file is not fetched once more: it is unknown now which of its copies were deleted.
    const refusal = object.refusal ?? this.#options.checks.corruptionOf(file);
    if (refusal) this.#options.fail(file, refusal);
    else this.toOpen.push(file);
  }

  /** Gives the file this object, and the units that the load needs of it. */
  cut(file: PassFile, object: UfsObject, lacking?: readonly number[]): void {
    const { spec, fit } = this.#options;
    const { segmentSizeBytes, metadataOnly } = spec;
    file.object = object;
    file.partial = partOf(object, segmentSizeBytes, fit?.()?.part);
    file.unitCount =
      file.partial?.indexes.length ?? unitCountOf(object.sizeBytes, segmentSizeBytes, metadataOnly);
    if (lacking && lacking.length < file.unitCount) {
      file.partial = someUnitsOf(object, segmentSizeBytes, lacking, file.partial?.part);
      file.unitCount = lacking.length;
    }
    if (!file.partial) return;
    // A checksum needs all bytes.
    const { hash: _hash, mayHaveChecksum: _sum, ...unchecked } = object;
    file.object = unchecked;
  }

  #openUnits(): void {
    const { segmentSizeBytes, metadataOnly } = this.#options.spec;
    const maxCount = this.#widened(this.#options.limits.windowUnits);
    while (this.#options.assigner.openUnitCount < maxCount) {
      const file = this.toOpen.peek();
      if (!file) return;
      if (file.failure !== undefined || file.openedCount >= file.unitCount) {
        this.toOpen.shift();
        continue;
      }
      if (this.#options.checks.awaitsChecksum(file)) {
        // The file is added to the queue again when the response arrives.
        this.toOpen.shift();
        continue;
      }
      const unit = cutUnit(file, file.openedCount, segmentSizeBytes, metadataOnly);
      file.openedCount += 1;
      this.#options.assigner.open(unit);
    }
  }
}
