/** The process behind `store-loads.ts`: SERVER COUNT SIZE_BYTES; prints how the server is mounted. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { SERVERS } from '../../tests/conformance/servers.ts';
import { startAzure } from '../../tests/support/stores/azure.ts';
import { startS3 } from '../../tests/support/stores/s3.ts';
import type { StoreServer } from '../../tests/support/stores/store-server.ts';

/**
 * Azure computes the Content-MD5 of a blob that is put in one request. A larger one is uploaded in
 * blocks, and has one only if its client sets it.
 */
const SINGLE_PUT_MAX_BYTES = 64 * 1024 * 1024;

const [name, count, sizeBytes] = process.argv.slice(2);
const starts = new Map<string, () => Promise<StoreServer>>([
  ...SERVERS.map((suite) => [suite.name, () => suite.start()] as const),
  ['azure', () => startAzure({ hasMd5: Number(sizeBytes) <= SINGLE_PUT_MAX_BYTES })],
  ['azure with MD5', () => startAzure()],
  ['s3 with CRC64', () => startS3('', 'crc64nvme')],
  ['s3 with MD5', () => startS3('', 'md5')],
]);
const start = starts.get(name ?? '');
if (!start) throw new Error(`no store ${name}: there are ${[...starts.keys()].join(', ')}`);
await using server = await start();
// Each object begins at another byte, so that no two have the same hash.
const bytes = randomBytes(Number(sizeBytes) + Number(count));
for (let number = 0; number < Number(count); number++) {
  await server.put(`objects/${number}.bin`, bytes.subarray(number, number + Number(sizeBytes)));
}
const { mount, env, root } = server;
console.log(JSON.stringify({ mount, env, path: `${root}/objects` }));
await once(process, 'SIGTERM');
