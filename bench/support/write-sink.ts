/**
 * A process that takes the writes of S3, keeps only their sizes, and prints its port. All connections share the
 * bytes per second of its first argument. With a second one, which is `KeyFiles` as JSON, it has TLS.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import * as https from 'node:https';
import type { AddressInfo } from 'node:net';
import { type KeyFiles, tlsOptionsOf } from './node-server.ts';

/** The line may be so far ahead, or behind: timers are coarse. */
const SLACK_MS = 10;
const MODIFIED = new Date().toUTCString();
const [bytesPerSecond, keyFiles] = process.argv.slice(2);
const bytesPerMs = Number(bytesPerSecond) / 1000;
let freeAtMs = 0;
/** By path. A FUSE mount asks for a file after its upload in parts, and sends it again if it is missing. */
const sizes = new Map<string, number>();
/** By path: the bytes of the parts of the open upload. */
const partBytes = new Map<string, number>();

/** TLS delivers 16 KiB at a time, so a promise for each piece would make this process the limit. */
function receive(request: IncomingMessage, response: ServerResponse): void {
  let length = 0;
  request.on('data', (chunk: Buffer) => {
    length += chunk.length;
    const nowMs = performance.now();
    freeAtMs = Math.max(freeAtMs, nowMs - SLACK_MS) + chunk.length / bytesPerMs;
    if (freeAtMs <= nowMs + SLACK_MS) return;
    request.pause();
    setTimeout(() => request.resume(), freeAtMs - nowMs);
  });
  request.on('error', () => response.destroy());
  request.on('end', () => {
    respond(request, length, response);
  });
}

function documentFor({ method, url = '' }: IncomingMessage): string {
  if (method === 'GET')
    return '<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>';
  if (method !== 'POST') return '';
  return url.includes('uploadId=')
    ? '<Result><ETag>"1"</ETag></Result>'
    : '<Result><UploadId>1</UploadId></Result>';
}

function respond(request: IncomingMessage, length: number, response: ServerResponse): void {
  const { method, url = '' } = request;
  const [path = '', query = ''] = url.split('?');
  const isOfUpload = query.includes('uploadId=');
  const receivedBytes = partBytes.get(path) ?? 0;
  if (method === 'PUT' && isOfUpload) partBytes.set(path, receivedBytes + length);
  else if (method === 'PUT') sizes.set(path, length);
  else if (method === 'POST' && isOfUpload) sizes.set(path, receivedBytes);
  else if (method === 'POST') partBytes.delete(path);
  else if (method === 'DELETE' && !isOfUpload) sizes.delete(path);
  const size = sizes.get(path);
  response.setHeader('etag', '"1"');
  if (method !== 'HEAD') response.writeHead(200).end(documentFor(request));
  else if (size === undefined) response.writeHead(404).end();
  else response.writeHead(200, { 'content-length': size, 'last-modified': MODIFIED }).end();
}

const server =
  keyFiles === undefined
    ? createServer(receive)
    : https.createServer(tlsOptionsOf(JSON.parse(keyFiles) as KeyFiles), receive);
await once(server.listen(0, '127.0.0.1'), 'listening');
console.log((server.address() as AddressInfo).port);
