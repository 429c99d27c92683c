/**
 * Reads the cache of a peer on this host without that peer's help: it hands out places, and the daemon reads
 * and checks the bytes. Whatever has no place, fails its check or has lost its lease goes by the network,
 * where the peer finds the cause.
 *
 * A lease is checked after the read. If the region has its stamp still, and the peer that gave it still runs,
 * nothing was written over the extent. So no pause of the daemon mixes versions or holds up an eviction.
 */
import { readSync } from 'node:fs';
import { RingloadError } from '../../base/errors.ts';
import { Exchanger } from '../../client/exchange.ts';
import { SILENCE_MS, type Shortcut, type WantedBytes } from '../../client/peers.ts';
import { PLACE_LIMITS, type PlaceOffer, type PlaceResponse } from '../../base/net/places.ts';
import type { Counters } from '../settings.ts';
import { closeAll, PlaceLink, type Received } from './place-link.ts';
import { RegionReader, type RegionRead } from './region-reader.ts';

export interface LocalPeersOptions {
  readonly token: () => string | undefined;
  readonly ca: string | undefined;
  readonly counters: Counters;
  /** Reads of regions at a time. */
  readonly readMaxCount: number;
}

interface Order {
  readonly wanted: WantedBytes;
  readonly resolve: (isFilled: boolean) => void;
  readonly reject: (error: Error) => void;
}

interface Neighbour {
  link?: PlaceLink | undefined;
  /** No link is tried before this time. */
  retryAtMs: number;
  /** They join the next request. */
  readonly orders: Order[];
  isAsking: boolean;
  /** A peer that starts again has its REST port before its socket. */
  wasHere?: boolean;
}

/** After a link has ended or the peer was away, and after a peer has turned out to be elsewhere. */
const RETRY_MS = { broken: 1000, elsewhere: 60_000 };
/** Of an order in a request, beside its path and version. */
const ORDER_BYTES = 48;

export class LocalPeers implements Shortcut {
  readonly #options: LocalPeersOptions;
  readonly #exchanger: Exchanger;
  readonly #regions: RegionReader;
  readonly #neighbours = new Map<string, Neighbour>();

  constructor(options: LocalPeersOptions) {
    this.#options = options;
    this.#exchanger = new Exchanger(options);
    this.#regions = new RegionReader(options.readMaxCount, SILENCE_MS);
  }

  leadsTo(origin: string): boolean {
    let neighbour = this.#neighbours.get(origin);
    if (!neighbour) {
      this.#neighbours.set(origin, (neighbour = { retryAtMs: 0, orders: [], isAsking: false }));
    }
    if (neighbour.link?.isClosed === false) return true;
    if (performance.now() >= neighbour.retryAtMs) void this.#connect(origin, neighbour);
    return false;
  }

  read(origin: string, wanted: WantedBytes): Promise<boolean> {
    const neighbour = this.#neighbours.get(origin);
    if (!neighbour || this.#regions.isStuck()) return Promise.resolve(false);
    return new Promise((resolve, reject) => {
      neighbour.orders.push({ wanted, resolve, reject });
      if (neighbour.isAsking) return;
      neighbour.isAsking = true;
      queueMicrotask(() => void this.#ask(neighbour));
    });
  }

  async #connect(origin: string, neighbour: Neighbour): Promise<void> {
    neighbour.retryAtMs = Infinity;
    let waitMs = RETRY_MS.broken;
    try {
      const limits = { headersTimeoutMs: SILENCE_MS, bodyTimeoutMs: SILENCE_MS, signal: undefined };
      const request = { method: 'GET', target: '/v1/files/places' } as const;
      const offer = await this.#exchanger.sendForJson(origin, request, limits);
      neighbour.link = await PlaceLink.open(offer as PlaceOffer, SILENCE_MS);
      neighbour.wasHere ||= neighbour.link !== undefined;
      if (!neighbour.link) waitMs = RETRY_MS.elsewhere;
    } catch (thrown) {
      if (thrown instanceof RingloadError && !thrown.retryable) waitMs = RETRY_MS.elsewhere;
    }
    neighbour.retryAtMs = performance.now() + (neighbour.wasHere ? RETRY_MS.broken : waitMs);
  }

  async #ask(neighbour: Neighbour): Promise<void> {
    const { link } = neighbour;
    while (neighbour.orders.length > 0) {
      const token = this.#options.token();
      const orders = neighbour.orders.splice(0, fittingCount(neighbour.orders, token));
      const wanted = orders.map(
        ({ wanted: { node, offset, target } }) =>
          [node.path, node.version, offset, target.length] as const,
      );
      const received = await link?.ask({ token, wanted });
      if (link && received) void this.#fill(link, orders, received);
      else if (link?.wasSilent) for (const { reject } of orders) reject(silence());
      else for (const { resolve } of orders) resolve(false);
    }
    neighbour.isAsking = false;
  }

  async #fill(
    link: PlaceLink,
    orders: readonly Order[],
    { message: { places, stamps }, fds }: Received<PlaceResponse>,
  ): Promise<void> {
    // The kernel drops the descriptors for which this process has no room.
    const given = fds.length === 2 * stamps.length ? places : [];
    const reads = orders.map(({ wanted: { target } }, index): RegionRead[] => {
      let at = 0;
      const each = (given[index] ?? []).map((extent) => ({
        fd: fds[2 * extent.region] ?? -1,
        extent,
        target: target.subarray(at, (at += extent.wantedBytes)),
      }));
      return at === target.length ? each : [];
    });
    await this.#regions.read(reads.flat());
    const areLeased = stamps.map((stamp, region) => hasStamp(fds[2 * region + 1] ?? -1, stamp));
    const isAlive = link.isAlive();
    closeAll(fds);
    const isGood = ({ isSound, extent }: RegionRead): boolean =>
      isSound === true && areLeased[extent.region] === true;
    orders.forEach(({ wanted, resolve }, index) => {
      const own = reads[index] ?? [];
      const isFilled = isAlive && own.length > 0 && own.every(isGood);
      if (isFilled) this.#options.counters.placedBytes += wanted.target.length;
      resolve(isFilled);
    });
  }
}

/** How many of the first orders one request takes. */
function fittingCount(orders: readonly Order[], token = ''): number {
  let textBytes = token.length + ORDER_BYTES;
  let wantedBytes = 0;
  const count = orders.findIndex(({ wanted: { node, target } }, index) => {
    textBytes += Buffer.byteLength(JSON.stringify(node.path + node.version)) + ORDER_BYTES;
    wantedBytes += target.length;
    return (
      index === PLACE_LIMITS.rangeCount ||
      textBytes > PLACE_LIMITS.messageBytes ||
      wantedBytes > PLACE_LIMITS.wantedBytes
    );
  });
  return count < 0 ? orders.length : Math.max(1, count);
}

/** The peer has just read these bytes, so the page cache has them. */
function hasStamp(fd: number, stamp: string): boolean {
  try {
    const bytes = Buffer.allocUnsafe(stamp.length / 2);
    return bytes.toString('hex', 0, readSync(fd, bytes, 0, bytes.length, 0)) === stamp;
  } catch {
    return false;
  }
}

function silence(): Error {
  return Object.assign(new Error('it is silent'), { code: 'HEADERS_TIMEOUT' });
}
