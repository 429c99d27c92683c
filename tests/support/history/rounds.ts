/**
 * A history is made of rounds. Each loads the files, lets the clients work during one drawn fault or two,
 * ends the faults, and waits until every peer shows what the store has.
 */
import { backoff } from '../../../src/base/clock.ts';
import { randomInt, type Random } from '../../../src/base/random.ts';
import { Checker, type Verdict } from './checker.ts';
import { Clients, KEYS, LOADED, SCHEDULED, VERSIONED } from './clients.ts';
import { Contents } from './contents.ts';
import { Freer } from './freer.ts';
import { Publisher } from './publisher.ts';
import type { HostEnd, PeerFault, Scene, Undo } from './scene.ts';

export interface RoundsOptions {
  readonly random: Random;
  readonly verdict: Verdict;
  readonly count: (what: string) => void;
  readonly say: (line: string) => void;
}

/** A host ends, and a new one takes its number. */
interface Replacement {
  readonly end: HostEnd;
  /** The new host joins before the old one ends. Otherwise it joins when the faults end. */
  readonly isEarly: boolean;
}

export interface Round {
  /** `other` is a second peer, so that no quorum of three is left. */
  readonly faults: readonly (
    | readonly [PeerFault | Replacement, 'leader' | 'follower' | 'other' | number]
    | 'store'
  )[];
  readonly forMs: number;
  /** Files are also changed directly in the store, and freed. */
  readonly hasFrees?: true;
}

/** A round without a crowd of clients, whose later writes could hide what one write has left behind. */
export interface DirectedRound {
  /** What happens to a follower. */
  readonly strike: (peer: number) => Undo;
  /** The first guest is struck in its place. */
  readonly isOfGuest?: true;
  /** Frees come before the writes. */
  readonly hasFrees?: true;
  readonly writer: 'leader' | 'follower';
  /** The rollback comes before the fault, and the follower hears of it late. It is not struck by that: it keeps its links and its lease. */
  readonly lags?: true;
}

const PEER_FAULTS = ['kill', 'pause', 'cut'] as const;
const GUEST_FAULTS = [...PEER_FAULTS, 'stop'] as const;
const REQUEST_PAUSE_MS = 25;
const LAG_MS = 400;
const BEFORE_MS = 400;
const AFTER_MS = 1_500;
/** Beyond the time for which a store that was away is left alone. */
const AGREE_MAX_MS = 90_000;

export function drawRound(random: Random): Round {
  const fault = () => PEER_FAULTS[randomInt(random, PEER_FAULTS.length)]!;
  const first = [fault(), random.next() < 0.5 ? 'leader' : 'follower'] as const;
  const lot = random.next();
  const forMs = 500 + randomInt(random, 8_000);
  if (lot < 0.1) return { faults: ['store'], forMs };
  if (lot < 0.2) return { faults: [first, 'store'], forMs };
  return { faults: lot < 0.4 ? [first, [fault(), 'other']] : [first], forMs };
}

export function drawHostRound(random: Random): Round {
  const isHit = (share = 0.5): boolean => random.next() < share;
  const replacement = { end: isHit() ? 'kill' : 'stop', isEarly: isHit() } as const;
  const fault = [replacement, isHit() ? 'leader' : 'follower'] as const;
  const forMs = 500 + randomInt(random, 8_000);
  return { faults: isHit(0.15) ? [fault, 'store'] : [fault], forMs, hasFrees: true };
}

/** One guest fails or two, and often a peer of the ring, which may be their host. */
export function drawGuestRound(random: Random, { peerCount, guestCount }: Scene): Round {
  const faultOf = (guest: number) =>
    [
      GUEST_FAULTS[randomInt(random, GUEST_FAULTS.length)]!,
      peerCount + (guest % guestCount),
    ] as const;
  const first = randomInt(random, guestCount);
  const guests = random.next() < 0.7 ? [faultOf(first)] : [faultOf(first), faultOf(first + 1)];
  const { faults, forMs } = drawRound(random);
  const others = random.next() < 0.5 ? faults : [];
  const all = random.next() < 0.5 ? [...guests, ...others] : [...others, ...guests];
  return { faults: all, forMs, hasFrees: true };
}

export class Rounds {
  readonly #scene: Scene;
  readonly #options: RoundsOptions;
  readonly #checker: Checker;
  readonly #contents: Contents;
  readonly #clients: Clients;
  readonly #publisher: Publisher;
  readonly #freer: Freer;
  /** Of this round, until the cluster is calm again. */
  #struck = new Set<number>();

  constructor(scene: Scene, options: RoundsOptions) {
    this.#scene = scene;
    this.#options = options;
    const checker = (this.#checker = new Checker(options.verdict));
    const contents = (this.#contents = new Contents(scene.segmentBytes));
    const parts = { ...options, target: scene, checker, contents };
    this.#publisher = new Publisher(parts);
    this.#clients = new Clients({ ...parts, readPublished: (peer) => this.#publisher.read(peer) });
    this.#freer = new Freer(parts);
    scene.onStored((key, bytes) => {
      checker.of(key).add(contents.valueIn(bytes));
    });
  }

  /** @param copies of the first snapshots */
  async begin(copies?: number): Promise<void> {
    for (const key of KEYS) this.#scene.store(key, this.#contents.bytesOf(this.#contents.next()));
    this.#checker.settle();
    await this.#scene.schedule(SCHEDULED, {});
    await this.#scene.schedule(VERSIONED, { snapshot: true });
    // Two, so that the first round can roll back.
    await this.#publisher.publish(copies);
    await this.#publisher.publish(copies);
  }

  async play({ faults, forMs, hasFrees }: Round): Promise<void> {
    const scene = this.#scene;
    const { random, say, count } = this.#options;
    await scene.load(LOADED, 1 + randomInt(random, scene.peerCount));
    const leader = await scene.leadingPeer();
    const follower = (leader + 1 + randomInt(random, scene.peerCount - 1)) % scene.peerCount;
    let isOver = false;
    const working = this.#clients.run(() => isOver, REQUEST_PAUSE_MS);
    await this.#publisher.rollBack();
    const publishing = this.#publishUntil(() => isOver);
    const freeing = hasFrees && this.#freer.run(() => isOver);
    const undos: Undo[] = [];
    for (const fault of faults) {
      await scene.sleep(BEFORE_MS * (1 + random.next()));
      if (fault === 'store') {
        say('the store is away');
        count('faults.store');
        undos.push(await scene.takeStoreAway());
        continue;
      }
      const [kind, who] = fault;
      const other = this.#struck.has(leader) ? follower : leader;
      const peer = typeof who === 'number' ? who : { leader, follower, other }[who];
      undos.push(await this.#strike(kind, peer, peer === leader));
    }
    await scene.sleep(forMs);
    say('the faults end');
    for (const undo of undos) await undo();
    await scene.calm();
    await scene.sleep(AFTER_MS);
    isOver = true;
    await publishing;
    await freeing;
    await working;
    await this.#agree();
    this.#struck = new Set();
    count('rounds');
  }

  /** Every peer has every file cached. Then come the fault, a rollback and a few writes. */
  async playDirected(round: DirectedRound): Promise<void> {
    const { strike, isOfGuest, hasFrees, writer, lags } = round;
    const scene = this.#scene;
    await scene.load(LOADED, scene.peerCount);
    await this.#agree();
    const leader = await scene.leadingPeer();
    const follower = (leader + 1) % scene.peerCount;
    if (lags) {
      void scene.sleep(LAG_MS).then(await scene.strike('cut', follower));
      await this.#publisher.rollBack();
    }
    await scene.sleep(2 * LAG_MS);
    if (hasFrees) await this.#freer.load();
    const struck = isOfGuest ? scene.peerCount : follower;
    this.#struck.add(struck);
    const undo = strike(struck);
    if (hasFrees) await this.#freer.changeEach();
    else if (!lags) await this.#publisher.rollBack();
    await this.#clients.writeEach({ leader, follower }[writer]);
    await scene.sleep(AFTER_MS);
    await undo();
    await scene.calm();
    await this.#agree();
    this.#struck = new Set();
  }

  async #strike(fault: PeerFault | Replacement, peer: number, leads: boolean): Promise<Undo> {
    const scene = this.#scene;
    const isReplaced = typeof fault === 'object';
    const seat = isReplaced && fault.isEarly ? await scene.addHost() : undefined;
    const name = isReplaced ? `${fault.end}+replace` : fault;
    const role = peer >= scene.peerCount ? 'guest' : leads ? 'leader' : 'follower';
    this.#options.say(`${name} peer ${peer}, a ${role}`);
    this.#options.count(`faults.${role === 'guest' ? 'guest.' : ''}${name}`);
    this.#struck.add(peer);
    if (!isReplaced) return scene.strike(fault, peer);
    await scene.endHost(fault.end, peer);
    seat?.(peer);
    return async () => {
      if (!seat) (await scene.addHost())(peer);
    };
  }

  async #publishUntil(isOver: () => boolean): Promise<void> {
    while (!isOver()) await this.#publisher.publish();
  }

  /** Every peer has to show what the store has, also after a write that has failed. */
  async #agree(): Promise<void> {
    const scene = this.#scene;
    const untilMs = scene.nowMs() + AGREE_MAX_MS;
    let left: string[];
    let attempt = 0;
    do {
      await scene.sleep(backoff(++attempt, 100, 10_000));
      left =
        this.#clients.openCount > 0 ? ['a request is open'] : await this.#clients.differences();
    } while (left.length > 0 && scene.nowMs() < untilMs);
    this.#options.verdict('all agree', left.length === 0, () => left.slice(0, 5).join('; '));
    if (left.length === 0) this.#checker.settle();
  }
}
