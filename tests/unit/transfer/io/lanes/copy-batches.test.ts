import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import { StopController } from '../../../../../src/base/stop-signal.ts';
import type { FillCommand } from '../../../../../src/transfer/data-plane.ts';
import {
  type BatchTarget,
  CopyBatches,
  type CopyBatchesOptions,
} from '../../../../../src/transfer/io/lanes/copy-batches.ts';
import { BATCH_MAX_COUNT } from '../../../../../src/transfer/peers/batch-request.ts';

test('copy batches: full requests leave at once, and the rest waits until one is left', async (t) => {
  const sizes: number[] = [];
  const ends: (() => void)[] = [];
  const run = ({ target }: { target: unknown[] }) => {
    sizes.push(target.length);
    return new Promise((resolve) => ends.push(() => resolve({ kind: 'moved' })));
  };
  const peers = { token: () => undefined };
  const batches = new CopyBatches({ threads: { run }, peers } as unknown as CopyBatchesOptions);
  const command = { source: { kind: 'peer', endpoint: 'http://127.0.0.1:1' } } as FillCommand;
  const target = { place: { length: 1 }, hash: new Uint32Array(4) } as BatchTarget;
  const signal = new StopController();
  const copies = Array.from({ length: 3 * BATCH_MAX_COUNT + 5 }, () =>
    batches.fill(command, target, signal),
  );
  const full = [BATCH_MAX_COUNT, BATCH_MAX_COUNT, BATCH_MAX_COUNT];
  for (const expected of [full, full, [...full, 5], [...full, 5]]) {
    await nextTurn();
    t.deepEqual(sizes, expected);
    ends.shift()?.();
  }
  await Promise.all(copies);
});
