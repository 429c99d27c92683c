/**
 * Serves verifications by other peers: checks segments on the disks of this peer and restores
 * missing ones.
 */
import { errorText, RingloadError } from '../../base/errors.ts';
import { segmentKeyOf, type SegmentCheck, type SegmentCache } from '../../cache/segment-cache.ts';
import type { Restored } from './verify-network.ts';
import { keepCopied, takeOrders, type CopyOptions, type OrderTaker } from '../copy-orders.ts';
import type { CopyOrder, FileSegments, Results } from '../repair-network.ts';

export interface LocalVerifierOptions extends OrderTaker, Pick<CopyOptions, 'keep'> {
  readonly cache: SegmentCache;
}

export class LocalVerifier {
  readonly #options: LocalVerifierOptions;

  constructor(options: LocalVerifierOptions) {
    this.#options = options;
  }

  async check(lists: readonly FileSegments[]): Promise<SegmentCheck[]> {
    const keys = lists.flatMap(({ record, indexes }) =>
      indexes.map((index) => segmentKeyOf(record, index)),
    );
    await this.#options.cache.confirmFiles();
    return Promise.all(keys.map((key) => this.#options.cache.check(key)));
  }

  /** A segment counts as restored only after it was read from the disk once. */
  restore(orders: readonly CopyOrder[]): Promise<Results<Restored>> {
    return takeOrders(this.#options, orders, async (unit, signal) => {
      const fetched = new Set<number>();
      const requests = unit.map((request, at) => ({
        ...request,
        allowUfs: true,
        meter: (from: string) => from === 'ufs' && fetched.add(at),
      }));
      const loaded = await this.#options.copier.load(requests, signal);
      await keepCopied(this.#options, unit);
      const checks = await Promise.all(unit.map(({ key }) => this.#options.cache.check(key)));
      return checks.map((check, at): Restored => {
        const outcome = loaded[at]?.outcome;
        if (outcome instanceof RingloadError) return { error: errorText(outcome) };
        if (check.state !== 'sound') return { error: `it is ${check.state} again` };
        const { lengthBytes, crc32c } = check;
        return { from: fetched.has(at) ? 'ufs' : 'peer', lengthBytes, crc32c };
      });
    });
  }
}
