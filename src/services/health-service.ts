/** Reports whether this peer can do its work, with the reasons if it cannot. */
import type { Ailments } from '../base/ailments.ts';
import { type PeerId, isGuestId } from '../base/ids.ts';
import type { SegmentCache } from '../cache/segment-cache.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import type { Member } from '../cluster/state/records/member.ts';
import { CUT_OFF, type Currency } from '../versions/leases/currency.ts';
import { type LocalView, votersSeen } from '../coordination/quorum.ts';

export interface HealthOptions {
  readonly self: PeerId;
  readonly state: () => ClusterState;
  readonly leader: () => PeerId | undefined;
  readonly cache: SegmentCache;
  readonly ailments: Pick<Ailments, 'list'>;
  readonly currency: Pick<Currency, 'isCutOff' | 'isRefusing' | 'watch'>;
  /** Why clients should not send requests here yet, or any more. Undefined if they may. */
  readonly obstacle: () => string | undefined;
  /** Undefined if this peer has all of the path. */
  readonly lackOf: (path: string, snapshot?: string) => Promise<string | undefined>;
  /** Other troubles with which the peer still works. */
  readonly troubles: () => readonly string[];
  /** Why the cluster of this peer should take no loads. Undefined if it should. */
  readonly clusterObstacle: () => string | undefined;
  /** Why a rolling upgrade should not stop the next peer yet. Undefined if it may. */
  readonly lag: () => string | undefined;
}

export class HealthService {
  readonly #options: HealthOptions;

  constructor(options: HealthOptions) {
    this.#options = options;
  }

  /** Empty if the peer is ready. `reads` checks only what reads of cached files need. */
  notReadyReasons(purpose: 'loads' | 'reads', isSyncNeeded = false): readonly string[] {
    const { self, state, leader, cache, obstacle, clusterObstacle } = this.#options;
    const reasons: string[] = [];
    const found = obstacle();
    if (found !== undefined) reasons.push(found);
    if (this.#options.currency.isRefusing) reasons.push(CUT_OFF);
    // Without a disk, reads are served from other peers.
    const needsDisk = purpose === 'loads' || isSyncNeeded;
    if (needsDisk && !cache.usage().directories.some((directory) => directory.state === 'ok')) {
      reasons.push('no cache directory is in service');
    }
    const lag = isSyncNeeded ? this.#options.lag() : undefined;
    if (lag !== undefined) reasons.push(lag);
    if (purpose === 'reads') return reasons;
    const ofCluster = clusterObstacle();
    if (ofCluster !== undefined) reasons.push(ofCluster);
    if (leader() === undefined) reasons.push('no leader is elected');
    if (isGuestId(self)) return reasons;
    const memberState = state().members.get(self)?.state;
    if (memberState === undefined) reasons.push('this peer is not a member yet');
    else if (memberState !== 'up') reasons.push(`this peer is ${memberState}`);
    return reasons;
  }

  /** Undefined if this peer has all loaded files of the path on its own disk. @param snapshot a tag or an id */
  lackOf(path: string, snapshot?: string): Promise<string | undefined> {
    return this.#options.lackOf(path, snapshot);
  }

  /** @returns whether the peer was cut off at any moment since this call */
  watchCutOff(): () => boolean {
    return this.#options.currency.watch();
  }

  /** Troubles with which the peer still works, such as a disk that is too full. */
  warnings(): readonly string[] {
    const { self, state, cache, ailments, troubles, currency } = this.#options;
    const address = state().members.get(self)?.address ?? self;
    const paths = cache.usage().directories.map(({ path }) => path);
    const ofDisks = ailments
      .list()
      .flatMap(({ subject, text }) => (paths.includes(subject) ? text : []));
    const ofCluster = currency.isCutOff ? CUT_OFF : undefined;
    return [ofCluster, ...ofDisks, ...troubles()].flatMap((text) =>
      text === undefined ? [] : [`peer ${address}: ${text}`],
    );
  }
}

/** The members with their states. Without a quorum those that this peer does not reach are down. */
export function membersSeen(localView: LocalView): readonly Pick<Member, 'id' | 'state'>[] {
  const { self, members, isLinked } = localView;
  const { count, reachableCount } = votersSeen(localView);
  if (2 * reachableCount > count) return members;
  return members.map(({ id, state }) => {
    const isLost = state !== 'left' && id !== self && !isLinked(id);
    return { id, state: isLost ? 'down' : state };
  });
}
