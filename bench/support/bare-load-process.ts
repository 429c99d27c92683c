/**
 * The bare loader: what a load costs in Node at least. One thread signs each request, deciphers the response,
 * computes the CRC32C of every block and the store's checksum, writes past the page cache into one file, and
 * syncs it every 50 ms. It has no listing, index, catalogue or leader, and checks no response.
 *
 * It takes a {@link BareLoad} as a message, and replies when the bytes are synced.
 */
import { execFileSync } from 'node:child_process';
import { createHash, createHmac } from 'node:crypto';
import { constants, write } from 'node:fs';
import { open } from 'node:fs/promises';
import * as net from 'node:net';
import * as tls from 'node:tls';
import { Crc64Nvme } from '../../src/base/checksums/io/crc64nvme.ts';
import { KIB, MIB } from '../../src/base/units.ts';
import { crc32cOf, foldingMemory } from '../../src/cache/io/checksums/folding-memory.ts';
import { keyOf } from './far-server.ts';

export interface BareLoad {
  readonly endpoint: string;
  readonly hasChecksum: boolean;
  readonly bucket: string;
  readonly count: number;
  readonly sizeBytes: number;
  readonly path: string;
}

/** A part of an object, and where it goes in the file. */
interface Part {
  readonly target: string;
  readonly from: number;
  readonly length: number;
  readonly position: number;
}

const CONNECTION_COUNT = { small: 256, large: 32 };
const PART_BYTES = 8 * MIB;
const BLOCK_BYTES = 64 * KIB;
const PAGE_BYTES = 4 * KIB;
const HEAD_MAX_BYTES = KIB;
const SYNC_MS = 50;

const memory = foldingMemory(2 * CONNECTION_COUNT.small * MIB);
const secureContext = tls.createSecureContext();

process.on('message', (order: BareLoad) => void load(order).then(() => process.send?.('synced')));

async function load(order: BareLoad): Promise<void> {
  const { count, sizeBytes, path } = order;
  const file = await open(path, constants.O_CREAT | constants.O_WRONLY | constants.O_DIRECT);
  execFileSync('fallocate', ['--length', String(count * inPages(sizeBytes)), path]);
  let syncing: Promise<void> | undefined;
  const timer = setInterval(() => {
    syncing ??= file.datasync().then(() => (syncing = undefined));
  }, SYNC_MS);
  const parts = partsOf(order);
  const bufferBytes = Math.min(MIB, inPages(sizeBytes));
  const length = CONNECTION_COUNT[sizeBytes > PART_BYTES ? 'large' : 'small'];
  const bufferAt = (at: number): Buffer =>
    memory.subarray(at * bufferBytes, (at + 1) * bufferBytes);
  await Promise.all(
    Array.from({ length }, (_, at) =>
      receive(order, parts, [bufferAt(at), bufferAt(length + at)], file.fd),
    ),
  );
  clearInterval(timer);
  await syncing;
  await file.datasync();
  await file.close();
}

function* partsOf({ bucket, count, sizeBytes }: BareLoad): Generator<Part, undefined> {
  for (let number = 0; number < count; number++) {
    const target = `/${bucket}/${keyOf(number)}`;
    for (let from = 0; from < sizeBytes; from += PART_BYTES) {
      const length = Math.min(PART_BYTES, sizeBytes - from);
      yield { target, from, length, position: number * inPages(sizeBytes) + from };
    }
  }
}

/**
 * One connection, which takes parts until none is left. It has a second buffer, because TLS goes on to deliver
 * what it has received after the socket is paused.
 */
function receive(
  { endpoint, hasChecksum }: BareLoad,
  parts: Iterator<Part, undefined>,
  [buffer, spare]: [Buffer, Buffer],
  fd: number,
): Promise<void> {
  const crc64 = hasChecksum ? new Crc64Nvme() : undefined;
  const head = Buffer.alloc(HEAD_MAX_BYTES);
  let [hasHead, missingBytes, heldBytes, position, writeCount] = [false, 0, 0, 0, 0];
  return new Promise((resolve, reject) => {
    const request = (): void => {
      const { value: part } = parts.next();
      if (!part) {
        socket.destroy();
        resolve();
        return;
      }
      [missingBytes, position] = [part.length, part.position];
      socket.write(signed(part), 'latin1');
    };
    const room = (): Buffer =>
      hasHead ? buffer.subarray(heldBytes, heldBytes + missingBytes) : head;
    const took = (readBytes: number): boolean => {
      const bodyBytes = hasHead
        ? readBytes
        : head.copy(buffer, 0, head.indexOf('\r\n\r\n') + 4, readBytes);
      heldBytes += bodyBytes;
      missingBytes -= bodyBytes;
      hasHead = missingBytes > 0;
      if (missingBytes > 0 && heldBytes < buffer.length) return true;
      for (let at = 0; at < heldBytes; at += BLOCK_BYTES)
        crc32cOf(buffer.subarray(at, Math.min(heldBytes, at + BLOCK_BYTES)));
      crc64?.update(buffer.subarray(0, heldBytes));
      writeCount++;
      write(fd, buffer, 0, inPages(heldBytes), position, (error) => {
        if (error) reject(error);
        if (error || --writeCount > 0) return;
        if (missingBytes === 0) request();
        socket.resume();
      });
      if (missingBytes > 0) [buffer, spare] = [spare, buffer];
      position += heldBytes;
      heldBytes = 0;
      return false;
    };
    const onread = { buffer: room, callback: took };
    const { protocol, hostname: host, port } = new URL(endpoint);
    const options = { host, port: Number(port), onread };
    const socket =
      protocol === 'https:'
        ? tls.connect({ ...options, secureContext }, request)
        : net.connect(options, request);
    socket.setNoDelay().on('error', reject);
  });
}

function signed({ target, from, length }: Part): string {
  const lines = `GET ${target} HTTP/1.1\r\nhost: store\r\nrange: bytes=${from}-${from + length - 1}\r\n`;
  const digest = createHash('sha256').update(lines).digest('hex');
  return `${lines}authorization: ${createHmac('sha256', 'secret').update(digest).digest('hex')}\r\n\r\n`;
}

function inPages(byteCount: number): number {
  return Math.ceil(byteCount / PAGE_BYTES) * PAGE_BYTES;
}
