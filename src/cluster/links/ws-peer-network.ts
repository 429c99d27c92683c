/** Runs the links of a peer over WebSockets: the production implementation of `PeerNetwork`. */
import { randomBytes } from 'node:crypto';
import type { Server } from 'node:http';
import { silentLogger } from '../../base/logger.ts';
import type { TlsPort } from '../../base/tls-files.ts';
import { createPeerCounters, type PeerCounters } from './counters.ts';
import { type PeerLimits, resolvePeerLimits } from './limits.ts';
import { PeerLinks, type PeerLinksOptions } from './peer-links.ts';
import { importSecrets } from './handshake/proof.ts';
import { SocketSet, WsDialler, type WsDiallerOptions } from './handshake/ws-dialler.ts';
import { WsAcceptor } from './handshake/ws-acceptor.ts';

export interface PeerNetworkOptions
  extends
    Pick<PeerLinksOptions, 'identity' | 'clusterId' | 'isMember' | 'clock' | 'random'>,
    Partial<Pick<PeerLinksOptions, 'joinRequestTypes' | 'logger'>> {
  /**
   * The secret of the cluster, at least 16 bytes, and during a change of secret a second valid one.
   * Without a secret every caller is accepted, unless `markOwnUser` is given.
   */
  readonly secrets?: readonly string[];
  /** Link also with peers that know no secret. Default false. */
  readonly isSecretOptional?: boolean;
  readonly markOwnUser?: WsDiallerOptions['markOwnUser'];
  /** Absent: links without TLS. */
  readonly tls?: TlsPort | undefined;
  readonly limits?: Partial<PeerLimits>;
}

/** @throws config_invalid for secrets or limits that cannot be used. */
export function createPeerNetwork(options: PeerNetworkOptions): WsPeerNetwork {
  const limits = resolvePeerLimits(options.limits);
  const secrets = importSecrets(options.secrets ?? []);
  const sockets = new SocketSet();
  const counters = createPeerCounters();
  const { clock, clusterId, identity, isSecretOptional = false, tls } = options;
  const logger = options.logger ?? silentLogger;
  const instance = randomBytes(16).toString('base64url');
  const access = { secrets, isSecretOptional, tls, markOwnUser: options.markOwnUser };
  const shared = { clock, clusterId, limits, counters, sockets, logger, ...access };
  return new WsPeerNetwork(
    {
      identity,
      instance,
      clusterId,
      isMember: options.isMember,
      joinRequestTypes: options.joinRequestTypes ?? [],
      clock,
      random: options.random,
      logger,
      limits,
      counters,
      dialler: new WsDialler(shared),
      expectsTls: tls?.isRequired === true,
    },
    sockets,
    (admission) => new WsAcceptor({ ...shared, self: { ...identity, instance }, admission }),
  );
}

export class WsPeerNetwork extends PeerLinks {
  readonly counters: Readonly<PeerCounters>;
  readonly #acceptor: WsAcceptor;
  readonly #sockets: SocketSet;

  constructor(
    options: PeerLinksOptions,
    sockets: SocketSet,
    createAcceptor: (admission: PeerLinks) => WsAcceptor,
  ) {
    super(options);
    this.counters = options.counters;
    this.#sockets = sockets;
    this.#acceptor = createAcceptor(this);
  }

  /** Accepts upgrade requests of `server` on `/v1/peer`, until `close`. */
  attach(server: Server): void {
    this.#acceptor.attach(server);
  }

  /** Resolves when every socket is closed, within about half a second. */
  override async close(): Promise<void> {
    await super.close();
    await this.#sockets.drained();
    this.#acceptor.detach();
  }
}
