/**
 * Carries one request to many peers, and their responses back, while each peer talks to a bounded
 * number of others. The *origin* splits the peers into `FAN_OUT` groups. The first peer of a group is
 * its *relay*: it runs the request itself, splits the rest of its group in the same way, and responds
 * with the outcomes of the whole group. 1,000 peers are three levels.
 *
 * - The peers are sorted by id, beginning after the origin. So a peer talks to the same few others
 *   whoever the origin is, and all peers relay equally often.
 * - A request may take minutes, so a relay is not judged by the request's deadline but by probes. If it
 *   fails or misses a probe, its caller splits the rest of its group itself.
 * - The origin asks directly each peer for which the tree brought no outcome. So a peer responds
 *   whenever the origin can reach it, and **a handler may run twice, or late**.
 * - Peers that count as unreachable are not asked.
 * - Up to `FAN_OUT` other peers are all asked directly, whatever they count as.
 */
import { type Clock, within } from '../clock.ts';
import { fromWireError, RingloadError, toWireError, type WireError } from '../errors.ts';
import type { PeerId } from '../ids.ts';

/** Most peers that one peer asks for one request while nothing fails. */
export const FAN_OUT = 16;
/** On the wire. */
const RELAY = 'peer.relay';
const PROBE = 'peer.relayProbe';
/** Added to deadlines, because a link may have to be opened first. */
const OPEN_MS = 1000;
const PROBE_AFTER_MS = 500;
const PROBE_DEADLINE_MS = 1500;
/** Outcomes in one response of a relay, as JSON. The origin gets what does not fit directly. */
const OUTCOMES_MAX_CHARS = 2 ** 21;

export interface TreeOptions {
  readonly clock: Clock;
  readonly isReachable: (peer: PeerId) => boolean;
  /** Such a peer is asked directly, so that it holds up no group. */
  readonly isSlow: (peer: PeerId) => boolean;
}

interface Transport {
  request(to: PeerId, type: string, payload: unknown, deadlineMs: number): Promise<unknown>;
  onRequest(type: string, handler: (from: PeerId, payload: unknown) => Promise<unknown>): void;
}

interface Order {
  readonly origin: PeerId;
  readonly name: string;
  readonly request: unknown;
  /** For the handler of each peer. */
  readonly deadlineMs: number;
}

/** What the handler of a peer returned or threw. */
type Outcome = { readonly peer: PeerId } & (
  | { readonly response: unknown }
  | { readonly error: WireError }
);

type Handler = (request: unknown, from: PeerId) => unknown;

export class RelayTree {
  /** The handlers of this peer, by the names of their calls. */
  readonly handlers = new Map<string, Handler>();
  readonly #self: PeerId;
  readonly #transport: Transport;
  readonly #options: TreeOptions;

  constructor(self: PeerId, transport: Transport, options: TreeOptions) {
    this.#self = self;
    this.#transport = transport;
    this.#options = options;
    transport.onRequest(PROBE, async () => null);
    transport.onRequest(RELAY, (_from, payload) => {
      const { peers, ...order } = payload as Order & { readonly peers: readonly PeerId[] };
      return this.#relay(order, peers);
    });
  }

  /**
   * Sends the request to other peers.
   * @returns the response of each peer; it rejects as a direct request does
   */
  spread(peers: readonly PeerId[], call: Omit<Order, 'origin'>): Map<PeerId, Promise<unknown>> {
    const { isReachable, isSlow } = this.#options;
    const direct = (peer: PeerId): Promise<unknown> =>
      this.#transport.request(peer, call.name, call.request, call.deadlineMs);
    if (peers.length <= FAN_OUT) return new Map(peers.map((peer) => [peer, direct(peer)]));
    const ifReachable = async (peer: PeerId): Promise<unknown> => {
      if (isReachable(peer)) return direct(peer);
      const details = { peerId: peer };
      throw new RingloadError('peer_unreachable', `peer ${peer} is unreachable`, { details });
    };
    const order = { origin: this.#self, ...call };
    const responses = new Map<PeerId, Promise<unknown>>();
    const sorted = peers.filter((peer) => isReachable(peer) && !isSlow(peer)).sort();
    const before = sorted.filter((peer) => peer < this.#self);
    for (const group of split([...sorted.slice(before.length), ...before])) {
      const outcomes = this.#askGroup(order, group).then(
        (all) => new Map(all.map((outcome) => [outcome.peer, outcome])),
      );
      const responseOf = async (peer: PeerId): Promise<unknown> => {
        const outcome = (await outcomes).get(peer);
        if (!outcome) return ifReachable(peer);
        if ('error' in outcome) throw fromWireError(outcome.error);
        return outcome.response;
      };
      for (const peer of group) responses.set(peer, responseOf(peer));
    }
    for (const peer of peers) if (!responses.has(peer)) responses.set(peer, ifReachable(peer));
    return responses;
  }

  async #relay(order: Order, peers: readonly PeerId[]): Promise<readonly Outcome[]> {
    const [own, others] = await Promise.all([
      within(this.#options.clock, order.deadlineMs, this.#run(order)),
      this.#askGroups(order, peers),
    ]);
    let roomChars = OUTCOMES_MAX_CHARS;
    return [...(own ? [own] : []), ...others].filter(
      (outcome) => (roomChars -= JSON.stringify(outcome).length) >= 0,
    );
  }

  /** Never rejects. Undefined without a handler: the direct request then gets the usual error. */
  async #run({ name, request, origin }: Order): Promise<Outcome | undefined> {
    const handler = this.handlers.get(name);
    if (!handler) return undefined;
    try {
      return { peer: this.#self, response: (await handler(request, origin)) ?? null };
    } catch (thrown) {
      return { peer: this.#self, error: toWireError(thrown) };
    }
  }

  async #askGroups(order: Order, peers: readonly PeerId[]): Promise<readonly Outcome[]> {
    return (await Promise.all(split(peers).map((group) => this.#askGroup(order, group)))).flat();
  }

  /** Never rejects. */
  async #askGroup(order: Order, [relay, ...peers]: readonly PeerId[]): Promise<readonly Outcome[]> {
    if (relay === undefined) return [];
    const levels = Math.ceil(Math.log(peers.length + 1) / Math.log(FAN_OUT));
    // The relay may have to replace a relay at each level below it.
    const deadlineMs =
      order.deadlineMs + OPEN_MS + levels * (OPEN_MS + PROBE_AFTER_MS + PROBE_DEADLINE_MS);
    try {
      const asked = this.#transport.request(relay, RELAY, { ...order, peers }, deadlineMs);
      return (await (levels === 0 ? asked : this.#whileAlive(relay, asked))) as Outcome[];
    } catch {
      return this.#askGroups(order, peers);
    }
  }

  /** @throws as `asked`, and when the relay misses a probe */
  async #whileAlive(relay: PeerId, asked: Promise<unknown>): Promise<unknown> {
    for (;;) {
      const outcomes = await within(this.#options.clock, PROBE_AFTER_MS, asked);
      if (outcomes !== undefined) return outcomes;
      await Promise.race([asked, this.#transport.request(relay, PROBE, null, PROBE_DEADLINE_MS)]);
    }
  }
}

/** At most `FAN_OUT` runs of the same length, but for the last one. */
function split(peers: readonly PeerId[]): PeerId[][] {
  const length = Math.ceil(peers.length / FAN_OUT);
  const groups: PeerId[][] = [];
  for (let at = 0; at < peers.length; at += length) groups.push(peers.slice(at, at + length));
  return groups;
}
