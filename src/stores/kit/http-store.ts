/**
 * The base of a store over HTTP. A store gives it a {@link StoreProtocol} and adds `list` and `stat`.
 * It gets lanes, kept connections, proxies, TLS, redirects, timeouts, retries, resumed ranges, the
 * comparison of checksums, and the waits that the store announces.
 */
import type { LateChecksum } from '../../base/checksums/s3-checksums.ts';
import type { Clock } from '../../base/clock.ts';
import { errorFields, RingloadError, toRingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import { Scope, throwIfCancelled } from '../cancel.ts';
import { checkChange } from '../change-checks.ts';
import { UFS_DEFAULT_LIMITS, type MountConfig, type UfsLimits } from '../mounts.ts';
import type { ObjectChecksum } from '../object-sums.ts';
import {
  checkRange,
  type DirectReads,
  type RangeMover,
  type RangeRequest,
} from '../range-reads.ts';
import type { ListPage, ListRequest, UfsObject, UnderStore, WholeObject } from '../under-store.ts';
import { openScope, type UnderStoreDependencies } from '../dependencies.ts';
import { isCured, type Failure } from '../retry.ts';
import { inDoubt, isRefusal, isUnable, leftUntouched } from '../write-outcome.ts';
import { badResponse, MalformedDocument } from './failures.ts';
import { LaneReads } from './requests/lane-reads.ts';
import { readLatest } from './requests/latest-reads.ts';
import { checkEncoding, encodingIn } from './protocol.ts';
import { isWhole, type Headers, type StoreProtocol, type StoreRequest } from './protocol.ts';
import { Spools } from './requests/spools.ts';
import { StoreCalls, verifierFor } from './requests/store-calls.ts';
import { bodyOf, isRedirectHead, StoreClient } from './requests/store-client.ts';
import type { SendOptions, StoreResponse } from './requests/store-client.ts';
import { isPageText, WEB_PAGE } from './web-pages.ts';
import { canSendAgain, KeptBodies, sendAgain } from './writing/kept-bodies.ts';
import { COPY_LIKENESS, naming, oldVersionRefusal } from './old-versions.ts';
import { mayPass, type FindVersionId } from './version-ids.ts';
import { lacksOldVersions } from '../range-reads.ts';
import { kindOf } from '../table.ts';
import { dateMsIn } from './store-time.ts';

/** A page of 5,000 long names fits. */
const DOCUMENT_MAX_BYTES = 64 * 1024 * 1024;

/** Ends the attempts for a range, which then goes to a spool. */
const UNRANGED = new RingloadError('ufs_bad_response', 'the server ignores Range', {
  details: { final: true },
});

/** A response with its whole body. */
export interface StoreDocument extends Omit<StoreResponse, 'body'> {
  readonly text: string;
}

export interface DocumentRequest extends StoreRequest, SendOptions {
  /** Of the response. Default: 64 MiB. */
  readonly maxBytes?: number;
  /** Called when the head of a success has arrived, which may be long before its body. */
  readonly onHead?: (headers: Headers) => void;
}

export interface Upload extends DocumentRequest {
  /** True if a second attempt does no harm. */
  readonly isRepeatable?: boolean;
  /** For S3, whose protocol can send a checksum behind a stream. */
  readonly lateChecksum?: LateChecksum | undefined;
  /** Unless the body is a stream. Default: `readTimeoutMs`. */
  readonly timeoutMs?: number;
  /**
   * Awaited in each attempt at the last moment before the store can carry it out: before the request, or
   * before the last piece of a stream. What it throws ends the call.
   */
  readonly beforeChange?: (() => Promise<void>) | undefined;
}

export abstract class HttpStore implements UnderStore {
  readonly mount: MountConfig;
  readonly clock: Clock;
  readonly client: StoreClient;
  readonly calls: StoreCalls;
  readonly limits: UfsLimits;
  readonly spools: Spools;
  readonly keptBodies = new KeptBodies();
  /** Absent if the store has no ids of versions. */
  protected findVersionId?: FindVersionId;
  /** The names of the rights to list versions and to read one, if these are rights of their own. */
  protected versionRights?: { readonly list: string; readonly read: string };
  readonly #closing = new AbortController();
  readonly #logger: Logger;
  readonly #lanes: LaneReads;
  readonly #isCompared: boolean;
  readonly #dateListeners = new Set<(dateMs: number) => void>();

  constructor(mount: MountConfig, dependencies: UnderStoreDependencies, protocol: StoreProtocol) {
    const { clock } = dependencies;
    const limits = { ...UFS_DEFAULT_LIMITS, ...mount.limits };
    this.limits = limits;
    this.mount = mount;
    this.clock = clock;
    this.#logger = dependencies.logger;
    this.#isCompared = mount.responseChecksums !== 'ignore';
    this.client = new StoreClient(protocol, limits, dependencies, this.#isCompared);
    this.calls = new StoreCalls(this.client, { clock, limits, closing: this.closing });
    this.#lanes = new LaneReads(this.client, clock, this.#isCompared);
    // A whole file may take any time, as long as it keeps the least throughput.
    const patient = { ...limits, readTimeoutMs: Infinity };
    const calls = new StoreCalls(this.client, { clock, limits: patient, closing: this.closing });
    this.spools = new Spools(
      (whole, signal) => this.#stream(calls, whole, signal),
      clock,
      dependencies.thread?.isFurther,
    );
  }

  /** Aborted when the store is closed. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  lackOfCredentials(): RingloadError | undefined {
    return this.client.signers.lack();
  }

  abstract list(request: ListRequest, signal: AbortSignal): Promise<ListPage>;
  abstract stat(path: string, signal: AbortSignal): Promise<UfsObject>;

  async timeMs(root: string, signal: AbortSignal): Promise<number | undefined> {
    let newestMs: number | undefined;
    const listener = (dateMs: number): void => void (newestMs = Math.max(newestMs ?? 0, dateMs));
    this.#dateListeners.add(listener);
    try {
      await this.list({ root, limit: 1, expects: 'any' }, signal);
    } finally {
      this.#dateListeners.delete(listener);
    }
    return newestMs;
  }

  readLatest(
    path: string,
    maxBytes: number,
    signal: AbortSignal,
  ): Promise<WholeObject | undefined> {
    const read = { path, maxBytes, isCompared: this.#isCompared };
    return this.calls.document(`read ${path}`, signal, (scope) =>
      readLatest(this.client, read, scope),
    );
  }

  checksum(
    _object: Pick<UfsObject, 'path' | 'version'>,
    _signal: AbortSignal,
  ): Promise<ObjectChecksum | undefined> {
    return Promise.resolve(undefined);
  }

  /**
   * One request whose response fits into memory, with a timeout and retries.
   * @param action names the call in messages, for example `stat az://account/container/key`
   * @param read what it throws counts as a failed attempt; a SyntaxError is ufs_bad_response
   */
  document<T = StoreDocument>(
    action: string,
    request: DocumentRequest,
    signal: AbortSignal,
    read?: (document: StoreDocument) => T,
  ): Promise<T> {
    return this.calls.document(action, signal, (scope) => this.attempt(request, scope, read));
  }

  /**
   * As {@link document} for a question that the caller can do without. It is not retried, and a wait that its
   * refusal announces holds back no other request.
   */
  optionalDocument<T = StoreDocument>(
    action: string,
    request: DocumentRequest,
    signal: AbortSignal,
    read?: (document: StoreDocument) => T,
  ): Promise<T> {
    const ask = (scope: Scope) => this.attempt({ ...request, hasOwnQuota: true }, scope, read);
    return this.calls.document(action, signal, ask, true);
  }

  /**
   * As {@link document} for a request that changes the store. Its timeouts cover the time in which the
   * store accepts each piece and responds, and not the time in which the client sends the pieces. It is
   * sent again after a refusal that is cured or passes. If it `isRepeatable` and has no stream, it is
   * sent again after any failure. No attempt leaves that fails the check of its signal.
   */
  async upload<T = StoreDocument>(
    action: string,
    request: Upload,
    signal: AbortSignal,
    read?: (document: StoreDocument) => T,
  ): Promise<T> {
    const { body, headers } = request;
    if (!body) return this.#upload(action, request, signal, read);
    return this.keptBodies.during(body, Number(headers?.['content-length']), (kept) =>
      this.#upload(action, { ...request, body: kept }, signal, read),
    );
  }

  /** The form in which the store takes an upload at the moment. */
  protected shaped(request: Upload): Upload {
    return request;
  }

  async #upload<T>(
    action: string,
    request: Upload,
    signal: AbortSignal,
    read?: (document: StoreDocument) => T,
  ): Promise<T> {
    const { body, beforeChange, timeoutMs = this.limits.readTimeoutMs } = request;
    const stream = body instanceof Uint8Array ? undefined : body;
    const isRepeatable = request.isRepeatable === true && !stream;
    const sizeBytes = Number(request.headers?.['content-length']);
    const retries = this.client.retriesFor(0);
    let withheld: RingloadError | undefined;
    const beforeBody = (): Promise<void> =>
      checkChange(signal).catch((thrown: unknown) => {
        throw (withheld = toRingloadError(thrown));
      });
    const beforeLast = async (): Promise<void> => {
      await beforeChange?.();
      await beforeBody();
    };
    for (let hasArrived = false; ;) {
      if (!stream) {
        await beforeChange?.().catch((thrown: unknown) => {
          throw hasArrived ? inDoubt(thrown) : thrown;
        });
      }
      const end = new AbortController();
      const outer = openScope(action, signal, this.closing);
      const scope = new Scope(action, [outer.signal, end.signal]);
      try {
        const lift = scope.limit(this.clock, timeoutMs);
        const held = stream ? { body: lastAfter(beforeLast, stream, sizeBytes) } : { beforeBody };
        const sent = this.shaped({ ...request, ...held });
        const pieces = sent.body instanceof Uint8Array ? undefined : sent.body;
        const watched = pieces ? { ...sent, body: this.#watched(pieces, scope, lift) } : sent;
        const result = await this.attempt(watched, scope, read);
        this.client.succeeded();
        return result;
      } catch (thrown) {
        // A store may refuse a body before it has all of it.
        end.abort();
        if (withheld) throw withheld;
        const failure = await this.client.failureOf(thrown, action);
        const { error } = failure;
        const mayRepeat = isCured(failure) || isSlowDown(failure) || isRepeatable;
        if (!mayRepeat || isUnable(error)) throw hasArrived ? inDoubt(error) : error;
        if (!canSendAgain(body)) throw isCured(failure) ? sendAgain(error) : error;
        await retries.waitOrThrow(failure, outer.signal);
        hasArrived ||= !leftUntouched(error);
      } finally {
        scope.release();
        outer.release();
      }
    }
  }

  async *#watched(
    body: AsyncIterable<Uint8Array>,
    scope: Scope,
    begun: () => void,
  ): AsyncGenerator<Uint8Array> {
    const { clock } = this;
    begun();
    for await (const piece of body) {
      throwIfCancelled(scope.signal);
      const lift = scope.limit(clock, this.limits.requestTimeoutMs);
      yield piece;
      lift();
    }
    throwIfCancelled(scope.signal);
    scope.limit(clock, this.limits.listTimeoutMs);
  }

  async *readRange(range: RangeRequest, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    checkRange(range);
    let doneBytes = 0;
    const rest = () => ({ offset: range.offset + doneBytes, length: range.length - doneBytes });
    if (!this.spools.has(range)) {
      try {
        for await (const chunk of this.#stream(this.calls, range, signal)) {
          doneBytes += chunk.length;
          yield chunk;
        }
        return;
      } catch (thrown) {
        if (thrown !== UNRANGED) {
          yield* this.readRange(
            { ...(await this.#byId(thrown, range, signal)), ...rest() },
            signal,
          );
          return;
        }
      }
    }
    yield* this.spools.read({ ...range, ...rest() }, signal);
  }

  /** Closing the store does not stop a move that has begun: the `mover` has to stop it. */
  async moveRange(range: RangeRequest, mover: RangeMover, signal: StopSignal): Promise<boolean> {
    checkRange(range);
    throwIfCancelled(this.closing);
    if (this.spools.has(range)) return false;
    return this.#lanes
      .move(range, mover, signal)
      .catch(async (thrown: unknown) =>
        this.moveRange(await this.#byId(thrown, range, signal), mover, signal),
      );
  }

  async directReads(path: string): Promise<DirectReads | undefined> {
    throwIfCancelled(this.closing);
    const reads = await this.#lanes.batch(path, this.closing);
    if (!reads) return undefined;
    return {
      ...reads,
      requestOf: (range) => {
        checkRange(range);
        return this.isDirect(range) ? reads.requestOf(range) : undefined;
      },
      resume: (range, listeners, mover, signal) =>
        reads
          .resume(range, listeners, mover, signal)
          .catch(async (thrown: unknown) =>
            this.moveRange(
              { ...listeners, ...(await this.#byId(thrown, range, signal)) },
              mover,
              signal,
            ),
          ),
    };
  }

  /** Whether the request for the range can be sent to a lane without a step before it. */
  protected isDirect(range: RangeRequest): boolean {
    return !this.spools.has(range);
  }

  close(): Promise<void> {
    this.#closing.abort(new RingloadError('cancelled', 'the under store is closed'));
    this.spools.close();
    this.client.close();
    return Promise.resolve();
  }

  /** What the refusal of a request for an object means, where the store's words hide that. */
  protected explained(thrown: unknown, _path: string, _signal: AbortSignal): Promise<unknown> {
    return Promise.resolve(thrown);
  }

  /** The range by the id of its version, after the store has refused it. @throws if that cannot help */
  async #byId(thrown: unknown, range: RangeRequest, signal: StopSignal): Promise<RangeRequest> {
    const { path, version } = range;
    if (range.versionId !== undefined) {
      // The credentials may allow only the listing, or the version may be archived or expired.
      if (mayPass(thrown) || toRingloadError(thrown).details['status'] === undefined) throw thrown;
      this.#logger.warn('cannot read a file by its version id', { path, ...errorFields(thrown) });
      throw oldVersionRefusal(range, toRingloadError(thrown), this.versionRights?.read);
    }
    const meant = await this.explained(thrown, path, this.closing);
    const code = meant instanceof RingloadError ? meant.code : undefined;
    if (code !== 'ufs_changed' && code !== 'ufs_not_found') throw meant;
    const refusal = await this.#rethrow(meant, range).catch(toRingloadError);
    const mayBeLoaded = range.mayBeReplaced === true && refusal.code === 'ufs_changed';
    const isRefused = lacksOldVersions(range, this.mount);
    const isImported = range.importer !== undefined && !isRefused;
    const { isLoaded } = range;
    const search = this.findVersionId?.({ path, version, mayBeLoaded, isLoaded, isImported });
    const found = search && (await new Scope(`read ${path}`, [signal]).last(search));
    if (found?.id !== undefined) return { ...range, versionId: found.id };
    const details = {
      ...refusal.details,
      ...(isRefused && kindOf(path)?.keepsReplaced && { needsAdmin: true }),
      ...(refusal.code === 'ufs_changed' && (await this.#likenessOf(range))),
    };
    const explained = new RingloadError(refusal.code, refusal.message, { details, cause: refusal });
    throw naming(explained, found?.isForbidden && this.versionRights?.list);
  }

  /** Tells an import that it may have met a copy of its file. */
  async #likenessOf({ path, sizeBytes, importer }: RangeRequest): Promise<{ likeness?: string }> {
    const present = importer && (await this.stat(path, this.closing).catch(() => undefined));
    return present?.sizeBytes === sizeBytes ? { likeness: COPY_LIKENESS } : {};
  }

  /** Tells a replaced object from a deleted one, where the store's refusal does not. */
  async #rethrow(thrown: unknown, { path, version }: RangeRequest): Promise<never> {
    const { readsByVersion, isDeletedAsChanged } = this.client.protocol;
    const code = thrown instanceof RingloadError ? thrown.code : undefined;
    const isUnclear =
      code === 'ufs_not_found' ? readsByVersion : code === 'ufs_changed' && isDeletedAsChanged;
    if (isUnclear !== true) throw thrown;
    if ((await this.stat(path, this.closing)).version === version) throw thrown;
    throw new RingloadError('ufs_changed', `${path} has another version than ${version} now`);
  }

  #stream(calls: StoreCalls, range: RangeRequest, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const { client } = this;
    let encoding = '';
    return calls.range(range, signal, async (from, scope) => {
      const request =
        client.protocol.request(range, from) ?? (await client.locate(range, from, scope.signal));
      const response = await client.send(request, scope, { quota: 'ranges' });
      const { body } = response;
      try {
        const { sum, attributes, isUnranged } = client.protocol.judge(response, range, from);
        if (isUnranged === true && !isWhole(range, range.offset)) throw UNRANGED;
        if (from === range.offset) encoding = encodingIn(response.headers);
        checkEncoding(encoding, response, range.path);
        if (attributes) range.onAttributes?.(attributes);
        const isCompared = sum !== undefined && this.#isCompared && isWhole(range, from);
        const verifier = isCompared ? verifierFor(sum, range.sizeBytes) : undefined;
        return { body, verifier, isUnranged };
      } catch (thrown) {
        body.destroy();
        throw thrown;
      }
    });
  }

  /** One attempt of {@link document}. */
  async attempt<T = StoreDocument>(
    request: DocumentRequest,
    scope: Scope,
    read = (document: StoreDocument): T => document as T,
  ): Promise<T> {
    const response = await this.client.send(request, scope, request);
    request.onHead?.(response.headers);
    for (const listener of this.#dateListeners) {
      const dateMs = dateMsIn(response.headers);
      if (dateMs !== undefined) listener(dateMs);
    }
    const text = (await bodyOf(response, request.maxBytes ?? DOCUMENT_MAX_BYTES, scope)).toString();
    if (this.client.protocol.hasLateErrors === true && text.trimEnd().endsWith('</Error>')) {
      const head = { status: 503, headers: response.headers };
      throw this.client.refusal({ ...response, head, body: text }, 'documents');
    }
    if (isPageText(text) && !isRedirectHead(response)) throw badResponse(scope.action, WEB_PAGE);
    try {
      return read({ ...response, text });
    } catch (thrown) {
      if (!(thrown instanceof SyntaxError)) throw thrown;
      const why = thrown instanceof MalformedDocument ? `: ${thrown.message}` : '';
      throw badResponse(scope.action, `the response is malformed${why}`);
    }
  }
}

/** A bare 503 may be that of a proxy, behind which the store has carried out the request. */
function isSlowDown({ again, error }: Failure): boolean {
  const { status, s3Code } = error.details;
  const isNamed = status === 429 || s3Code === 'SlowDown' || s3Code === 'ServerBusy';
  return again === 'later' && (isNamed || isRefusal(error));
}

/** The body, whose last piece follows the step. */
async function* lastAfter(
  step: () => Promise<void>,
  body: AsyncIterable<Uint8Array>,
  sizeBytes: number,
): AsyncGenerator<Uint8Array> {
  let leftBytes = sizeBytes;
  for await (const piece of body) {
    leftBytes -= piece.length;
    if (leftBytes <= 0 && piece.length > 0) await step();
    yield piece;
  }
}
