/** Full caches make room for the next load. */
import test from 'ava';
import { expectBytes, expectLoaded } from '../../fault/expect.ts';
import { SEGMENT_BYTES } from '../../fault/stage.ts';
import { stage } from './cluster.ts';

test.serial('cache: a second load evicts what the first one left', async (t) => {
  const sizeBytes = 8 * SEGMENT_BYTES;
  const first = stage.addFiles({ count: 40, sizeBytes });
  const second = stage.addFiles({ count: 48, sizeBytes });
  await (await stage.load(first)).succeeds();
  const load = await stage.load(second);
  await load.succeeds();
  await expectLoaded(t, load);
  await expectBytes(t, stage, first.keys);
});
