/**
 * Serves verifications by other peers: checks segments on the disks of this peer and restores
 * missing ones.
 */
import { type Clock, withTimeout } from '../../base/clock.ts';
import { errorText } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import {
  segmentKeyOf,
  segmentLengthOf,
  type SegmentCheck,
  type SegmentCache,
} from '../../cache/segment-cache.ts';
import type { SegmentLoader } from '../../load/fill/segment-loader.ts';
import type { Restored, RestoreOrder, SegmentList } from './verify-network.ts';

/**
 * Segments checked at the same time; the number is low so that readers of this peer are not slowed
 * down.
 */
const LANES = 4;
/** Time to restore one segment. */
const RESTORE_TIMEOUT_MS = 120_000;

export interface LocalVerifierOptions {
  readonly cache: SegmentCache;
  readonly loader: SegmentLoader;
  readonly endpointOf: (peer: PeerId) => string | undefined;
  readonly clock: Clock;
}

export class LocalVerifier {
  readonly #options: LocalVerifierOptions;

  constructor(options: LocalVerifierOptions) {
    this.#options = options;
  }

  async check(lists: readonly SegmentList[]): Promise<SegmentCheck[]> {
    const keys = lists.flatMap(({ record, indexes }) =>
      indexes.map((index) => segmentKeyOf(record, index)),
    );
    await this.#options.cache.confirmFiles();
    const checks: SegmentCheck[] = [];
    await forEachAtOnce(keys, LANES, async (key, at) => {
      checks[at] = await this.#options.cache.check(key);
    });
    return checks;
  }

  /**
   * Restores segments one after the other. A failure becomes part of the response and is not thrown.
   */
  async restore(order: RestoreOrder): Promise<Restored[]> {
    const restored: Restored[] = [];
    for (const index of order.indexes) {
      try {
        restored.push(await this.#restoreOne(order, index));
      } catch (thrown) {
        restored.push({ error: errorText(thrown) });
      }
    }
    return restored;
  }

  async #restoreOne(order: RestoreOrder, index: number): Promise<Restored> {
    const { cache, loader, endpointOf, clock } = this.#options;
    const { record, sources } = order;
    const key = segmentKeyOf(record, index);
    let ufsBytes = 0;
    await withTimeout(clock, RESTORE_TIMEOUT_MS, (signal) =>
      loader.load(
        {
          key,
          lengthBytes: segmentLengthOf(record, index),
          fileSizeBytes: record.sizeBytes,
          peerEndpoints: sources.flatMap((peer) => endpointOf(peer) ?? []),
          allowUfs: true,
          isWanted: true,
          meter: (from, receivedBytes) => {
            if (from === 'ufs') ufsBytes += receivedBytes;
          },
        },
        signal,
      ),
    );
    // Why a second check: a segment is reported as restored only after it was read from the disk
    // once.
    const check = await cache.check(key);
    if (check.state !== 'sound') return { error: `it is ${check.state} again` };
    const { lengthBytes, crc32c } = check;
    return { from: ufsBytes > 0 ? 'ufs' : 'peer', lengthBytes, crc32c };
  }
}
