/**
 * Makes the own paths of snapshots sources of copies. Only the engine in the main thread knows the files of a
 * snapshot. It names the holders of their segments, and a store thread reads from their data endpoints.
 * What no holder sends is left to the engine, which asks the store or explains the loss.
 */
import type { ByteRange } from '../../../base/http/byte-range.ts';
import type { PeerId } from '../../../base/ids.ts';
import { snapshotPlaceOf } from '../../../base/model/snapshots/snapshot-path.ts';
import { MIB } from '../../../base/units.ts';
import type { CallName, ThreadCalls } from '../../../transfer/io/store-thread/thread-calls.ts';
import { SegmentClient, type SegmentClientOptions } from '../../../transfer/io/segment-client.ts';
import type { SegmentRequest } from '../../../transfer/peers/segment-request.ts';
import { exactly } from '../../../transfer/pieces.ts';
import type { SnapshotReader } from '../../../read/snapshots/snapshot-reader.ts';
import { keyOf, slicesOf } from '../../../read/engine/sources/segment-slice.ts';
import type { UfsObject, UnderStores } from '../../../stores/under-store.ts';
import { overriding } from '../../../stores/wrap-stores.ts';

export const PATH_OF_COPY: CallName<string, string | undefined> = 'snapshot-path-of-copy';
export const VERSION_OF_COPY: CallName<string, string | undefined> = 'version-of-copy';
const STAT: CallName<string, UfsObject> = 'snapshot-stat';
/** A file of a snapshot never changes, so its path names its version. */
type FileRange = ByteRange & { readonly path: string };
const READ: CallName<FileRange, Uint8Array> = 'snapshot-read';
/** The first slices of the range. */
const LOCATE: CallName<FileRange, { slices: HeldSlice[]; token: string | undefined }> =
  'snapshot-locate';
const PIECE_MAX_BYTES = 4 * MIB;
const SLICE_MAX_COUNT = 64;

interface HeldSlice extends ByteRange, Pick<SegmentRequest, 'key'> {
  readonly endpoints: readonly string[];
}

interface Holders {
  /** The data endpoints of these peers, the nearest first. @param bytes will be read from the first one */
  readonly endpointsOf: (peers: readonly PeerId[], bytes: number) => string[];
  readonly token: () => string | undefined;
}

/** Runs in the main thread, and tells a store thread the files of snapshots and who holds their segments. */
export function handleSnapshotReads(
  thread: ThreadCalls,
  files: Pick<
    SnapshotReader,
    'snapshotPathOfCopy' | 'versionOfCopy' | 'find' | 'open' | 'placement'
  >,
  { endpointsOf, token }: Holders,
): void {
  thread.handle(PATH_OF_COPY, (path) => files.snapshotPathOfCopy(path));
  thread.handle(VERSION_OF_COPY, (path) => files.versionOfCopy(path));
  thread.handle(LOCATE, async ({ path, offset, length }) => {
    const file = await files.find(path);
    const wanted = [
      ...slicesOf(file, offset, Math.min(length, SLICE_MAX_COUNT * file.segmentSizeBytes)),
    ];
    const placed = await files
      .placement(path, wanted[0]?.index, wanted.length)
      .catch(() => undefined);
    const slices = wanted.map((slice, at) => ({
      key: keyOf(slice),
      offset: slice.offset,
      length: slice.length,
      endpoints: endpointsOf(placed?.segments[at]?.residentOn ?? [], slice.length),
    }));
    return { slices, token: token() };
  });
  thread.handle(STAT, async (path) => {
    const { mark: _, ...file } = await files.find(path);
    return file;
  });
  thread.handle(READ, async ({ path, ...range }) => {
    const { body } = await files.open(await files.find(path), range);
    const piece = new Uint8Array(range.length);
    let at = 0;
    for await (const chunk of body) {
      piece.set(chunk, at);
      at += chunk.length;
    }
    return piece;
  });
}

/**
 * Runs in a store thread, and adds the versioned paths of snapshots to its stores. The store of such a path
 * has no writer, so it copies nothing itself.
 */
export function withSnapshotReads(
  main: ThreadCalls,
  stores: UnderStores,
  peers: Omit<SegmentClientOptions, 'token'>,
): UnderStores {
  let token: string | undefined;
  const client = new SegmentClient({ ...peers, token: () => token });

  async function* readSlice(
    path: string,
    { key, endpoints, offset, length }: HeldSlice,
    signal: AbortSignal,
  ) {
    const end = offset + length;
    let at = offset;
    for (const endpoint of endpoints) {
      if (at === end) return;
      try {
        const { body } = await client.open(endpoint, { key, offset: at, length: end - at }, signal);
        for await (const chunk of exactly(end - at, body)) {
          at += chunk.length;
          yield chunk;
        }
      } catch {
        signal.throwIfAborted();
      }
    }
    for (; at < end; at += PIECE_MAX_BYTES) {
      const range = {
        offset: key.index * key.segmentSizeBytes + at,
        length: Math.min(PIECE_MAX_BYTES, end - at),
      };
      yield await main.call(READ, { path, ...range }, { signal }).result;
    }
  }

  return {
    get mounts() {
      return stores.mounts;
    },
    get named() {
      return stores.named;
    },
    storeOf(asked) {
      const store = stores.storeOf(asked);
      if (!snapshotPlaceOf(asked)) return store;
      return overriding(store, () => ({
        writer: undefined,
        propertiesOf: undefined,
        stat: (path, signal) => main.call(STAT, path, { signal }).result,
        async *readRange({ path, offset, length }, signal) {
          for (let at = 0; at < length;) {
            const rest = { path, offset: offset + at, length: length - at };
            const located = await main.call(LOCATE, rest, { signal }).result;
            ({ token } = located);
            for (const slice of located.slices) {
              yield* readSlice(path, slice, signal);
              at += slice.length;
            }
          }
        },
      }));
    },
  };
}
