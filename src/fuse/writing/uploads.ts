/**
 * Stores, copies and deletes objects through the peers (`/v1/writes`), large ones in parts.
 *
 * A request goes to a peer on this host if there is one, and to the next peer if that one fails. A
 * request that changes the object is not sent again after a timeout: the silent peer could still carry
 * it out, after a later write that the program takes for stored.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { errorFields, RingloadError, toRingloadError } from '../../base/errors.ts';
import { ExtraSum } from '../../base/io/running-sum.ts';
import type { Logger } from '../../base/logger.ts';
import type { RingloadClient } from '../../cli/client/client.ts';
import { Exchanger, type PeerRequest } from '../../cli/client/exchange.ts';
import { entityTagOf } from '../../http/conditions.ts';
import type { WriteOutcome } from '../../http/services.ts';
import type { Node } from '../node-table.ts';
import type { Peers } from '../../cli/client/peers.ts';
import { retried } from '../../cli/client/retried.ts';
import type { Counters, MountSettings } from '../settings.ts';
import type { SpoolFile } from './spool.ts';

export interface UploadsOptions {
  readonly settings: MountSettings;
  readonly token: () => string | undefined;
  readonly ca: string | undefined;
  readonly peers: Pick<Peers, 'status'>;
  readonly client: Pick<RingloadClient, 'submit' | 'stat'>;
  readonly counters: Counters;
  readonly logger: Logger;
}

export type Source = Pick<SpoolFile, 'sizeBytes' | 'read' | 'confirm'>;

/** What the store must have at a path for an upload to take its place. */
export type Expected = 'anything' | 'nothing' | { readonly etag: string };

type Query = Readonly<Record<string, string>>;

interface Step extends Omit<PeerRequest, 'target'> {
  readonly route: '' | '/copy' | '/begin' | '/complete';
  readonly query: Query;
  /** How many bytes the peer has to move for it. */
  readonly workBytes?: number;
  /** It leaves the object as it is. */
  readonly isHarmless?: boolean;
}

interface Target {
  readonly path: string;
  readonly sizeBytes: number;
  readonly expected: Expected;
}

const MIB = 1024 * 1024;
const [PUT_PART_BYTES, COPY_PART_BYTES] = [16 * MIB, 64 * MIB];
const PART_MAX_COUNT = 10_000;
/** Requests under way, for all files together. Each may hold a part in memory. */
const RUNNING_MAX_COUNT = 8;
/** A request has `--timeout`, and the time that its bytes need at this rate. */
const SLOWEST_BYTES_PER_MS = MIB / 1000;
const PEER_MAX_COUNT = 3;
/** Files are mostly written in groups, and many are renamed at once. */
const LOAD_AFTER_MS = 1000;
const LOAD_MAX_COUNT = 500;

export class Uploads {
  readonly #options: UploadsOptions;
  readonly #exchanger: Exchanger;
  readonly #waiting: (() => void)[] = [];
  /** When each peer has last failed. */
  readonly #failedAtMs = new Map<string, number>();
  /** Stored paths that `--keep-written` has yet to load. */
  readonly #unloaded = new Set<string>();
  #loading: Promise<void> | undefined;
  #runningCount = 0;

  constructor(options: UploadsOptions) {
    this.#options = options;
    this.#exchanger = new Exchanger(options);
  }

  /**
   * Resolves when the store has all of the file, which must not change meanwhile.
   * @returns what the next upload has to expect. @throws ufs_changed if the store has something else
   */
  async put(path: string, file: Source, expected: Expected): Promise<Expected> {
    const { sizeBytes } = file;
    const stepOf = async (offset: number, length: number, query: Query): Promise<Step> => {
      const bytes = await file.read(offset, length);
      await file.confirm();
      const sum = new ExtraSum('crc32c');
      sum.update(bytes);
      const crc32c = Buffer.from(sum.result(), 'hex').toString('base64');
      return { method: 'PUT', route: '', query: { ...query, crc32c }, bytes, workBytes: length };
    };
    const { etag } = await this.#store({ path, sizeBytes, expected }, PUT_PART_BYTES, stepOf);
    this.#options.counters.storedFiles++;
    this.#options.counters.storedBytes += sizeBytes;
    return etag === undefined ? 'anything' : { etag };
  }

  /** @throws ufs_changed if the store has another version of the source */
  async copy(source: Node, path: string): Promise<void> {
    const from = { source: source.path, match: entityTagOf(source) };
    const target = { path, sizeBytes: source.sizeBytes, expected: 'anything' } as const;
    await this.#store(target, COPY_PART_BYTES, (offset, length, query) => {
      const range = 'part' in query && { range: `bytes=${offset}-${offset + length - 1}` };
      const all = { ...query, ...from, ...range };
      return Promise.resolve({ method: 'POST', route: '/copy', query: all, workBytes: length });
    });
  }

  async makeDirectory(path: string): Promise<void> {
    const query = { path: `${path}/` };
    await this.#run(() => ({ method: 'PUT', route: '', query, bytes: Buffer.alloc(0) }));
  }

  async delete(path: string): Promise<void> {
    await this.#run(() => ({ method: 'DELETE', route: '', query: { path } }));
    this.#unloaded.delete(path);
  }

  /** Resolves when the loads of `--keep-written` are submitted. */
  async settle(): Promise<void> {
    await this.#loading;
  }

  async #store(
    target: Target,
    leastBytes: number,
    stepOf: (offset: number, length: number, query: Query) => Promise<Step>,
  ): Promise<WriteOutcome> {
    const { path, sizeBytes } = target;
    const partBytes = Math.max(leastBytes, Math.ceil(sizeBytes / PART_MAX_COUNT / MIB) * MIB);
    const outcome = await (sizeBytes <= partBytes
      ? this.#commit(target, () => stepOf(0, sizeBytes, { path }))
      : this.#inParts(target, Math.ceil(sizeBytes / partBytes), (index, query) =>
          stepOf(index * partBytes, Math.min(partBytes, sizeBytes - index * partBytes), query),
        ));
    if (this.#options.settings.write?.keepsWritten === true) {
      this.#unloaded.add(path);
      this.#loading ??= this.#load();
    }
    return outcome;
  }

  /** Runs the step that changes the object. */
  async #commit({ path, expected }: Target, prepare: () => Step | Promise<Step>) {
    if (expected === 'anything') return this.#run(prepare);
    const etag = expected === 'nothing' ? undefined : expected.etag;
    const headers = etag === undefined ? { 'if-none-match': '*' } : { 'if-match': etag };
    try {
      return await this.#run(async () => ({ ...(await prepare()), headers }));
    } catch (cause) {
      const { code } = toRingloadError(cause);
      // A store that takes no condition for this write is asked just before it.
      if (code === 'method_not_allowed') {
        if ((await this.#etagOf(path)) === etag) return this.#run(prepare);
      } else if (code !== 'ufs_changed' && code !== 'ufs_not_found') throw cause;
      const message = `${path} was stored or deleted by another host while it was open`;
      throw new RingloadError('ufs_changed', message, { cause });
    }
  }

  #etagOf(path: string): Promise<string | undefined> {
    return this.#options.client.stat(path).then(entityTagOf, (thrown: unknown) => {
      if (toRingloadError(thrown).code === 'ufs_not_found') return undefined;
      throw thrown;
    });
  }

  async #inParts(
    target: Target,
    count: number,
    stepOf: (index: number, query: Query) => Promise<Step>,
  ): Promise<WriteOutcome> {
    const { path, sizeBytes } = target;
    const begin = { method: 'POST', route: '/begin', query: { path }, isHarmless: true } as const;
    const { upload } = await this.#run(() => begin);
    if (upload === undefined) throw new RingloadError('peer_refused', 'the upload has no id');
    const query = { path, upload };
    const etags: string[] = [];
    let next = 0;
    const sendParts = async (): Promise<void> => {
      while (next < count) {
        const index = next++;
        const ofPart = { ...query, part: String(index + 1) };
        try {
          const part = async () => ({ ...(await stepOf(index, ofPart)), isHarmless: true });
          etags[index] = (await this.#run(part)).etag ?? '';
        } catch (thrown) {
          next = count;
          throw thrown;
        }
      }
    };
    try {
      const senders = Array.from({ length: RUNNING_MAX_COUNT }, sendParts);
      // No part may be under way when the upload is aborted, or the file changes.
      await Promise.allSettled(senders);
      await Promise.all(senders);
      const body = { etags };
      const workBytes = sizeBytes / 16;
      const complete = { method: 'POST', route: '/complete', query, body, workBytes } as const;
      return await this.#commit(target, () => complete);
    } catch (thrown) {
      const abort = { method: 'DELETE', route: '', query, isHarmless: true } as const;
      this.#run(() => abort).catch((cause: unknown) => {
        const fields = { ...query, ...errorFields(cause) };
        this.#options.logger.warn('the parts of a failed upload stay in the store', fields);
      });
      throw thrown;
    }
  }

  /** Prepares a request when it has its turn, and sends it. */
  async #run(prepare: () => Step | Promise<Step>): Promise<WriteOutcome> {
    if (this.#runningCount < RUNNING_MAX_COUNT) this.#runningCount++;
    else await new Promise<void>((go) => this.#waiting.push(go));
    try {
      const step = await prepare();
      const { settings, logger } = this.#options;
      return await retried(performance.now() + settings.timeoutMs, logger, () => this.#send(step));
    } finally {
      const waiting = this.#waiting.shift();
      if (waiting) waiting();
      else this.#runningCount--;
    }
  }

  async #send({ route, query, workBytes = 0, isHarmless, ...rest }: Step): Promise<WriteOutcome> {
    const pairs = Object.entries(query).map(
      ([key, value]) => `${key}=${encodeURIComponent(value)}`,
    );
    const request = { ...rest, target: `/v1/writes${route}?${pairs.join('&')}` };
    const waitMs = Math.ceil(this.#options.settings.timeoutMs + workBytes / SLOWEST_BYTES_PER_MS);
    const limits = { headersTimeoutMs: waitMs, bodyTimeoutMs: waitMs, signal: undefined };
    let failure: RingloadError | undefined;
    for (const origin of this.#origins()) {
      try {
        return (await this.#exchanger.sendForJson(origin, request, limits)) as WriteOutcome;
      } catch (thrown) {
        const error = toRingloadError(thrown);
        // A peer that lacks the route is of an older version.
        const isOfPeer = 'systemCode' in error.details || error.code === 'not_found';
        if (!isOfPeer && error.code !== 'overloaded') throw error;
        this.#failedAtMs.set(origin, performance.now());
        failure ??= error;
        if (error.code === 'deadline_exceeded' && isHarmless !== true) {
          throw new RingloadError('cancelled', `${error.message}: it may still write the file`);
        }
      }
    }
    throw failure ?? new RingloadError('peer_unreachable', 'no peer is known');
  }

  /** The best first. Among equals the order is that of {@link Peers.status}: the named ones first. */
  #origins(): string[] {
    const { peers, settings } = this.#options;
    const { protocol } = new URL(settings.peers[0] ?? '');
    return peers
      .status()
      .map(({ address, isLocal, isReachable }) => {
        const origin = `${protocol}//${address}`;
        const failedAtMs = this.#failedAtMs.get(origin) ?? 0;
        return { origin, failedAtMs, rank: 2 * Number(!isReachable) + Number(!isLocal) };
      })
      .sort((a, b) => a.failedAtMs - b.failedAtMs || a.rank - b.rank)
      .slice(0, PEER_MAX_COUNT)
      .map(({ origin }) => origin);
  }

  async #load(): Promise<void> {
    const { client, logger } = this.#options;
    await delay(LOAD_AFTER_MS);
    while (this.#unloaded.size > 0) {
      const paths = [...this.#unloaded].slice(0, LOAD_MAX_COUNT);
      for (const path of paths) this.#unloaded.delete(path);
      await client.submit({ paths }).catch((thrown: unknown) => {
        const fields = { path: paths[0], count: paths.length, ...errorFields(thrown) };
        logger.warn('written files are stored, but not loaded', fields);
      });
    }
    this.#loading = undefined;
  }
}
