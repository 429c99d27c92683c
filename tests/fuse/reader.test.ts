/** The kernel takes a short response to READ for the end of the file, and keeps that size. */
import test from 'ava';
import { randomBytes } from 'node:crypto';
import { KIB, MIB } from '../../src/base/units.ts';
import type { FuseRequest } from '../../src/fuse/channel.ts';
import { directoryFacts, type Node, type NodeTable } from '../../src/fuse/node-table.ts';
import { Reader } from '../../src/fuse/reader.ts';
import { Counters } from '../../src/fuse/settings.ts';

const CONTENT = randomBytes(24 * MIB + 4_321);
const NODE = {
  ...directoryFacts(1, 's3://b/model', false, 0),
  ...{ id: 8, isDirectory: false, sizeBytes: CONTENT.length, segmentSizeBytes: 8 * MIB },
} as Node;
const TIMEOUT_MS = 60_000;
/** As with pages of 4, 16 and 64 KiB, and one that fits no block. */
const LENGTHS = [MIB, 2 * MIB, 16 * MIB, 3 * MIB + 64 * KIB];

for (const [title, readAheadBytes, lostEvery] of [
  ['without read-ahead', 0, Infinity],
  ['from blocks that were fetched ahead', 32 * MIB, Infinity],
  ['where some fetches ahead have failed', 32 * MIB, 2],
] as const) {
  test(`a READ of any length gets all its bytes, ${title}`, async (t) => {
    for (const length of LENGTHS) {
      let aheadCount = 0;
      const reader = new Reader({
        settings: { readAheadBytes, timeoutMs: TIMEOUT_MS },
        peers: {
          read: (_node, offset, bytes, deadlineMs) => {
            const isLost = deadlineMs < Infinity && ++aheadCount % lostEvery === 0;
            if (isLost) return Promise.reject(new Error('lost'));
            CONTENT.copy(bytes, 0, offset);
            return Promise.resolve();
          },
          readFiles: () => t.fail('the file is large'),
        },
        channel: { store: (parts) => Promise.resolve(parts.map(() => true)) },
        table: { root: NODE } as NodeTable,
        counters: new Counters(),
      });
      // The kernel's window doubles, up to the longest read.
      for (let offset = 0, next = 256 * KIB; offset < CONTENT.length;) {
        let got = Buffer.alloc(0);
        const respond = (...parts: readonly Uint8Array[]): void => {
          got = Buffer.concat(parts);
        };
        const request = { deadlineMs: Infinity, respond } as FuseRequest;
        await reader.read(request, NODE, { offset, length: next, flags: 0 });
        t.true(got.equals(CONTENT.subarray(offset, offset + next)), `${next} bytes at ${offset}`);
        offset += next;
        next = Math.min(length, 4 * next);
      }
      t.is(aheadCount > 1, readAheadBytes > 0);
    }
  });
}
