import test from 'ava';
import { copyFromPeer } from '../../../../../src/transfer/io/lanes/peer-copy.ts';
import { type RangeMover, SLOW_CONNECTION } from '../../../../../src/stores/range-reads.ts';

test('a peer that is silent on a second connection too is left to its timeout', async (t) => {
  let requestCount = 0;
  // As the lanes do, for as long as their budget lasts.
  const move: RangeMover['move'] = async ({ isReplaceable }) => {
    const isReplaced = ++requestCount < 20 && isReplaceable !== false;
    return { kind: 'broken', systemCode: isReplaced ? SLOW_CONNECTION : 'ETIMEDOUT', keptBytes: 0 };
  };
  const key = { path: 's3://b/k', version: 'v', segmentSizeBytes: 10, index: 0 };
  const copy = {
    kind: 'peer',
    endpoint: 'http://127.0.0.1:1',
    key,
    lengthBytes: 10,
    isAhead: true,
  } as const;
  const access = { headTimeoutMs: 3000, stallTimeoutMs: 3000, token: () => undefined };
  const copying = copyFromPeer(copy, { move } as RangeMover, access, new AbortController().signal);
  await t.throwsAsync(copying, { code: 'deadline_exceeded' });
  t.is(requestCount, 2);
});

test('after a mismatch the sender is asked to check, and no block is kept', async (t) => {
  const kept = { blockCount: 0, blockCrc32c: new Uint32Array(2) };
  const areUnchecked: boolean[] = [];
  const move = async ({ head }: { head: string }) => {
    if (areUnchecked.push(head.includes('checked-by: receiver')) > 1)
      return { kind: 'broken', systemCode: 'ECONNRESET', keptBytes: 0 };
    kept.blockCount = 1;
    return { kind: 'moved', head: { status: 200, headers: { 'x-ringload-crc32c': '1' } } };
  };
  const key = { path: 's3://b/k', version: 'v', segmentSizeBytes: 10, index: 0 };
  const source = { kind: 'peer', endpoint: 'http://127.0.0.1:1', key, lengthBytes: 10 } as const;
  const access = { headTimeoutMs: 3000, stallTimeoutMs: 3000, token: () => undefined };
  const mover = { move, crc32c: () => 2 } as unknown as RangeMover;
  const { signal } = new AbortController();
  await t.throwsAsync(copyFromPeer({ ...source, isAhead: true, kept }, mover, access, signal));
  t.deepEqual([areUnchecked, kept.blockCount], [[true, false], 0]);
});
