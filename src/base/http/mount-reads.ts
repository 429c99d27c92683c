/**
 * What a FUSE mount with `--write` tells a peer about its own readers. The kernel serves them from the page
 * cache, so no peer sees these reads. It is sent as a header.
 */
import { invalidArgument, toRingloadError } from '../errors.ts';

/** Of the stream of changes, and of the requests that delete or replace a file. */
export const MOUNT_READS_HEADER = 'x-ringload-mount-reads';

export interface MountReads {
  /** Names one run of the mount's daemon. */
  readonly mount: string;
  /** So long ago a reader has last had the file open. Absent: the mount has not opened it for reading. */
  readonly agoMs?: number | undefined;
  /** Present while the mount may still show that version without asking a peer. */
  readonly opened?: OpenedFile | undefined;
}

/** The last open of a file for reading. */
export interface OpenedFile {
  readonly version: string;
  readonly agoMs: number;
}

const MOUNT_ID = /^[!-~]{1,64}$/;
const FORM = 'mount=ID[&agoMs=NUMBER][&version=TEXT&openedAgoMs=NUMBER]';

export function mountReadsField({ mount, agoMs, opened }: MountReads): Record<string, string> {
  const pairs = new URLSearchParams({ mount });
  if (agoMs !== undefined) pairs.set('agoMs', String(Math.floor(agoMs)));
  if (opened) {
    pairs.set('version', opened.version);
    pairs.set('openedAgoMs', String(Math.floor(opened.agoMs)));
  }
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
  const malformed = () =>
    invalidArgument(`${MOUNT_READS_HEADER} must be ${FORM}, not ${text.slice(0, 80)}`);
  const numberOf = (name: string): number | undefined => {
    const value = pairs.get(name);
    if (value !== null && !/^\d{1,15}$/.test(value)) throw malformed();
    return value === null ? undefined : Number(value);
  };
  const [mount, version] = [pairs.get('mount') ?? '', pairs.get('version')];
  if (!MOUNT_ID.test(mount)) throw malformed();
  const opened = version === null ? undefined : { version, agoMs: numberOf('openedAgoMs') ?? 0 };
  return { mount, agoMs: numberOf('agoMs'), opened };
}
