/**
 * The local socket, at which a folder on this host gets the places of cached bytes and reads them by itself:
 * see `base/net/places.ts`. A region has the bytes of all principals, so only root and the peer's own user are
 * served, who could open it anyway. Nothing is kept for a client.
 */
import { lstatSync, unlinkSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { descriptorOf } from '../../../../../base/limits/descriptors.ts';
import { errorText } from '../../../../../base/errors.ts';
import type { Logger } from '../../../../../base/logger.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../../../../cache/segment-cache.ts';
import { localSockets } from '../../../../../base/net/io/local-socket.ts';
import {
  type Extent,
  LineJoiner,
  PLACE_LIMITS,
  type PlaceRequest,
  type PlaceResponse,
  readPlaceRequest,
  socketPathOf,
} from '../../../../../base/net/places.ts';
import type { LocalPart, ServedRange } from '../../../../read-plan.ts';
import { type LocalSocket, proofOf } from '../../place-offer.ts';
import type { SourceFiles } from '../sending/source-files.ts';

export interface PlaceSocketParts {
  readonly local: LocalSocket;
  readonly files: SourceFiles;
  readonly logger: Logger;
  /** The parts of each range, if the token may read it and this cache has all of it. Never rejects. */
  readonly find: (request: PlaceRequest) => Promise<(readonly LocalPart[] | undefined)[]>;
  /** The file whose first bytes change before the region at that path is filled anew. */
  readonly logOf: (path: string) => string;
}

const STAMP_BYTES = 64;

export function openPlaceSocket(parts: PlaceSocketParts): void {
  const { local, logger } = parts;
  const server = createServer((socket) => serve(socket, parts));
  const failed = (thrown: unknown): void => {
    const fields = { socket: local.socket, reason: errorText(thrown) };
    logger.warn('cache.localSocket does not listen: folders on this host use the network', fields);
  };
  try {
    // An earlier run has left it.
    const old = local.socket.startsWith('/') && lstatSync(local.socket, { throwIfNoEntry: false });
    if (old && old.isSocket()) unlinkSync(local.socket);
    server.on('error', failed).listen(socketPathOf(local.socket));
  } catch (thrown) {
    failed(thrown);
  }
}

function serve(socket: Socket, parts: PlaceSocketParts): void {
  const calls = localSockets();
  const user = calls?.userAt(descriptorOf(socket));
  socket.on('error', () => undefined);
  if (!calls || (user !== 0 && user !== process.geteuid?.())) {
    socket.destroy();
    return;
  }
  const send = (message: unknown, fds?: readonly number[]): void => {
    const bytes = Buffer.from(`${JSON.stringify(message)}\n`);
    if (socket.destroyed || !calls.send(descriptorOf(socket), bytes, fds)) socket.destroy();
  };
  let isGreeted = false;
  const joiner = new LineJoiner(PLACE_LIMITS.messageBytes);
  const take = async (piece: Buffer): Promise<void> => {
    const line = joiner.add(piece);
    if (line === undefined) return;
    socket.pause();
    if (isGreeted) await respond(readPlaceRequest(line), parts, send);
    else send(proofOf(parts.local, String(JSON.parse(line))));
    isGreeted = true;
    socket.resume();
  };
  socket.on('data', (piece: Buffer) => void take(piece).catch(() => socket.destroy()));
}

/** The segments keep their places until the stamps have been read, so each stamp is of their generation. */
async function respond(
  request: PlaceRequest,
  { find, files, logOf }: PlaceSocketParts,
  send: (response: PlaceResponse, fds: readonly number[]) => void,
): Promise<void> {
  const found = await find(request);
  const regions = new Map<string, number>();
  const places = found.map((parts) => {
    const newCount = new Set(
      parts?.map(({ range }) => range.path).filter((path) => !regions.has(path)),
    ).size;
    if (!parts || regions.size + newCount > PLACE_LIMITS.regionCount) return null;
    return parts.map(({ range }) => {
      const region = regions.get(range.path) ?? regions.size;
      regions.set(range.path, region);
      return extentOf(range, region);
    });
  });
  const stampOf = async (path: string): Promise<string> => {
    const stamp = Buffer.allocUnsafe(STAMP_BYTES);
    if (!(await files.read(logOf(path), stamp, 0))) throw new Error('the log has no header');
    return stamp.toString('hex');
  };
  try {
    const paths = [...regions.keys()];
    const stamps = await Promise.all(paths.map(stampOf));
    await files.lend(
      paths.flatMap((path) => [path, logOf(path)]),
      (fds) => send({ places, stamps }, fds),
    );
    for (const part of found.flatMap((parts = [], at) => (places[at] ? parts : []))) part.onSent();
  } catch {
    // The REST port meets the error again, and reports it.
    send({ places: places.map(() => null), stamps: [] }, []);
  } finally {
    for (const parts of found) for (const part of parts ?? []) part.close();
  }
}

function extentOf(range: ServedRange, region: number): Extent {
  const { from, length, offset, segmentBytes, blocks } = range;
  const skipBytes = from % CHECKSUM_BLOCK_BYTES;
  const count = Math.ceil((skipBytes + length) / CHECKSUM_BLOCK_BYTES);
  const begin = from - skipBytes;
  return {
    region,
    position: offset + begin,
    lengthBytes: Math.min(count * CHECKSUM_BLOCK_BYTES, segmentBytes - begin),
    skipBytes,
    wantedBytes: length,
    checksums: [...blocks.subarray(0, count)],
  };
}
