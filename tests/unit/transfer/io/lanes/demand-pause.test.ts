import test from 'ava';
import { DemandCount } from '../../../../../src/transfer/limits/demand-count.ts';
import { DemandPause } from '../../../../../src/transfer/io/lanes/demand-pause.ts';

function stage() {
  const demands = new DemandCount();
  const time = { nowMs: 1000 };
  return { demands, time, pause: new DemandPause(demands, () => time.nowMs) };
}

test('demand pause: on while a reader waits, and a moment longer', (t) => {
  const { demands, time, pause } = stage();
  t.false(pause.isOn);
  const end = demands.begin();
  t.true(pause.isOn);
  time.nowMs += 1500;
  t.true(pause.isOn);
  end();
  time.nowMs += 249;
  t.true(pause.isOn);
  time.nowMs += 1;
  t.false(pause.isOn);
});

test('demand pause: also for a reader that nobody saw wait', (t) => {
  const { demands, time, pause } = stage();
  demands.begin()();
  t.true(pause.isOn);
  time.nowMs += 250;
  t.false(pause.isOn);
});

test('demand pause: nothing rests for a reader that waits for seconds, but for the next one', (t) => {
  const { demands, time, pause } = stage();
  demands.begin();
  t.true(pause.isOn);
  time.nowMs += 2250;
  t.false(pause.isOn);
  demands.begin();
  t.true(pause.isOn);
});
