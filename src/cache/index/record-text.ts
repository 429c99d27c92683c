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
  linkTarget?: string,
];

export function encodeRecord(record: DescribedFile): string {
  const { sizeBytes, version, mtimeMs, segmentSizeBytes, replicaCount, attributes } = record;
  const isSegmented = record.segmented ? 1 : 0;
  const encoded: Encoded = [
    sizeBytes,
    version,
    mtimeMs,
    segmentSizeBytes,
    isSegmented,
    replicaCount,
    attributes,
  ];
  const { linkTarget } = record;
  return JSON.stringify(linkTarget === undefined ? encoded : [...encoded, linkTarget]);
}

/** @param text as {@link encodeRecord} made it; anything else gives a useless record or an error */
export function decodeRecord(path: string, text: string): DescribedFile {
  const [
    sizeBytes,
    version,
    mtimeMs,
    segmentSizeBytes,
    isSegmented,
    replicaCount,
    attributes,
    linkTarget,
  ] = JSON.parse(text) as Encoded;
  const record = {
    path,
    sizeBytes,
    version,
    mtimeMs,
    segmentSizeBytes,
    segmented: isSegmented === 1,
    replicaCount,
    attributes,
  };
  return linkTarget === undefined ? record : { linkTarget, ...record };
}
