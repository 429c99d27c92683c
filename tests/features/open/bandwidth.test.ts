/** The limit of a job holds for all of its owners together. */
import test from 'ava';
import { MIB } from '../../../src/base/units.ts';
import { stage } from './cluster.ts';
import { expectRate } from '../../fault/rate.ts';

test.serial('bandwidth: three peers share the limit of a job', async (t) => {
  const bps = 4 * MIB;
  const files = stage.addFiles({ count: 16, sizeBytes: MIB });
  const startedMs = performance.now();
  const { counters } = await (
    await stage.load(files, { bandwidth: bps, segmentSize: MIB })
  ).succeeds();
  t.is(counters.ufsBytes, counters.listedBytes);
  expectRate(t, { bytes: counters.ufsBytes, ms: performance.now() - startedMs, bps });
});
