/**
 * Gives a run the room of its own files that the store has deleted, before it evicts loaded data.
 *
 * The search begins when the first owner asks, so a load that has room pays nothing. It runs once, beside the pass
 * and with a listing of its own. It only retires segments: the files stay readable until their room is used, and
 * the removal after the pass decides about their names.
 */
import { errorFields } from '../../../../base/errors.ts';
import { leaseOf } from '../../protocol.ts';
import { DeletedFiles } from '../deleted-files.ts';
import { JobLister } from '../job-lister.ts';
import type { EffectContext } from './effect-context.ts';

export class DeletedRoom {
  readonly #context: EffectContext;
  readonly #waiting: ((mayFindMore: boolean) => void)[] = [];
  #stage: 'unasked' | 'searching' | 'over' = 'unasked';

  constructor(context: EffectContext) {
    this.#context = context;
  }

  /** Resolves with true when further files have given their room, and with false when no more will. */
  next(): Promise<boolean> {
    if (this.#stage === 'over') return Promise.resolve(false);
    if (this.#stage === 'unasked') {
      this.#stage = 'searching';
      void this.#search().then(() => {
        this.#stage = 'over';
        this.#tell(false);
      });
    }
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #tell(mayFindMore: boolean): void {
    for (const resolve of this.#waiting.splice(0)) resolve(mayFindMore);
  }

  /** Never rejects. */
  async #search(): Promise<void> {
    const { options, run, attempts, signals } = this.#context;
    const { start, stores, caches, clock, logger } = options;
    const { spec } = start;
    try {
      const lister = new JobLister({ spec, stores, attempts, signals, clock, logger });
      const deleted = new DeletedFiles({
        spec,
        roots: await this.#context.lister.roots(),
        stores,
        caches,
        holder: leaseOf(run.passRef),
        isEarly: true,
        onRemoved: () => this.#tell(true),
        attempts,
        signals,
        logger,
      });
      await deleted.run((after, limit) => lister.next(after, limit));
    } catch (thrown) {
      if (!signals.isAborted) logger.info('deleted files keep their room', errorFields(thrown));
    }
  }
}
