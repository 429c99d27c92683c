/**
 * Decides why a reader waits, and says so, for `top`, `fuse status`, `run` and the console. Pure.
 *
 * A source *explains* a wait if it was busy for half of that time. The search follows the bytes upstream:
 * from a FUSE mount to its peer, and from there to the store, a disk or another peer. Nothing measures the
 * network, so it is blamed only while both its ends are clearly idle.
 */
import { formatSize, MIB } from '../units.ts';
import { shellWord } from '../text/shell-word.ts';
import { entriesOf, quantileMs, sumOf, type Activity, type Entry } from './activity.ts';

export const CAUSES = [
  ...(['idle', 'program', 'not-loaded', 'loading', 'evicted', 'store'] as const),
  ...(['metadata', 'room', 'disk', 'link', 'cpu', 'peer', 'unknown'] as const),
] as const;
type Cause = (typeof CAUSES)[number];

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

/** `partly`: only paths below it are loaded, or its load has not succeeded. `member-gone`: since its load. */
export type PathState = 'not-loaded' | 'partly' | 'loading' | 'loaded' | 'member-gone' | 'skipped';

export interface Surroundings {
  /** By its address or its data endpoint. */
  readonly peerAt: (subject: string) => Station | undefined;
  /** Undefined: the cluster could not be asked. */
  readonly stateOf: (path: string) => PathState | undefined;
  /** The name of a peer that cannot use the store of this path. */
  readonly storeFailsAt?: (path: string) => string | undefined;
  /** The span is a run that has ended. */
  readonly isPast?: boolean;
}

type Measured = Station & { readonly activity: Activity };
type Reason = readonly [cause: Cause, text: string];

/** With a smaller share of waiting, faster data would gain little. */
export const WAITING_MIN_SHARE = 0.2;
const EXPLAINING_SHARE = 0.5;
const FULL_THREAD_SHARE = 0.8;
/** A store is slow if it is worse than both. */
const SLOW_STORE = { requestMs: 300, lookupMs: 1000, bytesPerSecond: 20 * MIB };
/** The figures of two hosts may be seconds apart, so the other host may not show a shorter wait yet. */
const LASTING_SECONDS = 5;
/** If so many peers are equally slow, the reader's own link is the common part. */
const ALIKE_PEER_COUNT = 3;

export function waitShareOf({ waitMs, spanMs }: Activity): number {
  return Math.min(1, waitMs / Math.max(1, spanMs));
}

export function judge(station: Station, around: Surroundings): { cause: Cause; sentence: string } {
  const { kind, name, activity } = station;
  if (typeof activity === 'string')
    return { cause: 'unknown', sentence: `${name} does not respond.` };
  const [read] = entriesOf(activity, 'read');
  if (!read && entriesOf(activity, 'hit').length === 0)
    return { cause: 'idle', sentence: `${name} ${around.isPast ? 'had' : 'has'} no reads.` };
  const share = waitShareOf(activity);
  const waits = `${name} ${around.isPast ? 'waited' : 'waits'} ${Math.round(100 * share)}% of the time`;
  // A request counts only once the daemon has taken it from the kernel.
  if (kind === 'fuse' && share < WAITING_MIN_SHARE && cpuShareOf(activity) >= EXPLAINING_SHARE)
    return {
      cause: 'unknown',
      sentence: `${waits}, or more: its daemon is short of CPU, and does not see requests that wait for it.`,
    };
  const program = kind === 'fuse' ? 'the program itself' : 'the program, or its link to this peer,';
  const [cause, text]: Reason =
    read && share >= WAITING_MIN_SHARE
      ? reasonAt({ ...station, activity }, read, around)
      : ['program', `${program} sets the pace.`];
  return { cause, sentence: `${waits}: ${text}` };
}

function reasonAt(station: Measured, read: Entry, around: Surroundings): Reason {
  const { name, activity, leftOutBytes = 0 } = station;
  const [stores = [], lookups = [], disks = [], peers = []] = (
    ['store', 'lookup', 'disk', 'peer'] as const
  ).map((kind) =>
    entriesOf(activity, kind)
      .filter(({ path }) => path === read.path || path === '')
      .sort((a, b) => b.waitMs - a.waitMs),
  );
  const times = [[...stores, ...lookups], disks, peers].map((each) => sumOf(each, 'waitMs'));
  const halfMs = EXPLAINING_SHARE * read.waitMs;
  // Of sources that explain the wait only together, the largest is named.
  const isExplained = times.reduce((sum, ms) => sum + ms) >= halfMs;
  const explains = (ms: number): boolean =>
    ms >= (isExplained ? Math.min(halfMs, Math.max(...times)) : halfMs);
  const [store] = stores;
  const [lookup] = lookups;
  if (explains(sumOf([...stores, ...lookups], 'waitMs'))) {
    const longer = store && store.waitMs >= (lookup?.waitMs ?? 0) ? store : lookup;
    if (longer) return storeReason(longer, around);
  }
  if (leftOutBytes > 0 && peers.length > 0) {
    const remedy = 'Give it a larger cache, or select fewer files.';
    return [
      'room',
      `${name} has no room for ${formatSize(leftOutBytes)} of its selected files. ${remedy}`,
    ];
  }
  if (disks[0] && explains(sumOf(disks, 'waitMs'))) return diskReason(name, disks[0]);
  if (peers[0] && explains(sumOf(peers, 'waitMs')))
    return peerReason(station, { ...peers[0], directory: read.directory }, peers, around);
  if (explains(activity.cpuMs)) return cpuReason(name);
  // A FUSE mount does not time its disk, but knows how many bytes have come from there.
  if (disks[0] && disks[0].amount > EXPLAINING_SHARE * sumOf(entriesOf(activity, 'hit'), 'amount'))
    return diskReason(name, disks[0]);
  return unknown(`no store, disk or peer keeps ${name} busy`, read);
}

function peerReason(
  reader: Measured,
  asked: Entry,
  all: readonly Entry[],
  around: Surroundings,
): Reason {
  const { kind, name, activity, leftOutBytes } = around.peerAt(asked.subject) ?? {};
  if (kind === undefined || name === undefined || activity === undefined)
    return unknown(`there are no figures of ${asked.subject || 'its peers'}`, asked);
  if (activity === 'silent') return ['peer', `${name} does not respond. Run: ringload doctor`];
  const leastMs = (EXPLAINING_SHARE * asked.waitMs * activity.spanMs) / reader.activity.spanMs;
  // A FUSE mount is a client of its peer. A peer only asks for what the other one has.
  const reads = reader.kind === 'fuse' ? entriesOf(activity, 'read', asked.directory) : [];
  if (reads[0] && sumOf(reads, 'waitMs') >= leastMs)
    return reasonAt({ kind, name, activity, leftOutBytes }, reads[0], around);
  const disks = entriesOf(activity, 'disk');
  if (disks[0] && sumOf(disks, 'busyMs') >= leastMs) return diskReason(name, disks[0]);
  const ends = [{ name, activity }, reader];
  const full = ends.find((end) => cpuShareOf(end.activity) >= FULL_THREAD_SHARE);
  if (full && around.isPast !== true) return cpuReason(full.name);
  const cpuShare = cpuShareOf(activity) + cpuShareOf(reader.activity);
  if (cpuShare >= EXPLAINING_SHARE * waitShareOf(reader.activity))
    return unknown(`it may be the network to ${name}, or the CPU at either end`, asked);
  const alike = all.filter(({ waitMs }) => waitMs >= EXPLAINING_SHARE * asked.waitMs);
  const from = alike.length >= ALIKE_PEER_COUNT ? 'the peers' : name;
  if (reader.activity.waitingSeconds < LASTING_SECONDS)
    return unknown(`it may be the network from ${from}`, asked);
  const remedy = command('bench', asked);
  return ['link', `the network from ${from} to ${reader.name} is the limit. ${remedy}`];
}

function storeReason(entry: Entry, around: Surroundings): Reason {
  const { kind, directory, amount, busyMs } = entry;
  const state = directory === '' ? undefined : around.stateOf(directory);
  if (state === undefined) return unknown('it waits for metadata or for a store', entry);
  const requestMs = quantileMs([entry], 0.5);
  const isInVain = kind === 'store' ? amount === 0 : state !== 'loaded' || requestMs === undefined;
  const failing = isInVain ? around.storeFailsAt?.(directory) : undefined;
  if (failing !== undefined)
    return ['store', `${failing} cannot use the store of ${directory}. Run: ringload doctor`];
  if (kind === 'lookup' && requestMs === undefined)
    return [
      'unknown',
      `a peer or the store does not answer a lookup in ${directory}. Run: ringload doctor`,
    ];
  if (kind === 'lookup' && (state === 'loaded' || state === 'partly')) {
    const remedy = 'List less often, or open more files at once.';
    return ['metadata', `it looks up names and versions in ${directory}. ${remedy}`];
  }
  const reasons: Record<PathState, Reason> = {
    'not-loaded': ['not-loaded', `${directory} is not loaded. ${command('load', entry)}`],
    partly: ['not-loaded', `${directory} is not fully loaded. ${command('load', entry)}`],
    loading: ['loading', `${directory} is still being loaded. Run: ringload job list`],
    loaded: ['evicted', `the caches lack a part of ${directory}. ${command('load', entry)}`],
    'member-gone': [
      'evicted',
      `a member has gone since the load of ${directory}, perhaps with files of it. ${command('load', entry)}`,
    ],
    skipped: ['store', `a rule keeps ${directory} out of the caches. Run: ringload cache rules`],
  };
  const bytesPerSecond = (1000 * amount) / Math.max(1, busyMs);
  const isSlow =
    (requestMs ?? busyMs) > SLOW_STORE[kind === 'lookup' ? 'lookupMs' : 'requestMs'] &&
    bytesPerSecond < SLOW_STORE.bytesPerSecond;
  if (!isSlow) return reasons[state];
  const seconds = `${((requestMs ?? busyMs) / 1000).toFixed(1)} s`;
  const rate = amount > 0 ? `${formatSize(bytesPerSecond)}/s, ` : '';
  const pace =
    requestMs === undefined ? `no request has ended in ${seconds}` : `${rate}${seconds} a request`;
  return ['store', `the store is slow (${pace}), and ${reasons[state][1]}`];
}

function diskReason(name: string, { subject }: Entry): Reason {
  const disk = subject === '' ? 'the cache disk' : `the disk of ${subject}`;
  return ['disk', `${disk} at ${name} is the limit. Give that host more or faster cache disks.`];
}

function cpuReason(name: string): Reason {
  const remedy = 'Read more files at once, or give that host more free cores.';
  return ['cpu', `the CPU at ${name} is the limit. ${remedy}`];
}

function unknown(known: string, entry: Entry): Reason {
  return ['unknown', `the cause is not known; ${known}. ${command('bench', entry)}`];
}

function cpuShareOf({ cpuMs, spanMs }: Activity): number {
  return cpuMs / Math.max(1, spanMs);
}

function command(verb: 'load' | 'bench', { directory }: Entry): string {
  return `Run: ringload ${directory === '' ? 'doctor' : `${verb} ${shellWord(directory)}`}`;
}
