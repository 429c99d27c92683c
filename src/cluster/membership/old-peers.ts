/**
 * Refuses peers that are older than the release before this one. Only a running process is judged, by
 * what it tells over a link. What the cluster state says of a member may be from before its upgrade.
 *
 * A handshake tells the version from 0.4.0 on, so a peer that tells none is too old.
 *
 * Two running members that are more than one release apart stop talking to each other, and the side with a
 * majority of the voters keeps working.
 */
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { LinkStatus, PeerNetwork } from '../peer-network.ts';
import { PREVIOUS_RELEASE, readsFormat } from '../state/cluster-format.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import type { Command } from '../state/commands.ts';
import { isTooOld } from '../state/release-age.ts';
import type { Membership } from './membership.ts';

export const TOO_OLD_REMEDY = `upgrade the cluster to ${PREVIOUS_RELEASE.version} first, or stop all peers and upgrade them together`;

const UNTOLD_RELEASE = 'a release before 0.4.0';

/** @throws peer_refused if a peer that is too old asks to join, or announces its start */
export function refuseOldAnnouncement(command: Command): void {
  if (command.kind !== 'member.admit' && command.kind !== 'member.announce') return;
  if (readsFormat(command.member, PREVIOUS_RELEASE.format)) return;
  throw tooOld(command.member.address, `a release before ${PREVIOUS_RELEASE.version}`);
}

function tooOld(peer: string, release: string): RingloadError {
  const message = `peer ${peer} runs ${release}, which is too old for one cluster with this version: ${TOO_OLD_REMEDY}`;
  return new RingloadError('peer_refused', message);
}

export interface OldPeersOptions {
  readonly self: PeerId;
  readonly membership: Pick<Membership, 'isEntering'>;
  readonly network: Pick<PeerNetwork, 'links' | 'linkTo' | 'onLinkChange'> & {
    refuseAsTooOld(peer: PeerId, instance: string): void;
  };
  readonly state: () => ClusterState;
  readonly leader: () => PeerId | undefined;
  readonly logger: Logger;
}

export class OldPeers {
  readonly #options: OldPeersOptions;
  /** By peer, the process that was judged. */
  readonly #met = new Map<PeerId, string>();
  readonly #refused = new Map<PeerId, RingloadError>();
  readonly #unfollow: () => void;
  #barEntry: (error: RingloadError) => void = () => undefined;

  /** Resolves when this peer, which is still joining, meets a member that is too old: it must end. */
  readonly barred = new Promise<RingloadError>((resolve) => {
    this.#barEntry = resolve;
  });

  constructor(options: OldPeersOptions) {
    this.#options = options;
    // Later, so that no link closes while the network is still telling its listeners that it is open.
    this.#unfollow = options.network.onLinkChange(
      (link) => void Promise.resolve().then(() => this.#judge(link)),
    );
    for (const link of options.network.links()) this.#judge(link);
  }

  /** Why this peer has no leader, if the cause may be a refused peer that still runs. */
  obstacle(): string | undefined {
    const { network, leader } = this.#options;
    // A learner holds no elections, so it keeps the leader that it has refused.
    const known = leader();
    const cause = [...this.#refused].find(
      ([peer]) => (known ?? peer) === peer && network.linkTo(peer)?.refusal === 'protocol_version',
    );
    return cause?.[1].message;
  }

  close(): void {
    this.#unfollow();
  }

  #judge({ peerId, instance, version }: LinkStatus): void {
    if (instance === undefined || this.#met.get(peerId) === instance) return;
    this.#met.set(peerId, instance);
    this.#refused.delete(peerId);
    if (version !== undefined && !isTooOld(version)) return;
    const { self, membership, network, state, logger } = this.#options;
    const own = state().members.get(self);
    const isJoining = own ? own.state === 'joining' : membership.isEntering;
    const error = tooOld(state().members.get(peerId)?.address ?? peerId, version ?? UNTOLD_RELEASE);
    logger.error('a peer is refused', { peerId, reason: error.message });
    this.#refused.set(peerId, error);
    network.refuseAsTooOld(peerId, instance);
    if (isJoining) this.#barEntry(error);
  }
}
