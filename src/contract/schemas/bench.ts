/** The responses of the routes behind `ringload bench`. */
import { lineError } from './files.ts';
import {
  choice,
  count,
  counts,
  described,
  flag,
  listOf,
  named,
  number,
  object,
  optional,
  path,
  peerId,
  text,
  type ValueOf,
} from '../../base/model/json-schema.ts';

/** A run has about this many steps of equal length, with those of the client. */
export const BENCH_STEP_COUNT = 20;

const use = {
  busyShare: optional(
    number,
    'the share of the time in which the busiest thread works or waits for a CPU',
  ),
  diskBytes: optional(count, 'what the process has read from disks meanwhile'),
};

const figure = named('BenchFigure', {
  host: text,
  directory: optional(text),
  value: described(
    number,
    '`firstByte`: milliseconds; `listing`: files a second; else bytes a second',
  ),
  busyShare: use.busyShare,
  isFromMemory: optional(flag, 'the page cache had the bytes'),
  isBrief: optional(flag, 'the sample ended too soon to show the full rate'),
  setting: optional(text, 'the limit of bandwidth that has held them back'),
  setback: optional(text, 'how the store has throttled or failed requests during the run'),
});

const row = named('BenchRow', {
  part: choice([
    'firstByte',
    'listing',
    'onePeer',
    'allPeers',
    'diskWrite',
    'diskRead',
    'linkSend',
    'linkReceive',
  ]),
  figures: listOf(figure),
  total: optional(number, 'of all hosts at the same time'),
});

const piece = object({ path, version: text, ...counts('offset', 'length') });

const plan = named('BenchPlan', {
  hosts: listOf(object({ address: text, software: text, ...counts('cpuCount', 'memoryBytes') })),
  ...counts('sampleFiles', 'sampleBytes'),
  fetchMaxBytes: described(count, 'the most that all peers together will request from the store'),
});

const report = named('BenchReport', {
  plan,
  fetchedBytes: count,
  rows: listOf(row),
  notes: listOf(text),
  failures: listOf(text, 'measurements that have failed'),
  cached: listOf(
    object({ peerId, address: text, pieces: listOf(piece) }),
    'some peers, with ranges that their own caches have',
  ),
  loaded: listOf(piece, 'ranges of files that are loaded whole; at a guest, that it has whole'),
  guest: optional(text, 'the address of the peer that was asked, if it is a guest'),
});

export const benchEvent = named('BenchEvent', {
  plan: optional(plan),
  step: optional(text, 'what is being measured'),
  report: optional(report),
  error: optional(lineError),
});

export const benchUse = named('BenchUse', use);

export type BenchUse = ValueOf<typeof benchUse>;
export type BenchFigure = ValueOf<typeof figure>;
export type BenchRow = ValueOf<typeof row>;
export type BenchPiece = ValueOf<typeof piece>;
export type BenchPlan = ValueOf<typeof plan>;
export type BenchReport = ValueOf<typeof report>;
export type BenchEvent =
  | { readonly plan: BenchPlan }
  | { readonly step: string }
  | { readonly report: BenchReport };

export interface BenchRequest {
  readonly path: string;
  readonly timeMs: number;
  /** The most that one peer fetches for one row. */
  readonly sizeBytes: number;
  /** The client goes on to measure reads, so the run lasts beyond its report. */
  readonly holds: boolean;
}

/** Whether the page cache had most of the bytes that were read during that use. */
export function isFromMemory({ diskBytes }: BenchUse, bytes: number): boolean {
  return diskBytes !== undefined && diskBytes < bytes / 2;
}

/** The use of several processes at the same time. */
export function joinedUse(uses: readonly BenchUse[]): BenchUse {
  const shares = uses.flatMap(({ busyShare }) => busyShare ?? []);
  const bytes = uses.flatMap(({ diskBytes }) => diskBytes ?? []);
  return {
    ...(shares.length > 0 && { busyShare: Math.max(...shares) }),
    ...(bytes.length > 0 && { diskBytes: bytes.reduce((a, b) => a + b) }),
  };
}
