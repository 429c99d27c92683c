/**
 * Deals with a catalogue whose database was damaged and repaired. If the database has lost one of its table
 * files, records come back that this table had replaced or deleted.
 *
 * The peer therefore acts as if it had missed every change and every load. It sweeps all changes again, and
 * doubts each record that is older than a load of its file. No other peer knows of these doubts, so such
 * records are flagged when they are sent.
 */
import type { PeerId } from '../../base/ids.ts';
import type { CatalogRepairs } from '../../cache/file-catalog.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import type { MarkTable } from '../loads/mark-table.ts';
import { RunMarks } from '../loads/run-marks.ts';
import type { RecordSweep } from '../record-sweep.ts';

export interface RepairedCatalogOptions {
  readonly self: PeerId;
  readonly repairs: CatalogRepairs | undefined;
  readonly state: { readonly current: ClusterState; onChange(listener: () => void): unknown };
  readonly changes: ChangesInForce;
  readonly sweep: Pick<RecordSweep, 'restart'>;
}

export class RepairedCatalog {
  readonly #options: RepairedCatalogOptions;
  readonly #marks: RunMarks;

  constructor(options: RepairedCatalogOptions) {
    const { repairs, state, changes, sweep } = options;
    this.#options = options;
    this.#marks = new RunMarks(options);
    if (!repairs) return;
    changes.ownDoubts.push((record) => this.isDue && this.#marks.isBefore(record));
    repairs.onRepair = () => {
      sweep.restart();
      changes.notice({ roots: [''] });
    };
    if (this.isDue) sweep.restart();
    // A peer that starts learns of the loads one by one, and its threads may already have records that these
    // put in doubt.
    let runs = state.current.loadedPaths;
    state.onChange(() => {
      if (this.isDue && runs !== state.current.loadedPaths) changes.notice({ roots: [''] });
      runs = state.current.loadedPaths;
    });
  }

  get isDue(): boolean {
    return (this.#options.repairs?.uncheckedCount ?? 0) > 0;
  }

  /** Calls the listener if the database is repaired while the peer runs. */
  onDue(listener: () => void): void {
    this.#options.changes.onChange(({ roots }) => {
      if (this.isDue && roots.includes('')) listener();
    });
  }

  /**
   * Checks the doubted records, and then notes that the catalogue is trusted again.
   * @param run checks the records that these marks put in doubt
   */
  async check(run: (marks: MarkTable) => Promise<void>): Promise<void> {
    const { repairs } = this.#options;
    while (repairs && this.isDue) {
      const count = repairs.uncheckedCount;
      await run(this.#marks.table);
      if (count === repairs.uncheckedCount) await repairs.noteChecked();
    }
  }
}
