/** Stores, copies and deletes objects through the peers, large ones in parts. */
import { crc32InBase64 } from '../../../base/checksums/crc-combine.ts';
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import {
  type ErrorCode,
  errorFields,
  RingloadError,
  toRingloadError,
} from '../../../base/errors.ts';
import { ANY_ETAG_HEADER, INHERIT_HEADER, LIKE_HEADER } from '../../../base/http/write-headers.ts';
import type { RingloadClient } from '../../../client/client.ts';
import { entityTagOf, versionOfTag } from '../../../contract/conditions.ts';
import type { WriteOutcome } from '../../../contract/values.ts';
import { AppendNotes } from '../../appends/append-notes.ts';
import type { Node } from '../../nodes/node-table.ts';
import type { StoreClock } from '../../nodes/store-clock.ts';
import type { Counters } from '../../settings.ts';
import { OutputPauses } from './output-pauses.ts';
import { PART_MAX_COUNT, PartUpload, type SendPart } from './part-upload.ts';
import { patiently } from '../patience.ts';
import { PART_BYTES } from '../spool/spool-tasks.ts';
import type { SpoolFile } from '../spool/spool.ts';
import {
  type Query,
  type Step,
  WriteRequests,
  type WriteRequestsOptions,
} from './write-requests.ts';
import { WrittenLoads } from './written-loads.ts';

export interface UploadsOptions extends WriteRequestsOptions {
  readonly client: Pick<RingloadClient, 'children' | 'submit' | 'stat' | 'tellAppend'>;
  readonly clock: StoreClock;
  readonly counters: Counters;
}

export interface Source extends Pick<SpoolFile, 'sizeBytes' | 'bodyOf'> {
  /** It keeps the metadata and the properties of the object that it replaces. */
  readonly inherits?: boolean | undefined;
}

/** What the store must have at a path for an upload to take its place. */
export type Expected = 'anything' | 'nothing' | { readonly etag: string };

type StepOf = (offset: number, length: number, query: Query) => Promise<Step>;

interface Target extends Pick<Source, 'inherits'> {
  /** The file that it is a copy of. */
  readonly like?: string;
  /** Also if one part is enough. */
  readonly isInParts?: boolean;
  readonly path: string;
  readonly sizeBytes: number;
  readonly expected: Expected;
}

const MIB = 1024 * 1024;
const COPY_PART_BYTES = 64 * MIB;
/** What stores say of an upload whose parts they have dropped. */
const LOST_PARTS: readonly ErrorCode[] = ['ufs_not_found', 'invalid_argument'];
/** What is said of a condition that does not hold, or that the store does not take. */
const UNMET_OR_UNKNOWN: readonly ErrorCode[] = ['ufs_changed', 'method_not_allowed'];
/** So long a version counts as just written. */
const WRITTEN_MS = 10 * 60_000;
const WRITTEN_MAX_COUNT = 16_384;

export class Uploads {
  readonly loads: WrittenLoads;
  readonly appends: AppendNotes;
  readonly pauses: OutputPauses;
  readonly #options: UploadsOptions;
  /** Small writes do not wait behind the parts of large files. */
  readonly #requests: WriteRequests;
  readonly #partRequests: WriteRequests;
  /** Begun ahead, and neither taken by {@link put} nor dropped. */
  readonly #ahead = new Set<PartUpload>();
  /** Uploads in parts that are being finished or aborted. */
  readonly #ending = new Set<Promise<unknown>>();
  /** By path: what {@link put} has stored last. */
  readonly #written = new BoundedMap<
    string,
    { etag?: string | undefined; sizeBytes: number; atMs: number }
  >(WRITTEN_MAX_COUNT);
  #isStopped = false;

  constructor(options: UploadsOptions) {
    const { client, logger } = (this.#options = options);
    const submit = (paths: string[]) => client.submit({ paths });
    this.loads = new WrittenLoads({ submit, logger });
    this.appends = new AppendNotes(options);
    this.pauses = new OutputPauses(logger, options.settings.write?.logPauseMaxMs);
    this.#requests = new WriteRequests(options);
    this.#partRequests = new WriteRequests(options);
  }

  /** An upload for parts that go ahead. It has to be given to {@link put} or to {@link drop}. */
  beginAhead(path: string, inherits: boolean): PartUpload {
    const ahead = this.#newUpload({ path, inherits }, PART_BYTES);
    this.#ahead.add(ahead);
    return ahead;
  }

  sendAhead(ahead: PartUpload, file: Source, index: number): void {
    if (index >= PART_MAX_COUNT) return;
    ahead.offer(index, this.#partsOf(ahead.path, Infinity, PART_BYTES, stepsOf(file)));
  }

  drop(ahead: PartUpload | undefined): void {
    if (ahead && this.#ahead.delete(ahead)) this.#abort(ahead);
  }

  /**
   * Resolves when the store has all of the file, which must not change meanwhile.
   * @returns what the next upload has to expect
   * @throws ufs_changed if the store has something else; with `isRepeated` that may be this very file
   */
  async put(path: string, file: Source, expected: Expected, ahead?: PartUpload): Promise<Expected> {
    const { sizeBytes, inherits } = file;
    const fits = sizeBytes > PART_BYTES && sizeBytes <= PART_BYTES * PART_MAX_COUNT;
    if (!fits || ahead?.path !== path) this.drop(ahead);
    const begun = ahead && this.#ahead.delete(ahead) ? ahead : undefined;
    const sinceMs = begun?.sinceMs ?? performance.now();
    const store = (parts?: PartUpload) =>
      this.#store({ path, sizeBytes, expected, inherits }, PART_BYTES, stepsOf(file), parts);
    const first =
      begun && (await this.#unlessOvertaken({ path, sizeBytes, expected }, store(begun)));
    const outcome = first ?? (await store());
    const { etag } = outcome;
    if (etag !== undefined)
      await this.#options.clock.fileWritten(path, versionOfTag(etag), sinceMs);
    this.pauses.uploaded(path, outcome);
    this.#written.set(path, { etag, sizeBytes, atMs: performance.now() });
    this.#options.counters.storedFiles++;
    this.#options.counters.storedBytes += sizeBytes;
    return etag === undefined ? 'anything' : { etag };
  }

  /** Whether this mount has just stored that version from a file of its own. */
  hasJustWritten(file: Node): boolean {
    const last = this.#written.get(file.path);
    return last?.etag === entityTagOf(file) && performance.now() - last.atMs < WRITTEN_MS;
  }

  /** What this mount has stored at the path within `--refresh`. Another host may have replaced it since. */
  lastWritten(path: string): { readonly etag: string; readonly sizeBytes: number } | undefined {
    const { etag, sizeBytes = 0, atMs = -Infinity } = this.#written.get(path) ?? {};
    const isRecent = performance.now() - atMs < this.#options.settings.refreshMs;
    return etag !== undefined && isRecent ? { etag, sizeBytes } : undefined;
  }

  /** For a file that has left its path. */
  forgetWritten(path: string): void {
    this.#written.delete(path);
  }

  /**
   * @returns the ETag of the copy
   * @throws ufs_changed if the store has another version of the source
   */
  async copy(
    source: Node,
    path: string,
    how: Pick<Target, 'isInParts'> = {},
  ): Promise<string | undefined> {
    const { sizeBytes, path: like } = source;
    const target = { path, sizeBytes, expected: 'anything', like, ...how } as const;
    return (await this.#store(target, COPY_PART_BYTES, copyStepsOf(source))).etag;
  }

  /** As {@link copy}. @throws conflict if the path has a file; method_not_allowed if the store cannot tell */
  async copyToNew(source: Node, path: string): Promise<string> {
    const step = () => copyStepsOf(source)(0, source.sizeBytes, { path, exclusive: 'true' });
    const { etag = entityTagOf(source) } = await this.#run(step);
    if (this.#options.settings.write?.keepsWritten === true) this.loads.stored(path);
    return etag;
  }

  /** Stores an empty file. @returns its ETag @throws ufs_changed if the path has a file */
  async claim(path: string): Promise<string> {
    const step = { method: 'PUT', route: '', query: { path }, bytes: Buffer.alloc(0) } as const;
    const { etag } = await this.#commit({ path, sizeBytes: 0, expected: 'nothing' }, () => step);
    return etag ?? '*';
  }

  /**
   * Resolves when the store has the marker, whoever has written it. Every rank of a job may make the same
   * directory, and Google and R2 take one write a second for a name.
   */
  async makeDirectory(path: string): Promise<void> {
    const query = { path: `${path}/` };
    const step = { method: 'PUT', route: '', query, bytes: Buffer.alloc(0) } as const;
    try {
      await this.#run(() => ({ ...step, headers: { 'if-none-match': '*' } }));
    } catch (thrown) {
      if (!UNMET_OR_UNKNOWN.includes(toRingloadError(thrown).code)) throw thrown;
      const { hasMarker } = await patiently(this.#options, () =>
        this.#options.client.children({ path, limit: 1, check: true }),
      );
      if (hasMarker !== true) await this.#run(() => step);
    }
  }

  /** Another version than `etag` stays. */
  async delete(path: string, etag?: string): Promise<void> {
    const headers = etag === undefined ? {} : { 'if-match': etag };
    try {
      await this.#run(() => ({ method: 'DELETE', route: '', query: { path }, headers }));
    } catch (thrown) {
      if (etag !== undefined && toRingloadError(thrown).code === 'ufs_changed') return;
      throw thrown;
    }
    this.forgetWritten(path);
    this.loads.take(path);
  }

  /** After the unmount: resolves when no upload is open, and the loads of `--keep-written` are submitted. */
  async settle(): Promise<void> {
    for (const ahead of this.#ahead) this.drop(ahead);
    while (this.#ending.size > 0) await Promise.all(this.#ending);
    await this.loads.settle();
  }

  /** As {@link settle}, but no further part is sent: uploads that need one fail. */
  stop(): Promise<void> {
    this.#isStopped = true;
    return this.settle();
  }

  /**
   * S3 orders an upload in parts by its beginning, which may be hours ago. If the key was written or
   * deleted since, a completion with a condition is refused whatever the store has now, and one without
   * succeeds and may change nothing.
   * @returns undefined if the file has to be sent again, also because the store has dropped the parts
   */
  async #unlessOvertaken(
    { path, expected }: Target,
    storing: Promise<WriteOutcome>,
  ): Promise<WriteOutcome | undefined> {
    const outcome = await storing.catch(async (thrown: unknown) => {
      const { code } = toRingloadError(thrown);
      if (LOST_PARTS.includes(code)) return undefined;
      if (code !== 'ufs_changed' || expected === 'anything') throw thrown;
      if ((await this.#etagOf(path)) !== etagIn(expected)) throw thrown;
      return undefined;
    });
    if (outcome?.etag === undefined || expected !== 'anything') return outcome;
    return (await this.#etagOf(path)) === outcome.etag ? outcome : undefined;
  }

  #refuseIfStopped(): void {
    if (this.#isStopped) throw new RingloadError('cancelled', 'the daemon of the mount stops');
  }

  async #store(
    target: Target,
    leastBytes: number,
    stepOf: StepOf,
    begun?: PartUpload,
  ): Promise<WriteOutcome> {
    const { path, sizeBytes } = target;
    const partBytes = partBytesOf(sizeBytes, leastBytes);
    const outcome = await (sizeBytes <= partBytes && target.isInParts !== true
      ? this.#commit(target, () => stepOf(0, sizeBytes, { path }))
      : this.#track(this.#inParts(target, partBytes, stepOf, begun)));
    if (this.#options.settings.write?.keepsWritten === true) this.loads.stored(path);
    return outcome;
  }

  /** Runs the step that changes the object. */
  async #commit({ path, expected }: Target, prepare: () => Step | Promise<Step>) {
    const runWith = (headers: Step['headers']) =>
      this.#run(async () => {
        const step = await prepare();
        return { ...step, headers: { ...step.headers, ...headers } };
      });
    if (expected === 'anything') return this.#run(prepare);
    const etag = etagIn(expected);
    const headers = etag === undefined ? { 'if-none-match': '*' } : { 'if-match': etag };
    try {
      return await runWith(headers);
    } catch (cause) {
      const { code, details } = toRingloadError(cause);
      if (code === 'ufs_not_found') {
        // What is missing may be the upload, and not the object.
        if ((await this.#etagOf(path)) === etag) throw cause;
      } else if (code !== 'ufs_changed') throw cause;
      const message = `${path} was stored or deleted by another host while it was open`;
      const isRepeated = details['isRepeated'] === true;
      throw new RingloadError('ufs_changed', message, { cause, details: { isRepeated } });
    }
  }

  #etagOf(path: string): Promise<string | undefined> {
    return patiently(this.#options, () => this.#options.client.stat(path)).then(
      entityTagOf,
      (thrown: unknown) => {
        if (toRingloadError(thrown).code === 'ufs_not_found') return undefined;
        throw thrown;
      },
    );
  }

  async #inParts(
    target: Target,
    partBytes: number,
    stepOf: StepOf,
    parts = this.#newUpload(target, partBytes),
  ): Promise<WriteOutcome> {
    const { path, sizeBytes } = target;
    try {
      const send = this.#partsOf(path, sizeBytes, partBytes, stepOf);
      const { upload, etags } = await parts.finish(Math.ceil(sizeBytes / partBytes) || 1, send);
      const rest = { query: { path, upload }, body: { etags }, workBytes: sizeBytes / 16 };
      return await this.#commit(target, () => ({ method: 'POST', route: '/complete', ...rest }));
    } catch (thrown) {
      this.#abort(parts);
      const { code, details } = toRingloadError(thrown);
      // A peer that hangs or has died may have completed the upload.
      if (code === 'ufs_not_found' && details['isRepeated'] === true)
        return this.#inParts(target, partBytes, stepOf);
      throw thrown;
    }
  }

  #partsOf(path: string, sizeBytes: number, partBytes: number, stepOf: StepOf): SendPart {
    return async (upload, index) => {
      const query = { path, upload, part: String(index + 1) };
      const length = Math.min(partBytes, sizeBytes - index * partBytes);
      const { etag = '' } = await this.#partRequests.run(async () => {
        this.#refuseIfStopped();
        return { ...(await stepOf(index * partBytes, length, query)), isHarmless: true };
      });
      return etag;
    };
  }

  #newUpload(
    { path, like, inherits = false }: Pick<Target, 'path' | 'like' | 'inherits'>,
    partBytes: number,
  ): PartUpload {
    return new PartUpload(path, partBytes, {
      windowCount: () => this.#partRequests.windowCount,
      begin: async () => {
        this.#refuseIfStopped();
        const headers =
          like === undefined
            ? { [INHERIT_HEADER]: String(inherits) }
            : { [LIKE_HEADER]: encodeURIComponent(like) };
        const step = { method: 'POST', route: '/begin', query: { path }, headers } as const;
        const { upload } = await this.#run(() => ({ ...step, isHarmless: true }));
        if (upload === undefined) throw new RingloadError('peer_refused', 'the upload has no id');
        return upload;
      },
      abort: async (upload) => {
        const step = { method: 'DELETE', route: '', query: { path, upload } } as const;
        await this.#run(() => ({ ...step, isHarmless: true })).catch((cause: unknown) => {
          if (toRingloadError(cause).code === 'ufs_not_found') return;
          const fields = { path, upload, ...errorFields(cause) };
          this.#options.logger.warn('the parts of a failed upload stay in the store', fields);
        });
      },
    });
  }

  #abort(parts: PartUpload): void {
    void this.#track(parts.abort());
  }

  #track<T>(work: Promise<T>): Promise<T> {
    const ended: Promise<unknown> = work.catch(() => null).then(() => this.#ending.delete(ended));
    this.#ending.add(ended);
    return work;
  }

  #run(prepare: () => Step | Promise<Step>): Promise<WriteOutcome> {
    return this.#requests.run(prepare);
  }
}

function etagIn(expected: Exclude<Expected, 'anything'>): string | undefined {
  return expected === 'nothing' ? undefined : expected.etag;
}

function stepsOf(file: Source): StepOf {
  const headers = { [ANY_ETAG_HEADER]: 'true', [INHERIT_HEADER]: String(file.inherits ?? false) };
  return async (offset, length, query) => {
    const spooled = await file.bodyOf(offset, length);
    const all = { ...query, crc32c: crc32InBase64(spooled.crc) };
    return { method: 'PUT', route: '', query: all, headers, spooled, workBytes: length };
  };
}

function copyStepsOf(source: Node): StepOf {
  const from = { source: source.path, match: entityTagOf(source) };
  return (offset, length, query) => {
    const range = length < source.sizeBytes && { range: `bytes=${offset}-${offset + length - 1}` };
    const all = { ...query, ...from, ...range };
    return Promise.resolve({ method: 'POST', route: '/copy', query: all, workBytes: length });
  };
}

function partBytesOf(sizeBytes: number, leastBytes: number): number {
  return Math.max(leastBytes, Math.ceil(sizeBytes / PART_MAX_COUNT / MIB) * MIB);
}
