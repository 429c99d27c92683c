import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { silentLogger } from '../../../src/base/logger.ts';
import { WrittenLoads } from '../../../src/fuse/writing/uploads/written-loads.ts';
import { ManualClock } from '../../support/memory/manual-clock.ts';

test('written loads: a log gets few jobs and its last version, and delays no checkpoint', async (t) => {
  const clock = new ManualClock();
  const jobs: string[] = [];
  const submit = async (paths: string[]) => jobs.push(`${clock.nowMs() / 1000} ${paths.join()}`);
  const loads = new WrittenLoads({ submit, logger: silentLogger }, clock);
  for (let second = 0; second < 1000; second++) {
    if (second % 2 === 0) loads.stored('log');
    if (second % 100 === 0 && second <= 500) loads.stored('slow');
    if (second % 400 === 0) loads.stored('last');
    clock.advance(1000);
    await setImmediate();
  }
  await loads.settle();
  t.deepEqual(jobs, [
    '1 log,slow,last',
    '105 slow',
    '260 slow',
    '401 last',
    '800 slow',
    '801 last',
    '1000 log',
  ]);
});
