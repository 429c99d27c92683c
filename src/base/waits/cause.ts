/** The causes of a wait, and the facts by which `findings/reader-cause.ts` tells them apart. */
import type { Activity, Entry } from './activity.ts';

export const CAUSES = [
  ...(['idle', 'program', 'not-loaded', 'loading', 'evicted', 'store'] as const),
  ...(['metadata', 'room', 'disk', 'link', 'cpu', 'peer', 'unknown'] as const),
  ...(['failing', 'writing', 'rule', 'setting', 'behind'] as const),
] as const;
export type Cause = (typeof CAUSES)[number];

/** A FUSE mount or a peer. */
export interface Station {
  readonly kind: 'fuse' | 'guest' | 'member';
  /** `host:/directory`, or the address of a peer. */
  readonly name: string;
  /** `silent`: it has not responded. */
  readonly activity: Activity | 'silent';
  /** Of a guest: the bytes of its selected files that it has no room for. */
  readonly leftOutBytes?: number | undefined;
}

/** What a reader gets from the store. */
export interface Need {
  readonly directory: string;
  readonly of: 'bytes' | 'versions';
  /** The store was asked for versions, which a loaded file needs only under a rule. */
  readonly hasChecks?: boolean;
  /** The waits may have ended so long ago. */
  readonly sinceMs?: number;
  /** A member that does not respond. */
  readonly silent?: string | undefined;
  /** The store may be listed, to see whether a load would fit. */
  readonly mayList?: boolean;
}

export interface StoreFacts {
  /** The name of a peer that cannot use it. */
  readonly failsAt?: string | undefined;
  /** A peer that lately could not use it has had a response since. */
  readonly isBack?: boolean;
  /** How it has lately treated requests. It follows "the store". */
  readonly setback?: string | undefined;
  /** The setting that limits what a peer fetches, and its value. */
  readonly limit?: readonly [setting: string, bytesPerSecond: number] | undefined;
}

export interface Surroundings {
  /** By its address or its data endpoint. */
  readonly peerAt: (subject: string) => Station | undefined;
  /** Undefined: the cluster could not be asked. */
  readonly causeOf?: (need: Need) => Promise<Reason | undefined>;
  /** Undefined unless the station asks for files that the store has and their snapshot lacks. */
  readonly behindOf?: (station: Station) => Promise<Reason | undefined>;
  readonly storeOf?: (path: string) => StoreFacts;
  /** Of all peers together. */
  readonly checks?: readonly Entry[];
  readonly silent?: Need['silent'];
  /** The members that hardly get the CPU. */
  readonly slow?: readonly string[];
  /** The span is a run that has ended. */
  readonly isPast?: boolean;
}

/** Lower-case phrases. A remedy that begins with `ringload` is a whole command. */
export type Reason = readonly [cause: Cause, text: string, remedy?: string | undefined];

export function isCommand(remedy = ''): boolean {
  return remedy.startsWith('ringload ');
}

export function sentenceEndOf(remedy: string | undefined): string {
  if (remedy === undefined) return '.';
  return isCommand(remedy)
    ? `. Run: ${remedy}`
    : `. ${remedy.replace(/^./, (it) => it.toUpperCase())}.`;
}

export function unknown(known: string): Reason {
  return ['unknown', `the cause is not known; ${known}`];
}
