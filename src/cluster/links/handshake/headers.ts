/**
 * The handshake as HTTP headers: the caller's request, the challenge and the welcome. This file
 * only converts between headers and values; the acceptor and the dialler make the decisions.
 *
 * Without a secret: upgrade → 101. With a secret: upgrade → 401 with a challenge → upgrade with a
 * proof → 101 with the proof of the other side. The acceptor stores nothing about the caller
 * between the two upgrades.
 */
import { type ClusterId, clusterId, type PeerId, peerId } from '../../../base/ids.ts';
import type { Hello, RemotePeer } from '../frames/wire.ts';

export const PEER_PATH = '/v1/peer';
/** The name contains the major version of the protocol. */
export const SUBPROTOCOL = 'ringload.v1';

/** Stands for the cluster of a peer that has none. */
export const NO_CLUSTER = clusterId('none');

const HEADER = {
  purpose: 'x-ringload-purpose',
  id: 'x-ringload-peer',
  generation: 'x-ringload-generation',
  instance: 'x-ringload-instance',
  version: 'x-ringload-version',
  dialNumber: 'x-ringload-dial',
  cluster: 'x-ringload-cluster',
  target: 'x-ringload-target',
  nonce: 'x-ringload-nonce',
  /** `known`: the caller can respond to a challenge. */
  secret: 'x-ringload-secret',
  challenge: 'x-ringload-challenge',
  proof: 'x-ringload-proof',
  refused: 'x-ringload-refused',
} as const;
export const REFUSED_HEADER = HEADER.refused;

const SECRET_KNOWN = 'known';
const NAME = /^[\w.-]{1,128}$/;
const PROOFS_MAX_COUNT = 2;

export type HeaderMap = Readonly<Record<string, string | string[] | undefined>>;
export type HeaderValues = Readonly<Record<string, string>>;

export interface UpgradeRequest {
  readonly hello: Hello;
  readonly nonce: string;
  /** Whether the caller can respond to a challenge. */
  readonly knowsSecret?: boolean;
  /** Undefined in the first of the two upgrade requests. */
  readonly challengeResponse:
    | { readonly challenge: string; readonly proofs: readonly string[] }
    | undefined;
}

/** The peer that sent the challenge. A proof made for it is valid for no other peer. */
export interface Challenge {
  readonly challenge: string;
  readonly acceptorId: PeerId;
  readonly clusterId: ClusterId;
}

export interface Welcome {
  readonly remote: RemotePeer;
  readonly clusterId: ClusterId;
  readonly proof: string | undefined;
}

export function upgradeRequestHeaders({
  hello,
  nonce,
  knowsSecret,
  challengeResponse,
}: UpgradeRequest): HeaderValues {
  return {
    [HEADER.purpose]: hello.purpose,
    [HEADER.id]: hello.id,
    [HEADER.generation]: String(hello.generation),
    [HEADER.instance]: hello.instance,
    ...(hello.version !== undefined && { [HEADER.version]: hello.version }),
    [HEADER.dialNumber]: String(hello.dialNumber),
    [HEADER.nonce]: nonce,
    ...(knowsSecret === true && { [HEADER.secret]: SECRET_KNOWN }),
    ...(hello.clusterId === undefined ? {} : { [HEADER.cluster]: hello.clusterId }),
    ...(hello.targetId === undefined ? {} : { [HEADER.target]: hello.targetId }),
    ...(challengeResponse === undefined
      ? {}
      : {
          [HEADER.challenge]: challengeResponse.challenge,
          [HEADER.proof]: challengeResponse.proofs.join(' '),
        }),
  };
}

/** Undefined when a header is missing or malformed. */
export function readUpgradeRequest(headers: HeaderMap): UpgradeRequest | undefined {
  const purpose = headers[HEADER.purpose];
  const remote = readRemote(headers);
  const dialNumber = readCount(headers, HEADER.dialNumber);
  const nonce = readName(headers, HEADER.nonce);
  const cluster = readOptional(headers, HEADER.cluster);
  const target = readOptional(headers, HEADER.target);
  const challenge = readOptional(headers, HEADER.challenge);
  if ((purpose !== 'link' && purpose !== 'call') || !remote) return undefined;
  if (nonce === undefined || dialNumber === undefined) return undefined;
  if (cluster === null || target === null || challenge === null) return undefined;
  const proofs = readProofs(headers);
  if ((challenge === undefined) !== (proofs === undefined)) return undefined;
  return {
    hello: {
      ...remote,
      purpose,
      dialNumber,
      clusterId: cluster === undefined ? undefined : clusterId(cluster),
      targetId: target === undefined ? undefined : peerId(target),
    },
    nonce,
    ...(headers[HEADER.secret] === SECRET_KNOWN && { knowsSecret: true }),
    challengeResponse: challenge === undefined || !proofs ? undefined : { challenge, proofs },
  };
}

export function challengeHeaders(challenged: Challenge): HeaderValues {
  return {
    [HEADER.challenge]: challenged.challenge,
    [HEADER.id]: challenged.acceptorId,
    [HEADER.cluster]: challenged.clusterId,
  };
}

export function readChallenge(headers: HeaderMap): Challenge | undefined {
  const challenge = readName(headers, HEADER.challenge);
  const id = readName(headers, HEADER.id);
  const cluster = readName(headers, HEADER.cluster);
  if (challenge === undefined || id === undefined || cluster === undefined) return undefined;
  return { challenge, acceptorId: peerId(id), clusterId: clusterId(cluster) };
}

export function welcomeHeaders({ remote, clusterId: cluster, proof }: Welcome): HeaderValues {
  return {
    [HEADER.id]: remote.id,
    [HEADER.generation]: String(remote.generation),
    [HEADER.instance]: remote.instance,
    ...(remote.version !== undefined && { [HEADER.version]: remote.version }),
    [HEADER.cluster]: cluster,
    ...(proof === undefined ? {} : { [HEADER.proof]: proof }),
  };
}

export function readWelcome(headers: HeaderMap): Welcome | undefined {
  const remote = readRemote(headers);
  const cluster = readName(headers, HEADER.cluster);
  const proof = readOptional(headers, HEADER.proof);
  if (!remote || cluster === undefined || proof === null) return undefined;
  return { remote, clusterId: clusterId(cluster), proof };
}

function readRemote(headers: HeaderMap): RemotePeer | undefined {
  const id = readName(headers, HEADER.id);
  const instance = readName(headers, HEADER.instance);
  const generation = readCount(headers, HEADER.generation);
  if (id === undefined || instance === undefined || generation === undefined) return undefined;
  const version = readName(headers, HEADER.version);
  return { id: peerId(id), generation, instance, ...(version !== undefined && { version }) };
}

function readProofs(headers: HeaderMap): readonly string[] | undefined {
  const text = headers[HEADER.proof];
  if (typeof text !== 'string') return undefined;
  const proofs = text.split(' ');
  const wellFormed = proofs.length <= PROOFS_MAX_COUNT && proofs.every((proof) => NAME.test(proof));
  return wellFormed ? proofs : undefined;
}

function readCount(headers: HeaderMap, name: string): number | undefined {
  const count = Number(readName(headers, name));
  return Number.isSafeInteger(count) && count >= 0 ? count : undefined;
}

function readName(headers: HeaderMap, name: string): string | undefined {
  return readOptional(headers, name) ?? undefined;
}

/** Undefined when the header is missing, null when it is malformed. */
function readOptional(headers: HeaderMap, name: string): string | undefined | null {
  const value = headers[name];
  if (value === undefined) return undefined;
  return typeof value === 'string' && NAME.test(value) ? value : null;
}
