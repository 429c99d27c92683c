import test from 'ava';
import { copyFromPeer } from '../../../../../src/load/fill/io/lanes/peer-copy.ts';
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
