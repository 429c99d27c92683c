/**
 * Refuses peers that are older than the release before this one. Only a running process is judged, by
 * what it tells over a link. What the cluster state says of a member may be from before its upgrade.
 *
 * A handshake tells the version from 0.4.0 on. An earlier peer is asked for it, and keeps its link until
 * it responds, because a peer of 0.3.0 may need that link to start.
 */
import { sleep, type Clock } from '../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { LinkStatus, PeerNetwork } from '../peer-network.ts';
import { PREVIOUS_RELEASE, readsFormat } from '../state/cluster-format.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import type { Command } from '../state/commands.ts';
import type { Membership } from './membership.ts';
import type { PeerCalls } from './peer-calls.ts';

export const TOO_OLD_REMEDY = `upgrade the cluster to ${PREVIOUS_RELEASE.version} first, or stop all peers and upgrade them together`;

const FIRST_VERSION = '0.1.0';
const RETRY_MS = 250;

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

function isTooOld(version: string): boolean {
  return version.localeCompare(PREVIOUS_RELEASE.version, 'en', { numeric: true }) < 0;
}

export interface OldPeersOptions {
  readonly self: PeerId;
  readonly membership: Pick<Membership, 'isEntering'>;
  readonly network: Pick<PeerNetwork, 'links' | 'linkTo' | 'onLinkChange'> & {
    refuseAsTooOld(peer: PeerId, instance: string): void;
  };
  readonly calls: Pick<PeerCalls, 'facts' | 'alive' | 'meet'>;
  readonly state: () => ClusterState;
  readonly leader: () => PeerId | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class OldPeers {
  readonly #options: OldPeersOptions;
  /** By peer, the process that is judged or being asked. */
  readonly #met = new Map<PeerId, string>();
  readonly #refused = new Map<PeerId, RingloadError>();
  readonly #closed = new AbortController();
  readonly #unfollow: () => void;
  #barEntry: (error: RingloadError) => void = () => undefined;

  /** Resolves when this peer, which is still joining, meets a member that is too old: it must end. */
  readonly barred = new Promise<RingloadError>((resolve) => {
    this.#barEntry = resolve;
  });

  constructor(options: OldPeersOptions) {
    this.#options = options;
    this.#unfollow = options.network.onLinkChange((link) => void this.#judge(link));
    for (const link of options.network.links()) void this.#judge(link);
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
    this.#closed.abort();
  }

  async #judge({ peerId, instance, version: told }: LinkStatus): Promise<void> {
    if (instance === undefined || this.#met.get(peerId) === instance) return;
    this.#met.set(peerId, instance);
    this.#refused.delete(peerId);
    const { self, membership, network, state, logger } = this.#options;
    const own = state().members.get(self);
    const isJoining = own ? own.state === 'joining' : membership.isEntering;
    const version = told ?? (await this.#askVersion(peerId, instance));
    if (version === undefined || !isTooOld(version)) return;
    const error = tooOld(state().members.get(peerId)?.address ?? peerId, version);
    logger.error('a peer is refused', { peerId, reason: error.message });
    this.#refused.set(peerId, error);
    network.refuseAsTooOld(peerId, instance);
    if (isJoining) this.#barEntry(error);
  }

  /** Undefined: the link ended first, so the next one is judged anew. */
  async #askVersion(peer: PeerId, instance: string): Promise<string | undefined> {
    const { network, clock } = this.#options;
    const { signal } = this.#closed;
    const isLinked = (): boolean => !signal.aborted && network.linkTo(peer)?.instance === instance;
    while (isLinked()) {
      const version = await this.#askOnce(peer).catch(() => undefined);
      if (version !== undefined && isLinked()) return version;
      await sleep(clock, RETRY_MS, signal).catch(() => undefined);
    }
    if (this.#met.get(peer) === instance) this.#met.delete(peer);
    return undefined;
  }

  /** Undefined while the peer is starting. */
  async #askOnce(peer: PeerId): Promise<string | undefined> {
    const { facts, alive, meet } = this.#options.calls;
    const told = await facts.ask(peer, { asksStores: false }).catch(undefinedIfUnknown);
    if (told) return told.version;
    // The first release has no facts. All later ones take `meet` as soon as they take `alive`.
    await alive.ask(peer, null);
    return (await meet.ask(peer, null).catch(undefinedIfUnknown)) ? undefined : FIRST_VERSION;
  }
}

function undefinedIfUnknown(thrown: unknown): undefined {
  if (toRingloadError(thrown).code !== 'method_not_allowed') throw thrown;
  return undefined;
}
