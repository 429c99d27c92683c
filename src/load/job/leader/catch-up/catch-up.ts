/**
 * A *catch-up* loads what the owners lack of the files that a pass has settled: the segments of a dead host
 * that had no other copy, or what was evicted while the job was stopped. Pure.
 *
 * The leader remembers no settled file, so it lists these files again and compares them
 * (`lacking-page.ts`). Only what is lacking gets tasks. They run in a pass of their own, which has the number
 * of the real pass and adds nothing to its sums. So the verdict proves that they have brought the same bytes.
 * If the store has other files by now, the inventories differ, and another pass follows.
 */
import type { CatchUpCheckpoint } from '../../../../cluster/state/records/job-record.ts';
import { FileWindow } from '../pass/file-window.ts';
import type { PassOptions } from '../pass/pass.ts';
import { withWorkOf, workOf } from '../progress/counters.ts';
import type { IncidentLog } from '../progress/incident-log.ts';
import type { RunEffect } from '../run/run-events.ts';

export interface CatchUpOptions extends CatchUpCheckpoint {
  /** Of the real pass. No file of it is open. */
  readonly window: FileWindow;
  readonly incidents: IncidentLog;
  readonly emit: (effect: RunEffect) => void;
}

export class CatchUp {
  readonly #options: CatchUpOptions;
  readonly #window: FileWindow;

  constructor(options: CatchUpOptions) {
    const { window, cursor } = options;
    this.#options = options;
    this.#window = new FileWindow({ counters: workOf(window.settled), expected: {}, cursor });
  }

  /** For the pass that runs its tasks. */
  get passOptions(): Pick<
    PassOptions,
    'window' | 'listingDone' | 'incidents' | 'emit' | 'isCatchUp'
  > {
    const { window, incidents, emit } = this.#options;
    return {
      window: this.#window,
      listingDone: false,
      isCatchUp: true,
      incidents: {
        taskFailed: incidents.taskFailed.bind(incidents),
        taskRetried: incidents.taskRetried.bind(incidents),
        // The real pass has counted the file as loaded, so another pass has to settle it again.
        fileFailed: () => window.forgetWhole(),
      },
      emit: (effect) => {
        if (effect.kind === 'list')
          emit({ ...effect, kind: 'list-lacking', last: window.cursor ?? '' });
        else if (effect.kind !== 'file-failed') emit(effect);
      },
    };
  }

  get checkpoint(): CatchUpCheckpoint {
    const { cursor } = this.#window;
    return cursor === undefined ? {} : { cursor };
  }

  /** Lets the real pass count the work so far. Call it before a checkpoint, and at the end. */
  account(): void {
    const { window } = this.#options;
    const { settled } = this.#window;
    Object.assign(window.settled, withWorkOf(window.settled, settled));
  }
}
