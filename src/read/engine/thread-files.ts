/**
 * The engine of reading. It runs in a serving thread, and plans the response to a request of any door.
 *
 * - This peer is a home of the file: its record and the places of its segments are in shared memory.
 * - One other peer is asked for what this peer lacks (`first-try.ts`).
 * - Either record also needs a recent word of its store (`served-file.ts`).
 * - Where none of that works, the main thread finds the record: it may ask every peer and the under store.
 * - Bytes that neither this cache nor the chosen owner gives at once come by `range-reader.ts`.
 *
 * A small file of a live store may be replaced faster than it can be looked up and then read. After one such loss,
 * the store is asked for the version and its bytes in one request.
 *
 * Rights are checked here for all doors.
 *
 * A route of the main thread finds the file for an id of Alluxio without a path, and for the hub. It
 * gives the request back to the thread, which keeps a resolved revision for further GETs. Routes also
 * refuse REST requests that are malformed or lack a token.
 */
import { LinkRights } from '../rights/link-rights.ts';
import type { WaitMeter } from '../../base/waits/wait-meter.ts';
import { mayUse, requireUse } from '../rights/principal.ts';
import { type RingloadError, toRingloadError, withoutInternals } from '../../base/errors.ts';
import { ReadTally } from '../../base/model/reports/read-tally.ts';
import type { KeyHash } from '../../cache/index/key-hash.ts';
import type { OpenReads } from '../../cache/index/open-reads.ts';
import type { DescribedFile } from '../../cache/file-catalog.ts';
import { segmentKeyOf, type HeldSegment, type SegmentKey } from '../../cache/segment-cache.ts';
import {
  heldRange,
  REMOTE_MAX_BYTES,
  type LocalPart,
  type CountedReads,
  type ReadPlan,
  type FileRead,
  type Planned,
  type StreamedPlan,
} from '../read-plan.ts';
import {
  ATTEMPT_MAX_COUNT,
  plannedHead,
  takesOtherVersion,
  wantedBy,
  type FileRequest,
  type FoundForThread,
  type FoundResponder,
  type MainThreadFiles,
  type StoreFacts,
} from './door.ts';
import { FirstTry, type FirstTryOptions } from './first-try.ts';
import type { RangeReader } from './range-reader.ts';
import type { MarkedFile } from './records/store-lookups.ts';
import {
  asUntested,
  FileBody,
  responseOf,
  withChecked,
  withinOf,
  type BodySources,
  type ServedFile,
  type Within,
} from './served-file.ts';
import { RESULTS } from './sources/source-ways.ts';
import { SMALL_FILE_MAX_BYTES } from '../../base/model/small-file.ts';
import { storePlanOf } from './store-plan.ts';
import { afterRenames } from '../../base/http/renaming.ts';

export interface ThreadFilesOptions extends FirstTryOptions {
  /** Finds the record with which every read of the file is served. */
  readonly findRecord: (path: string) => ServedFile<DescribedFile> | undefined;
  /** Finds a segment in this peer's cache. */
  readonly openSegment: (key: SegmentKey, hash?: KeyHash) => HeldSegment | undefined;
  /** After `openSegment` has failed: the read of the segment's checksums from the disk, if one is under way. */
  readonly pendingRecord: (key: SegmentKey) => Promise<unknown> | undefined;
  readonly main: MainThreadFiles;
  readonly waits: WaitMeter;
  readonly ranges: Pick<RangeReader, 'open' | 'lostByteIn'>;
  readonly reads: Pick<OpenReads, 'begin'>;
}

/** What the attempts at one request have in common. */
interface Attempts {
  count: number;
  /** The version that the main thread has found last. */
  found?: MarkedFile;
}

type DeferredPlan = () => Promise<StreamedPlan>;

export class ThreadFiles {
  /** Whoever sends bytes of a file in this thread without a plan counts them here. */
  readonly tally = new ReadTally();
  readonly #options: ThreadFilesOptions;
  readonly #sources: Record<'all' | 'local' | 'none', BodySources>;
  readonly #others: FirstTry;
  #entries: number[] = [];
  #entryBytes = 0;

  constructor(options: ThreadFilesOptions) {
    this.#options = options;
    this.#others = new FirstTry(options, this.tally, (file, request) =>
      this.#fromRecord(file, request),
    );
    const { reads, ranges } = options;
    const local: BodySources['partAt'] = (file, within, reader) =>
      this.#localPart(file, within, reader);
    const any: BodySources['partAt'] = (file, within, reader) =>
      local(file, within, reader) ??
      (this.#pendingRecord(file, within)
        ? undefined
        : this.#others.partOf(file.record, within, reader));
    const opener =
      (skipsCaches: boolean): BodySources['open'] =>
      (wanted) =>
        ranges.open({ ...wanted, skipsCaches });
    const open = opener(false);
    this.#sources = {
      all: { partAt: any, reads, open },
      local: { partAt: local, reads, open },
      none: { partAt: () => undefined, reads, open: opener(true) },
    };
  }

  read(request: FileRequest): Planned & FileRead {
    const attempts: Attempts = { count: 0 };
    const deferred: DeferredPlan[] = [];
    const { path, range, isHead } = request;
    const wait = this.#options.waits.begin('read', path);
    if (!isHead && (!range || (range.kind === 'from' && range.first === 0))) wait.amount = 1;
    return {
      wait,
      plan: this.plan(request, deferred),
      replan: (failure) => {
        const later = deferred.pop();
        if (later) return later();
        const isLast =
          !failure || !takesOtherVersion(failure) || attempts.count === ATTEMPT_MAX_COUNT;
        return (
          request.found &&
          this.#withMainThread(request, request.found, attempts, isLast ? failure : undefined)
        );
      },
      onDone: () => request.onDone?.(),
    };
  }

  /**
   * Without the main thread. Undefined: this thread does not know enough.
   * @param deferred gets the plan if that has to wait for the disk
   */
  plan(request: FileRequest, deferred?: DeferredPlan[]): ReadPlan | undefined {
    const { path, principal } = request;
    if (request.needsMainThread === true || !mayUse(principal, path)) return undefined;
    const found = this.#options.findRecord(path);
    try {
      return found ? this.#fromRecord(found, request, deferred) : this.#others.fromHome(request);
    } catch {
      return undefined;
    }
  }

  /** A principal has got so many bytes of a segment in this cache. */
  countHit(reader: string, path: string, entry: number, byteCount: number): void {
    this.#entries.push(entry);
    this.#entryBytes += byteCount;
    this.tally.count(reader, path, 'hit', byteCount);
  }

  /** The reads since the last call. */
  takeReads(): CountedReads {
    const entries = Uint32Array.from(this.#entries);
    const entryBytes = this.#entryBytes;
    this.#entries = [];
    this.#entryBytes = 0;
    return { entries, entryBytes, ...this.#others.takeReads(), tallied: this.tally.take() };
  }

  /** Never rejects. @param failure what the client is to get in place of the file */
  async #withMainThread(
    request: FileRequest,
    door: FoundResponder,
    attempts: Attempts,
    failure: RingloadError | undefined,
  ): Promise<StreamedPlan> {
    const { main, ranges, waits, states } = this.#options;
    const { path } = request;
    if (failure) waits.fail(path, withoutInternals(failure));
    if (failure) return plannedHead(door.refuse(withoutInternals(failure)));
    const given = attempts.count++ === 0 ? request.given : undefined;
    const find = () => findFor(request, main, attempts.found);
    try {
      const { found, skipsCaches, atStore, bytes }: FoundForThread = given
        ? { found: given, skipsCaches: await main.skipsCaches(given) }
        : await (request.awaitsRenames === true ? afterRenames(find) : find());
      attempts.found = found;
      const store: StoreFacts = atStore
        ? {
            partAtStore: (...part) => main.partAtStore(...part),
            attributesAtStore: () => Promise.resolve(atStore.attributes),
          }
        : main;
      const isUntested = !request.opened && states.confirmedMs(found) === 0;
      const made = await door.respondFound(
        request.lookupBy ? withChecked(found, states) : found,
        store,
      );
      const response = isUntested ? asUntested(made) : made;
      const { range } = response;
      if (!range || range.length === 0) return plannedHead(response);
      if (bytes) {
        this.tally.count(request.principal.name, path, RESULTS.ufs, range.length);
        const part = bytes.subarray(range.offset, range.offset + range.length);
        return plannedHead({ ...response, bytes: part });
      }
      const sources = this.#sources[skipsCaches ? 'none' : 'local'];
      const body = new FileBody({ record: found }, range, request, sources);
      if (ranges.lostByteIn(found, range) === undefined) body.first = body.next(0);
      return { ...plannedHead(response), body };
    } catch (thrown) {
      // HEAD is how programs ask whether a file exists.
      if (!request.isHead || toRingloadError(thrown).code !== 'ufs_not_found')
        waits.fail(path, thrown);
      return plannedHead(door.refuse(thrown));
    }
  }

  #fromRecord(
    file: ServedFile<DescribedFile>,
    request: FileRequest,
    deferred?: DeferredPlan[],
  ): ReadPlan | undefined {
    const { record } = file;
    const { main, states } = this.#options;
    if (record.lacksAttributes === true && request.needsAttributes === true)
      return storePlanOf({ record, request, main, states }, this.#sources.all);
    const response = responseOf(file, request, states);
    const head = plannedHead(response);
    const { range } = response;
    if (!range || range.length === 0) return head;
    if (this.#options.ranges.lostByteIn(record, range) !== undefined)
      return { ...head, body: new FileBody(file, range, request, this.#sources.all) };
    const within = withinOf(record, range.offset, range.length);
    const { from, length } = within;
    const reader = request.principal.name;
    const here = this.#localPart(file, within, reader);
    const pending = !here && deferred && this.#pendingRecord(file, within);
    if (pending) {
      deferred.push(async () => {
        const body = new FileBody(file, range, request, this.#sources.all);
        await pending;
        body.first = this.#localPart(file, within, reader);
        return { ...head, body };
      });
      return undefined;
    }
    const isShort = length <= REMOTE_MAX_BYTES && from + length <= record.segmentSizeBytes;
    const remote =
      !here && isShort ? this.#others.fromOwner(record, within, head, reader) : undefined;
    if (remote) return remote;
    const body = new FileBody(file, range, request, this.#sources.all);
    body.first = here ?? (isShort ? undefined : this.#others.partOf(record, within, reader));
    return { status: head.status, headers: head.headers, fixed: head.fixed, body };
  }

  #pendingRecord({ record }: ServedFile, { index }: Within): Promise<unknown> | undefined {
    return this.#options.pendingRecord(segmentKeyOf(record, index));
  }

  /** The part of the range that is in its first segment; undefined: it is not in this cache. */
  #localPart(file: ServedFile, within: Within, reader: string): LocalPart | undefined {
    const { record } = file;
    const { index, from } = within;
    const length = Math.min(within.length, record.segmentSizeBytes - from);
    const hash = index === 0 ? file.firstHash : undefined;
    const held = this.#options.openSegment(segmentKeyOf(record, index), hash);
    const range = held && heldRange(held, from, length);
    if (!range) return undefined;
    return {
      range,
      close: held.close,
      onSent: () => this.countHit(reader, record.path, held.id, length),
    };
  }
}

/** @param lost the version that an earlier attempt could not read @throws forbidden, and as `find` does */
async function findFor(
  request: FileRequest,
  main: MainThreadFiles,
  lost: MarkedFile | undefined,
): ReturnType<MainThreadFiles['find']> {
  const { principal, path, opened, needsAttributes } = request;
  requireUse(principal, path);
  const links = new LinkRights(principal, main.resolveLinks);
  // Nobody knows where symbolic links led a version that was replaced.
  const find = () =>
    main.find(path, links.concern(path) ? undefined : opened, wantedBy(request), needsAttributes);
  const wantsLatest = lost?.isLive && lost.sizeBytes <= SMALL_FILE_MAX_BYTES && !opened;
  const finding = wantsLatest ? main.readLatest(path).then((whole) => whole ?? find()) : find();
  await links.found(path, async () => (await finding).found);
  return finding;
}
