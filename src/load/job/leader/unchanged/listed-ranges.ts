/**
 * Cuts the files of a listing into ranges, and places them. A range ends at a name with a certain hash, so the next
 * load asks for the same ranges, whose sums the owners still have. Pure.
 */
import type { PeerId } from '../../../../base/ids.ts';
import { homesOf, ownersOfCopies } from '../../../../base/model/copies.ts';
import { isInPart, stepOf, WHOLE_PART } from '../../../../base/model/part.ts';
import type { Placement } from '../../../../base/model/placement.ts';
import { listedDigestText, recordDigestText } from '../../../../cache/digest.ts';
import { isBefore, nameAfter, spanBelow } from '../../../../cache/sums/spans.ts';
import type { UfsObject } from '../../../../stores/under-store.ts';
import type { ComparedSpan } from '../../comparison.ts';
import type { JobSpec } from '../../spec/spec.ts';
import { partOf } from '../tasks/unit.ts';

export interface ListedFile {
  readonly object: UfsObject;
  readonly homes: readonly PeerId[];
  readonly recordDigest: string;
  readonly listedDigest: string;
  readonly segments: readonly { readonly index: number; readonly owners: readonly PeerId[] }[];
  /** Present if the load caches only so many of its bytes. */
  readonly partBytes: number | undefined;
}

export interface ListedRange extends ComparedSpan {
  readonly files: readonly ListedFile[];
  /** These are all files of the load in the span, and each has at most one segment and no hash. */
  readonly isSummed: boolean;
}

export interface RangeRules {
  readonly spec: JobSpec;
  readonly placement: Pick<Placement, 'ownersOf' | 'selected' | 'memberCount'>;
  /** Of a load with `fit`. */
  readonly part: number | undefined;
  /** A directory above the file whose other files the load has too. Undefined: the file gets tasks. */
  readonly rootOf: (path: string) => string | undefined;
}

/** Records of one owner in a range, on average. */
const SHARE_COUNT = 128;
/** Files and segments that are compared at once. A file with more gets tasks. */
const UNIT_MAX_COUNT = 16_384;

/**
 * The ranges, in groups for one request.
 * @param objects those that the load takes
 * @param after the listing has passed this name
 */
export function* rangesOf(
  objects: readonly UfsObject[],
  after: string | undefined,
  rules: RangeRules,
): Generator<ListedRange[]> {
  const { spec, placement } = rules;
  const endStep = WHOLE_PART / (SHARE_COUNT * Math.ceil(placement.memberCount / spec.replicaCount));
  const ranges: ListedRange[] = [];
  let open: { root: string; from: string; files: ListedFile[]; listedCount: number } | undefined;
  let [last, unitCount] = [after ?? '', 0];
  const close = (): void => {
    const isSummed = open?.files.filter(isPlain).length === open?.listedCount;
    if (open) ranges.push({ ...open, to: nameAfter(last), isSummed });
    open = undefined;
  };
  for (const object of objects) {
    const { path } = object;
    const root = isBefore(last, path) ? rules.rootOf(path) : undefined;
    if (root !== open?.root) close();
    if (root === undefined) continue;
    open ??= { root, from: startIn(root, last), files: [], listedCount: 0 };
    const file = placed(object, rules);
    if (file) open.files.push(file);
    open.listedCount += 1;
    last = path;
    unitCount += 1 + (file?.segments.length ?? 0);
    if (stepOf(path, 0) < endStep || unitCount >= UNIT_MAX_COUNT) close();
    if (unitCount < UNIT_MAX_COUNT) continue;
    unitCount = 0;
    yield ranges.splice(0);
  }
  close();
  yield ranges;
}

function startIn(root: string, last: string): string {
  const { from } = spanBelow(root);
  return isBefore(last, from) ? from : nameAfter(last);
}

function isPlain({ object, segments, partBytes }: ListedFile): boolean {
  return segments.length <= 1 && partBytes === undefined && !object.hash;
}

function placed(object: UfsObject, rules: RangeRules): ListedFile | undefined {
  const { spec, placement } = rules;
  const { segmentSizeBytes, segmented } = spec;
  const { path, version, sizeBytes, mtimeMs, linkTarget } = object;
  const count = spec.metadataOnly ? 0 : Math.ceil(sizeBytes / segmentSizeBytes);
  if (count > UNIT_MAX_COUNT || object.refusal) return undefined;
  const partial = partOf(object, segmentSizeBytes, rules.part);
  const part = partial?.part;
  const record = {
    path,
    version,
    sizeBytes,
    mtimeMs,
    linkTarget,
    part,
    segmentSizeBytes,
    segmented,
  };
  const homes = homesOf(placement, path, spec);
  const segments: ListedFile['segments'][number][] = [];
  for (let index = 0; index < count; index++) {
    if (!isInPart(record, index)) continue;
    const owners =
      index === 0 ? homes : ownersOfCopies(placement, { path, index, segmented }, spec);
    segments.push({ index, owners });
  }
  const [recordDigest, listedDigest] = [recordDigestText(record), listedDigestText(record)];
  return homes.length < spec.replicaCount
    ? undefined
    : { object, homes, recordDigest, listedDigest, segments, partBytes: partial?.bytes };
}
