/** How a folder learns of the local socket of a peer, and knows that it has reached it. */
import { createHmac, randomBytes } from 'node:crypto';
import { type PlaceOffer, SOCKET_PATH_BYTES } from '../../../base/net/places.ts';
import type { Principal } from '../../rights/principal.ts';

/** New at each start of a peer. Plain values. */
export interface LocalSocket {
  readonly socket: string;
  readonly key: string;
}

/** @param setting `cache.localSocket`. Undefined: there is to be none. */
export function localSocketOf(setting: string): LocalSocket | undefined {
  if (setting === 'off' || process.platform !== 'linux') return undefined;
  const name = `@ringload-${newText()}`.padEnd(SOCKET_PATH_BYTES, '-');
  return { socket: setting === 'auto' ? name : setting, key: newText() };
}

/**
 * A descriptor opens the bytes of all principals. Every container that shares the peer's network reaches an
 * abstract socket, while a socket at a path is only where an operator has put it.
 */
export function mayGetDescriptors({ socket }: LocalSocket, { paths }: Principal): boolean {
  return paths === undefined || socket.startsWith('/');
}

export function offerOf(local: LocalSocket, caller: Principal): PlaceOffer {
  const challenge = newText();
  const offer = { socket: local.socket, challenge, proof: proofOf(local, challenge) };
  return mayGetDescriptors(local, caller) ? offer : { ...offer, isRefused: true };
}

export function proofOf({ key }: LocalSocket, challenge: string): string {
  return createHmac('sha256', key).update(challenge).digest('hex');
}

function newText(): string {
  return randomBytes(16).toString('hex');
}
