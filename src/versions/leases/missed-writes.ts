/**
 * Handles reads at a peer that may have missed a write. If the file's store accepts writes, the peer asks the
 * store for the file's version. While that store is unreachable, readers get the version that the peer last
 * knew.
 */
import { toRingloadError } from '../../base/errors.ts';
import type { StoreReach } from '../../stores/reach.ts';
import type { Currency } from './currency.ts';
import type { ReadLease } from './read-lease.ts';

export interface MissedWritesOptions {
  readonly lease: Pick<ReadLease, 'leftMs' | 'mountOf'>;
  readonly currency: Pick<Currency, 'isUnproven'>;
  /** A guest is not told of writes that the log lacks, so without a lease it may always have missed one. */
  readonly isGuest: boolean;
  readonly reach: Pick<StoreReach, 'ifReachable'>;
  /** Called for each read that has tried the store, with the place that its version came from. */
  readonly onRead: (source: 'store' | 'cache') => void;
}

export class MissedWrites {
  readonly #options: MissedWritesOptions;

  constructor(options: MissedWritesOptions) {
    this.#options = options;
  }

  /** Whether this peer may have missed writes. It is meant for a read that `Currency` has already let through. */
  get arePossible(): boolean {
    const { lease, currency, isGuest } = this.#options;
    return isGuest ? lease.leftMs <= 0 : currency.isUnproven;
  }

  /** Whether this peer knows of all acknowledged writes of the path. */
  isCurrent(path: string): boolean {
    return !this.arePossible || this.#options.lease.mountOf(path) === undefined;
  }

  /**
   * Whether a write to another path may change the file, because it is a symbolic link in a store that
   * accepts writes.
   */
  followsWrites({ path, linkTarget }: { path: string; linkTarget?: string }): boolean {
    return !!linkTarget && this.#options.lease.mountOf(path) !== undefined;
  }

  /** Runs `ask` against the store. Undefined: the store is unreachable or has failed. @throws ufs_not_found */
  async fromStore<T>(path: string, ask: () => Promise<T>): Promise<T | undefined> {
    const { reach, onRead } = this.#options;
    const found = await reach.ifReachable(path, ask).catch((thrown: unknown) => {
      if (toRingloadError(thrown).code !== 'ufs_not_found') return undefined;
      onRead('store');
      throw thrown;
    });
    onRead(found === undefined ? 'cache' : 'store');
    return found;
  }
}
