/**
 * Multipart uploads into a mounted directory. All their state is in the file system, so the parts may come
 * through any peer that mounts it, and a peer may restart in between.
 *
 * Each upload is a directory in `.ringload-unfinished-uploads` at the root of the mount. Its name is a hash
 * of the upload id and the key: no text of a client becomes part of a location, and an id is worthless for
 * another key. A part is one file, which holds the bytes and then an MD5, the ETag. So one rename replaces
 * both. Completion copies several parts at a time into the unfinished target, and then removes the upload.
 *
 * An upload that has not changed for a day is removed. That includes the half-written target of a
 * completion that a crash interrupted: a note in the upload says where it is.
 *
 * Every name has the prefix of unfinished files, which listings leave out.
 */
import { createHash, randomUUID } from 'node:crypto';
import type { Timer } from '../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { usableCpuCount } from '../../base/limits/process-limits.ts';
import { checkChange } from '../change-checks.ts';
import { throwIfCancelled, type Scope } from '../cancel.ts';
import type {
  CompleteRequest,
  PartPage,
  PartRequest,
  PutRequest,
  UploadTarget,
  UploadWriter,
  WriteResponse,
  WriteField,
} from '../store-writer.ts';
import {
  release,
  UNFINISHED_PREFIX,
  unlessMissing,
  unlessThere,
  type MountedFolder,
} from './folder.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import type { FileSystem } from './file-system.ts';
import type { QueuedFile } from '../../base/io/queued-file.ts';

/** Its body may be a function that writes the bytes. */
export interface FileRequest extends Omit<PutRequest, 'body'> {
  readonly body: PutRequest['body'] | ((file: QueuedFile) => Promise<void>);
}

/** What uploads use of the writer of whole files. */
export interface WholeFiles extends Pick<UnderStoreDependencies, 'clock' | 'logger'> {
  readonly folder: MountedFolder;
  readonly closing: AbortSignal;
  /** For one step in the file system. */
  readonly timeoutMs: number;
  run<T>(action: string, signal: AbortSignal, work: (scope: Scope) => Promise<T>): Promise<T>;
  /** @throws if the path cannot be written */
  check(path: string, scope: Scope): Promise<unknown>;
  /** Writes the body to a new file and syncs it. */
  fill(location: string, request: PutRequest, scope: Scope): Promise<unknown>;
  /** @param onBegin gets the location of the unfinished file before that is created */
  put(
    request: FileRequest,
    scope: Scope,
    onBegin: (location: string) => Promise<void>,
  ): Promise<WriteResponse>;
}

interface Upload {
  /** The location of the mount. */
  readonly mount: string;
  readonly directory: string;
}

type Part = PartPage['parts'][number];

/** With its offset in the object. */
type PlacedPart = Part & { readonly offset: number };

const UPLOADS = `${UNFINISHED_PREFIX}uploads`;
const PART = `${UNFINISHED_PREFIX}part-`;
const NOTE = `${UNFINISHED_PREFIX}note-`;
const MD5_BYTES = 16;
const CHUNK_BYTES = 2 * 1024 * 1024;
/** Parts that one completion copies at a time, each through a chunk of its own. */
const JOINED_MAX_COUNT = 16;
const HOUR_MS = 3_600_000;
const IDLE_MAX_MS = 24 * HOUR_MS;
const FIRST_SWEEP_MS = 60_000;

export class FileUploads implements UploadWriter {
  readonly #files: WholeFiles;
  readonly #fs: FileSystem;
  #timer: Timer;

  constructor(files: WholeFiles) {
    this.#files = files;
    this.#fs = files.folder.fs;
    this.#timer = files.clock.setTimer(FIRST_SWEEP_MS, () => void this.#sweep());
    files.closing.addEventListener('abort', () => {
      this.#timer.cancel();
    });
  }

  create(path: string, _fields: readonly WriteField[], signal: AbortSignal): Promise<string> {
    return this.#files.run(`begin an upload of ${path}`, signal, (scope) =>
      this.#inTime(scope, async () => {
        await this.#files.check(path, scope);
        const uploadId = randomUUID();
        const { mount, directory } = await this.#locate({ path, uploadId }, scope);
        const all = `${mount}/${UPLOADS}`;
        if (await this.#fs.mkdir(all).then(() => true, unlessThere))
          await this.#fs.syncDirectory(mount);
        await requireDirectory(this.#fs, all);
        await this.#fs.mkdir(directory);
        await this.#fs.syncDirectory(all);
        return uploadId;
      }),
    );
  }

  putPart(request: PartRequest, signal: AbortSignal): Promise<WriteResponse> {
    const { partNumber, body, etagSeed } = request;
    return this.#within(
      request,
      `write part ${partNumber}`,
      signal,
      async ({ directory }, scope) => {
        let etag = '';
        async function* withMd5(): AsyncGenerator<Uint8Array> {
          const hash = createHash('md5').update(etagSeed ?? '');
          for await (const piece of body instanceof Uint8Array ? [body] : body) {
            if (etagSeed === undefined) hash.update(piece);
            yield piece;
          }
          const md5 = hash.digest();
          const declared = request.fields.find(([name]) => name === 'content-md5')?.[1];
          if (declared !== undefined && declared !== md5.toString('base64')) {
            throw refusal('BadDigest', 'the Content-MD5 does not match the received bytes');
          }
          etag = `"${md5.toString('hex')}"`;
          yield md5;
        }
        const unfinished = `${directory}/${UNFINISHED_PREFIX}${randomUUID()}`;
        try {
          await this.#files.fill(unfinished, { ...request, body: withMd5(), fields: [] }, scope);
          await checkChange(scope.caller);
          await scope.race(this.#fs.rename(unfinished, `${directory}/${PART}${partNumber}`));
          await scope.race(this.#fs.syncDirectory(directory));
        } finally {
          await this.#fs.discard(unfinished);
        }
        return { fields: [['etag', etag]] };
      },
    );
  }

  complete(request: CompleteRequest, signal: AbortSignal): Promise<WriteResponse> {
    const { path, parts, fields } = request;
    return this.#within(request, 'complete the upload', signal, async (upload, scope) => {
      const { mount, directory } = upload;
      let sizeBytes = 0;
      const placed: PlacedPart[] = [];
      for (const listed of parts) {
        const { file, part } = await this.#open(upload, listed, scope);
        release(file);
        placed.push({ ...part, offset: sizeBytes });
        sizeBytes += part.sizeBytes;
      }
      const declared = fields.find(([name]) => name === 'x-amz-mp-object-size')?.[1];
      if (declared !== undefined && declared !== String(sizeBytes)) {
        throw refusal('InvalidRequest', `the parts have ${sizeBytes} bytes, not ${declared}`);
      }
      const note = (location: string): Promise<void> =>
        this.#inTime(scope, () =>
          this.#fs.writeFile(`${directory}/${NOTE}${randomUUID()}`, location.slice(mount.length)),
        );
      const body = (target: QueuedFile) => this.#join(upload, placed, target, scope);
      const response = await this.#files.put({ path, sizeBytes, body, fields }, scope, note);
      // The object exists. Parts that cannot be removed now are left to the sweep.
      await this.#inTime(scope, () => remove(this.#fs, upload)).catch(() => undefined);
      return response;
    });
  }

  abort(target: UploadTarget, signal: AbortSignal): Promise<void> {
    return this.#within(target, 'abort the upload', signal, (upload, scope) =>
      this.#inTime(scope, () => remove(this.#fs, upload)),
    );
  }

  parts(
    request: UploadTarget & { readonly after: number; readonly limit: number },
    signal: AbortSignal,
  ): Promise<PartPage> {
    return this.#within(request, 'list the parts', signal, async (upload, scope) => {
      const numbers = (await this.#inTime(scope, () => namesIn(this.#fs, upload.directory, PART)))
        .map((name) => Number(name.slice(PART.length)))
        .filter((number) => number > request.after)
        .sort((a, b) => a - b);
      const parts: Part[] = [];
      for (const partNumber of numbers.slice(0, request.limit)) {
        const { file, part } = await this.#open(upload, { partNumber }, scope);
        release(file);
        parts.push(part);
      }
      const last = parts.at(-1);
      return { parts, ...(numbers.length > parts.length && last && { next: last.partNumber }) };
    });
  }

  /** Works on an upload. @throws NoSuchUpload if it does not exist, or is removed meanwhile */
  #within<T>(
    target: UploadTarget,
    action: string,
    signal: AbortSignal,
    work: (upload: Upload, scope: Scope) => Promise<T>,
  ): Promise<T> {
    return this.#files.run(`${action} of ${target.path}`, signal, async (scope) => {
      const upload = await this.#inTime(scope, () => this.#locate(target, scope));
      const requireUpload = async (): Promise<void> => {
        if (await this.#inTime(scope, () => this.#fs.lstat(upload.directory).catch(unlessMissing)))
          return;
        throw refusal('NoSuchUpload', `${target.path} has no upload with this id`, 404);
      };
      await requireUpload();
      return work(upload, scope).catch(async (thrown: unknown) => {
        await requireUpload();
        throw thrown;
      });
    });
  }

  async #locate({ path, uploadId }: UploadTarget, scope: Scope): Promise<Upload> {
    const { folder } = this.#files;
    const hash = createHash('sha256').update(JSON.stringify([uploadId, folder.nameBelow(path)]));
    const mount = await folder.findMountToWrite(path, scope);
    return { mount, directory: `${mount}/${UPLOADS}/${UNFINISHED_PREFIX}${hash.digest('hex')}` };
  }

  /** The caller closes the file. @throws InvalidPart if the part is missing, or has another ETag */
  async #open(
    { directory }: Upload,
    { partNumber, etag }: { readonly partNumber: number; readonly etag?: string },
    scope: Scope,
  ): Promise<{ readonly file: QueuedFile; readonly part: Part }> {
    const opening = this.#fs.open(`${directory}/${PART}${partNumber}`);
    const file = await this.#inTime(scope, () => scope.race(opening, release).catch(unlessMissing));
    if (!file) throw refusal('InvalidPart', `part ${partNumber} was not uploaded`);
    try {
      const { size, mtimeMs } = await this.#inTime(scope, () => file.stat());
      const sizeBytes = Number(size) - MD5_BYTES;
      const md5 = Buffer.alloc(MD5_BYTES);
      await this.#inTime(scope, () => file.read(md5, sizeBytes));
      const hex = md5.toString('hex');
      if (etag !== undefined && etag.replaceAll('"', '') !== hex) {
        throw refusal(
          'InvalidPart',
          `part ${partNumber} has the ETag "${hex}", not ${etag.slice(0, 80)}`,
        );
      }
      return { file, part: { partNumber, etag: `"${hex}"`, sizeBytes, mtimeMs: Number(mtimeMs) } };
    } catch (thrown) {
      release(file);
      throw thrown;
    }
  }

  /** Settles when no part is being copied any more. */
  async #join(upload: Upload, parts: PlacedPart[], target: QueuedFile, scope: Scope) {
    const failures: unknown[] = [];
    const left = parts.values();
    const copySome = async (): Promise<void> => {
      const chunk = Buffer.allocUnsafeSlow(CHUNK_BYTES);
      for (const part of left) {
        // The ETag is checked again, because a client may replace a part at any time.
        const { file } = await this.#open(upload, part, scope);
        try {
          for (let done = 0; done < part.sizeBytes; done += CHUNK_BYTES) {
            if (failures.length > 0) return;
            throwIfCancelled(scope.signal);
            const piece = chunk.subarray(0, part.sizeBytes - done);
            if ((await this.#inTime(scope, () => file.read(piece, done))) < piece.length)
              throw refusal('InvalidPart', `part ${part.partNumber} was cut short`);
            await this.#inTime(scope, () => target.write(piece, part.offset + done));
          }
        } finally {
          release(file);
        }
      }
    };
    const length = Math.min(parts.length, usableCpuCount(), JOINED_MAX_COUNT);
    await Promise.all(
      Array.from({ length }, () => copySome().catch((thrown: unknown) => failures.push(thrown))),
    );
    if (failures.length > 0) throw failures[0];
  }

  async #inTime<T>(scope: Scope, step: () => Promise<T>): Promise<T> {
    const lift = scope.limit(this.#files.clock, this.#files.timeoutMs);
    try {
      return await scope.race(step());
    } finally {
      lift();
    }
  }

  /** Removes abandoned uploads, once an hour. Never rejects. */
  async #sweep(): Promise<void> {
    const { clock, closing, folder, logger } = this.#files;
    const warn = (thrown: unknown): void => {
      if (closing.aborted) return;
      logger.warn('abandoned uploads not removed', { reason: toRingloadError(thrown).message });
    };
    const sweep = async (scope: Scope): Promise<void> => {
      const mount = await folder.findMount(scope);
      const all = `${mount}/${UPLOADS}`;
      const names = requireDirectory(this.#fs, all).then(() =>
        namesIn(this.#fs, all, UNFINISHED_PREFIX),
      );
      for (const name of (await names.catch(unlessMissing)) ?? []) {
        const directory = `${all}/${name}`;
        const stats = await this.#fs.lstat(directory).catch(unlessMissing);
        if (!stats?.isDirectory() || clock.wallMs() - Number(stats.mtimeMs) < IDLE_MAX_MS) continue;
        await remove(this.#fs, { mount, directory }).catch(unlessMissing).catch(warn);
      }
    };
    await this.#files.run('remove abandoned uploads', closing, sweep).catch(warn);
    if (!closing.aborted) this.#timer = clock.setTimer(HOUR_MS, () => void this.#sweep());
  }
}

/** The rename ends the upload at once for all peers, also for parts that are still being written. */
async function remove(fs: FileSystem, { mount, directory }: Upload): Promise<void> {
  const removed = `${mount}/${UPLOADS}/${UNFINISHED_PREFIX}${randomUUID()}`;
  await fs.rename(directory, removed);
  for (const name of await namesIn(fs, removed, NOTE)) {
    const target = await fs.readFile(`${removed}/${name}`);
    const names = target.split('/');
    const isUnfinished = names[0] === '' && names.at(-1)?.startsWith(UNFINISHED_PREFIX) === true;
    if (isUnfinished && !names.includes('..')) await fs.unlink(mount + target).catch(unlessMissing);
  }
  for (const name of await fs.readdir(removed))
    await fs.unlink(`${removed}/${name}`).catch(unlessMissing);
  await fs.rmdir(removed).catch(unlessMissing);
}

async function namesIn(fs: FileSystem, directory: string, prefix: string): Promise<string[]> {
  return (await fs.readdir(directory)).filter((name) => name.startsWith(prefix));
}

/** Nothing is written or removed through a symbolic link. */
async function requireDirectory(fs: FileSystem, location: string): Promise<void> {
  if ((await fs.lstat(location)).isDirectory()) return;
  throw new RingloadError('ufs_forbidden', `${UPLOADS} in the store is not a directory`);
}

function refusal(s3Code: string, message: string, status = 400): RingloadError {
  return new RingloadError('invalid_argument', message, { details: { s3Code, status } });
}
