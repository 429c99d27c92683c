/** Checks that each peer makes of itself: whom it reaches, whom it is open to, and its limits. */
import type { AccessList } from '../../auth/access-list.ts';
import { connect } from 'node:net';
import { availableParallelism } from 'node:os';
import type { PeerId } from '../../base/ids.ts';
import { FAN_OUT } from '../../base/calls/relay-tree.ts';
import { formatSize, MIB } from '../../base/units.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import { isReplaced, type Member } from '../../cluster/state/records/member.ts';
import type { LoadedConfig } from '../config/load.ts';
import { addressSpaceLimit, memoryLimit } from '../../base/limits/process-limits.ts';
import { openFileLimit } from '../config/system-limits.ts';
import { isLoopback, linksOnlyOwnUser, tokenlessOf, unsignedOf } from '../config/trust.ts';
import type { Tokenless } from '../../auth/tokenless.ts';
import type { CheckResult } from '../../contract/values.ts';
import { REFUSALS, type RefusalReason } from '../../cluster/refusal.ts';
import type { LinkStatus, PeerNetwork } from '../../cluster/peer-network.ts';
import { TOO_OLD_REMEDY } from '../../cluster/membership/old-peers.ts';
import { BUSY_REMEDY, ok, startOrRemove, timed, wrong, note } from '../../findings/check.ts';
import { withoutBrackets } from '../../base/text/host-port.ts';

/** The error code of a connection to `host:port`; undefined if it succeeds. */
export type PortProbe = (address: string) => Promise<string | undefined>;

const NETWORK = 'network';
/** A connection gets 2 s, counted in steps: a stall of this process takes one step only. */
const CONNECT_STEP_MS = 100;
const CONNECT_STEP_COUNT = 20;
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
  protocol_version: TOO_OLD_REMEDY,
};

/**
 * Checks whether this peer reaches the others: by links, and at their data ports. In a large cluster it
 * checks those that follow it among the members, so each peer is checked by as many.
 */
export async function checkReach(
  members: readonly Member[],
  self: PeerId,
  network: Pick<PeerNetwork, 'linkTo'>,
  hasLeader: boolean,
  probe: PortProbe,
): Promise<readonly CheckResult[]> {
  const own = members.findIndex(({ id }) => id === self);
  const following = [...members.slice(own + 1), ...members.slice(0, Math.max(0, own))];
  const all = following.filter((member) => !isGone(member, members, network));
  const others = all.slice(0, FAN_OUT);
  const results: CheckResult[] = [];
  await forEachAtOnce(others, TURN_COUNT, async (member) => {
    results.push(...(await checkMember(member, network, hasLeader, probe)));
  });
  if (results.length > 0 || others.length === 0) return results;
  const every = all.length < following.length ? 'the peers that run' : 'every other peer';
  const which = all.length > FAN_OUT ? `the next ${FAN_OUT} peers` : every;
  return [ok(NETWORK, `reaches the REST and the data port of ${which}`)];
}

/** The checks of the cluster name such a member. One that runs and refuses links is not gone. */
function isGone(
  member: Member,
  members: readonly Member[],
  network: Pick<PeerNetwork, 'linkTo'>,
): boolean {
  if (isReplaced(member, members)) return true;
  if (member.state !== 'down') return false;
  const { reachable, refusal } = network.linkTo(member.id) ?? {};
  return reachable !== true && (!refusal || REFUSAL_REMEDIES[refusal] === ADDRESS_REMEDY);
}

async function checkMember(
  { id, address, dataEndpoint }: Member,
  network: Pick<PeerNetwork, 'linkTo'>,
  hasLeader: boolean,
  probe: PortProbe,
): Promise<CheckResult[]> {
  const unheard = await probe(address);
  if (unheard !== undefined) {
    if (isStalled(unheard, network.linkTo(id))) return [stalledPeer('REST', address)];
    const [reason, remedy = 'see the log of this peer'] = TROUBLES[unheard] ?? [unheard];
    const text = `cannot reach the REST port of peer ${address}: ${reason}`;
    const isStopped = unheard === 'ECONNREFUSED';
    return [wrong(NETWORK, text, isStopped ? startOrRemove(address, hasLeader) : remedy)];
  }
  const link = network.linkTo(id);
  if (link?.reachable !== true) {
    const reason = link?.refusal && `: ${REFUSALS[link.refusal].meaning}`;
    const text = `has no link to peer ${address}${reason ?? ''}`;
    const remedy = link?.refusal && REFUSAL_REMEDIES[link.refusal];
    const result = wrong(NETWORK, text, remedy ?? 'if this lasts, see the logs of both peers');
    return [link?.refusal ? result : timed(result)];
  }
  const trouble = dataEndpoint === '' ? undefined : await probe(new URL(dataEndpoint).host);
  if (trouble === undefined) return [];
  if (isStalled(trouble, network.linkTo(id))) return [stalledPeer('data', address)];
  const text = `cannot reach the data port of peer ${address} at ${dataEndpoint}: ${TROUBLES[trouble]?.[0] ?? trouble}`;
  return [wrong(NETWORK, text, 'open it in the firewall; peer.dataPort gives it a fixed number')];
}

/** A process that stalls accepts no connections, and its system drops new ones when too many wait. */
function isStalled(trouble: string, link: LinkStatus | undefined): boolean {
  return trouble === 'ETIMEDOUT' && link?.connected === true && (link.graceMs ?? 0) > 0;
}

function stalledPeer(port: 'REST' | 'data', address: string): CheckResult {
  const text = `the ${port} port of peer ${address} did not respond in time, and that peer or this one has stalled lately`;
  return note(NETWORK, text, `${BUSY_REMEDY}; then check again`);
}

/** The {@link PortProbe} of a real host. */
export function troubleAt(address: string): Promise<string | undefined> {
  const { hostname, port } = new URL(`http://${address}`);
  return new Promise((resolve) => {
    const socket = connect({ host: withoutBrackets(hostname), port: Number(port || 80) });
    const end = (trouble?: string): void => {
      clearInterval(timer);
      socket.destroy();
      resolve(trouble);
    };
    let stepCount = 0;
    const timer = setInterval(() => {
      if (++stepCount >= CONNECT_STEP_COUNT) end('ETIMEDOUT');
    }, CONNECT_STEP_MS);
    socket.once('connect', () => {
      end();
    });
    socket.on('error', ({ code = '' }: NodeJS.ErrnoException) => {
      end(code);
    });
  });
}

const ACCESS = 'access';

/** Tells which port of this peer is open to whom, from its configuration and the principals in force. */
export function checkExposure(
  settings: Pick<LoadedConfig, 'config' | 'secrets'>,
  list: AccessList | undefined,
): readonly CheckResult[] {
  const { config, secrets } = settings;
  const { peer, cluster, access, s3, worker, tls } = config;
  const isPublic = !isLoopback(peer.host);
  const results: CheckResult[] = [];
  const add = (result: CheckResult): void => void results.push(result);
  const tokenless = tokenlessOf(settings);
  const closing =
    access.anonymousRole === 'none'
      ? 'give clients tokens, and remove cluster.insecure'
      : 'give clients tokens, and remove access.anonymousRole';

  const withToken =
    list && tokenless.ownUser && !tokenless.others ? ', and to others with a token' : '';
  const clients = openingOf(peer.host, tokenless, 'a token') + withToken;
  const rest = `REST is open to ${clients}`;
  add(tokenless.others === 'admin' ? note(ACCESS, rest, closing) : ok(ACCESS, rest));

  const place = placeOf(peer.host);
  if (secrets.clusterSecret !== undefined && !cluster.secretOptional) {
    add(ok(ACCESS, `the ports for peers are open to ${place}, with the secret of the cluster`));
  } else if (linksOnlyOwnUser(settings)) {
    add(ok(ACCESS, `the ports for peers are open to ${OWN_USER}`));
  } else {
    const text = `the ports for peers are open to ${place}, without a secret`;
    add(note(ACCESS, text, secretRemedy(cluster.secretOptional)));
  }

  if (s3.enabled) {
    const unsigned = unsignedOf(settings, list);
    const text = `S3 is open to ${openingOf(s3.host, unsigned, 'a key pair')}`;
    const isByAllow = unsigned.others === 'read' && s3.anonymous === 'allow';
    const remedy = isByAllow ? 'remove s3.anonymous: allow, and give clients key pairs' : closing;
    add(isByAllow || unsigned.others === 'admin' ? note(ACCESS, text, remedy) : ok(ACCESS, text));
  }
  if (worker.enabled) add(ok(ACCESS, `the worker port is open to ${clients}`));

  if (isPublic && tls.certFile === '') {
    const text = 'tokens and data travel without TLS';
    add(note(ACCESS, text, 'set tls.certFile and tls.keyFile, unless the network is trusted'));
  }
  return results;
}

const OWN_USER = "the peer's own user and root on this machine";

function openingOf(host: string, { ownUser, others }: Tokenless, proof: string): string {
  if (others) return `${placeOf(host)}, with the role ${others} without ${proof}`;
  return ownUser ? OWN_USER : `${placeOf(host)}, with ${proof}`;
}

function placeOf(host: string): string {
  return isLoopback(host) ? 'this machine only' : `whoever reaches ${host}`;
}

function secretRemedy(isOptional: boolean): string {
  return isOptional ? 'remove cluster.secretOptional' : 'set cluster.secretFile';
}

const LIMITS = 'limits';
const SENDING = 'sending';
/** With fewer, peers and clients share few connections. */
const OPEN_FILE_COUNT = 4096;
/** For the process itself, its buffers, and the pages of files that are being read. */
const MEMORY_BYTES = 1024 * MIB;

/** What a peer takes at its peak, as the manual's sizing has it. */
const PEAK_BYTES = { base: 500_000_000, perFile: 1000 };

/** What takes the memory of a peer. */
export interface MemoryUse {
  readonly fileCount: number;
  /** The most that data which is read repeatedly may take. */
  readonly hotBytes: number;
}

/** @param whyCopying undefined: the peer uses `sendfile` */
export function checkSending(whyCopying: string | undefined): CheckResult {
  if (whyCopying === undefined) return ok(SENDING, 'repeated reads leave by sendfile');
  return ok(SENDING, `every byte is copied to its socket: ${whyCopying}`);
}

/** Checks what the system lets this process use: open files, memory, processors, system calls. */
export function checkLimits(
  { fileCount, hotBytes }: MemoryUse,
  openFileCount = openFileLimit(),
  memoryBytes = memoryLimit(),
  addressBytes = addressSpaceLimit(),
): readonly CheckResult[] {
  const files = openFileCount === Infinity ? 'no limit of' : String(openFileCount);
  const results: CheckResult[] = [];
  if (openFileCount < OPEN_FILE_COUNT) {
    const text = `${files} open files allow few connections`;
    results.push(note(LIMITS, text, 'LimitNOFILE=65536 in the systemd unit, or ulimit -n 65536'));
  }
  if (memoryBytes < MEMORY_BYTES) {
    const text = `${formatSize(memoryBytes)} of memory are little for loads and many readers`;
    results.push(note(LIMITS, text, 'give the machine or container 1 GiB or more'));
  }
  const peakBytes = PEAK_BYTES.base + PEAK_BYTES.perFile * fileCount + hotBytes;
  if (memoryBytes >= MEMORY_BYTES && memoryBytes < peakBytes) {
    const text = `${fileCount} files and the data that is read repeatedly can take ${formatSize(peakBytes)} of memory, and the peer has ${formatSize(memoryBytes)}`;
    const remedy =
      'give the machine or container more memory (resources.limits.memory in the Helm chart), lower cache.memoryBytes, or add peers';
    results.push(note(LIMITS, text, remedy));
  }
  if (addressBytes < Infinity) {
    const text = `the address space is limited to ${formatSize(addressBytes)}: checksums take more CPU time, and there may be fewer threads`;
    results.push(
      note(LIMITS, text, 'LimitAS=infinity in the systemd unit, or ulimit -v unlimited'),
    );
  }
  const cores = `${String(availableParallelism())} CPUs`;
  const text = `a limit of ${files} open files, ${formatSize(memoryBytes)} of memory, ${cores}`;
  return [...results, ok(LIMITS, text)];
}
