/**
 * The local socket, at which a folder on this host gets the places of cached bytes and reads them by itself:
 * see `base/net/places.ts`. A region has the bytes of all principals, so only root and the peer's own user are
 * served, who could open it anyway. No segment is held for a client.
 */
import { lstatSync, unlinkSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { BoundedMap } from '../../../../../base/collections/bounded-map.ts';
import { descriptorOf } from '../../../../../base/limits/descriptors.ts';
import { errorText } from '../../../../../base/errors.ts';
import type { Logger } from '../../../../../base/logger.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../../../../cache/segment-cache.ts';
import { localSockets } from '../../../../../base/net/io/local-socket.ts';
import {
  type BlockRange,
  LineJoiner,
  PLACE_LIMITS,
  type PlaceRequest,
  type PlaceResponse,
  type ReadPlace,
  readPlaceRequest,
  socketPathOf,
  STAMP_BYTES,
} from '../../../../../base/net/places.ts';
import type { FoundPlace } from '../../../../read-plan.ts';
import { type LocalSocket, proofOf } from '../../place-offer.ts';
import type { SourceFiles } from '../sending/source-files.ts';

export interface PlaceSocketParts {
  readonly local: LocalSocket;
  readonly files: SourceFiles;
  readonly logger: Logger;
  readonly places: {
    /** The places of each range, if the token may read it and this cache has all of it. Never rejects. */
    find(request: PlaceRequest): Promise<(readonly FoundPlace[] | undefined)[]>;
    count(token: string | undefined, read: readonly ReadPlace[]): void;
  };
  /** The file whose first bytes change before the region at that path is filled anew. */
  readonly logOf: (path: string) => string;
  readonly onRequest: () => void;
}

interface Client {
  /** By stamp, the regions in which it has got places. It gets the descriptors of no others. */
  readonly regions: BoundedMap<string, string>;
  readonly send: (message: PlaceResponse | string, fds?: readonly number[]) => void;
}

const REGION_MAX_COUNT = 65_536;

export class PlaceSocket {
  readonly #parts: PlaceSocketParts;
  /** The connections of the clients that may have places. */
  readonly #keeping = new Set<Socket>();

  constructor(parts: PlaceSocketParts) {
    this.#parts = parts;
    const { local, logger } = parts;
    const server = createServer((socket) => this.#serve(socket));
    const failed = (thrown: unknown): void => {
      const fields = { socket: local.socket, reason: errorText(thrown) };
      logger.warn(
        'cache.localSocket does not listen: FUSE mounts on this host use the network',
        fields,
      );
    };
    try {
      // An earlier run has left it.
      const old =
        local.socket.startsWith('/') && lstatSync(local.socket, { throwIfNoEntry: false });
      if (old && old.isSocket()) unlinkSync(local.socket);
      server.on('error', failed).listen(socketPathOf(local.socket));
    } catch (thrown) {
      failed(thrown);
    }
  }

  /** No place that a client has kept is valid when this returns. */
  revoke(): void {
    for (const socket of this.#keeping) socket.destroy();
  }

  #serve(socket: Socket): void {
    const calls = localSockets();
    const user = calls?.userAt(descriptorOf(socket));
    socket.on('error', () => undefined).on('close', () => this.#keeping.delete(socket));
    if (!calls || (user !== 0 && user !== process.geteuid?.())) {
      socket.destroy();
      return;
    }
    const client: Client = {
      regions: new BoundedMap(REGION_MAX_COUNT),
      send: (message, fds) => {
        const bytes = Buffer.from(`${JSON.stringify(message)}\n`);
        if (socket.destroyed || !calls.send(descriptorOf(socket), bytes, fds)) socket.destroy();
      },
    };
    let isGreeted = false;
    const joiner = new LineJoiner(PLACE_LIMITS.messageBytes);
    const take = async (piece: Buffer): Promise<void> => {
      const line = joiner.add(piece);
      if (line === undefined) return;
      socket.pause();
      if (isGreeted) {
        const request = readPlaceRequest(line);
        this.#keeping.add(socket);
        await this.#respond(request, client);
      } else client.send(proofOf(this.#parts.local, String(JSON.parse(line))));
      isGreeted = true;
      socket.resume();
    };
    socket.on('data', (piece: Buffer) => void take(piece).catch(() => socket.destroy()));
  }

  /** The segments keep their places until the stamps have been read, so each stamp is of their generation. */
  async #respond(request: PlaceRequest, client: Client): Promise<void> {
    const { places: finder, files, logOf, onRequest } = this.#parts;
    const { token, open = [], read = [] } = request;
    onRequest();
    finder.count(token, read);
    const found = await finder.find(request);
    const { paths, places } = extentsOf(found, PLACE_LIMITS.regionCount);
    try {
      const stamps = await Promise.all(paths.map((path) => this.#stampOf(path)));
      stamps.forEach((stamp, region) => client.regions.set(stamp, paths[region] ?? ''));
      const opened = open.filter((stamp) => client.regions.has(stamp));
      await files.lend(
        opened
          .map((stamp) => client.regions.get(stamp) ?? '')
          .flatMap((path) => [path, logOf(path)]),
        (fds) => client.send({ places, stamps, opened }, fds),
      );
    } catch {
      // The REST port meets the error again, and reports it.
      client.send({ places: places.map(() => null), stamps: [], opened: [] });
    } finally {
      for (const parts of found) for (const part of parts ?? []) part.close();
    }
  }

  async #stampOf(path: string): Promise<string> {
    const { files, logOf } = this.#parts;
    const stamp = Buffer.allocUnsafe(STAMP_BYTES);
    if (!(await files.read(logOf(path), stamp, 0))) throw new Error('the log has no header');
    return stamp.toString('hex');
  }
}

/** @returns also the paths of their regions, of which there are at most `maxCount` */
function extentsOf(
  found: readonly (readonly FoundPlace[] | undefined)[],
  maxCount: number,
): Pick<PlaceResponse, 'places'> & { paths: string[] } {
  const regions = new Map<string, number>();
  const isNew = ({ range }: FoundPlace): boolean => !regions.has(range.path);
  const places = found.map((parts) => {
    if (!parts) return null;
    const added = parts.some(isNew)
      ? new Set(parts.filter(isNew).map(({ range }) => range.path))
      : [];
    if (regions.size + [...added].length > maxCount) return null;
    for (const path of added) regions.set(path, regions.size);
    return parts.map((part) => extentOf(part, regions.get(part.range.path) ?? 0));
  });
  return { places, paths: [...regions.keys()] };
}

function extentOf({ range, entry }: FoundPlace, region: number): BlockRange {
  const { from, length, offset, segmentBytes, blocks } = range;
  const skipBytes = from % CHECKSUM_BLOCK_BYTES;
  const count = Math.ceil((skipBytes + length) / CHECKSUM_BLOCK_BYTES);
  const begin = from - skipBytes;
  const checksums: number[] = [];
  for (let index = 0; index < count; index++) checksums.push(blocks[index] ?? 0);
  return {
    region,
    position: offset + begin,
    lengthBytes: Math.min(count * CHECKSUM_BLOCK_BYTES, segmentBytes - begin),
    skipBytes,
    wantedBytes: length,
    checksums,
    entry,
  };
}
