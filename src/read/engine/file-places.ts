/** Where this cache has the bytes of a file, for a folder on this host that reads them by itself. */
import type { PlaceRequest, ReadPlace, WantedPlace } from '../../base/net/places.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { SharedSegments } from '../../cache/index/shared-segments.ts';
import { type FoundPlace, heldRange } from '../read-plan.ts';
import { staysWithin } from '../rights/link-rights.ts';
import { mayUse, type Principal } from '../rights/principal.ts';
import { keyOf, slicesOf } from './sources/segment-slice.ts';
import type { ThreadFiles } from './thread-files.ts';

export interface FilePlacesOptions {
  /** Undefined: the token is refused. */
  readonly principalOf: (token: string | undefined) => Principal | undefined;
  /** Whether it is in the form to which rights apply. */
  readonly isFilePath: (path: string) => boolean;
  readonly findRecord: (path: string) => FileRecord | undefined;
  /** Asks the main thread for a record that this thread lacks. */
  readonly findSoon: (path: string) => Promise<FileRecord | undefined>;
  readonly segments: Pick<SharedSegments, 'locate' | 'pendingRecord' | 'markRead'>;
  readonly files: Pick<ThreadFiles, 'countHit'>;
}

export class FilePlaces {
  readonly #options: FilePlacesOptions;

  constructor(options: FilePlacesOptions) {
    this.#options = options;
  }

  /**
   * The places of each range, none of which counts as read. Undefined for a range: this cache lacks a part
   * of that version, or the token may not read it. Never rejects.
   */
  async find({ token, wanted, isListing }: PlaceRequest): Promise<(FoundPlace[] | undefined)[]> {
    const { principalOf, isFilePath, findRecord, findSoon } = this.#options;
    const principal = principalOf(token);
    if (!principal) return wanted.map(() => undefined);
    const records = new Map<string, FileRecord | undefined>();
    const asked: Promise<unknown>[] = [];
    for (const [path] of wanted) {
      if (records.has(path) || !isFilePath(path) || !mayUse(principal, path)) continue;
      const record = findRecord(path);
      records.set(path, record);
      if (!record && isListing !== true) {
        asked.push(findSoon(path).then((found) => records.set(path, found)));
      }
    }
    await Promise.allSettled(asked);
    return Promise.all(
      wanted.map(async (place) => {
        const record = records.get(place[0]);
        return record && staysWithin(principal, record) ? this.#placesOf(record, place) : undefined;
      }),
    );
  }

  count(token: string | undefined, read: readonly ReadPlace[]): void {
    const { principalOf, segments, files } = this.#options;
    const principal = principalOf(token);
    for (const [path, entry, byteCount] of read) {
      if (!principal || !mayUse(principal, path)) continue;
      segments.markRead(entry);
      files.countHit(principal.name, path, entry, byteCount);
    }
  }

  async #placesOf(
    record: FileRecord,
    [, version, offset, length]: WantedPlace,
  ): Promise<FoundPlace[] | undefined> {
    if (record.version !== version || offset + length > record.sizeBytes) return undefined;
    const { segments } = this.#options;
    const places: FoundPlace[] = [];
    for (const slice of slicesOf(record, offset, length)) {
      const key = keyOf(slice);
      const held =
        segments.locate(key) ??
        (await segments.pendingRecord(key)?.then(() => segments.locate(key)));
      const range = held && heldRange(held, slice.offset, slice.length);
      if (!range) {
        for (const { close } of places) close();
        return undefined;
      }
      places.push({ range, entry: held.id, close: held.close });
    }
    return places;
  }
}
