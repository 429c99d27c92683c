/** Bytes between a real peer and its under stores stay out of the main thread. */
import { DEFAULT_TIMERS } from '../../bench/support/default-timers.ts';
import { MIB } from '../../src/base/units.ts';
import { requires } from '../support/requires.ts';
import { measureTransfers } from '../support/store-transfers.ts';

const onLinux = requires(process.platform === 'linux' ? undefined : 'Linux');

/** A main thread that moves the bytes has more than 0.4 of the processor time. */
const MAIN_MAX_SHARE = 0.25;

onLinux('store thread: the main thread has a small share of every transfer', async (t) => {
  const [, ...rounds] = await measureTransfers({
    sizeBytes: 96 * MIB,
    roundCount: 2,
    // Few segments and slow timers: the main thread pays for both, whoever moves the bytes.
    env: {
      RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: '32MiB',
      RINGLOAD_CACHE_REGION_SIZE_BYTES: '64MiB',
      ...DEFAULT_TIMERS,
    },
  });
  for (const { name, mainSeconds, cpuSeconds } of rounds.flat()) {
    const figures = `${name}: ${mainSeconds.toFixed(3)} of ${cpuSeconds.toFixed(2)} s`;
    t.log(figures);
    t.true(mainSeconds < MAIN_MAX_SHARE * cpuSeconds, figures);
  }
});
