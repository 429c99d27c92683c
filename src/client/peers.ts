/**
 * Fetches bytes from the peers over the project's own HTTP client: a range of one version, or many small
 * files as batches.
 *
 * A request goes to an owner of its segment, first to one on this host, then to one in the zone of a peer on
 * this host. Any peer serves any range, so
 * after the owners come the peers on this host, the named ones, and all others. A peer that fails is
 * asked last until it responds to a probe.
 */
import { isIP } from 'node:net';
import { hostname as hostName, networkInterfaces } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { errorFields, errorText, RingloadError } from '../base/errors.ts';
import type { Epoch } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import { livePathOf } from '../base/model/snapshot-path.ts';
import { Exchanger, problemOf, transportError } from './exchange.ts';
import { addressOf } from './peer-list.ts';
import { entityTagOf } from '../http/contract/conditions.ts';
import type { RingPeer } from '../http/contract/services.ts';
import { placementKey } from '../ring/hash-points.ts';
import { Ring } from '../ring/ring.ts';
import type { Endpoint } from '../base/net/endpoint.ts';
import { ConnectionPool } from '../base/net/io/connection-pool.ts';
import type { BodyTaker, HttpConnection, HttpResponse } from '../base/net/io/http-connection.ts';
import { BatchBody, copyInto, type WantedFile } from './batch-body.ts';
import { CHECK_MS, retried } from './retried.ts';

/** Where the bytes of a file are. A wrong value costs a detour and nothing else. */
export interface Layout {
  /** 0: unknown, or all segments are with the first one. */
  segmentSizeBytes: number;
  /** 0: the file is not loaded. {@link ON_SELECTED}: it has copies beside those of the ring. */
  replicaCount: number;
}

/** More copies than a load can ask for by number. */
export const ON_SELECTED = 255;

/** One version of a file. */
export interface PlacedFile extends Layout {
  readonly path: string;
  readonly version: string;
  readonly sizeBytes: number;
  readonly mtimeMs: number;
}

export interface PeerStatus {
  readonly address: string;
  readonly isLocal: boolean;
  readonly isReachable: boolean;
  readonly fetchedBytes: number;
}

export interface WantedBytes {
  readonly node: PlacedFile;
  readonly offset: number;
  readonly target: Buffer;
}

/** A way to the bytes of a peer on this host that does without the network. */
export interface Shortcut {
  /** If not, it may begin to look for one. */
  leadsTo(origin: string): boolean;
  /** False: the bytes have to come by the network. @throws as a connection does if the peer is silent */
  read(origin: string, wanted: WantedBytes): Promise<boolean>;
}

export interface PeersOptions {
  readonly shortcut?: Shortcut | undefined;
  readonly settings: { readonly peers: readonly string[]; readonly caFile: string | undefined };
  readonly token: () => string | undefined;
  readonly ca: string | undefined;
  readonly counters: { rangeRequests: number; batchRequests: number; fetchedBytes: number };
  readonly logger: Logger;
  /** Ends all requests and probes. */
  readonly signal?: AbortSignal;
}

interface WantedNode extends WantedFile {
  readonly node: PlacedFile;
}

interface Peer {
  readonly origin: string;
  readonly endpoint: Endpoint;
  readonly host: string;
  isLocal: boolean;
  isSuspect: boolean;
  /** Known while owners are spread over zones. */
  zone?: string | undefined;
  isReachable: boolean;
  fetchedBytes: number;
}

/** How long a peer may send nothing before the next one is asked. It doubles with each round. */
export const SILENCE_MS = 3000;
const PROBE_MS = 2000;
/** A file of this size mostly arrives in one read with its head. */
const FIRST_BYTES = 128 * 1024;
const RECEIVED_BYTES = 512 * 1024;

export class Peers {
  readonly #options: PeersOptions;
  readonly #exchanger: Exchanger;
  readonly #pool = new ConnectionPool({
    firstBytes: FIRST_BYTES,
    collectedMaxBytes: FIRST_BYTES,
    maxCount: 512,
    idleMaxCount: 64,
    idleMaxMs: 4000,
    nowMs: () => performance.now(),
  });
  /** The connections in use, and when each has been silent for too long. */
  readonly #silentAtMs = new Map<HttpConnection, number>();
  /** One for all batches: their bytes are copied out as they arrive. */
  readonly #received = Buffer.allocUnsafeSlow(RECEIVED_BYTES);
  /** By origin: the named peers, then the members. */
  #peers = new Map<string, Peer>();
  #members = new Map<string, Peer>();
  #ring: Ring | undefined;
  #zone: string | undefined;

  constructor(options: PeersOptions) {
    this.#options = options;
    this.#exchanger = new Exchanger(options);
    this.setMembers([]);
    const check = (nowMs: number): void => {
      for (const [connection, atMs] of this.#silentAtMs) {
        if (atMs < nowMs) connection.close('it is silent', 'HEADERS_TIMEOUT');
      }
      this.#pool.closeIdle();
    };
    // The sockets are read first: a stall of this process is not the silence of a peer.
    const timer = setInterval(() => setImmediate(check, performance.now()), CHECK_MS).unref();
    options.signal?.addEventListener('abort', () => {
      clearInterval(timer);
      check(Infinity);
      this.#pool.closeIdle(0);
    });
  }

  setMembers(members: readonly RingPeer[]): void {
    const { peers: named } = this.#options.settings;
    const scheme = new URL(named[0] ?? '').protocol;
    const known = this.#peers;
    const peers = (this.#peers = new Map<string, Peer>());
    const enter = (origin: string): Peer => {
      const peer = peers.get(origin) ?? known.get(origin) ?? this.#newPeer(origin);
      peers.set(origin, peer);
      return peer;
    };
    for (const origin of named) enter(origin).isSuspect = false;
    this.#members = new Map();
    for (const { id, address, isSuspect, zone } of members) {
      this.#members.set(id, Object.assign(enter(`${scheme}//${address}`), { isSuspect, zone }));
    }
    for (const peer of this.#members.values()) if (peer.isLocal) this.#hasShortcut(peer);
    this.#zone = [...peers.values()].find((peer) => peer.isLocal && peer.zone)?.zone;
    const zoned = members.map(({ id, weight, zone = '' }) => ({ id, weight, zone }));
    const spec = { epoch: 0 as Epoch, members: zoned, byZone: true };
    this.#ring = members.length > 0 ? Ring.from(spec, this.#ring) : undefined;
  }

  status(): PeerStatus[] {
    return [...this.#peers.values()].map((peer) => ({
      address: addressOf(peer.origin),
      isLocal: peer.isLocal,
      isReachable: isUsable(peer),
      fetchedBytes: peer.fetchedBytes,
    }));
  }

  /**
   * Fills `target` with bytes of the node's version.
   * @throws ufs_changed if that version is gone, and what peers or connections report
   */
  read(node: PlacedFile, offset: number, target: Buffer, deadlineMs: number): Promise<void> {
    return retried(deadlineMs, this.#options.logger, async (round) => {
      this.#options.signal?.throwIfAborted();
      let failure: RingloadError | undefined;
      for (const peer of this.#choices(node, offset)) {
        const leftMs = deadlineMs - performance.now();
        if (failure && leftMs <= 0) break;
        const silenceMs = Math.min(SILENCE_MS * 2 ** (round - 1), leftMs - 2 * CHECK_MS);
        try {
          await this.#range(peer, { node, offset, target, silenceMs });
          return;
        } catch (thrown) {
          const error = this.#noted(peer, thrown);
          if (!error.retryable) throw error;
          failure ??= error;
        }
      }
      if (failure) throw failure;
    });
  }

  /** Asks each owner for its files, once. */
  readFiles(files: readonly WantedNode[]): void {
    const batches = new Map<Peer, WantedNode[]>();
    for (const file of files) {
      const [peer] = this.#choices(file.node, 0);
      if (peer && !batches.get(peer)?.push(file)) batches.set(peer, [file]);
    }
    for (const [peer, batch] of batches) void this.#files(peer, batch);
  }

  /** Never rejects. */
  async #files(peer: Peer, files: readonly WantedNode[]): Promise<void> {
    const left: WantedNode[] = [];
    const take = async (file: WantedNode): Promise<void> => {
      try {
        const wanted = { node: file.node, offset: 0, target: file.bytes };
        if (await this.#byShortcut(peer, wanted)) file.done(true);
        else left.push(file);
      } catch (thrown) {
        this.#noted(peer, thrown);
        file.done(false);
      }
    };
    if (!this.#hasShortcut(peer)) return this.#batch(peer, files);
    await Promise.all(files.map(take));
    if (left.length > 0) await this.#batch(peer, left);
  }

  /** A peer in a container has an address of its own, and is on this host all the same. */
  #hasShortcut(peer: Peer): boolean {
    const hasOne = this.#options.shortcut?.leadsTo(peer.origin) === true;
    peer.isLocal ||= hasOne;
    return hasOne;
  }

  async #byShortcut(peer: Peer, wanted: WantedBytes): Promise<boolean> {
    if (wanted.node.replicaCount === 0 || !this.#hasShortcut(peer)) return false;
    const isFilled = (await this.#options.shortcut?.read(peer.origin, wanted)) === true;
    if (isFilled) this.#count(peer, wanted.target.length);
    return isFilled;
  }

  /** All peers, the best first. Mostly only the first one is taken. */
  *#choices({ path, segmentSizeBytes, replicaCount }: PlacedFile, offset: number): Generator<Peer> {
    const index = segmentSizeBytes > 0 ? Math.floor(offset / segmentSizeBytes) : 0;
    const key = placementKey({ path: livePathOf(path), index, segmented: true });
    const isOnSelected = replicaCount === ON_SELECTED;
    const ids = this.#ring?.ownersOf(key, isOnSelected ? 1 : Math.max(1, replicaCount)) ?? [];
    // A peer on this host is taken to be selected. If it is not, it reads from one that is.
    const local = isOnSelected ? [...this.#members.values()].filter(isLocal) : [];
    const owners = [...local, ...ids.flatMap((id) => this.#members.get(id) ?? [])].filter(isUsable);
    const near = owners.filter(({ zone }) => zone === this.#zone);
    const preferred = near.length > 0 ? near : owners;
    const best = preferred.find(isLocal) ?? preferred[Math.floor(Math.random() * preferred.length)];
    if (best) yield best;
    const all = [...this.#peers.values()];
    const usable = all.filter(isUsable);
    for (const peer of new Set([
      ...near,
      ...owners,
      ...usable.filter(isLocal),
      ...usable,
      ...all,
    ])) {
      if (peer !== best) yield peer;
    }
  }

  async #range(peer: Peer, wanted: WantedRange): Promise<void> {
    const { node, offset, target } = wanted;
    if (await this.#byShortcut(peer, wanted)) return;
    const head =
      `GET /v1/files/content?path=${encodeURIComponent(node.path)} HTTP/1.1\r\n${this.#fieldsFor(peer)}` +
      `If-Match: ${entityTagOf(node)}\r\nRange: bytes=${offset}-${offset + target.length - 1}\r\n\r\n`;
    this.#options.counters.rangeRequests++;
    await this.#send(peer, peer.origin, (connection) =>
      this.#receiveRange(connection, head, wanted),
    );
    this.#count(peer, target.length);
  }

  /** Runs an exchange on a connection of the pool with that name. */
  async #send(
    { endpoint }: Peer,
    name: string,
    exchange: (connection: HttpConnection) => Promise<void>,
  ): Promise<void> {
    for (;;) {
      this.#options.signal?.throwIfAborted();
      const connection = this.#pool.takeIdle(name) ?? this.#pool.open(name, endpoint);
      try {
        await exchange(connection);
        return;
      } catch (thrown) {
        // The peer may have closed an idle connection just now.
        const isTimeout = (thrown as { code?: string }).code === 'HEADERS_TIMEOUT';
        if (isTimeout || !connection.mayBeStale) throw thrown;
      } finally {
        this.#silentAtMs.delete(connection);
        this.#pool.giveBack(connection);
      }
    }
  }

  #receiveRange(connection: HttpConnection, head: string, wanted: WantedRange): Promise<void> {
    const { target, silenceMs } = wanted;
    return new Promise((resolve, reject) => {
      let filledBytes = 0;
      const took = (bytes: Buffer): boolean => {
        if (filledBytes + bytes.length > target.length) {
          connection.close('the response is too long', 'EPROTO');
          return false;
        }
        if (bytes.buffer !== target.buffer) copyInto(target, filledBytes, bytes);
        filledBytes += bytes.length;
        this.#silentAtMs.set(connection, performance.now() + silenceMs);
        if (filledBytes === target.length) resolve();
        return true;
      };
      this.#silentAtMs.set(connection, performance.now() + silenceMs);
      connection.begin(head, {
        streams: ({ status }) => status === 206,
        reject,
        resolve: (response) => {
          if (response.head.status === 206 && response.bodyBytes === target.length) {
            connection.flow({
              room: () => (filledBytes < target.length ? target.subarray(filledBytes) : undefined),
              took,
              broke: rejecting(reject),
            });
            took(response.rest);
            return;
          }
          reject(refusalOf(connection.endpoint, wanted.node, response));
          if (response.head.status === 206) connection.close('the range has another length');
        },
      });
    });
  }

  /** Never rejects. */
  async #batch(peer: Peer, files: readonly WantedNode[]): Promise<void> {
    this.#options.counters.batchRequests++;
    const paths = files.map(({ node }) => node.path);
    const json = Buffer.from(JSON.stringify({ format: 'frames', files: paths }));
    const request =
      `POST /v1/files/batch HTTP/1.1\r\n${this.#fieldsFor(peer)}Content-Type: application/json\r\n` +
      `Content-Length: ${json.length}\r\n\r\n${json.toString('latin1')}`;
    let body = new BatchBody(files, 0);
    const begin = (bodyBytes: number): BatchBody => (body = new BatchBody(files, bodyBytes));
    try {
      // After a POST, a peer reads a connection with its slower parser. So ranges have other ones.
      const name = `${peer.origin} batches`;
      await this.#send(peer, name, (connection) => this.#receiveBatch(connection, request, begin));
    } catch (thrown) {
      this.#noted(peer, thrown);
    }
    this.#count(peer, body.fileBytes);
    for (const file of body.left) file.done(false);
  }

  #receiveBatch(
    connection: HttpConnection,
    request: string,
    begin: (bodyBytes: number) => BatchBody,
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      const flow = ({ head, bodyBytes, rest }: HttpResponse): void => {
        if (head.status !== 200) {
          resolve();
          connection.close('the batch is refused');
          return;
        }
        const body = begin(bodyBytes);
        const took = (bytes: Buffer): boolean => {
          this.#silentAtMs.set(connection, performance.now() + SILENCE_MS);
          try {
            body.take(bytes);
          } catch (thrown) {
            connection.close(errorText(thrown), 'EUNFIT');
          }
          if (body.isComplete) resolve();
          return !connection.isClosed;
        };
        const room = (): Buffer | undefined => (body.isComplete ? undefined : this.#received);
        connection.flow({ room, took, broke: rejecting(reject) });
        took(rest);
      };
      this.#silentAtMs.set(connection, performance.now() + SILENCE_MS);
      connection.begin(request, { takesChunks: true, streams: () => true, reject, resolve: flow });
    });
  }

  /** The header lines of every request. */
  #fieldsFor({ host }: Peer): string {
    const token = this.#options.token();
    return `Host: ${host}\r\n${token === undefined ? '' : `Authorization: Bearer ${token}\r\n`}`;
  }

  #count(peer: Peer, bytes: number): void {
    peer.fetchedBytes += bytes;
    this.#options.counters.fetchedBytes += bytes;
  }

  #noted(peer: Peer, thrown: unknown): RingloadError {
    const error = transportError(peer.origin, thrown);
    if (peer.isReachable && 'systemCode' in error.details) {
      peer.isReachable = false;
      this.#options.logger.warn('a peer is unreachable: others are asked', errorFields(error));
      void this.#probe(peer);
    }
    return error;
  }

  async #probe(peer: Peer): Promise<void> {
    const { signal } = this.#options;
    const limits = { headersTimeoutMs: PROBE_MS, bodyTimeoutMs: PROBE_MS, signal };
    while (!peer.isReachable && this.#peers.get(peer.origin) === peer) {
      await delay(PROBE_MS, undefined, { signal }).catch(() => undefined);
      if (signal?.aborted === true) return;
      const probe = { method: 'GET', target: '/livez' } as const;
      peer.isReachable = await this.#exchanger.sendForJson(peer.origin, probe, limits).then(
        () => true,
        () => false,
      );
    }
  }

  #newPeer(origin: string): Peer {
    const { settings } = this.#options;
    const { protocol, hostname, port } = new URL(origin);
    const address = hostname.replace(/^\[|\]$/g, '');
    const isTls = protocol === 'https:';
    const tls = {
      serverName: isIP(address) === 0 ? address : '',
      authorityFiles: settings.caFile === undefined ? [] : [settings.caFile],
    };
    const own = Object.values(networkInterfaces()).flatMap((list = []) => list);
    return {
      origin,
      endpoint: { address, port: Number(port || (isTls ? 443 : 80)), ...(isTls && { tls }) },
      host: addressOf(origin),
      isLocal: ['localhost', hostName(), ...own.map((each) => each.address)].includes(address),
      isSuspect: false,
      isReachable: true,
      fetchedBytes: 0,
    };
  }
}

interface WantedRange extends WantedBytes {
  readonly silenceMs: number;
}

function rejecting(reject: (error: Error) => void): BodyTaker['broke'] {
  return (reason, code) => {
    reject(Object.assign(new Error(reason), { code }));
  };
}

function isUsable(peer: Peer): boolean {
  return peer.isReachable && !peer.isSuspect;
}

function isLocal(peer: Peer): boolean {
  return peer.isLocal;
}

function refusalOf(origin: string, node: PlacedFile, { head, rest }: HttpResponse): RingloadError {
  if (![206, 404, 412, 416].includes(head.status)) {
    return problemOf({ origin, ...head }, rest.toString());
  }
  const message = `${node.path} was replaced or deleted: version ${node.version} cannot be read`;
  return new RingloadError('ufs_changed', message);
}
