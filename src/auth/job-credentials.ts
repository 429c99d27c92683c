/**
 * The credentials that `run` gives to a job: those of its user, together with the snapshots that it has chosen.
 *
 * The job's host makes them, and no peer stores them, so every peer takes them at once, also without a leader. A peer
 * checks the user's credentials in them at each request. They therefore have the same rights, and end with them.
 */
import { createHmac } from 'node:crypto';
import { CHOICES } from '../base/model/snapshots/chosen-snapshots.ts';

/** llama.cpp sends a token only if it is `hf_` with letters and digits, and has from 37 to so many characters. */
export const HUB_TOKEN_MAX_LENGTH = 256;

const TOKEN_START = 'hf_job1';
/** No hex digit, so the user's token ends there. */
const TOKEN = new RegExp(`^${TOKEN_START}((?:[0-9a-f]{2})*)X(${CHOICES})$`);
export const KEY_MARK = '-job-';
const KEY_ID = new RegExp(`^(.*)${KEY_MARK}(${CHOICES})$`);

export interface JobCredential {
  /** The token, or the id of the key pair, that it stands for. Empty: the user has none. */
  readonly own: string;
  /** As `chosenPath` takes them. */
  readonly snapshots: string;
}

export interface KeyPair {
  readonly id: string;
  readonly secret: string;
}

export function jobTokenOf({ own, snapshots }: JobCredential): string {
  return `${TOKEN_START}${Buffer.from(own).toString('hex')}X${snapshots}`;
}

/** Undefined: it is no token of a job. */
export function splitJobToken(token: string | undefined): JobCredential | undefined {
  if (token?.startsWith(TOKEN_START) !== true) return undefined;
  const [, own, snapshots = ''] = TOKEN.exec(token) ?? [];
  return own === undefined ? undefined : { own: Buffer.from(own, 'hex').toString(), snapshots };
}

/** A signature does not cover the key's id. The secret does, so nobody can give a presigned URL other snapshots. */
export function jobKeyOf({ id, secret }: KeyPair, snapshots: string): KeyPair {
  const mac = createHmac('sha256', secret).update(`ringload job\n${snapshots}`);
  return { id: id + KEY_MARK + snapshots, secret: mac.digest('hex') };
}

/** Undefined: it is no key of a job. `own` is a job's key too if that job has started this one. */
export function splitJobKey(id: string): JobCredential | undefined {
  const [, own, snapshots = ''] = id.includes(KEY_MARK) ? (KEY_ID.exec(id) ?? []) : [];
  return own === undefined ? undefined : { own, snapshots };
}
