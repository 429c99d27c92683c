/**
 * Finds another peer that keeps a copy of this one, for one round of `last-copies.ts`.
 *
 * Where there is none, the next peer on the ring that is not away *stands in*. It becomes an owner if the
 * missing one goes down, so the copy is not made twice, and readers and repair find it near the owners. Until
 * that owner is down, the copy takes only room that no loaded file has, unless this peer stops.
 *
 * A peer counts only by its own word that it keeps the copy: by its sum of an equal range, or else by name. One
 * that fails to respond is not asked again in this round.
 */
import { groupBy } from '../../base/collections/group-by.ts';
import { errorFields } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import { hasSecondCopy } from '../../base/model/copies.ts';
import type { FileSegment } from '../../base/model/placement.ts';
import type { RepairPlacement } from '../../base/model/repair-placement.ts';
import { firstOnRing } from '../../base/model/stand-ins.ts';
import { unlessAborted, type StopSignal } from '../../base/stop-signal.ts';
import type { FileRecord, FileRef } from '../../cache/file-catalog.ts';
import type { RingView } from '../../cluster/membership/ring-view.ts';
import type { StoppingPeers } from '../../cluster/membership/stopping.ts';
import { sendOrders } from '../copy-orders.ts';
import { byFile } from '../copy-plan.ts';
import type { CopyOrder, CopyResult, RecordSegment, RepairNetwork } from '../repair-network.ts';
import type { Ownership } from '../spares/spare-rule.ts';
import type { AwayMembers } from './away-members.ts';

export interface KeeperOptions {
  readonly self: PeerId;
  readonly ring: Pick<RingView, 'repairPlacement'>;
  /** Their copies do not count, though they may be on the ring. */
  readonly away: Pick<AwayMembers, 'isAway' | 'isDown' | 'isRestartPlanned'>;
  readonly stopping: Pick<StoppingPeers, 'isStopping'>;
  readonly network: Required<Pick<RepairNetwork, 'copy' | 'keep'>>;
  readonly logger: Logger;
}

export interface Manner {
  /** This peer stops: also files with one replica need another peer. */
  readonly isLeaving?: boolean;
  /** An owner that is not away, and does not respond, is waited for. */
  readonly isPatient?: boolean;
  readonly signal: StopSignal;
  /** When it aborts, the round only counts. */
  readonly copying: StopSignal;
  /** Grows when another peer may come to count on a copy here. */
  readonly takenCount: () => number;
}

/** A segment on this peer; or with index 0 the record of its file, whose homes are the same peers. */
export interface Held extends RecordSegment, Ownership {
  readonly place: FileSegment;
  /** Other peers that keep it. */
  readonly keepers: Set<PeerId>;
}

/** Peers after the owners that may have stood in before. As many are offered a copy, one after the other. */
const NEAR_COUNT = 3;
const SPARING = { isFurther: true, isSparing: true } as const;

export class OtherKeepers {
  readonly #options: KeeperOptions;
  readonly #manner: Manner;
  readonly #failed = new Set<PeerId>();
  #ring: RepairPlacement;

  constructor(options: KeeperOptions, manner: Manner) {
    this.#options = options;
    this.#manner = manner;
    this.#ring = options.ring.repairPlacement();
  }

  /** As it was at the last call of {@link followRing}. */
  get ring(): RepairPlacement {
    return this.#ring;
  }

  followRing(): RepairPlacement {
    return (this.#ring = this.#options.ring.repairPlacement());
  }

  /** A peer that has no room leaves the segment to the next one. */
  async copyAway(segments: readonly Held[], fullPeers: Set<PeerId>): Promise<void> {
    const tried = new Map(segments.map((held) => [held, new Set<PeerId>()]));
    while (!this.#manner.copying.aborted) {
      const targets = new Map<Held, PeerId>();
      for (const [held, peers] of tried) {
        const mayTake = (peer: PeerId): boolean =>
          !peers.has(peer) && !(fullPeers.has(peer) && this.isSparing(held, peer));
        const target = this.needsCopy(held) && this.near(held).find(mayTake);
        if (!target) continue;
        peers.add(target);
        targets.set(held, target);
      }
      if (targets.size === 0) return;
      await this.#copy(targets, fullPeers);
      await this.askToKeep([...targets.keys()], (held) => [targets.get(held) as PeerId]);
    }
  }

  async #copy(targets: ReadonlyMap<Held, PeerId>, fullPeers: Set<PeerId>): Promise<void> {
    const { self, network } = this.#options;
    const { copying } = this.#manner;
    const byPeer = Map.groupBy(targets.keys(), (held) => targets.get(held) as PeerId);
    await this.askEach(byPeer, async (to, segments) => {
      const orders = segments.map((held): CopyOrder => {
        const order = { record: held.record, index: held.index, sources: [self] };
        return { ...order, risk: 'last', ...(this.isSparing(held, to) && SPARING) };
      });
      const onResult = ({ isSparing }: CopyOrder, result: CopyResult): void => {
        if (isSparing && (result === 'no-room' || result === 'disk-full')) fullPeers.add(to);
      };
      const ask = async (open: readonly CopyOrder[]) =>
        this.mayAsk(to)
          ? unlessAborted(network.copy(to, open), copying)
          : open.map(() => 'failed' as const);
      await sendOrders(orders, ask, onResult).catch((thrown: unknown) => {
        if (!copying.aborted) throw thrown;
      });
    });
  }

  askToKeep(
    segments: readonly Held[],
    peersOf: (held: Held) => readonly PeerId[],
    sentOf = (record: FileRecord): FileRef => record,
  ): Promise<void> {
    const byPeer = groupBy(segments, (held) => [...new Set(peersOf(held))].filter(this.mayAsk));
    return this.askEach(byPeer, async (peer, asked) => {
      const files = byFile(asked);
      const kept = await this.#options.network.keep(
        peer,
        files.map(({ record, indexes }) => ({ record: sentOf(record), indexes })),
      );
      const indexesOf = new Map(files.map(({ record }, at) => [record, new Set(kept[at])]));
      for (const { record, index, keepers } of asked)
        if (indexesOf.get(record)?.has(index)) keepers.add(peer);
    });
  }

  async askEach(
    byPeer: ReadonlyMap<PeerId, readonly Held[]>,
    ask: (peer: PeerId, held: readonly Held[]) => Promise<void>,
  ): Promise<void> {
    await Promise.all(
      [...byPeer].map(([peer, held]) =>
        ask(peer, held).catch((thrown: unknown) => {
          this.#failed.add(peer);
          this.#options.logger.debug('a peer takes no copies', {
            to: peer,
            ...errorFields(thrown),
          });
        }),
      ),
    );
    this.#manner.signal.throwIfAborted();
  }

  /** The peers to give a copy to, the best one first. */
  near({ place, owners }: Held): PeerId[] {
    const next = firstOnRing(this.#ring, place, NEAR_COUNT, this.mayAsk);
    return [...new Set([...owners.filter(this.mayAsk), ...next])];
  }

  /** Whether the peer would only stand in for an owner that is expected back. */
  isSparing({ owners }: Held, to: PeerId): boolean {
    if (this.#manner.isLeaving || owners.includes(to)) return false;
    const absent = owners.filter((peer) => !this.mayAsk(peer));
    return absent.length > 0 && !absent.some((peer) => this.#options.away.isDown(peer));
  }

  readonly mayAsk = (peer: PeerId): boolean => {
    const { self, away, stopping } = this.#options;
    if (peer === self || this.#failed.has(peer) || away.isAway(peer) || stopping.isStopping(peer))
      return false;
    return this.#ring.isReachable(peer);
  };

  readonly isLast = ({ record, keepers }: Held): boolean =>
    keepers.size === 0 && (this.#manner.isLeaving === true || hasSecondCopy(record, this.#ring));

  readonly needsCopy = (held: Held): boolean => {
    const isAwaited = (peer: PeerId): boolean =>
      !this.mayAsk(peer) && !this.#options.away.isAway(peer);
    return this.isLast(held) && !(this.#manner.isPatient === true && held.owners.some(isAwaited));
  };
}
