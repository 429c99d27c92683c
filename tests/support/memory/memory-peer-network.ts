/**
 * Peer networks in memory, for simulators: the same links, handshake rules and codec as in
 * production, with the caller's clock and random numbers. Packets may be late, lost, repeated or
 * reordered, and any direction between two peers may be cut.
 *
 * Secrets are not modelled. A lost frame stays lost, unless its fate says that it is sent again.
 */
import type { Clock } from '../../../src/base/clock.ts';
import { RingloadError } from '../../../src/base/errors.ts';
import type { Random } from '../../../src/base/random.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { createPeerCounters } from '../../../src/cluster/links/counters.ts';
import type { PeerCounters } from '../../../src/cluster/links/counters.ts';
import { resolvePeerLimits } from '../../../src/cluster/links/limits.ts';
import type { PeerLimits } from '../../../src/cluster/links/limits.ts';
import { createWirePair } from './memory-wire.ts';
import type { Carrier, Parcel } from './memory-wire.ts';
import { PeerLinks } from '../../../src/cluster/links/peer-links.ts';
import type { PeerLinksOptions } from '../../../src/cluster/links/peer-links.ts';
import { refusedError } from '../../../src/cluster/refusal.ts';
import type {
  Dial,
  DialListener,
  DialRequest,
  RemotePeer,
  Wire,
} from '../../../src/cluster/links/frames/wire.ts';
import type { PeerNetworkOptions } from '../../../src/cluster/links/ws-peer-network.ts';

export interface NetworkFaults {
  /** The delay of each packet is drawn from this range. */
  readonly delayMinMs: number;
  readonly delayMaxMs: number;
  /** Share of packets that never arrive, 0 to 1. */
  readonly lossRate: number;
  /** Share of packets that arrive twice, 0 to 1. */
  readonly duplicateRate: number;
  /** Whether a packet may overtake an earlier one of the same wire. */
  readonly reorder: boolean;
}

export const NO_FAULTS: NetworkFaults = {
  delayMinMs: 0,
  delayMaxMs: 0,
  lossRate: 0,
  duplicateRate: 0,
  reorder: false,
};

/** What the network does with one packet. */
export interface PacketFate {
  /** How often the packet arrives; 0: it is lost. */
  readonly copies: number;
  readonly delayMs: number;
  /** Whether the packet may overtake earlier ones of its wire. Default: no. */
  readonly mayOvertake?: boolean;
  /** A lost frame goes ahead of the next one that arrives on its wire, since TCP leaves no gap. */
  readonly isSentAgain?: boolean;
}

export type MemoryPeerNetworkOptions = Omit<PeerNetworkOptions, 'secrets' | 'clock' | 'random'> & {
  readonly address: string;
  /** The clock of this peer. Default: the clock of the hub. */
  readonly clock?: Clock;
  /**
   * Runs each arrival at this peer. A simulator can delay it to model a stopped process. Default:
   * at once.
   */
  readonly deliver?: (arrive: () => void) => void;
};

interface Endpoint {
  readonly address: string;
  readonly self: RemotePeer;
  readonly links: MemoryPeerNetwork;
  readonly counters: PeerCounters;
  readonly limits: PeerLimits;
  readonly clock: Clock;
  readonly deliver: (arrive: () => void) => void;
}

export class MemoryPeerNetwork extends PeerLinks {
  readonly counters: Readonly<PeerCounters>;
  readonly #leave: () => void;

  constructor(options: PeerLinksOptions, leave: () => void) {
    super(options);
    this.counters = options.counters;
    this.#leave = leave;
  }

  override async close(): Promise<void> {
    await super.close();
    this.#leave();
  }
}

export class MemoryPeerHub {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #drawFate: ((from: string, to: string) => PacketFate) | undefined;
  readonly #endpoints = new Map<string, Endpoint>();
  /** Cut directions, as `from → to`. */
  readonly #cuts = new Set<string>();
  #faults: NetworkFaults = NO_FAULTS;
  #startCount = 0;

  /** @param options.fate decides about each packet, instead of the faults that are set. */
  constructor(options: {
    readonly clock: Clock;
    readonly random: Random;
    readonly fate?: (from: string, to: string) => PacketFate;
  }) {
    this.#clock = options.clock;
    this.#random = options.random;
    this.#drawFate = options.fate;
  }

  /** Starts a peer at `address`. */
  createNetwork(options: MemoryPeerNetworkOptions): MemoryPeerNetwork {
    const { address } = options;
    if (this.#endpoints.has(address)) {
      throw new RingloadError('address_in_use', `start a peer at ${address}: one runs there`);
    }
    const limits = resolvePeerLimits(options.limits);
    const counters = createPeerCounters();
    const { clock = this.#clock, deliver = atOnce } = options;
    const instance = `start-${++this.#startCount}`;
    const links = new MemoryPeerNetwork(
      {
        ...options,
        instance,
        joinRequestTypes: options.joinRequestTypes ?? [],
        clock,
        random: this.#random,
        logger: options.logger ?? silentLogger,
        limits,
        counters,
        dialler: { dial: (request, listener) => this.#dial(endpoint, request, listener) },
      },
      () => {
        if (this.#isUp(endpoint)) this.#endpoints.delete(address);
      },
    );
    const self = { ...options.identity, instance };
    const endpoint: Endpoint = { address, self, links, counters, limits, clock, deliver };
    this.#endpoints.set(address, endpoint);
    return links;
  }

  /** Changes the faults for packets that are sent from now on. */
  setFaults(faults: Partial<NetworkFaults>): void {
    this.#faults = { ...this.#faults, ...faults };
  }

  /** Cuts the direction from one address to the other; the opposite direction stays open. */
  cutOneWay(from: string, to: string): void {
    this.#cuts.add(direction(from, to));
  }

  /**
   * Cuts all connections between addresses of different groups. Addresses in no group keep all
   * their connections.
   */
  partition(...groups: readonly (readonly string[])[]): void {
    for (const group of groups) {
      const others = groups.filter((other) => other !== group).flat();
      for (const from of group) for (const to of others) this.cutOneWay(from, to);
    }
  }

  /** Removes every cut; the faults stay. */
  heal(): void {
    this.#cuts.clear();
  }

  /** Removes the peer without closing its links in order: other peers notice only its silence. */
  powerCut(address: string): void {
    const endpoint = this.#endpoints.get(address);
    if (!endpoint) return;
    // Why: frames sent while closing must not leave the peer, and the address must be free for the
    // next start.
    this.#endpoints.delete(address);
    void endpoint.links.close();
  }

  #dial(caller: Endpoint, request: DialRequest, listener: DialListener): Dial {
    const dialTimeoutMs = caller.limits.dialTimeoutMs + Math.round(request.graceMs ?? 0);
    let settled = false;
    const settle = (): boolean => {
      if (settled) return false;
      settled = true;
      timer.cancel();
      return true;
    };
    const fail = (error: RingloadError): void => {
      if (settle()) listener.onFailure(error);
    };
    const timer = caller.clock.setTimer(dialTimeoutMs, () => {
      fail(unreachable(request.address, `no answer within ${dialTimeoutMs} ms`));
    });
    const there = new Lane(caller.address, request.address);
    const back = new Lane(request.address, caller.address);
    this.#carryOnce(there, caller, () => {
      const called = this.#endpoints.get(request.address);
      const deliver = called?.deliver ?? atOnce;
      deliver(() => {
        const response = this.#respond(caller, called, request, { there, back });
        this.#carryOnce(back, called, () => {
          caller.deliver(() => {
            if (response instanceof RingloadError) fail(response);
            else if (settle()) listener.onOpen(response.remote, response.wire);
            else response.wire.close('closed');
          });
        });
      });
    });
    return { abort: () => void settle() };
  }

  /** The decision of the called peer. If it is not an error, the caller is already accepted. */
  #respond(
    caller: Endpoint,
    called: Endpoint | undefined,
    { address, hello }: DialRequest,
    lanes: { readonly there: Lane; readonly back: Lane },
  ): RingloadError | { readonly remote: RemotePeer; readonly wire: Wire } {
    if (!called) return unreachable(address, 'no peer listens there');
    const refusal = called.links.screen(hello) ?? called.links.admit(hello);
    if (refusal !== undefined) {
      called.links.refused(hello, refusal);
      return refusedError(refusal, address);
    }
    const [near, far] = createWirePair(
      { ...caller, carrier: this.#carrier(lanes.there, caller, called) },
      { ...called, carrier: this.#carrier(lanes.back, called, caller) },
    );
    called.links.accept(hello, far);
    return { remote: called.self, wire: near };
  }

  #carrier(lane: Lane, from: Endpoint, to: Endpoint): Carrier {
    const unsent: Parcel[] = [];
    return (parcel) => {
      const { copies, delayMs, isSentAgain } = this.#fate(lane, from);
      if (isSentAgain) unsent.push(parcel);
      const earlier = copies > 0 ? unsent.splice(0) : [];
      this.#clock.setTimer(delayMs, () => {
        parcel.leave();
        if (!this.#isUp(to)) return;
        for (const each of [...earlier, ...Array<Parcel>(copies).fill(parcel)]) {
          to.deliver(() => {
            each.arrive();
          });
        }
      });
    };
  }

  /** Carries one packet of a handshake. It can be lost but never arrives twice, as with TCP. */
  #carryOnce(lane: Lane, from: Endpoint | undefined, arrive: () => void): void {
    const { copies, delayMs } = this.#fate(lane, from);
    this.#clock.setTimer(delayMs, () => {
      if (copies > 0) arrive();
    });
  }

  /**
   * Draws the same number of random values in every case, so that simulation runs stay comparable.
   */
  #fate(lane: Lane, from: Endpoint | undefined): PacketFate {
    const isGone = from !== undefined && !this.#isUp(from);
    if (this.#drawFate) {
      const {
        copies,
        delayMs,
        mayOvertake,
        isSentAgain = false,
      } = this.#drawFate(lane.from, lane.to);
      return {
        copies: isGone ? 0 : copies,
        isSentAgain,
        delayMs: mayOvertake ? delayMs : lane.inOrder(this.#clock.nowMs(), delayMs),
      };
    }
    const { delayMinMs, delayMaxMs, lossRate, duplicateRate, reorder } = this.#faults;
    const isLost = this.#random.next() < lossRate;
    const isDouble = this.#random.next() < duplicateRate;
    const delayMs = delayMinMs + this.#random.next() * (delayMaxMs - delayMinMs);
    const isCut = this.#cuts.has(direction(lane.from, lane.to));
    return {
      copies: isLost || isCut || isGone ? 0 : isDouble ? 2 : 1,
      delayMs: reorder ? delayMs : lane.inOrder(this.#clock.nowMs(), delayMs),
    };
  }

  #isUp(endpoint: Endpoint): boolean {
    return this.#endpoints.get(endpoint.address) === endpoint;
  }
}

/** One direction of one connection; it stores the arrival time of its last packet. */
class Lane {
  readonly from: string;
  readonly to: string;
  #lastArrivalMs = 0;

  constructor(from: string, to: string) {
    this.from = from;
    this.to = to;
  }

  /** Returns a delay with which the packet overtakes no earlier packet of this direction. */
  inOrder(nowMs: number, delayMs: number): number {
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, nowMs + delayMs);
    return this.#lastArrivalMs - nowMs;
  }
}

function atOnce(arrive: () => void): void {
  arrive();
}

function direction(from: string, to: string): string {
  return `${from} → ${to}`;
}

function unreachable(address: string, why: string): RingloadError {
  return new RingloadError('peer_unreachable', `reach ${address}: ${why}`, {
    details: { address },
  });
}
