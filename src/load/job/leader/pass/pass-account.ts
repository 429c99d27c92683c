/**
 * Counts the files of one pass: units, bytes and outcome of each file, and when the file is
 * settled.
 *
 * A file is settled when all its units are settled, or when it failed and no task of it is
 * outstanding. Invariant: for settled files, `listed = loaded + skipped + failed + filtered`.
 */
import { invariant } from '../../../../base/invariant.ts';
import { withAttributes } from '../../../../base/model/object-attributes.ts';
import { isOwnFile } from '../../../../stores/table.ts';
import type { WireError } from '../../../../base/errors.ts';
import { CORRUPT } from '../../../../cache/file-catalog.ts';
import { countedOf, type PassFile, type FileWindow } from './file-window.ts';
import { InventorySum } from '../progress/counters.ts';
import type { TaskResult } from '../../protocol.ts';
import { isFirstCopy, type PassTask, type Unit } from '../tasks/unit.ts';

export interface AccountOptions {
  readonly segmentSizeBytes: number;
  /** Of each unit. Spare copies do not count. */
  readonly copyMaxCount: number;
  /** True when files are compared with the checksums of their objects and counted by the result. */
  readonly countsChecks: boolean;
  /**
   * Called when the whole file is stored. False when the file is not settled yet, because it is
   * being compared with its checksum or does not match.
   */
  readonly isSound: (file: PassFile) => boolean;
}

export class PassAccount {
  readonly #window: FileWindow;
  readonly #options: AccountOptions;
  /** Failed files that wait for the responses to their last tasks. */
  readonly #failing = new Set<PassFile>();

  constructor(window: FileWindow, options: AccountOptions) {
    this.#window = window;
    this.#options = options;
  }

  /** `task.owner` holds the unit. True when the owner acknowledges it for the first time. */
  takeStored(task: PassTask, result: TaskResult): boolean {
    const { unit, owner, kind } = task;
    if (unit.acknowledged.includes(owner)) return false;
    unit.acknowledged = [...unit.acknowledged, owner];
    if (result.digest !== undefined) {
      this.#window.acknowledge(unit.file, owner, unit.length, result.digest);
    }
    if (result.recordDigest !== undefined) {
      this.#window.acknowledgeRecord(unit.file, owner, result.recordDigest);
    }
    if (unit.closed) return true;
    const whole = (unit.file.whole ??= new InventorySum());
    if (!unit.counted && result.digest !== undefined) whole.add(unit.length, result.digest);
    if (!whole.hasRecords && result.recordDigest !== undefined)
      whole.addRecord(result.recordDigest);
    this.#countStored(unit, result.status === 'loaded', kind === 'relay');
    unit.file.isFetched ||= result.status === 'loaded' && isFirstCopy(task) && !result.isCopied;
    this.#noteChecks(unit, result);
    const { attributes } = result;
    if (attributes) unit.file.object = withAttributes(unit.file.object, attributes);
    return true;
  }

  #noteChecks(unit: Unit, { sum, isChecked, comparison }: TaskResult): void {
    const { file, index, length } = unit;
    if (isChecked === true && file.unitCount === 1) file.isChecked = true;
    if (comparison === CORRUPT) file.isMarked = true;
    else if (comparison !== undefined) file.recorded = [...file.recorded, comparison];
    if (sum === undefined || unit.summed || !file.check) return;
    unit.summed = true;
    file.check.add(index * this.#options.segmentSizeBytes, length, sum);
  }

  #countStored(unit: Unit, loaded: boolean, relayed: boolean): void {
    const { file } = unit;
    const counted = countedOf(file);
    const isFirst = !unit.counted;
    unit.counted = true;
    counted.taskCount += 1;
    // A copy on a new owner takes the place of one on a former owner.
    const isReplica =
      !relayed && ++unit.copyCount <= Math.min(unit.owners.length, this.#options.copyMaxCount);
    if (loaded && relayed) counted.relayedBytes += unit.length;
    else if (loaded && isReplica) counted.replicaBytes += unit.length;
    if (loaded && isFirst) counted.loadedBytes += unit.length;
    if (!loaded && isFirst) counted.skippedBytes += unit.length;
    if (loaded && isReplica && unit.index === 0) counted.replicaFiles += 1;
    file.loaded ||= loaded;
  }

  countRetry(file: PassFile): void {
    countedOf(file).retriedTaskCount += 1;
  }

  countMoved(file: PassFile): void {
    countedOf(file).movedTaskCount += 1;
  }

  unitSettled({ file }: Unit): void {
    file.settledCount += 1;
    this.settleIfOver(file);
  }

  /** Marks the file as failed. None of its bytes count as loaded any more. */
  fail(file: PassFile, { code, message }: WireError): void {
    invariant(!file.failure, `${file.object.path} failed twice`);
    file.failure = { code, message };
    this.#failing.add(file);
    const counted = countedOf(file);
    counted.failedTaskCount += 1;
    counted.taskCount += 1;
    counted.failedBytes = file.partial?.bytes ?? file.object.sizeBytes;
    counted.loadedBytes = 0;
    counted.skippedBytes = 0;
  }

  /** The file starts over with the object that it has now. */
  restart(file: PassFile): void {
    this.#window.resize(file, file.partial?.bytes ?? file.object.sizeBytes);
    file.openedCount = 0;
    file.settledCount = 0;
    file.loaded = false;
    file.isFetched = false;
    file.whole = undefined;
    // Segments of the old version stay leased. The record of the old version is replaced by the new
    // one.
    for (const { sum } of file.acknowledged) sum.forgetRecords();
    const counted = countedOf(file);
    counted.loadedBytes = 0;
    counted.skippedBytes = 0;
    counted.replicaBytes = 0;
    counted.replicaFiles = 0;
  }

  settleIfOver(file: PassFile): void {
    if (file.settled) return;
    const isOut = file.inflightCount > 0 || file.orderCount > 0;
    if (file.failure ? isOut : file.settledCount < file.unitCount) return;
    if (!file.failure && !this.#options.isSound(file)) return;
    file.settled = true;
    this.#failing.delete(file);
    const counted = countedOf(file);
    const isLeftOut = file.partial?.bytes === 0;
    if (file.failure) counted.failedFiles = 1;
    else if (isLeftOut) counted.filteredFiles = 1;
    else if (file.loaded) counted.loadedFiles = 1;
    else counted.skippedFiles = 1;
    if (!this.#options.countsChecks || file.object.sizeBytes === 0) return;
    if (file.failure || isLeftOut || !(file.loaded || file.hashCheck)) return;
    if (file.isChecked) counted.checkedFiles = 1;
    // What was only copied between peers was compared, if at all, by the load that has fetched it.
    else if (!file.isFetched && !file.hashCheck) return;
    else if (file.check || file.checksumState === 'failed') counted.missedCheckFiles = 1;
    else if (!isOwnFile(file.object.path)) counted.uncheckedFiles = 1;
  }

  /** Settles failed files that have no outstanding tasks any more. */
  settleFailed(): void {
    for (const file of this.#failing) this.settleIfOver(file);
  }
}
