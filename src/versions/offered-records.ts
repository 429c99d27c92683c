/** Stores the records that other members send to this one: in repair, in moves, and after it has missed a load. */
import { BoundedMap } from '../base/collections/bounded-map.ts';
import { RingloadError } from '../base/errors.ts';
import { isSpace } from '../base/model/snapshots/snapshot-path.ts';
import { nameOf, type FileCatalog, type FileRecord, type FileRef } from '../cache/file-catalog.ts';
import { passSpaceOf, spacesOf } from '../cache/snapshots/shared-spaces.ts';
import type { ReplicatedState } from '../cluster/membership/consensus/replicated-state.ts';
import { isDeadSpace } from '../cluster/state/snapshots/snapshot-record.ts';
import type { ChangesInForce } from './changes-in-force.ts';
import { storeOffered, type JobOrder, type OfferOutcome } from './record-order.ts';

interface Options {
  readonly catalog: FileCatalog;
  readonly changes: ChangesInForce;
  readonly state: ReplicatedState;
  readonly jobOrder: JobOrder;
}

const SUPERSEDED_MAX_COUNT = 20_000;

export class OfferedRecords {
  readonly #options: Options;
  readonly #superseded = new BoundedMap<string, number>(SUPERSEDED_MAX_COUNT);

  constructor(options: Options) {
    this.#options = options;
  }

  /**
   * Whether the record is of no more use: its file was changed or freed after the load, or all its snapshots
   * are removed.
   */
  isFreed(record: FileRef): boolean {
    const { changes, state } = this.#options;
    if (record.space === undefined) return changes.isOvertaken(record);
    return !spacesOf(record).some(
      (space) =>
        isSpace(space) && space === passSpaceOf(space) && !isDeadSpace(state.current, space),
    );
  }

  /** Stores those of the records that are neither outdated here nor freed. */
  store(records: readonly FileRecord[]): Promise<OfferOutcome> {
    const { catalog, jobOrder } = this.#options;
    const isRefused = (it: FileRecord): boolean =>
      this.isFreed(it) || (it.loadNumber ?? 0) < (this.#superseded.get(nameOf(it)) ?? 0);
    return storeOffered(catalog, records, jobOrder, isRefused);
  }

  /** Like {@link store}, for records that the sender may delete afterwards. @throws overloaded */
  async takeOver(records: readonly FileRecord[]): Promise<OfferOutcome> {
    if (records.every((record) => this.#options.changes.mayStore(record)))
      return this.store(records);
    throw new RingloadError('overloaded', 'this peer must first remove freed files from its cache');
  }

  /**
   * Makes this peer refuse older records of these files from now on, although it keeps no record of them. A
   * stand-in may still be sending such records.
   */
  supersede(records: readonly FileRecord[]): void {
    for (const { path, loadNumber = 0 } of records) this.#superseded.set(path, loadNumber);
  }
}
