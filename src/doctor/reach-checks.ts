/** Checks whether this peer reaches the others: by links, and at their data ports. */
import { connect } from 'node:net';
import type { PeerId } from '../base/ids.ts';
import { forEachAtOnce } from '../base/work-limit.ts';
import type { Member } from '../cluster/member.ts';
import type { CheckResult } from '../http/services.ts';
import { REFUSALS, type RefusalReason } from '../peer/handshake/refusal.ts';
import type { PeerNetwork } from '../peer/peer-network.ts';
import { ok, startOrRemove, wrong } from './check.ts';

const NETWORK = 'network';
const CONNECT_MAX_MS = 2000;
/** Peers that are tried at the same time. */
const TURN_COUNT = 32;
const NAME_REMEDY = 'add the name to DNS, or set peer.advertiseHost there';
const ROUTE_REMEDY = 'start its host, check the route, or set peer.advertiseHost there';
/** By the error code of the system. */
const TROUBLES: Readonly<Record<string, readonly [reason: string, remedy?: string]>> = {
  ECONNREFUSED: ['connection refused'],
  ECONNRESET: ['connection reset', 'see its log, and any proxy on the way'],
  ENOTFOUND: ['its name is unknown here', NAME_REMEDY],
  EAI_AGAIN: ['its name cannot be resolved here', 'check the DNS resolver of this host'],
  EHOSTUNREACH: ['no route to it', ROUTE_REMEDY],
  ENETUNREACH: ['no route to its network', ROUTE_REMEDY],
  ETIMEDOUT: ['no answer', 'start its host, or open the port in the firewall'],
  EMFILE: ['this peer has too many open files', 'raise its limit: LimitNOFILE, ulimit -n'],
};
const SECRET_REMEDY = 'give both peers the same cluster.secretFile';
const TLS_REMEDY = 'compare tls.* on both peers';
const ADDRESS_REMEDY = 'check what listens at that address, and peer.advertiseHost there';
const REFUSAL_REMEDIES: Partial<Record<RefusalReason, string>> = {
  secret_required: SECRET_REMEDY,
  wrong_secret: SECRET_REMEDY,
  tls_required: TLS_REMEDY,
  certificate_required: TLS_REMEDY,
  not_a_peer: ADDRESS_REMEDY,
  wrong_target: ADDRESS_REMEDY,
  other_cluster: ADDRESS_REMEDY,
  protocol_version: 'finish the upgrade, see docs/UPGRADES.md',
};

export async function checkReach(
  members: readonly Member[],
  self: PeerId,
  network: Pick<PeerNetwork, 'linkTo'>,
  hasLeader: boolean,
): Promise<readonly CheckResult[]> {
  const others = members.filter(({ id }) => id !== self);
  const results: CheckResult[] = [];
  await forEachAtOnce(others, TURN_COUNT, async (member) => {
    results.push(...(await checkMember(member, network, hasLeader)));
  });
  if (results.length > 0 || others.length === 0) return results;
  return [ok(NETWORK, 'reaches the REST and the data port of every other peer')];
}

async function checkMember(
  { id, address, dataEndpoint }: Member,
  network: Pick<PeerNetwork, 'linkTo'>,
  hasLeader: boolean,
): Promise<CheckResult[]> {
  const unheard = await troubleAt(address);
  if (unheard !== undefined) {
    const [reason, remedy = 'see the log of this peer'] = TROUBLES[unheard] ?? [unheard];
    const text = `cannot reach the REST port of peer ${address}: ${reason}`;
    const isStopped = unheard === 'ECONNREFUSED';
    return [wrong(NETWORK, text, isStopped ? startOrRemove(address, hasLeader) : remedy)];
  }
  const link = network.linkTo(id);
  if (link?.connected !== true) {
    const reason = link?.refusal && `: ${REFUSALS[link.refusal].meaning}`;
    const text = `has no link to peer ${address}${reason ?? ''}`;
    const remedy = link?.refusal && REFUSAL_REMEDIES[link.refusal];
    return [wrong(NETWORK, text, remedy ?? 'if this lasts, see the logs of both peers')];
  }
  const mute = dataEndpoint === '' ? undefined : await troubleAt(new URL(dataEndpoint).host);
  if (mute === undefined) return [];
  const text = `cannot reach the data port of peer ${address} at ${dataEndpoint}: ${TROUBLES[mute]?.[0] ?? mute}`;
  return [wrong(NETWORK, text, 'open it in the firewall; peer.dataPort gives it a fixed number')];
}

/** The error code of a connection to `host:port`; undefined if it succeeds. */
function troubleAt(address: string): Promise<string | undefined> {
  const { hostname, port } = new URL(`http://${address}`);
  return new Promise((resolve) => {
    const socket = connect({ host: hostname.replace(/^\[|\]$/g, ''), port: Number(port || 80) });
    const end = (trouble?: string): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(trouble);
    };
    const timer = setTimeout(() => {
      end('ETIMEDOUT');
    }, CONNECT_MAX_MS);
    socket.once('connect', () => {
      end();
    });
    socket.on('error', ({ code = '' }: NodeJS.ErrnoException) => {
      end(code);
    });
  });
}
