/**
 * The virtual objects of a sample store: keys, sizes and versions, in the order of the UTF-8 bytes of
 * their keys.
 */
import { createHash } from 'node:crypto';

import { invariant } from '../../base/invariant.ts';
import { KIB, MIB } from '../../base/units.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';

export interface VirtualObject {
  readonly key: string;
  readonly sizeBytes: number;
  /** 1 or more. Each version has different bytes and a different ETag. */
  readonly version: number;
  /** Milliseconds since 1970, whole seconds. */
  readonly mtimeMs: number;
  /** Default: see {@link etagOf}. */
  readonly etag?: string | undefined;
}

/** The objects of a sample store. They can be computed, so a store can have 100 million keys. */
export interface ObjectSource {
  find(key: string): VirtualObject | undefined;
  /** Objects with a key greater than `after` (UTF-8 bytes), in order. With '', all objects. */
  following(after: string): Iterable<VirtualObject>;
}

export const EPOCH_MS = Date.UTC(2026, 0, 1);

/** A set of objects to which single objects can be added, replaced and removed. */
export class ObjectSet implements ObjectSource {
  readonly #objects = new Map<string, VirtualObject>();
  #sortedKeys: string[] | undefined;

  constructor(sizes: Iterable<readonly [key: string, sizeBytes: number]> = []) {
    for (const [key, sizeBytes] of sizes) this.put(key, sizeBytes);
  }

  /** Adds an object, or replaces it with its next version, whose mtime is one second later. */
  put(key: string, sizeBytes: number, etag?: string): VirtualObject {
    invariant(key !== '', 'an object has a key');
    const version = (this.#objects.get(key)?.version ?? 0) + 1;
    const object = {
      key,
      sizeBytes,
      version,
      mtimeMs: EPOCH_MS + version * 1000,
      ...(etag !== undefined && { etag }),
    };
    if (version === 1) this.#sortedKeys = undefined;
    this.#objects.set(key, object);
    return object;
  }

  delete(key: string): boolean {
    this.#sortedKeys = undefined;
    return this.#objects.delete(key);
  }

  find(key: string): VirtualObject | undefined {
    return this.#objects.get(key);
  }

  *following(after: string): Generator<VirtualObject> {
    this.#sortedKeys ??= [...this.#objects.keys()].sort(compareUtf8);
    const keys = this.#sortedKeys;
    let low = 0;
    let high = keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareUtf8(keys[middle] ?? '', after) <= 0) low = middle + 1;
      else high = middle;
    }
    for (; low < keys.length; low++) {
      const object = this.#objects.get(keys[low] ?? '');
      if (object) yield object;
    }
  }
}

/**
 * A hash of key, size and version, in the form that ETags have after an upload in parts: some clients
 * compare any other with the MD5 of the bytes.
 */
export function etagOf({ key, version, sizeBytes, etag }: VirtualObject): string {
  return etag ?? `${createHash('md5').update(`${version}/${sizeBytes}/${key}`).digest('hex')}-1`;
}

/** The objects of the demo: about 300 MB, large and small, some with unusual names, one empty. */
export function demoObjects(): ObjectSet {
  const objects = new ObjectSet();
  const add = (count: number, name: (number: string) => string, sizeBytes: number): void => {
    for (let i = 0; i < count; i++) objects.put(name(String(i).padStart(4, '0')), sizeBytes);
  };
  add(3, (number) => `models/llama/part-${number}.safetensors`, 64 * MIB);
  add(8, (number) => `datasets/images/shard-${number}.tar`, 8 * MIB);
  add(20, (number) => `datasets/events/2026-01/part-${number}.parquet`, MIB + 12_345);
  add(200, (number) => `datasets/labels/${number}.json`, 24 * KIB + 17);
  objects.put('datasets/_SUCCESS', 0);
  objects.put('datasets/labels/Grüße aus Köln 🙂.txt', 1_234);
  objects.put('datasets/labels/a+b & c=d?.csv', 4_321);
  objects.put('datasets/labels/100%/50%25.csv', 77);
  objects.put('readme.txt', 512);
  return objects;
}
