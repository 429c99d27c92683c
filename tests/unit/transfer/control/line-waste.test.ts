import test from 'ava';
import { MIB } from '../../../../src/base/units.ts';
import { LineWaste } from '../../../../src/transfer/control/line-waste.ts';

test('line waste: a full slow line keeps its connections, and a fast one replaces them at once', (t) => {
  const replacedAt = (mibPerSecond: number): number => {
    const waste = new LineWaste(2000);
    waste.received(mibPerSecond * MIB, 1000, 1000, () => 0);
    return Array.from({ length: 8 }).filter(() => waste.spend(8 * MIB, 1000)).length;
  };
  t.deepEqual([6, 300].map(replacedAt), [0, 8]);
});
