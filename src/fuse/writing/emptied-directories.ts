/**
 * Keeps a directory for other hosts when this mount takes its last entry away. In a bucket, a directory without a
 * marker would go with that entry, so it gets one.
 *
 * The store is asked after the removal. So of several hosts that empty a directory together, the last one finds it
 * empty. A directory that has entries left gets no marker.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { errorFields } from '../../base/errors.ts';
import { kindOf } from '../../stores/table.ts';
import type { Node } from '../nodes/node-table.ts';
import type { WritingParts } from './parts.ts';
import { patiently } from './patience.ts';

const REMEMBERED_MAX_COUNT = 4096;
const WHOLE_BUCKET = /^\w+:\/\/[^/]*$/;

export class EmptiedDirectories {
  readonly #parts: WritingParts;
  /** By the id of the node, when the store was last known to have its marker. */
  readonly #markedMs = new BoundedMap<number, number>(REMEMBERED_MAX_COUNT);

  constructor(parts: WritingParts) {
    this.#parts = parts;
  }

  /** The store has the marker of the directory. */
  marked({ id }: Node): void {
    this.#markedMs.set(id, performance.now());
  }

  /** An entry has left the directory. Never rejects, because that has succeeded. */
  async lostEntry(directory: Node): Promise<void> {
    const { client, uploads, settings, logger } = this.#parts;
    const { id, path } = directory;
    if (kindOf(path)?.isDirectory === true || WHOLE_BUCKET.test(path)) return;
    if (performance.now() - (this.#markedMs.get(id) ?? -Infinity) < settings.refreshMs) return;
    try {
      const { files, hasMarker, next } = await patiently(this.#parts, () =>
        client.children({ path, limit: 1, recursive: true, check: true }),
      );
      if (hasMarker !== true) {
        if (files.length > 0 || next !== undefined) return;
        await uploads.makeDirectory(path);
      }
      this.marked(directory);
    } catch (thrown) {
      const fields = { path, ...errorFields(thrown) };
      logger.warn('other hosts may lose a directory while it is empty', fields);
    }
  }
}
