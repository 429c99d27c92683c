/**
 * What a FUSE mount with `--write` tells a peer about its own readers. The kernel serves them from the page
 * cache, so no peer sees these reads. It is a header, because peers of 0.6.0 would refuse a parameter.
 */
import { invalidArgument, toRingloadError } from '../errors.ts';

/** Of the stream of changes, and of the requests that delete or replace a file. */
export const MOUNT_READS_HEADER = 'x-ringload-mount-reads';

export interface MountReads {
  /** Names one run of the mount's daemon. */
  readonly mount: string;
  /** So long ago a reader has last had the file open. Absent: the mount has not opened it for reading. */
  readonly agoMs?: number | undefined;
  /** The version that it has opened, if it may still show that without asking a peer. */
  readonly version?: string | undefined;
}

const MOUNT_ID = /^[!-~]{1,64}$/;

export function mountReadsField({ mount, agoMs, version }: MountReads): Record<string, string> {
  const pairs = new URLSearchParams({ mount });
  if (agoMs !== undefined) pairs.set('agoMs', String(Math.floor(agoMs)));
  if (version !== undefined) pairs.set('version', version);
  return { [MOUNT_READS_HEADER]: pairs.toString() };
}

/** Whether a peer has refused a change that would destroy a newer version than readers get. */
export function isHiddenRefusal(thrown: unknown): boolean {
  return toRingloadError(thrown).details['isHidden'] === true;
}

/** @param text of the header; empty if the request has none. @throws invalid_argument */
export function mountReadsIn(text: string): MountReads | undefined {
  if (text === '') return undefined;
  const pairs = new URLSearchParams(text);
  const [mount, agoMs] = [pairs.get('mount') ?? '', pairs.get('agoMs')];
  if (!MOUNT_ID.test(mount) || !/^\d{1,15}$/.test(agoMs ?? '0')) {
    const form = 'mount=ID[&agoMs=NUMBER][&version=TEXT]';
    throw invalidArgument(`${MOUNT_READS_HEADER} must be ${form}, not ${text.slice(0, 80)}`);
  }
  const version = pairs.get('version') ?? undefined;
  return { mount, agoMs: agoMs === null ? undefined : Number(agoMs), version };
}
