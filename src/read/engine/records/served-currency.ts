/**
 * Keeps the serving threads, which respond without the main thread, from serving what is outdated. Each
 * change takes its records away from them, and they serve only while this peer's lease lasts.
 */
import { type Clock, type Timer, repeat } from '../../../base/clock.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { SharedRecords } from '../../../cache/index/shared-records.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import type { ChangesInForce } from '../../../versions/changes-in-force.ts';
import type { Currency } from '../../../versions/leases/currency.ts';
import type { ReadLease } from '../../../versions/leases/read-lease.ts';
import type { SharedPages } from '../checks/shared-pages.ts';
import type { ServedRecords } from './served-records.ts';
import { ServedView } from './served-view.ts';

/** Threads that read wake the main thread no more often than this, to keep the lease, and to get records and pages. */
const WANT_PAUSE_MS = 1000;

export interface ServedCurrencyOptions {
  readonly self: PeerId;
  readonly shared: SharedRecords;
  readonly served: ServedRecords;
  readonly state: {
    readonly current: ClusterState;
    onChange(
      listener: (state: ClusterState, how: { readonly isSnapshot: boolean }) => void,
    ): unknown;
  };
  readonly changes: Pick<ChangesInForce, 'onChange'>;
  readonly mounted: {
    readonly inForce: Parameters<ServedView['follow']>[1];
    onChange(listener: () => void): void;
  };
  readonly pages: Pick<SharedPages, 'renewDue'>;
  readonly lease: ReadLease;
  readonly currency: Currency;
  readonly steps: { readonly knownForMs: () => number };
  /** The freshness of a path has changed. */
  readonly onFreshness: (root: string) => void;
  readonly clock: Clock;
}

export class ServedCurrency {
  readonly #options: ServedCurrencyOptions;
  readonly #wanting: Timer;

  constructor(options: ServedCurrencyOptions) {
    this.#options = options;
    const { shared, served, lease, clock } = options;
    this.shareCurrency();
    this.#wanting = repeat(clock, WANT_PAUSE_MS, async () => {
      await shared.untilUsed();
      lease.want();
      served.walkMissed();
      options.pages.renewDue();
    });
    this.followChanges();
  }

  close(): void {
    this.#wanting.cancel();
  }

  /** Tells the serving threads for how long they may serve. */
  protected shareCurrency(): void {
    const { shared, lease, steps, currency } = this.#options;
    const share = (): void => {
      // First, so that no thread serves as a cut-off peer without saying so.
      if (currency.isCutOff) shared.cutOffPhase = currency.phase;
      shared.takeLease('cutOff', () => currency.servesCutOffForMs);
      shared.cutOffPhase = currency.phase;
      shared.takeLease('path', () => lease.leftMs);
      shared.takeLease('root', steps.knownForMs);
    };
    share();
    lease.onChange(share);
    currency.onProgress = share;
  }

  /** Keeps the records of the serving threads true. */
  protected followChanges(): void {
    const { shared, served, state, changes, mounted, steps, onFreshness } = this.#options;
    // The view follows the steps.
    changes.onChange(({ marks, roots, guestRoots = [] }) => {
      for (const root of [...marks.map(({ path }) => path), ...roots, ...guestRoots])
        served.changedBelow(root);
    });
    const view = new ServedView({
      self: this.#options.self,
      served,
      enterView: (text, roots) => shared.enterView(text, roots),
      onFreshness,
    });
    const follow = (hasGap?: boolean): void => view.follow(state.current, mounted.inForce, hasGap);
    follow();
    mounted.onChange(() => follow());
    let { snapshotSteps } = state.current;
    state.onChange((current, { isSnapshot }) => {
      follow(isSnapshot);
      // Afterwards, so that the records of a step are gone before the threads serve its root again.
      if (current.snapshotSteps !== snapshotSteps) shared.takeLease('root', steps.knownForMs);
      ({ snapshotSteps } = current);
    });
  }
}
