/** Records of files as short texts, for threads and other peers. The path is not in them. */
import type { ObjectAttributes } from '../../base/object-attributes.ts';
import type { DescribedFile } from '../file-catalog.ts';

type Encoded = readonly [
  sizeBytes: number,
  version: string,
  mtimeMs: number,
  segmentSizeBytes: number,
  isSegmented: 0 | 1,
  replicaCount: number,
  attributes: ObjectAttributes,
  linkTarget?: string | null,
  // Older peers neither send nor read the rest.
  hasOwnAttributes?: 0 | 1,
  otherFields?: object,
];

export function encodeRecord(record: DescribedFile): string {
  const { path: _path, sizeBytes, version, mtimeMs, segmentSizeBytes, ...more } = record;
  const { segmented, replicaCount, attributes, linkTarget, hasOwnAttributes, ...others } = more;
  const layout = [segmentSizeBytes, segmented ? 1 : 0, replicaCount];
  const encoded = [sizeBytes, version, mtimeMs, ...layout, attributes];
  if (hasOwnAttributes !== undefined) {
    return JSON.stringify([...encoded, linkTarget ?? null, Number(hasOwnAttributes), others]);
  }
  return JSON.stringify(linkTarget === undefined ? encoded : [...encoded, linkTarget]);
}

/** @param text as {@link encodeRecord} made it; anything else gives a useless record or an error */
export function decodeRecord(path: string, text: string): DescribedFile {
  const encoded = JSON.parse(text) as Encoded;
  const [, , , , , , , linkTarget, hasOwnAttributes, others] = encoded;
  const record = {
    path,
    sizeBytes: encoded[0],
    version: encoded[1],
    mtimeMs: encoded[2],
    segmentSizeBytes: encoded[3],
    segmented: encoded[4] === 1,
    replicaCount: encoded[5],
    attributes: encoded[6],
  };
  if (typeof linkTarget === 'string') Object.assign(record, { linkTarget });
  return others
    ? Object.assign(record, others, { hasOwnAttributes: hasOwnAttributes === 1 })
    : record;
}
