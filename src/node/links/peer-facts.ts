/**
 * What each peer tells about itself for `cluster status` and `mount list`: version, start time, settings,
 * directories and mounts. Peers of older versions do not know the request and count as not answering.
 */
import type { PeerId } from '../../base/ids.ts';
import type { CacheUsage } from '../../cache/segment-store.ts';
import type { MountRecord } from '../../cluster/mount-record.ts';
import type { MemberView } from '../../http/services.ts';
import type { PeerNetwork } from '../../peer/peer-network.ts';

const FACTS = 'peer.facts';

/** A mount that the peer has, and whether the peer can use its store. */
export interface MountFacts {
  readonly mount: MountRecord;
  readonly source: 'cluster' | 'configuration';
  readonly endpoint?: string;
  readonly reachable?: boolean;
  readonly reason?: string;
}

export interface PeerFacts {
  readonly version: string;
  /** Wall-clock milliseconds. */
  readonly startedAtMs: number;
  /** Settings that are meant to be the same on all peers, as text by their keys. */
  readonly settings: Readonly<Record<string, string>>;
  readonly mounts: readonly MountFacts[];
  /** Bytes that the cache may use, and uses. Absent in answers of older peers. */
  readonly cache?: Pick<CacheUsage, 'capacityBytes' | 'usedBytes'>;
  /** Where clients reach the peer. Absent in answers of older peers. */
  readonly endpoints?: Pick<MemberView, 'restEndpoint' | 's3Endpoint' | 's3Anonymous'>;
  /** Directories that fail or have no room, each with a phrase that says so. */
  readonly troubles: readonly string[];
}

/** @param asksStores whether stores that were not used lately are asked first. */
export type OwnFacts = (asksStores: boolean) => Promise<PeerFacts>;

export interface AskOptions {
  readonly asksStores: boolean;
  readonly deadlineMs: number;
}

export class PeerFactsLink {
  readonly #self: PeerId;
  readonly #network: Pick<PeerNetwork, 'request' | 'onRequest'>;
  readonly #own: OwnFacts;

  constructor(self: PeerId, network: Pick<PeerNetwork, 'request' | 'onRequest'>, own: OwnFacts) {
    this.#self = self;
    this.#network = network;
    this.#own = own;
    network.onRequest(FACTS, (_from, payload) =>
      own((payload as { readonly asksStores?: boolean } | null)?.asksStores === true),
    );
  }

  /** The facts of the peers that answer in time, in the order in which the peers are given. */
  async ask(
    peers: readonly PeerId[],
    { asksStores, deadlineMs }: AskOptions,
  ): Promise<ReadonlyMap<PeerId, PeerFacts>> {
    const answers = await Promise.all(
      peers.map(async (peer): Promise<[PeerId, PeerFacts][]> => {
        try {
          const facts =
            peer === this.#self
              ? await this.#own(asksStores)
              : await this.#network.request(peer, FACTS, { asksStores }, deadlineMs);
          return [[peer, facts as PeerFacts]];
        } catch {
          return [];
        }
      }),
    );
    return new Map(answers.flat());
  }
}
