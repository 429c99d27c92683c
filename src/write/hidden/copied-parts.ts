/**
 * The parts of uploads that were copied from hidden versions. The client has planned them by the older version,
 * so only the completion of the upload shows whether they make up the hidden one.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import type { ByteRange } from '../../base/http/byte-range.ts';
import type { UfsObject } from '../../stores/under-store.ts';
import { versionIn } from '../changes/write-results.ts';
import type { ListedPart, Part } from '../objects/writes.ts';

/** Of an upload whose first parts were forgotten, the rest covers no version. */
const PART_MAX_COUNT = 65_536;

type Source = Pick<UfsObject, 'path' | 'version' | 'sizeBytes'>;

export interface CopiedPart extends Part, ByteRange {
  readonly source: Source;
  readonly etag: string;
  /** Its request has named the version of the source. */
  readonly isBound: boolean;
}

export interface JoinedSource {
  readonly source: Source;
  /** The parts have all bytes of this one version, in their order. */
  readonly isWhole: boolean;
  readonly isBound: boolean;
}

export class CopiedParts {
  readonly #parts = new BoundedMap<string, CopiedPart>(PART_MAX_COUNT);

  note(part: CopiedPart): void {
    this.#parts.set(keyOf(part), part);
  }

  /** The hidden versions of which an object of these parts has bytes: one for each path. */
  sourcesOf(uploadId: string, listed: readonly ListedPart[]): JoinedSource[] {
    if (this.#parts.size === 0) return [];
    const parts = listed.flatMap(({ partNumber, etag }) => {
      const part = this.#parts.get(keyOf({ uploadId, partNumber }));
      // A part can be written again.
      return part && versionIn(part.etag) === versionIn(etag) ? part : [];
    });
    return [...groupBy(parts, ({ source }) => [source.path]).values()].flatMap(joined);
  }
}

function joined(parts: readonly CopiedPart[]): JoinedSource[] {
  const source = parts.at(-1)?.source;
  if (!source) return [];
  let end = 0;
  for (const { source: own, offset, length } of parts)
    end = own.version === source.version && offset === end ? end + length : NaN;
  const isBound = parts.every((part) => part.isBound);
  return [{ source, isWhole: end === source.sizeBytes, isBound }];
}

function keyOf({ uploadId, partNumber }: Part): string {
  return `${partNumber} ${uploadId}`;
}
