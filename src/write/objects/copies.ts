/**
 * Copies of an object, or of a range of it into a part.
 *
 * A copy takes the version that a read gets, or fails. Rights are checked once, and the copy is then bound to
 * the version that passed. Within one mount the store copies if it can. Otherwise the bytes are read from one
 * store and written to the other, past the caches. For the own path of a snapshot, the read engine stands in for
 * the store: see `io/thread-snapshots.ts`.
 */
import { checksumAmong } from '../../base/checksums/s3-checksums.ts';
import type { Clock } from '../../base/clock.ts';
import { invalidArgument, RingloadError, toRingloadError } from '../../base/errors.ts';
import type { ByteRange } from '../../base/http/byte-range.ts';
import { chosenPath } from '../../base/model/snapshots/chosen-snapshots.ts';
import { shell } from '../../base/text/shell.ts';
import { linkResolver, LinkRights } from '../../read/rights/link-rights.ts';
import type { Principal } from '../../read/rights/principal.ts';
import { AMBIGUOUS_KEY, METADATA, NO_BYTES, unlessUnable } from '../../stores/copy-object.ts';
import { KeptProperties } from '../../stores/kept-properties.ts';
import { splitPath } from '../../stores/path.ts';
import type {
  CopiedRange,
  PutRequest,
  StoreWriter,
  UploadWriter,
  WriteField,
  WriteResponse,
} from '../../stores/store-writer.ts';
import type { UfsObject, UnderStore, UnderStores } from '../../stores/under-store.ts';
import { refusal } from './refusals.ts';
import { attributeFields, conditionFields, optionalField } from './store-fields.ts';
import { requirePath } from './write-rights.ts';
import type { ByPrincipal, CopyOptions, Part } from './writes.ts';

/** Attributes that change an object which is copied onto itself. */
const CHANGES = /^x-amz-(?:storage-class|website-redirect-location|server-side-encryption.*)$/;

/** The two ways to write one copy. */
interface CopyWays {
  /** The writer of the target. */
  readonly writer: StoreWriter;
  /** Returns undefined if the store has no such operation. */
  inStore(source: CopiedRange): Promise<WriteResponse> | undefined;
  /** @param read begins to read the source anew */
  fromBody(read: () => Pick<PutRequest, 'body' | 'sizeBytes'>): Promise<WriteResponse>;
}

export interface SourceParts {
  readonly stores: UnderStores;
  readonly clock: Clock;
  /** As `SnapshotReader` has it. Absent: there are no snapshots. */
  readonly snapshotPathOfCopy?: (path: string) => Promise<string | undefined>;
  /** As `FileReader` has it. Absent: readers get what the store has. */
  readonly versionOfCopy?: (path: string) => Promise<string | undefined>;
}

/** @throws as a read does; ufs_changed if readers get a version that only the caches have */
export async function findSource(
  parts: SourceParts,
  path: string,
  { principal }: ByPrincipal,
  signal: AbortSignal,
): Promise<UfsObject> {
  requirePath(principal, path);
  const find = (at: string) => findObject(parts, at, principal, signal);
  const shownAt = await parts.snapshotPathOfCopy?.(chosenPath(principal.snapshots, path));
  const found = await find(shownAt ?? path);
  if (shownAt === path) return found;
  if (shownAt !== undefined) {
    // A store that still has this version copies it by itself, and knows its tags.
    const stored = await find(path).catch(() => undefined);
    return stored?.version === found.version ? stored : found;
  }
  const version = (await parts.versionOfCopy?.(path)) ?? found.version;
  // The store may have replaced the file between the two lookups.
  const stored = found.version === version ? found : await find(path);
  if (stored.version === version) return stored;
  const message = `${path} is not copied: the store has replaced the version that readers get. Load it again first: ${shell`ringload load ${path}`}`;
  throw new RingloadError('ufs_changed', message, { details: { status: 412 } });
}

/** The object as its store has it. @throws as a read does, so that no client takes the error for one of the target */
async function findObject(
  { stores, clock }: SourceParts,
  path: string,
  principal: Principal,
  signal: AbortSignal,
): Promise<UfsObject> {
  requirePath(principal, path);
  const links = new LinkRights(principal, linkResolver(stores, clock));
  try {
    return await links.found(path, async () => stores.storeOf(path).stat(path, signal));
  } catch (cause) {
    const { code, message, details } = toRingloadError(cause);
    if (code === 'invalid_argument') throw new RingloadError('ufs_not_found', message, { cause });
    if (code === 'ufs_changed') throw new RingloadError('ufs_unavailable', message, { cause });
    const { s3Code: _, ...rest } = details;
    throw new RingloadError(code, message, { cause, details: rest });
  }
}

/** Unlike the range of a read, it needs both ends, and both inside the object. @throws invalid_argument */
export function copiedRange(
  text: string | undefined,
  { sizeBytes }: UfsObject,
): ByteRange | undefined {
  if (text === undefined) return undefined;
  const [, first = NaN, last = NaN] = /^bytes=(\d+)-(\d+)$/.exec(text)?.map(Number) ?? [];
  if (first <= last && last < sizeBytes) return { offset: first, length: last - first + 1 };
  throw invalidArgument(
    `The range of a copy must be bytes=first-last within the ${sizeBytes} bytes of the source, not ${text.slice(0, 80)}`,
  );
}

/** The ways to copy a whole object to `path`. @throws if the options do not go together */
export function objectWays(
  { path, writer }: { readonly path: string; readonly writer: StoreWriter },
  { store, source }: { readonly store: UnderStore; readonly source: UfsObject },
  options: CopyOptions,
  signal: AbortSignal,
): CopyWays {
  const { keepsProperties = false, isExclusive = false, checksumName } = options;
  const { metadata = false, tags = false } = options.replaces ?? {};
  const own = [...attributeFields(options.attributes), ...conditionFields(options)].filter(
    ([name]) => (metadata || !METADATA.test(name)) && (tags || name !== 'x-amz-tagging'),
  );
  if (options.range) throw invalidArgument('A range can be copied only to a part of an upload.');
  if (source.path === path && !metadata && !own.some(([name]) => CHANGES.test(name))) {
    throw refusal(
      'inconsistent',
      'A copy of an object onto itself must change its metadata, storage class, redirect or encryption.',
    );
  }
  const kept = keptOf(store, source, keepsProperties ? path : undefined, signal);
  return {
    writer,
    inStore: (from) => {
      const directives: WriteField[] = [
        ['x-amz-metadata-directive', metadata ? 'REPLACE' : 'COPY'],
        ['x-amz-tagging-directive', tags ? 'REPLACE' : 'COPY'],
        ...optionalField('x-amz-checksum-algorithm', checksumName?.toUpperCase()),
      ];
      const copy = writer.copy?.bind(writer);
      // More stores obey the condition of a write than that of a copy.
      if (!copy || isExclusive) return undefined;
      const send = (more: readonly WriteField[]) =>
        copy({ path, source: from, fields: [...own, ...directives, ...more] }, signal);
      return keepsProperties ? kept.forCopy(send) : send([]);
    },
    fromBody: (read) => {
      const fields = metadata ? own : [...own, ...metadataOf(source)];
      const lateChecksum = checksumName ? { name: checksumName } : checksumAmong(source.attributes);
      const send = (more: readonly WriteField[]) =>
        writer.put(
          { path, ...read(), fields: [...fields, ...more], lateChecksum, isExclusive },
          signal,
        );
      return tags ? send([]) : kept.forBytes(send);
    },
  };
}

export function partWays(
  { path, writer, uploads }: { path: string; writer: StoreWriter; uploads: UploadWriter },
  part: Part,
  signal: AbortSignal,
): CopyWays {
  return {
    writer,
    inStore: (source) => uploads.copyPart?.({ path, ...part, source }, signal),
    fromBody: (read) => uploads.putPart({ path, ...part, ...read(), fields: [] }, signal),
  };
}

export function metadataOf({ attributes = [] }: Pick<UfsObject, 'attributes'>): WriteField[] {
  return attributeFields(attributes.filter(([name]) => METADATA.test(name)));
}

/** @param target of a rename. Only in the bucket of the source does it keep more than the tags. */
export function keptOf(
  store: UnderStore,
  { path }: Pick<UfsObject, 'path'>,
  target: string | undefined,
  signal: AbortSignal,
): KeptProperties {
  const [from, to] = [splitPath(path), splitPath(target ?? '')];
  const isBeside = from?.scheme === to?.scheme && from?.authority === to?.authority;
  return new KeptProperties(store, path, signal, isBeside ? 'all' : 'tags');
}

/** @throws as the writer; ufs_unavailable if the source was replaced, so that the client tries again */
export async function copyBytes(
  store: UnderStore,
  { path, version, sizeBytes, range }: UfsObject & Pick<CopiedRange, 'range'>,
  ways: CopyWays,
  signal: AbortSignal,
): Promise<WriteResponse> {
  const { offset, length } = range ?? { offset: 0, length: sizeBytes };
  const request = { path, version, sizeBytes, offset, length };
  const read = () =>
    length === 0 ? NO_BYTES : { sizeBytes: length, body: store.readRange(request, signal) };
  const mayCopy =
    store.writer === ways.writer && !AMBIGUOUS_KEY.test(path.slice(path.indexOf('//') + 2));
  try {
    const inStore = mayCopy ? ways.inStore({ path, version, range }) : undefined;
    return (await inStore?.catch(unlessUnable)) ?? (await ways.fromBody(read));
  } catch (thrown) {
    if (toRingloadError(thrown).code !== 'ufs_changed') throw thrown;
    // The same error stands for a condition on the target.
    if ((await store.stat(path, signal)).version === version) throw thrown;
    throw new RingloadError('ufs_unavailable', 'The source was replaced while it was copied.');
  }
}
