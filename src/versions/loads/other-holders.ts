/**
 * Sends the new records of a pass to the members that have an older record of a file, but got no task for it.
 * These are former owners, owners that had a stand-in, and the owners of an earlier load with more copies.
 */
import { gather, type Call } from '../../base/calls/peer-call.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Owners } from '../../base/model/placement.ts';
import { isSameContent, type FileRecord } from '../../cache/file-catalog.ts';
import { newestRecord, type JobOrder } from '../record-order.ts';
import { isContested, outranking, type PassNumber } from './pass-number.ts';
import { recordsNear, type RecordAt } from './records-near.ts';

type Records = readonly FileRecord[];

export interface OtherHoldersOptions {
  readonly calls: {
    readonly records: Call<readonly string[], Records>;
    readonly repairHandOver: Call<Records, Records>;
  };
  readonly placement: Owners;
  readonly jobOrder: JobOrder;
  /** Undefined: the file does not exist. @throws when the store does not respond */
  readonly versionAtStore: (path: string) => Promise<string | undefined>;
}

export interface UpdatedHolders {
  /** The members that may still have an older version. */
  readonly missed: readonly PeerId[];
  /** The files of earlier loads or reads of which no peer has a record from this pass. */
  readonly unlisted: ReadonlySet<string>;
}

/**
 * Replaces outdated records, and never rejects.
 * @param others the records at the pass's paths that the pass does not hold
 */
export async function updateOtherHolders(
  options: OtherHoldersOptions,
  others: readonly RecordAt[],
  number: PassNumber | undefined,
): Promise<UpdatedHolders> {
  const { calls, placement } = options;
  const byPath = Map.groupBy(others, ({ record }) => record.path);
  const near = await recordsNear(calls.records, placement, [...byPath.keys()]);
  const nearByPath = Map.groupBy(near.found, ({ record }) => record.path);
  const unlisted = new Set<string>();
  const offers: RecordAt[] = [];
  for (const [path, known] of byPath) {
    const unheld = known.filter(({ record }) => record.loadedBy !== undefined);
    const found = nearByPath.get(path) ?? [];
    const all = [...found, ...unheld.filter(({ peer }) => !found.some((it) => it.peer === peer))];
    const isEarlier = all.every(
      ({ record }) => (record.loadNumber ?? 0) < (number?.own ?? Infinity),
    );
    if (isEarlier && all.length === unheld.length) unlisted.add(path);
    if (unheld.length > 0) offers.push(...(await offersAmong(options, all, number)));
  }
  const failed = await offer(calls, offers);
  if (near.failed.length === 0) return { missed: failed, unlisted };
  // A peer that has not responded may have the only record of the pass, so nothing is known to be unlisted.
  return { missed: [...failed, ...others.map(({ peer }) => peer)], unlisted: new Set() };
}

/**
 * Gives the valid record of each file to the reachable peers near it that have another one. Never rejects.
 * @returns the peers that have failed
 */
export async function updateNear(
  options: OtherHoldersOptions,
  paths: readonly string[],
  number: PassNumber,
): Promise<readonly PeerId[]> {
  const { calls, placement } = options;
  const { found, failed } = await recordsNear(calls.records, placement, paths);
  const offers: RecordAt[] = [];
  for (const all of Map.groupBy(found, ({ record }) => record.path).values())
    offers.push(...(await offersAmong(options, all, number)));
  return [...failed, ...(await offer(calls, offers))];
}

/** Chooses the valid record of one file, and pairs it with each peer whose record has other content. */
async function offersAmong(
  options: OtherHoldersOptions,
  all: readonly RecordAt[],
  number: PassNumber | undefined,
): Promise<RecordAt[]> {
  const holding = all.flatMap((it) => (it.record.isDoubted ? [] : it.record));
  const record = await inForce(options, holding, number);
  return all.flatMap(({ peer, record: own }) =>
    record && !isSameContent(own, record) ? { peer, record } : [],
  );
}

/** Sends each peer its records. @returns the peers that have failed */
async function offer(
  calls: OtherHoldersOptions['calls'],
  offers: readonly RecordAt[],
): Promise<readonly PeerId[]> {
  const byPeer = Map.groupBy(offers, ({ peer }) => peer);
  const { failed } = await gather([...byPeer.keys()], (peer) =>
    calls.repairHandOver.ask(
      peer,
      (byPeer.get(peer) ?? []).map(({ record }) => record),
    ),
  );
  return failed;
}

/**
 * Chooses the valid record: the one with the highest number. If passes that overlap in time have seen
 * different versions, the version that the store has now wins.
 */
async function inForce(
  { jobOrder, versionAtStore }: OtherHoldersOptions,
  records: Records,
  number: PassNumber | undefined,
): Promise<FileRecord | undefined> {
  const newest = newestRecord(records, jobOrder);
  if (!newest) return undefined;
  const rivals = records.filter((record) => isContested(record, newest, number?.overlapsFrom));
  if (rivals.length === 0) return newest;
  const version = await versionAtStore(newest.path).catch(() => undefined);
  const confirmed = rivals.find((record) => record.version === version);
  return confirmed ? outranking(confirmed, newest) : newest;
}
