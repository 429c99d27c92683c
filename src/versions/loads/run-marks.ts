/** The loads that have ended, as the marks that this peer would have if it had missed them all. */
import type { PeerId } from '../../base/ids.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { loadedPathsOf, type PathRecord } from '../../cluster/state/records/loaded-paths.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import { scopeOfRun, type MarkTable } from './mark-table.ts';

export interface RunMarksOptions {
  readonly self: PeerId;
  readonly state: { readonly current: ClusterState };
  readonly changes: Pick<ChangesInForce, 'loadMarks'>;
  /** Default: every run. */
  readonly counts?: (run: PathRecord) => boolean;
}

export class RunMarks {
  readonly #options: RunMarksOptions;
  #known: { readonly runs: unknown; readonly marks: MarkTable } | undefined;

  constructor(options: RunMarksOptions) {
    this.#options = options;
  }

  get table(): MarkTable {
    const { self, state, changes, counts = () => true } = this.#options;
    const runs = loadedPathsOf(state.current);
    if (this.#known?.runs === runs) return this.#known.marks;
    const marks = runs.filter(counts).map((run) => {
      const { number, jobId: job } = run;
      return { ...scopeOfRun(state.current, run), number, pass: number, job, waitsFor: [self] };
    });
    this.#known = {
      runs,
      marks: changes.loadMarks.with(marks.sort((a, b) => a.number - b.number)),
    };
    return this.#known.marks;
  }

  /** Whether the record is older than a load of its file. */
  isBefore(record: FileRecord): boolean {
    return this.table.isBehind(this.#options.self, record);
  }
}
