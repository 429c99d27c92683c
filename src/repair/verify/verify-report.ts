/** The report about the verification of a job. */
import {
  choice,
  count,
  counts,
  described,
  epoch,
  flag,
  jobId,
  listOf,
  object,
  optional,
  peerId,
  text,
  type ValueOf,
} from '../../base/model/json-schema.ts';
import { copySums } from '../../base/model/reports/copy-sums.ts';

/** How a copy differs from what was certified. */
export const DIFFERENCE_KINDS = ['missing', 'damaged', 'other-version', 'unreachable'] as const;

/**
 * `missing`: the owner does not have the copy. `damaged`: the owner had it, but its bytes do not
 * match their checksum. `other-version`: the owner has something else. `unreachable`: the owner
 * does not respond, so nothing is known.
 */
export type DifferenceKind = (typeof DIFFERENCE_KINDS)[number];

export const verifyProgress = object(counts('fileCount', 'copyCount', 'bytes', 'differenceCount'));

const difference = object({
  path: text,
  segment: optional(count, "absent if the difference is in the file's metadata"),
  peerId: optional(peerId, 'absent if the ring has fewer peers than the job wants copies'),
  kind: choice(DIFFERENCE_KINDS),
  message: optional(text),
  repaired: optional(choice(['from-peer', 'from-ufs', 'no']), 'only with `repair`'),
});

export const verifyReport = object({
  jobId,
  path: text,
  equal: described(
    flag,
    'true if every copy that the job has loaded exists and is undamaged, possibly after a repair',
  ),
  epoch,
  ringChanged: described(flag, 'if true, a missing copy may have been on its way'),
  certified: object(copySums),
  found: described(object(copySums), 'what is there, including restored copies'),
  checked: verifyProgress,
  counts: described(object(counts(...DIFFERENCE_KINDS)), 'of all differences'),
  repaired: object(counts('fromPeer', 'fromUfs', 'failed')),
  differences: listOf(difference, 'the first 1,000'),
  notes: listOf(text),
});

export type Difference = ValueOf<typeof difference>;
export type VerifyProgress = ValueOf<typeof verifyProgress>;
export type VerifyReport = ValueOf<typeof verifyReport>;

/** Progress from time to time, and the report at the end. */
export type VerifyEvent = { readonly progress: VerifyProgress } | { readonly report: VerifyReport };
