/**
 * The writes of all protocols. They go to the under store of a mount that takes writes, with the
 * credentials of the mount. That store is live, so no peer serves the old version of a path once the
 * store has the write. The log of changes learns of it afterwards (`write-log.ts`).
 *
 * Small bodies are read into memory; larger ones are streamed to the under store. The store cannot
 * complete an object whose body differs from what the client declared: see `payload.ts`.
 */
import { storeTagsOf } from '../../base/model/timed-version.ts';
import { RingloadError, toRingloadError, toWireError, type WireError } from '../../base/errors.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import { MIB } from '../../base/units.ts';
import type { Principal } from '../../read/rights/principal.ts';
import { checkedSignal } from '../../stores/change-checks.ts';
import { deleteIf, NO_BYTES } from '../../stores/copy-object.ts';
import type {
  PartPage,
  PutRequest,
  StoreWriter,
  UploadWriter,
  WriteField,
  WriteResponse,
} from '../../stores/store-writer.ts';
import { kindOf } from '../../stores/table.ts';
import type { UfsObject } from '../../stores/under-store.ts';
import { leftUntouched } from '../../stores/write-outcome.ts';
import type { WriteKind } from '../../cluster/state/records/changes.ts';
import {
  copyBytes,
  findSource,
  type SourceParts,
  keptOf,
  metadataOf,
  objectWays,
  partWays,
} from './copies.ts';
import { checkObjectChecksum, checkParts } from './object-checksum.ts';
import { Payload, type PayloadTools } from './payload.ts';
import { isAfterPause, refusal } from './refusals.ts';
import { attributeFields, checksumField, conditionFields, optionalField } from './store-fields.ts';
import { writerFor } from './write-rights.ts';
import { WriteThrough, type WriteKeeper } from './write-through.ts';
import { OBJECT_MAX_BYTES } from './writes.ts';
import type * as W from './writes.ts';

/** What a write needs of the cluster. */
export interface WriteNotices {
  /** Resolves when the store may be touched. @throws as `requireWanted` */
  begin(paths: readonly string[], arrival: W.Arrival | undefined): Promise<void>;
  /** The store may have changed these paths. As `WriteLog.add`. */
  end(paths: readonly string[], kind: WriteKind): Promise<void>;
  /** Before each request to the store. @throws peer_paused; a refusal if the client has left */
  requireWanted(arrival: W.Arrival | undefined): Promise<void>;
}

export interface ObjectWritesOptions extends PayloadTools, SourceParts {
  /** Absent: no bytes are kept. */
  readonly keeper?: WriteKeeper;
  readonly notices: WriteNotices;
}

/**
 * Bodies up to this size are read into memory first. Then the checksum can be sent to the store as a
 * header, even if the client sends it after the body.
 */
const SMALL_BODY_BYTES = MIB;
/** A store may refuse inherited tags, so such a body is in memory, to be sent again without them. */
const INHERITING_MAX_BYTES = 16 * MIB;
const DELETES_IN_FLIGHT = 16;
/** For requests that change no object. */
const NEVER_ABORTS = new AbortController().signal;

type Bytes = Pick<PutRequest, 'body' | 'sizeBytes'>;

/** @param seenVersion as {@link PutRequest} has it */
type Attributed<T> = (fields: readonly WriteField[], seenVersion?: string | null) => Promise<T>;

export class ObjectWrites implements W.Writes {
  readonly #options: ObjectWritesOptions;

  constructor(options: ObjectWritesOptions) {
    this.#options = options;
  }

  check(path: string, principal: Principal): void {
    this.#writerOf(path, { principal });
  }

  async collect(body: W.Body, maxBytes: number): Promise<Uint8Array> {
    return new Payload(body, maxBytes, this.#options).collect();
  }

  async write(path: string, body: W.Body, options: W.WriteOptions): Promise<W.Written> {
    const { part } = options;
    const { sizeBytes } = body;
    const directory = sizeBytes === 0 && !part ? directoryOf(path) : undefined;
    const writer = this.#writerOf(directory ?? path, options);
    const signal = this.#signalOf(options);
    if (directory !== undefined) {
      const make = () => writer.put({ path, ...NO_BYTES, fields: [] }, signal);
      return this.#noticed([directory], 'write', options, make);
    }
    const uploads = part && uploadsOf(writer);
    const fields = optionalField('content-md5', body.md5);
    if (!part) fields.push(...conditionFields(options));
    const inherits = !part && options.inherits === true;
    const payload = new Payload(
      body,
      inherits ? INHERITING_MAX_BYTES : OBJECT_MAX_BYTES,
      this.#options,
    );
    const bytes =
      sizeBytes <= SMALL_BODY_BYTES || inherits ? await payload.collect() : payload.pieces();
    const sum = options.takesAnyEtag === true ? payload.checksum : undefined;
    const etagSeed = sum && `${sum.name} ${sum.value} ${sizeBytes}`;
    // An upload has no checksums in the store, so that parts with any kind of them fit.
    if (!part && payload.checksum) fields.push(checksumField(payload.checksum));
    const { lateChecksum } = payload;
    const store = (body: Bytes['body']): Promise<W.Written> => {
      const request = { path, sizeBytes, body, fields };
      if (uploads) return uploads.putPart({ ...request, ...part, etagSeed }, signal);
      const put = () =>
        this.#withAttributes(path, options, (attributes, seenVersion) =>
          writer.put(
            { ...request, fields: [...attributes, ...fields], lateChecksum, seenVersion },
            signal,
          ),
        );
      // One look at the old object serves for what is inherited, and for the comparison of a condition.
      const change = () => (inherits ? writer.inTurn?.(path, put) : undefined) ?? put();
      // If a body fails a check, its last piece is never sent, so the store has not changed.
      return this.#noticed([path], 'write', options, change, () =>
        payload.isComplete ? [path] : [],
      );
    };
    const written = await this.#through(path, options).withBody({ body: bytes, sizeBytes }, store);
    return { ...written, checksum: payload.checksum };
  }

  findSource(path: string, options: W.ByPrincipal): Promise<UfsObject> {
    return findSource(this.#options, path, options, NEVER_ABORTS);
  }

  async copy(path: string, source: UfsObject, options: W.CopyOptions): Promise<W.Written> {
    const { part, range } = options;
    const writer = this.#writerOf(path, options);
    if ((range?.length ?? source.sizeBytes) > OBJECT_MAX_BYTES) {
      const message = `One request copies at most ${OBJECT_MAX_BYTES} bytes: copy the object in parts.`;
      throw refusal('inconsistent', message);
    }
    const store = this.#options.stores.storeOf(source.path);
    const signal = this.#signalOf(options);
    const ways = part
      ? partWays({ path, writer, uploads: uploadsOf(writer) }, part, signal)
      : objectWays({ path, writer }, { store, source }, options, signal);
    const copy = () => copyBytes(store, { ...source, range }, ways, signal);
    const written = await (part ? copy() : this.#noticed([path], 'write', options, copy));
    const content = { kind: 'copy', path: source.path, version: source.version, range } as const;
    const mtimeMs = written.mtimeMs ?? this.#options.clock.wallMs();
    return this.#through(path, options).stored(content, { ...written, mtimeMs });
  }

  async delete(path: string, options: W.DeleteOptions): Promise<W.Written> {
    const { ifMatch } = options;
    const directory = directoryOf(path);
    const writer = this.#writerOf(directory ?? path, options);
    const signal = this.#signalOf(options);
    return this.#noticed([directory ?? path], 'delete', options, async () => {
      if (ifMatch === undefined || directory !== undefined) return writer.delete(path, signal);
      const isWanted = ({ version }: UfsObject): boolean =>
        ['*', version, `"${version}"`].includes(storeTagsOf(ifMatch));
      const store = this.#options.stores.storeOf(path);
      if (await deleteIf(store, writer, path, isWanted, signal)) return { fields: [] };
      throw new RingloadError('ufs_changed', `The object has another ETag than ${ifMatch}.`, {
        details: { status: 412 },
      });
    });
  }

  async deleteAll(paths: readonly string[], options: W.ByPrincipal): Promise<W.Deleted> {
    const errors = new Map<string, WireError>();
    const writers = new Map<string, StoreWriter>();
    for (const path of paths) {
      try {
        writers.set(path, this.#writerOf(path, options));
      } catch (thrown) {
        errors.set(path, toWireError(thrown));
      }
    }
    const untouched = new Set<string>();
    const signal = this.#signalOf(options);
    let paused: RingloadError | undefined;
    const remove = async ([path, writer]: [string, StoreWriter]): Promise<void> => {
      await writer.delete(path, signal).catch((thrown: unknown) => {
        // Clients repeat a request that fails, but not a key that fails in it.
        if (isAfterPause(thrown)) paused = toRingloadError(thrown);
        if (leftUntouched(thrown)) untouched.add(path);
        errors.set(path, toWireError(thrown));
      });
    };
    const removeAll = async () => {
      await forEachAtOnce([...writers], DELETES_IN_FLIGHT, async (each) => {
        if (!paused) await remove(each);
      });
      if (paused) throw paused;
    };
    const all = [...writers.keys()];
    const touched = (): string[] => all.filter((path) => !untouched.has(path));
    if (all.length > 0) await this.#noticed(all, 'delete', options, removeAll, touched);
    return { errors: paths.map((path) => errors.get(path)) };
  }

  async beginUpload(path: string, options: W.BeginOptions): Promise<string> {
    const uploads = uploadsOf(this.#writerOf(path, options));
    return this.#withAttributes(path, options, (fields) =>
      uploads.create(path, fields, NEVER_ABORTS),
    );
  }

  async completeUpload(
    ...[path, parts, options, onFields]: Parameters<W.Writes['completeUpload']>
  ): Promise<W.Written> {
    const { uploadId, checksum, declaredSize } = options;
    const uploads = uploadsOf(this.#writerOf(path, options));
    checkParts(parts);
    const listed = (after: number, limit: number) =>
      uploads.parts({ path, uploadId, after, limit }, NEVER_ABORTS);
    const fields = [
      ...conditionFields(options),
      ...optionalField('x-amz-mp-object-size', declaredSize),
      ...(await checkObjectChecksum({ checksum, parts, listed, newSum: this.#options.newSum })),
    ];
    const onHead = (head: WriteResponse): void => onFields?.(head.fields);
    const written = await this.#noticed([path], 'write', options, () =>
      uploads.complete({ path, uploadId, parts, fields, onHead }, this.#signalOf(options)),
    );
    return this.#through(path, options).stored({ kind: 'parts', uploadId, parts }, written);
  }

  async abortUpload(path: string, options: Parameters<W.Writes['abortUpload']>[1]): Promise<void> {
    const { uploadId } = options;
    await uploadsOf(this.#writerOf(path, options)).abort({ path, uploadId }, NEVER_ABORTS);
  }

  async listParts(path: string, { principal, ...page }: W.PartsOptions): Promise<PartPage> {
    return uploadsOf(this.#writerOf(path, { principal })).parts({ path, ...page }, NEVER_ABORTS);
  }

  /** Runs a write with the attributes of its object: again with fewer, if the store refuses some. */
  async #withAttributes<T>(
    path: string,
    options: W.BeginOptions,
    write: Attributed<T>,
  ): Promise<T> {
    const { like, inherits = false } = options;
    const own = attributeFields(options.attributes);
    if (!like && !inherits) return write(own);
    const source = like ?? { path };
    const kept = keptOf(this.#options.stores.storeOf(source.path), source, path, NEVER_ABORTS);
    if (like) return kept.forBytes((more) => write([...metadataOf(like), ...more]));
    const old = await kept.properties().catch((thrown: unknown) => {
      if (toRingloadError(thrown).code !== 'ufs_not_found') throw thrown;
    });
    if (!old) return write(own, null);
    return kept.forBytes((more) => write([...metadataOf(old), ...more], old.version));
  }

  /** It never aborts, because the log has to learn the outcome of a request that has left. */
  #signalOf({ arrival }: W.ByPrincipal): AbortSignal {
    return checkedSignal(() => this.#options.notices.requireWanted(arrival));
  }

  #writerOf(path: string, { principal }: W.ByPrincipal): StoreWriter {
    return writerFor(this.#options.stores, path, principal);
  }

  #through(path: string, { keep = false, part }: W.WriteOptions): WriteThrough {
    return new WriteThrough(keep ? this.#options.keeper : undefined, { path, part });
  }

  /**
   * Changes the store, and tells the log. A change whose outcome is unknown counts as made.
   * @param touched gives the paths that may have changed, when `change` has ended
   */
  async #noticed<T>(
    paths: readonly string[],
    kind: WriteKind,
    { arrival }: W.ByPrincipal,
    change: () => Promise<T>,
    touched = (): readonly string[] => paths,
  ): Promise<T> {
    const { notices } = this.#options;
    await notices.begin(paths, arrival);
    let result: T;
    try {
      result = await change();
    } catch (thrown) {
      if (!leftUntouched(thrown)) await notices.end(touched(), kind);
      throw thrown;
    }
    await notices.end(touched(), kind);
    return result;
  }
}

/** A file system has no path for `name/`, the key that stands for a directory. Undefined for all others. */
export function directoryOf(path: string): string | undefined {
  return path.endsWith('/') && kindOf(path)?.isDirectory === true ? path.slice(0, -1) : undefined;
}

function uploadsOf({ uploads }: StoreWriter): UploadWriter {
  if (uploads) return uploads;
  throw refusal('unsupported', 'This store does not support multipart uploads.');
}
