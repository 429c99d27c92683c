/**
 * Reads at a peer that may have missed a write. On a mount that takes writes it asks the store for the version.
 * While that store is unreachable, readers get what the peer last knew.
 */
import { toRingloadError } from '../../base/errors.ts';
import type { StoreReach } from '../../stores/reach.ts';
import type { Currency } from './currency.ts';
import type { ReadLease } from './read-lease.ts';

export interface MissedWritesOptions {
  readonly lease: Pick<ReadLease, 'leftMs' | 'mountOf'>;
  readonly currency: Pick<Currency, 'isUnproven'>;
  /** A guest is not told of writes that the log lacks. Only its lease shows that there are none. */
  readonly isGuest: boolean;
  readonly reach: Pick<StoreReach, 'ifReachable'>;
  /** Called for each such read, with the source of its version. */
  readonly onRead: (source: 'store' | 'cache') => void;
}

export class MissedWrites {
  readonly #options: MissedWritesOptions;

  constructor(options: MissedWritesOptions) {
    this.#options = options;
  }

  /** For a read that `Currency` has let through: whether there may be writes that this peer lacks. */
  get arePossible(): boolean {
    const { lease, currency, isGuest } = this.#options;
    return isGuest ? lease.leftMs <= 0 : currency.isUnproven;
  }

  /** Whether this peer knows of all acknowledged writes of the path. */
  isCurrent(path: string): boolean {
    return !this.arePossible || this.#options.lease.mountOf(path) === undefined;
  }

  /** Whether a write of another path may change the file: it is reached through a symbolic link. */
  followsWrites({ path, linkTarget }: { path: string; linkTarget?: string }): boolean {
    return !!linkTarget && this.#options.lease.mountOf(path) !== undefined;
  }

  /** What `ask` gets from the store. Undefined: the store cannot tell. @throws ufs_not_found */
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
