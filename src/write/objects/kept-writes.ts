/**
 * The bytes of writes that a client wants kept, so that a load need not read them from the store.
 *
 * The peer that passes a body on to the store *holds* it in its cache: in segments on trial, under names
 * that no file has. When the store has named the object's version, all peers get a *note* that says
 * which held segment is which segment of that version. Their loaders take these as twins. A copy in the
 * store, as by a rename, gets a note with the segments of its source.
 *
 * Notes are only in memory, and nothing depends on them: a missing note or segment costs a fetch.
 *
 * Invariant: a note is made only of bodies that the store has confirmed, and is used only for the
 * version that the store has named for them.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { type Clock, type Timer, within } from '../../base/clock.ts';
import type { ByteRange } from '../../base/http/byte-range.ts';
import type { PeerId } from '../../base/ids.ts';
import type { SegmentChecksums, SegmentKey, SegmentCache } from '../../cache/segment-cache.ts';
import { HELD_PATH } from '../../cache/segment-cache.ts';
import type { ExtentWriter } from '../../transfer/data-plane.ts';
import type { Twin, Twins } from '../../transfer/load-request.ts';

interface Kept {
  readonly holder: PeerId;
  readonly segmentSizeBytes: number;
  readonly sizeBytes: number;
  /** Of each segment in turn. Null: it is not held. */
  readonly ids: readonly (string | null)[];
}

export interface KeptNote extends Kept {
  readonly path: string;
  readonly etag: string;
}

/** What the bytes of an object or a part are. */
export type Content =
  | ({ readonly kind: 'body' } & Pick<Kept, 'ids' | 'sizeBytes'>)
  | {
      readonly kind: 'copy';
      readonly path: string;
      readonly version: string;
      readonly range?: ByteRange | undefined;
    }
  | {
      readonly kind: 'parts';
      readonly uploadId: string;
      readonly parts: readonly { readonly partNumber: number; readonly etag: string }[];
    };

/** A write that the store has confirmed with this ETag. */
export interface StoredWrite {
  readonly path: string;
  readonly part?: { readonly uploadId: string; readonly partNumber: number } | undefined;
  readonly etag: string;
  readonly content: Content;
}

export interface KeptWritesOptions {
  readonly self: PeerId;
  /** Different for each start of a peer, because held segments outlive it in the cache. */
  readonly idPrefix: string;
  readonly cache: Pick<SegmentCache, 'reserve' | 'drop'> & ExtentWriter;
  readonly segmentSizeBytes: number;
  /** Has all peers in reach {@link KeptWrites.learn} the notes, also this one. */
  readonly notify: (notes: readonly KeptNote[]) => Promise<unknown>;
  /** Undefined while the peer is out of reach. */
  readonly endpointOf: (peer: PeerId) => string | undefined;
  readonly clock: Clock;
}

/** How long a segment waits for the completion of its upload, and then for loads and renames. */
const UNNOTED_MS = 3_600_000;
const NOTED_MS = 600_000;
const SWEEP_MS = 60_000;
/** A write waits no longer for a busy or full cache. */
const HOLD_MAX_MS = 5000;
const SEGMENT_MAX_COUNT = 100_000;
const REPORTED_MAX_COUNT = 256;

export class KeptWrites implements Twins {
  readonly #options: KeptWritesOptions;
  /** By path. */
  readonly #notes = new BoundedMap<string, KeptNote & Expiring>(SEGMENT_MAX_COUNT, BY_SEGMENTS);
  /** The parts that have passed this peer, by {@link partName}. */
  readonly #parts = new BoundedMap<string, KeptNote & Expiring>(SEGMENT_MAX_COUNT, BY_SEGMENTS);
  /** By id. The path is that of the newest note with this segment. */
  readonly #held = new BoundedMap<string, Expiring & { readonly path?: string }>(
    SEGMENT_MAX_COUNT,
    { onDrop: (id) => this.#drop(id) },
  );
  #heldCount = 0;
  #timer: Timer | undefined;

  constructor(options: KeptWritesOptions) {
    this.#options = options;
  }

  /** Puts one segment of a body into the cache. @returns its id, or null. Never rejects. */
  async hold(bytes: Uint8Array, checksums: SegmentChecksums): Promise<string | null> {
    const holding = this.#hold(bytes, checksums).catch(() => null);
    return (await within(this.#options.clock, HOLD_MAX_MS, holding)) ?? null;
  }

  /** Resolves when the peers in reach know where the bytes are. Never rejects. */
  async stored(writes: readonly StoredWrite[]): Promise<void> {
    const notes: KeptNote[] = [];
    for (const { path, part, etag, content } of writes) {
      const kept = this.#keptOf(path, content);
      if (!kept || etag === '') continue;
      const { holder, segmentSizeBytes, sizeBytes, ids } = kept;
      const note = { path, etag: bare(etag), holder, segmentSizeBytes, sizeBytes, ids };
      if (part) this.#parts.set(partName(path, part), { ...note, ...this.#expiry(UNNOTED_MS) });
      else if (ids.some((id) => id !== null)) notes.push(note);
    }
    while (notes.length > 0) {
      await this.#options.notify(notes.splice(0, REPORTED_MAX_COUNT)).catch(() => undefined);
    }
  }

  learn(notes: readonly KeptNote[]): void {
    for (const note of notes) {
      const { path } = note;
      const ids = new Set(note.ids);
      for (const id of this.#notes.get(path)?.ids ?? []) {
        if (id !== null && !ids.has(id) && this.#held.get(id)?.path === path) this.#drop(id);
      }
      const expiry = this.#expiry(NOTED_MS);
      this.#notes.set(path, { ...note, ...expiry });
      for (const id of ids) {
        if (id !== null && this.#held.has(id)) this.#held.set(id, { path, ...expiry });
      }
    }
  }

  find({ path, version, segmentSizeBytes, index }: SegmentKey): Promise<Twin> | undefined {
    const note = this.#noteOf(path, version);
    if (note?.segmentSizeBytes !== segmentSizeBytes) return undefined;
    const id = note.ids[index];
    const endpoint = this.#options.endpointOf(note.holder);
    if (!id || endpoint === undefined) return undefined;
    return Promise.resolve({ key: heldKey(id, segmentSizeBytes), endpoint });
  }

  close(): void {
    this.#timer?.cancel();
  }

  async #hold(bytes: Uint8Array, checksums: SegmentChecksums): Promise<string> {
    const { cache, idPrefix, segmentSizeBytes } = this.#options;
    const id = `${idPrefix}.${++this.#heldCount}`;
    const key = heldKey(id, segmentSizeBytes);
    const reservation = await cache.reserve(key, bytes.length, undefined, 'trial');
    try {
      await cache.write(reservation.extent, 0, bytes);
      await reservation.commit(checksums);
    } catch (thrown) {
      reservation.abort();
      throw thrown;
    }
    this.#held.set(id, this.#expiry(UNNOTED_MS));
    return id;
  }

  #noteOf(path: string, version: string): KeptNote | undefined {
    const note = this.#notes.get(path);
    return note?.etag === bare(version) ? note : undefined;
  }

  #keptOf(path: string, content: Content): Kept | undefined {
    const { self: holder, segmentSizeBytes } = this.#options;
    switch (content.kind) {
      case 'body':
        return { ...content, holder, segmentSizeBytes };
      case 'copy': {
        const source = this.#noteOf(content.path, content.version);
        return source && content.range ? sliced(source, content.range) : source;
      }
      case 'parts': {
        const parts = content.parts.flatMap(({ partNumber, etag }) => {
          const name = partName(path, { uploadId: content.uploadId, partNumber });
          const part = this.#parts.get(name);
          this.#parts.delete(name);
          return part?.etag === bare(etag) ? [part] : [];
        });
        return parts.length === content.parts.length ? joined(parts) : undefined;
      }
    }
  }

  #expiry(inMs: number): Expiring {
    const { clock } = this.#options;
    this.#timer ??= clock.setTimer(SWEEP_MS, () => this.#sweep());
    return { untilMs: clock.nowMs() + inMs };
  }

  #sweep(): void {
    const nowMs = this.#options.clock.nowMs();
    for (const [id, { untilMs }] of this.#held) if (untilMs <= nowMs) this.#drop(id);
    for (const all of [this.#notes, this.#parts]) {
      for (const [name, { untilMs }] of all) if (untilMs <= nowMs) all.delete(name);
    }
    this.#timer = undefined;
    if (this.#held.size + this.#notes.size + this.#parts.size > 0) this.#expiry(0);
  }

  #drop(id: string): void {
    const { cache, segmentSizeBytes } = this.#options;
    this.#held.delete(id);
    cache.drop(heldKey(id, segmentSizeBytes)).catch(() => undefined);
  }
}

interface Expiring {
  readonly untilMs: number;
}

const BY_SEGMENTS = { weightOf: ({ ids }: Kept): number => Math.max(1, ids.length) };

function heldKey(id: string, segmentSizeBytes: number): SegmentKey {
  return { path: HELD_PATH, version: id, segmentSizeBytes, index: 0 };
}

function partName(path: string, part: NonNullable<StoredWrite['part']>): string {
  return JSON.stringify([path, part.uploadId, part.partNumber]);
}

function bare(etag: string): string {
  return etag.replace(/^"(.*)"$/, '$1');
}

/** Undefined unless the range consists of whole segments. */
function sliced(kept: Kept, { offset, length }: ByteRange): Kept | undefined {
  const { segmentSizeBytes: size, sizeBytes, ids } = kept;
  const end = offset + length;
  if (offset % size !== 0 || (end % size !== 0 && end !== sizeBytes)) return undefined;
  return { ...kept, sizeBytes: length, ids: ids.slice(offset / size, Math.ceil(end / size)) };
}

/** Undefined unless one peer holds all parts, and each begins where a segment does. */
function joined(parts: readonly Kept[]): Kept | undefined {
  if (!parts[0]) return undefined;
  const { holder, segmentSizeBytes } = parts[0];
  let sizeBytes = 0;
  for (const part of parts) {
    const isAlike = part.holder === holder && part.segmentSizeBytes === segmentSizeBytes;
    if (!isAlike || sizeBytes % segmentSizeBytes !== 0) return undefined;
    sizeBytes += part.sizeBytes;
  }
  return { holder, segmentSizeBytes, sizeBytes, ids: parts.flatMap(({ ids }) => ids) };
}
