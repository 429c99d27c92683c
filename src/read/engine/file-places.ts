/** Where this cache has the bytes of a file, for a folder on this host that reads them by itself, or for any that wants short ranges. */
import type { PlaceRequest, ReadPlace, WantedPlace } from '../../base/net/places.ts';
import { chosenPath } from '../../base/model/snapshots/chosen-snapshots.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { SharedSegments } from '../../cache/index/shared-segments.ts';
import { type FoundPlace, heldRange, type PlannedHead, type Planned } from '../read-plan.ts';
import { staysWithin } from '../rights/link-rights.ts';
import { mayUse, type Principal } from '../rights/principal.ts';
import { keyOf, slicesOf } from './sources/segment-slice.ts';
import type { ThreadFiles } from './thread-files.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { WaitMeter } from '../../base/waits/wait-meter.ts';
import type { ServedFile } from './served-file.ts';

export interface FilePlacesOptions {
  /** Undefined: the token is refused at the local socket. */
  readonly principalOf: (token: string | undefined) => Principal | undefined;
  /** Whether it is in the form to which rights apply. */
  readonly isFilePath: (path: string) => boolean;
  readonly findRecord: (path: string) => ServedFile | undefined;
  /** Asks the main thread for a record that this thread lacks. */
  readonly findSoon: (path: string, version: string) => Promise<FileRecord | undefined>;
  readonly segments: Pick<SharedSegments, 'locate' | 'pendingRecord' | 'markRead'>;
  readonly files: Pick<ThreadFiles, 'countHit'>;
  readonly waits: WaitMeter;
}

/** `GET /v1/files/ranges`, as its door has parsed it. */
export interface RangesRequest {
  readonly principal: Principal;
  readonly wanted: readonly WantedPlace[];
  readonly respond: (body: Buffer) => PlannedHead;
}

type Found = (FoundPlace[] | undefined)[];

/** As `cached-ranges.ts` has them. */
interface Bodies {
  bodyOf(wanted: readonly WantedPlace[], found: Found): Promise<Buffer>;
  giveBack(body: Uint8Array): void;
}

/**
 * Most owners of a large file's segments lack its record. A range names its version, so a record that was
 * replaced this long ago does no harm.
 */
const BORROWED = { validMs: 500, maxCount: 1024 };

export class FilePlaces {
  readonly #options: FilePlacesOptions;
  readonly #borrowed = new BoundedMap<string, { record: FileRecord; untilMs: number }>(
    BORROWED.maxCount,
  );

  constructor(options: FilePlacesOptions) {
    this.#options = options;
  }

  /**
   * The places of each range, none of which counts as read. Undefined for a range: this cache lacks a part
   * of that version, or the token may not read it. Never rejects.
   */
  async find({ token, wanted, isListing }: PlaceRequest): Promise<Found> {
    const { principalOf, findSoon } = this.#options;
    const principal = principalOf(token);
    if (!principal) return wanted.map(() => undefined);
    return this.#find(principal, wanted, isListing ? undefined : findSoon);
  }

  planRanges({ principal, wanted, respond }: RangesRequest, bodies: Bodies): Planned {
    const [path = ''] = wanted[0] ?? [];
    const wait = mayUse(principal, path) ? this.#options.waits.begin('read', path) : undefined;
    let sent: Buffer | undefined;
    const list = async (): Promise<PlannedHead> => {
      const found = await this.#find(principal, wanted, this.#borrow);
      const body = await bodies.bodyOf(wanted, found);
      wanted.forEach(([file, , offset], index) => {
        if (body[index] !== 1) return;
        if (wait && offset === 0) wait.amount++;
        for (const { entry, range } of found[index] ?? [])
          this.#count(principal, file, entry, range.length);
      });
      return respond((sent = body));
    };
    return { wait, list, onDone: () => sent && bodies.giveBack(sent) };
  }

  readonly #borrow = async (path: string, version: string): Promise<FileRecord | undefined> => {
    const { findSoon, waits } = this.#options;
    const [known, nowMs] = [this.#borrowed.get(path), waits.nowMs()];
    if (known && nowMs < known.untilMs) return known.record;
    const record = await findSoon(path, version);
    if (record && record.sizeBytes > record.segmentSizeBytes)
      this.#borrowed.set(path, { record, untilMs: nowMs + BORROWED.validMs });
    return record;
  };

  async #find(
    principal: Principal,
    wanted: readonly WantedPlace[],
    findSoon?: FilePlacesOptions['findSoon'],
  ): Promise<Found> {
    const { isFilePath, findRecord } = this.#options;
    const records = new Map<string, ServedFile | undefined>();
    const asked: Promise<unknown>[] = [];
    for (const [path, version] of wanted) {
      if (records.has(path) || !isFilePath(path) || !mayUse(principal, path)) continue;
      const chosen = chosenPath(principal.snapshots, path);
      const record = findRecord(chosen);
      records.set(path, record);
      if (!record && findSoon) {
        asked.push(
          findSoon(chosen, version).then((found) => records.set(path, found && { record: found })),
        );
      }
    }
    if (asked.length > 0) await Promise.allSettled(asked);
    const found: Found = [];
    const pending: Promise<unknown>[] = [];
    wanted.forEach((place, index) => {
      const file = records.get(place[0]);
      const places =
        file && staysWithin(principal, file.record) ? this.#placesOf(file, place) : undefined;
      if (places instanceof Promise) pending.push(places.then((later) => (found[index] = later)));
      else found[index] = places;
    });
    if (pending.length > 0) await Promise.all(pending);
    return found;
  }

  count(token: string | undefined, read: readonly ReadPlace[]): void {
    const principal = this.#options.principalOf(token);
    for (const [path, entry, byteCount] of read)
      if (principal && mayUse(principal, path)) this.#count(principal, path, entry, byteCount);
  }

  #count({ name }: Principal, path: string, entry: number, byteCount: number): void {
    this.#options.segments.markRead(entry);
    this.#options.files.countHit(name, path, entry, byteCount);
  }

  /** @param awaitedIndex the last segment whose checksums were waited for */
  #placesOf(
    file: ServedFile,
    wanted: WantedPlace,
    awaitedIndex = -1,
  ): Found[number] | Promise<Found[number]> {
    const [{ record, firstHash }, [, version, offset, length]] = [file, wanted];
    if (record.version !== version || offset + length > record.sizeBytes) return undefined;
    const { segments } = this.#options;
    const places: FoundPlace[] = [];
    for (const slice of slicesOf(record, offset, length)) {
      const key = keyOf(slice);
      const held = segments.locate(key, slice.index === 0 ? firstHash : undefined);
      const range = held && heldRange(held, slice.offset, slice.length);
      if (!range) {
        for (const { close } of places) close();
        const pending = slice.index > awaitedIndex ? segments.pendingRecord(key) : undefined;
        return pending?.then(() => this.#placesOf(file, wanted, slice.index));
      }
      places.push({ range, entry: held.id, close: held.close });
    }
    return places;
  }
}
