/**
 * What the request thread shares with the reading threads. Each READ that a thread has taken is on a *slip*, so
 * the request thread can count it later, or take it over from a thread that hangs or has ended.
 */
import type { KnownPeers } from '../../client/peer-choice.ts';
import { READ_REQUEST_BYTES } from '../places/copy-queue.ts';
import type { FuseSettings } from '../settings.ts';

/** To be raised with each change of shared memory: a thread that starts after an upgrade has the new program. */
export const POOL_FORMAT = 2;
/** A power of two. */
export const SLIP_COUNT = 4096;

/** Words of `control`. The request thread takes away the counts of `requests` without a slip, and of `fetches`. */
export const WORD = {
  nextSlip: 0,
  isMainWoken: 1,
  isStopped: 2,
  requests: 3,
  fetches: 4,
  diskWaits: 5,
} as const;
/**
 * Words of `terms`, which the request thread sets. Threads serve until `untilMs`. They serve a node below
 * `plainFromId` only while its name leads to it.
 */
export const TERM = { untilMs: 0, plainFromId: 1, tableFd: 2, usesPlaces: 3 } as const;
/** An open slip has `open` + the number of its thread. */
export const SLIP = { free: 0, filling: 1, served: 2, returned: 3, open: 4 } as const;
/** A served slip has a region and an entry, or else the hash of a peer's origin. */
export const FACT = { arrivedAtMs: 0, endedAtMs: 1, region: 2, entry: 3, peer: 4 } as const;
const FACT_COUNT = 5;

export interface SlipMemory {
  readonly control: Int32Array;
  readonly states: Int32Array;
  readonly facts: Float64Array;
  readonly reads: Uint8Array;
}

export interface ReadThreadData {
  readonly format: number;
  readonly number: number;
  readonly settings: FuseSettings;
  readonly ca: string | undefined;
  readonly deviceFd: number;
  readonly timeOrigin: number;
  readonly terms: Float64Array;
  readonly slips: SlipMemory;
  /** The request that this thread has read last. */
  readonly request: Uint8Array;
  /** The memory of `ChangedPaths`, `SharedPlaces` and `Blocks.counts`. */
  readonly changed: Uint32Array;
  readonly places: Uint32Array;
  readonly blockCounts: Uint16Array;
}

export interface Access {
  readonly token: string | undefined;
  readonly cluster: string | undefined;
  readonly peers: KnownPeers;
}

export type ToReadThread =
  | { readonly access: Access; readonly names: Uint32Array }
  | { readonly readsDevice: boolean }
  | { readonly ends: true };

/** Without a field, it asks for a look at the slips. */
export interface FromReadThread {
  /** The request thread has to serve it. */
  readonly request?: Uint8Array;
  /** It has changed while the kernel got its name. */
  readonly changedPath?: string;
  /** The last of so many due names as pay for a page. */
  readonly duePath?: string;
}

export class Slips {
  readonly memory: SlipMemory;
  /** The kernel's request of each slip. */
  readonly reads: Buffer;

  constructor(memory?: SlipMemory) {
    this.memory = memory ?? {
      control: new Int32Array(new SharedArrayBuffer(4 * Object.keys(WORD).length)),
      states: new Int32Array(new SharedArrayBuffer(4 * SLIP_COUNT)),
      facts: new Float64Array(new SharedArrayBuffer(8 * FACT_COUNT * SLIP_COUNT)),
      reads: new Uint8Array(new SharedArrayBuffer(READ_REQUEST_BYTES * SLIP_COUNT)),
    };
    this.reads = Buffer.from(this.memory.reads.buffer);
  }

  /** Undefined: the next slip is still in use. */
  open(read: Uint8Array, thread: number, arrivedAtMs: number): number | undefined {
    const { control, states, reads } = this.memory;
    const slip = Atomics.add(control, WORD.nextSlip, 1) & (SLIP_COUNT - 1);
    if (Atomics.compareExchange(states, slip, SLIP.free, SLIP.filling) !== SLIP.free)
      return undefined;
    reads.set(read, slip * READ_REQUEST_BYTES);
    this.note(slip, FACT.arrivedAtMs, arrivedAtMs);
    this.note(slip, FACT.region, 0);
    Atomics.store(states, slip, SLIP.open + thread);
    return slip;
  }

  /** Where its request begins in `reads`. */
  placeOf(slip: number): number {
    return slip * READ_REQUEST_BYTES;
  }

  note(slip: number, fact: number, value: number): void {
    this.memory.facts[slip * FACT_COUNT + fact] = value;
  }

  factOf(slip: number, fact: number): number {
    return this.memory.facts[slip * FACT_COUNT + fact] ?? 0;
  }
}
