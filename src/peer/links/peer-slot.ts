/**
 * The state that this peer keeps about one other peer: its address, its links, and the results of
 * dialling it.
 */
import type { Timer } from '../../base/clock.ts';
import type { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import { Patience } from '../../base/patience.ts';
import type { LinkStatus } from '../peer-network.ts';
import type { LinkSession } from './session.ts';
import type { Dial } from '../frames/wire.ts';
import { refusalOf } from '../handshake/refusal.ts';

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

export interface PeerSlot {
  readonly id: PeerId;
  /**
   * Undefined when the peer is not in `setPeers` and is linked only because it dialled this one.
   */
  address: string | undefined;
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
  /** Grows with each silence after which the same process was heard again. */
  readonly patience: Patience;
  generation: number | undefined;
  usesTls: boolean;
}

export function createSlot(id: PeerId, address: string | undefined, timeoutMs: number): PeerSlot {
  return {
    id,
    address,
    current: undefined,
    unconfirmed: undefined,
    draining: undefined,
    dial: undefined,
    redial: undefined,
    failuresCount: 0,
    lastFailure: undefined,
    lastHeardMs: undefined,
    patience: new Patience(timeoutMs),
    generation: undefined,
    usesTls: false,
  };
}

/** Cancels the planned dial and the dial under way. */
export function stopDialling(slot: PeerSlot): void {
  slot.redial?.cancel();
  slot.redial = undefined;
  slot.dial?.abort();
  slot.dial = undefined;
}

export function statusOf(slot: PeerSlot): LinkStatus {
  const heardMs = [slot.lastHeardMs, slot.current?.lastHeardMs, slot.draining?.lastHeardMs];
  const known = heardMs.filter((value) => value !== undefined);
  const refusal = slot.lastFailure && refusalOf(slot.lastFailure);
  return {
    peerId: slot.id,
    connected: slot.current !== undefined,
    lastHeardMs: known.length === 0 ? undefined : Math.max(...known),
    generation: slot.current?.remote.generation ?? slot.generation,
    instance: slot.current?.remote.instance,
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
