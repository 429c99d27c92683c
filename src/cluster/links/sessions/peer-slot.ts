/**
 * What this peer keeps about each other peer, and what follows from it: whether the peer counts as
 * reachable, and whether it needs a dial.
 *
 * | the peer has | reachable | dialled |
 * |---|---|---|
 * | an open link | yes | no |
 * | no link, and has lost none | unless suspected | if kept, or when something is sent |
 * | lost a link or a dial | no | if kept or not suspected |
 */
import type { Timer } from '../../../base/clock.ts';
import type { RingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { Patience } from '../../../base/patience.ts';
import type { Dial } from '../frames/wire.ts';
import { refusalOf } from '../../refusal.ts';
import type { LinkStatus } from '../../peer-network.ts';
import type { LinkSession } from './session.ts';

/** More details of a link than {@link LinkStatus}, for `doctor` and logs. */
export interface LinkDiagnosis extends LinkStatus {
  readonly address: string | undefined;
  readonly dialledBySelf: boolean | undefined;
  /** Round trip of the latest ping; only the side that dialled measures it. */
  readonly roundTripMs: number | undefined;
  readonly failuresCount: number;
  /** Why the last dial failed; undefined when the last one succeeded. */
  readonly lastFailure: string | undefined;
}

/**
 * The state that this peer keeps about one other peer: its address, its links, and the results of
 * dialling it.
 */
export interface PeerSlot {
  readonly id: PeerId;
  /**
   * Undefined when the peer is not in `setPeers` and is linked only because it dialled this one.
   */
  address: string | undefined;
  isKept: boolean;
  isSuspected: boolean;
  /** The last link or dial failed, or a link that was to be kept from the start has not opened yet. */
  isLost: boolean;
  /** When this peer last sent a request or message. */
  lastUsedMs: number;
  /** Requests and messages that wait for the dial, in their order. Each is called when it ends. */
  readonly queued: Set<() => void>;
  current: LinkSession | undefined;
  /** An accepted link whose dialler has not sent a frame yet: the dialler may have given it up. */
  unconfirmed: LinkSession | undefined;
  /** The surplus link of a pair; it only finishes its open requests. */
  draining: LinkSession | undefined;
  dial: Dial | undefined;
  redial: Timer | undefined;
  /** Failed dials and short-lived links since the last link that lasted. */
  failuresCount: number;
  lastFailure: RingloadError | undefined;
  lastHeardMs: number | undefined;
  /** The peer through which this one was last heard, and when. */
  relayed: { readonly via: PeerId; readonly heardMs: number } | undefined;
  /** Grows with each silence after which the same process was heard again. */
  readonly patience: Patience;
  generation: number | undefined;
  usesTls: boolean;
}

export function createSlot(id: PeerId, timeoutMs: number, usesTls: boolean): PeerSlot {
  return {
    id,
    address: undefined,
    isKept: false,
    isSuspected: false,
    isLost: true,
    lastUsedMs: -Infinity,
    queued: new Set(),
    current: undefined,
    unconfirmed: undefined,
    draining: undefined,
    dial: undefined,
    redial: undefined,
    failuresCount: 0,
    lastFailure: undefined,
    lastHeardMs: undefined,
    relayed: undefined,
    patience: new Patience(timeoutMs),
    generation: undefined,
    usesTls,
  };
}

export function isReachable(slot: PeerSlot): boolean {
  return slot.current !== undefined || !(slot.isLost || slot.isSuspected);
}

export function needsDial(slot: PeerSlot): boolean {
  if (slot.current || slot.address === undefined) return false;
  return slot.isKept || slot.queued.size > 0 || (slot.isLost && !slot.isSuspected);
}

/** Sends what has waited for a link, or fails it if there is none. */
export function flush({ queued }: PeerSlot): void {
  const waiting = [...queued];
  queued.clear();
  for (const resume of waiting) resume();
}

/** Cancels the planned dial and the dial under way. */
export function stopDialling(slot: PeerSlot): void {
  slot.redial?.cancel();
  slot.redial = undefined;
  slot.dial?.abort();
  slot.dial = undefined;
}

/** -Infinity before the first frame. */
export function lastHeardMsOf({ lastHeardMs, current, draining, relayed }: PeerSlot): number {
  return Math.max(
    lastHeardMs ?? -Infinity,
    current?.lastHeardMs ?? -Infinity,
    draining?.lastHeardMs ?? -Infinity,
    relayed?.heardMs ?? -Infinity,
  );
}

export function statusOf(slot: PeerSlot): LinkStatus {
  const heardMs = lastHeardMsOf(slot);
  const refusal = slot.lastFailure && refusalOf(slot.lastFailure);
  const version = slot.current?.remote.version;
  return {
    peerId: slot.id,
    connected: slot.current !== undefined,
    reachable: isReachable(slot),
    lastHeardMs: heardMs === -Infinity ? undefined : heardMs,
    generation: slot.current?.remote.generation ?? slot.generation,
    instance: slot.current?.remote.instance,
    ...(version !== undefined && { version }),
    usesTls: slot.usesTls,
    ...(refusal !== undefined && { refusal }),
  };
}

export function diagnosisOf(slot: PeerSlot): LinkDiagnosis {
  return {
    ...statusOf(slot),
    address: slot.address,
    dialledBySelf: slot.current?.dialledBySelf,
    roundTripMs: slot.current?.roundTripMs,
    failuresCount: slot.failuresCount,
    lastFailure: slot.lastFailure?.message,
  };
}
