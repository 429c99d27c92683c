/**
 * A process that takes the writes of S3, keeps nothing, and prints its port. All connections share the
 * bytes per second of its argument.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';

/** The line may be so far ahead, or behind: timers are coarse. */
const SLACK_MS = 10;
const bytesPerMs = Number(process.argv[2]) / 1000;
let freeAtMs = 0;

async function receive(request: IncomingMessage): Promise<void> {
  for await (const chunk of request as AsyncIterable<Buffer>) {
    const nowMs = performance.now();
    freeAtMs = Math.max(freeAtMs, nowMs - SLACK_MS) + chunk.length / bytesPerMs;
    if (freeAtMs > nowMs + SLACK_MS) await delay(freeAtMs - nowMs);
  }
}

function documentFor({ method, url = '' }: IncomingMessage): string {
  if (method === 'GET')
    return '<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>';
  if (method !== 'POST') return '';
  return url.includes('uploadId=')
    ? '<Result><ETag>"1"</ETag></Result>'
    : '<Result><UploadId>1</UploadId></Result>';
}

const server = createServer((request, response) => {
  const status = request.method === 'HEAD' ? 404 : 200;
  receive(request).then(
    () => response.writeHead(status, { etag: '"1"' }).end(documentFor(request)),
    () => response.destroy(),
  );
}).listen(0, '127.0.0.1');
await once(server, 'listening');
console.log((server.address() as AddressInfo).port);
