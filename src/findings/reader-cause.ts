/**
 * Decides why a reader waits, and says so, for `top`, `fuse status`, `run` and the console. Pure.
 *
 * A source *explains* a wait if it was busy for half of that time. The search follows the bytes upstream:
 * from a FUSE mount to its peer, and from there to the store, a disk or another peer. Nothing measures the
 * network, so it is blamed only while both its ends are clearly idle. Facts that prove no cause get no remedy.
 */
import { formatSize } from '../base/units.ts';
import { BYTE_SOURCES, endedCountOf, entriesOf, sumOf } from '../base/waits/activity.ts';
import type { Activity, Entry } from '../base/waits/activity.ts';
import { isCommand, sentenceEndOf, unknown } from '../base/waits/cause.ts';
import type { Cause, Reason, Station, Surroundings } from '../base/waits/cause.ts';
import {
  EXPLAINING_SHARE,
  lookupReason,
  storeReason,
  writeReason,
  LASTING_SECONDS,
  slowReason,
} from './store-cause.ts';
import { MORE_ROOM } from './check.ts';

type Measured = Omit<Station, 'activity'> & { readonly activity: Activity };

/** With a smaller share of waiting, faster data would gain little. */
const WAITING_MIN_SHARE = 0.2;
const FULL_THREAD_SHARE = 0.8;
/** If so many peers are equally slow, the reader's own link is the common part. */
const ALIKE_PEER_COUNT = 3;
/** With a smaller share of failed requests, the cause of a wait comes first. */
const FAILING_SHARE = 0.1;
/** A run that has read no file, and has waited less, has not used Ringload. */
const GLANCE_MS = 1000;
/** Every program has such waits at its start, so a shorter wait than that says nothing about them. */
const UNPROVED_CAUSES: readonly Cause[] = ['unknown', 'cpu', 'link', 'metadata', 'store'];

export function waitShareOf(activity: Activity): number {
  return Math.min(1, Math.max(activity.waitMs, writeMsOf(activity)) / Math.max(1, activity.spanMs));
}

export async function judge(
  station: Station,
  around: Surroundings,
): Promise<{ cause: Cause; sentence: string; remedy?: string }> {
  const { name, activity } = station;
  if (typeof activity === 'string')
    return { cause: 'unknown', sentence: `${name} does not respond.` };
  const [cause, text, advice] = await reasonOf({ ...station, activity }, around);
  const who = around.isPast && station.kind === 'fuse' ? `the program that uses ${name}` : name;
  const remedy = around.isPast ? afterRun(advice) : advice;
  return { cause, sentence: `${who} ${text}${sentenceEndOf(remedy)}`, ...(remedy && { remedy }) };
}

/** The cluster of a run ends with it. */
function afterRun(advice: string | undefined): string | undefined {
  if (advice === MORE_ROOM) return 'give it a larger --cache-size, or more hosts';
  return isCommand(advice) ? undefined : advice;
}

async function reasonOf(station: Measured, around: Surroundings): Promise<Reason> {
  const { kind, activity } = station;
  const [has, wait] = around.isPast ? ['had', 'waited'] : ['has', 'waits'];
  const share = waitShareOf(activity);
  const isWaiting = share >= WAITING_MIN_SHARE;
  const failed = failuresOf(activity, around);
  // Missing files matter more than a wait. They are also the cause of their own errors.
  const behind =
    failed?.isCommon && !failed.isAbsence ? undefined : await around.behindOf?.(station);
  if (behind) return behind;
  if (failed && (failed.isCommon || !isWaiting)) return ['failing', `${has} ${failed.text}`];
  if (!isUsed(station, around)) return ['idle', `${has} no reads`];
  const waits = `${wait} ${Math.round(100 * share)}% of the time`;
  // A request counts only once the daemon has taken it from the kernel.
  if (kind === 'fuse' && !isWaiting && !around.isPast && cpuShareOf(activity) >= EXPLAINING_SHARE)
    return [
      'unknown',
      `${waits}, or more: its daemon is short of CPU, and does not see requests that wait for it`,
    ];
  const program = kind === 'fuse' ? 'the program itself' : 'the program, or its link to this peer,';
  const pace =
    around.isPast && kind === 'fuse' ? 'data was not its bottleneck' : `${program} sets the pace`;
  if (!isWaiting) return ['program', `${waits}: ${pace}`];
  const [read] = entriesOf(activity, 'read');
  // A peer cannot tell whether a program waits for an upload, so its readers come first.
  const leastMs = kind === 'fuse' ? writeMsOf(activity) : WAITING_MIN_SHARE * activity.spanMs;
  const [cause, text, remedy] =
    read && activity.waitMs >= leastMs
      ? unlessGuessed(await reasonAt(station, read, around), around)
      : writeReason(activity, around);
  const isGlance = share * activity.spanMs < GLANCE_MS;
  if (around.isPast && !failed && isGlance && UNPROVED_CAUSES.includes(cause))
    return ['program', `${waits}: less than a second in all`];
  if (failed && cause === 'writing') return ['failing', `${has} ${failed.text}`];
  return [cause, `${waits}: ${text}${failed ? `; it ${has} ${failed.text}` : ''}`, remedy];
}

/** The CPU and the network are blamed only for want of another cause, and only while all members are well. */
function unlessGuessed(reason: Reason, { silent, slow = [] }: Surroundings): Reason {
  if (!['cpu', 'link', 'unknown'].includes(reason[0])) return reason;
  if (silent !== undefined) return ['peer', `${silent} does not respond`];
  return slow[0] === undefined ? reason : slowReason(slow[0]);
}

function isUsed({ kind, activity }: Measured, { isPast }: Surroundings): boolean {
  const [reads, bytes] = [
    entriesOf(activity, 'read'),
    BYTE_SOURCES.flatMap((it) => entriesOf(activity, it)),
  ];
  if (!isPast) {
    if (bytes.length + entriesOf(activity, 'write').length > 0) return true;
    // At a peer, listings that keep nobody waiting are no reads: the console makes them too.
    if (kind === 'fuse' || waitShareOf(activity) >= WAITING_MIN_SHARE) return reads.length > 0;
  }
  if (
    sumOf([...reads, ...bytes], 'amount') > 0 ||
    waitShareOf({ ...activity, waitMs: 0 }) >= WAITING_MIN_SHARE
  )
    return true;
  const lookups = entriesOf(activity, 'lookup');
  return (
    endedCountOf(reads) > endedCountOf(lookups) || (kind === 'fuse' && activity.waitMs >= GLANCE_MS)
  );
}

function writeMsOf(activity: Activity): number {
  return entriesOf(activity, 'write')[0]?.busyMs ?? 0;
}

function failuresOf(activity: Activity, around: Surroundings, path = '') {
  const ended = endedCountOf([
    ...entriesOf(activity, 'read', path),
    ...entriesOf(activity, 'write', path),
  ]);
  // Programs try files that need not exist.
  const failed = entriesOf(activity, 'failed', path).filter(
    ({ subject, amount }) => amount > (subject === 'ufs_not_found' ? ended / 2 : 0),
  );
  if (!failed[0]) return undefined;
  const { message = '', subject, directory } = failed[0];
  const count = sumOf(failed, 'amount');
  const setback = subject === 'ufs_throttled' && around.storeOf?.(directory).setback;
  const requests = `${count} failed request${count === 1 ? '' : 's'}`;
  // The message of such an error says that the store is down.
  const isOver = failed.every((each) => {
    const { isBack, failsAt } = around.storeOf?.(each.directory) ?? {};
    return each.subject === 'ufs_unavailable' && isBack && !failsAt;
  });
  const text =
    isOver && !around.isPast
      ? `had ${requests} while a store was away, which has responded since`
      : `${requests}: ${message.replace(/\.$/, '')}${setback ? `; the store ${setback}` : ''}`;
  return { text, isCommon: count >= FAILING_SHARE * ended, isAbsence: subject === 'ufs_not_found' };
}

async function reasonAt(station: Measured, read: Entry, around: Surroundings): Promise<Reason> {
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
    // Each miss needs a lookup too.
    if (store && store.waitMs >= (lookup?.waitMs ?? 0) / (lookup?.subject ? 1 : 4))
      return storeReason(store, activity, around);
    if (lookup) return lookupReason(lookup, activity, around);
  }
  if (leftOutBytes > 0 && peers.length > 0) {
    const text = `${name} has no room for ${formatSize(leftOutBytes)} of its selected files`;
    return ['room', text, 'give it a larger cache, or select fewer files'];
  }
  if (disks[0] && explains(sumOf(disks, 'waitMs'))) return diskReason(name, disks[0]);
  if (peers[0] && explains(sumOf(peers, 'waitMs')))
    return peerReason(station, { ...peers[0], directory: read.directory }, peers, around);
  // A thread that is mostly idle may have worked while nobody waited.
  if (explains(activity.cpuMs) && (around.isPast || cpuShareOf(activity) >= EXPLAINING_SHARE))
    return cpuReason(name);
  // A FUSE mount does not time its disk, but knows how many bytes have come from there.
  if (disks[0] && disks[0].amount > EXPLAINING_SHARE * sumOf(entriesOf(activity, 'hit'), 'amount'))
    return diskReason(name, disks[0]);
  return unknown(`no store, disk or peer keeps ${name} busy`);
}

async function peerReason(
  reader: Measured,
  asked: Entry,
  all: readonly Entry[],
  around: Surroundings,
): Promise<Reason> {
  const { kind, name, activity, leftOutBytes } = around.peerAt(asked.subject) ?? {};
  if (kind === undefined || name === undefined || activity === undefined)
    return unknown(`there are no figures of ${asked.subject || 'its peers'}`);
  if (activity === 'silent') return ['peer', `${name} does not respond`];
  const leastMs = (EXPLAINING_SHARE * asked.waitMs * activity.spanMs) / reader.activity.spanMs;
  // A FUSE mount is a client of its peer. A peer only asks for what the other one has.
  const reads = reader.kind === 'fuse' ? entriesOf(activity, 'read', asked.directory) : [];
  const failed = reads[0] && failuresOf(activity, around, asked.directory);
  if (failed?.isCommon) return ['failing', `its peer ${name} has ${failed.text}`];
  if (reads[0] && sumOf(reads, 'waitMs') >= leastMs)
    return reasonAt({ kind, name, activity, leftOutBytes }, reads[0], around);
  const disks = entriesOf(activity, 'disk');
  if (disks[0] && sumOf(disks, 'busyMs') >= leastMs) return diskReason(name, disks[0]);
  const ends = [{ name, activity }, reader];
  const full = ends.find((end) => cpuShareOf(end.activity) >= FULL_THREAD_SHARE);
  if (full && around.isPast !== true) return cpuReason(full.name);
  const cpuShare = cpuShareOf(activity) + cpuShareOf(reader.activity);
  if (cpuShare >= EXPLAINING_SHARE * waitShareOf(reader.activity))
    return unknown(`it may be the round trips to ${name}, or the CPU at either end`);
  const alike = all.filter(({ waitMs }) => waitMs >= EXPLAINING_SHARE * asked.waitMs);
  const from = alike.length >= ALIKE_PEER_COUNT ? 'the peers' : name;
  if (reader.activity.waitingSeconds < LASTING_SECONDS)
    return unknown(`it may be the network from ${from}`);
  return ['link', `the network from ${from} to ${hostOf(reader.name)} is the limit`];
}

function diskReason(name: string, { subject }: Entry): Reason {
  const disk = subject === '' ? 'the cache disk' : `the disk of ${subject}`;
  return [
    'disk',
    `${disk} at ${hostOf(name)} is the limit`,
    'give that host more or faster cache disks',
  ];
}

function cpuReason(name: string): Reason {
  const remedy = 'read more files at once, or give that host more free cores';
  return ['cpu', `the CPU at ${hostOf(name)} is the limit`, remedy];
}

/** The name of a FUSE mount ends in its directory, which has no CPU, disk or network. */
function hostOf(name: string): string {
  return name.replace(/(?:^|:)\/.*/s, '') || 'this host';
}

function cpuShareOf({ cpuMs, spanMs }: Activity): number {
  return cpuMs / Math.max(1, spanMs);
}
