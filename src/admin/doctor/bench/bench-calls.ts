/** What the peer that leads a run of `ringload bench` asks of the others. */
import { call, type BoundCalls } from '../../../base/calls/peer-call.ts';
import type { BenchPiece, BenchPlan, BenchUse } from '../../../contract/schemas/bench.ts';
import type { FillSource } from '../../../transfer/data-plane.ts';

/** A step may end this much later than it should. */
export const STEP_GRACE_MS = 15_000;
/** Requests of one byte, on each peer. */
export const FIRST_BYTE_COUNT = 9;

/** Each step ends by itself after about `ms`. */
export interface Step {
  readonly run: string;
  readonly ms: number;
}

export interface Received extends BenchUse {
  readonly bytes: number;
  readonly elapsedMs: number;
  readonly bytesPerSecond: number;
  /** The limit of bandwidth that has held bytes back. */
  readonly setting?: string;
  /** What the store has done since the run began, as it follows "the store". */
  readonly setback?: string;
  /** Why the first request has failed, if any has. */
  readonly failure?: string;
}

export type MeasuredDisk = { readonly directory: string } & (
  | {
      readonly write: number;
      readonly read: number;
      readonly isMemory: boolean;
      readonly isDirect: boolean;
    }
  | { readonly failure: string }
);

export type HostFacts = Omit<BenchPlan['hosts'][number], 'address'>;
export type Offer = Extract<FillSource, { kind: 'peer' }>;

const step = <Order, Result>(name: string) =>
  call<Step & Order, Result & BenchUse>(`bench.${name}`, STEP_GRACE_MS);

export const BENCH_CALLS = {
  /** Takes or renews the peer for a run. It fails with `conflict` while the peer has another. */
  hold: call<{ run: string; leader: string }, HostFacts>('bench.hold', 10_000),
  end: call<{ run: string }>('bench.end', 5000),
  watch: call<{ ms: number }, BenchUse>('bench.watch', 3000),
  /** The peer keeps what it has listed as its sample. */
  list: step<{ path: string }, { files: number; bytes: number; filesPerSecond: number }>('list'),
  firstByte: step<object, { medianMs: number }>('firstByte'),
  /** `from` is the place in the sample where the peer begins, from 0 to 1. */
  fetch: step<{ from: number; maxBytes: number }, Received>('fetch'),
  disks: step<object, { disks: readonly MeasuredDisk[] }>('disks'),
  /** A large segment that others can copy from the peer. */
  offer: step<object, { offer?: Offer }>('offer'),
  copy: step<{ offer: Offer }, Received>('copy'),
  /** Caches some of the sample until the run ends, if there is free room. */
  keep: step<{ maxBytes: number }, { pieces: readonly BenchPiece[]; bytes: number }>('keep'),
};

export type BenchCalls = BoundCalls<typeof BENCH_CALLS>;
