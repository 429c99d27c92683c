/**
 * Attributes of objects (content type, user metadata, checksums), by path and version.
 *
 * Usually they need no extra request: a stat of the under store returns them, and so does the fetch of
 * an object's first byte, which stores them in the file's record. Otherwise the under store is asked
 * once. If it does not answer, the object is served without its attributes, so that cached bytes never
 * depend on the under store.
 */
import { BoundedMap } from '../base/bounded-map.ts';
import { withTimeout, type Clock } from '../base/clock.ts';
import type { ObjectAttributes } from '../base/object-attributes.ts';
import type { FoundFile } from '../files/file-finder.ts';
import type { UfsObject } from '../ufs/under-store.ts';

export interface AttributeBookOptions {
  readonly stat: (path: string, signal: AbortSignal) => Promise<UfsObject>;
  /** Whether the under store of a path keeps attributes. If not, it is never asked for them. */
  readonly hasAttributes: (path: string) => boolean;
  readonly clock: Clock;
}

interface Entry {
  readonly version: string;
  readonly attributes: ObjectAttributes;
}

/** An entry needs about 1 KB. */
const ENTRY_MAX_COUNT = 20_000;
const ASK_TIMEOUT_MS = 2_000;
/** After a failed request the under store is not asked again for this time. */
const REST_MS = 10_000;

export class AttributeBook {
  readonly #options: AttributeBookOptions;
  /** By path. */
  readonly #entries = new BoundedMap<string, Entry>(ENTRY_MAX_COUNT);
  readonly #asked = new Map<string, Promise<void>>();
  #restsUntilMs = -Infinity;

  constructor(options: AttributeBookOptions) {
    this.#options = options;
  }

  /** Undefined if the attributes are unknown and the under store does not answer. */
  async of(found: FoundFile, wantsChecksums = false): Promise<ObjectAttributes | undefined> {
    const { path, version, attributes } = found;
    if (attributes && (!wantsChecksums || tellsChecksums(found, attributes))) {
      if (found.source === 'ufs') this.#entries.set(path, { version, attributes });
      return attributes;
    }
    if (!this.#options.hasAttributes(path)) return attributes ?? [];
    if (this.#entries.get(path)?.version !== version) await this.#askOnce(path);
    const entry = this.#entries.get(path);
    if (entry?.version !== version) return attributes;
    this.#entries.set(path, entry);
    return entry.attributes;
  }

  /** Call it after a write to the path: equal bytes may have new attributes. */
  forget(path: string): void {
    this.#entries.delete(path);
  }

  #askOnce(path: string): Promise<void> {
    if (this.#options.clock.nowMs() < this.#restsUntilMs) return Promise.resolve();
    const before = this.#asked.get(path);
    if (before) return before;
    const asking = this.#ask(path).finally(() => this.#asked.delete(path));
    this.#asked.set(path, asking);
    return asking;
  }

  async #ask(path: string): Promise<void> {
    const { stat, clock } = this.#options;
    try {
      const asking = (signal: AbortSignal): Promise<UfsObject> => stat(path, signal);
      const { version, attributes = [] } = await withTimeout(clock, ASK_TIMEOUT_MS, asking);
      this.#entries.set(path, { version, attributes });
    } catch {
      this.#restsUntilMs = clock.nowMs() + REST_MS;
    }
  }
}

/** Whether the attributes contain all checksums that the object has. */
export function tellsChecksums(
  found: Pick<FoundFile, 'sizeBytes' | 'segmentSizeBytes'> & Partial<Pick<FoundFile, 'source'>>,
  attributes: ObjectAttributes,
): boolean {
  const { source, sizeBytes, segmentSizeBytes } = found;
  // An object of several segments is fetched in ranges, and answers to ranges give no checksums.
  if (source === 'ufs' || sizeBytes <= segmentSizeBytes) return true;
  return attributes.some(([name]) => name.startsWith('x-amz-checksum-'));
}
