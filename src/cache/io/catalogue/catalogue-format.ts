/**
 * The stored format of the file catalogue: its keys, its entries, and the check of its version.
 *
 * An entry is JSON after a checksum that covers the value and its key. A value that is damaged or
 * stored under another key does not pass the check.
 */
import { crc32c } from '@node-rs/crc32';
import { RingloadError } from '../../../base/errors.ts';
import type { JobId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import { hexOfWord } from '../../digest.ts';
import {
  endOfPrefix,
  nameOf,
  READ_THROUGH_SPACE,
  withHolder,
  type FileRecord,
  type HeldRecord,
} from '../../file-catalog.ts';
import { cacheIoError } from '../regions/disk.ts';
import { openLevel, type Level, type Operation } from './open-level.ts';
import { Stamps, type StampChange, type StampedSpan } from './stamps.ts';
import type { RepairNote } from './repair-note.ts';

/** In front of the path in the key of a file. */
export const FILE = 'f';
/** Has the number of files. */
export const COUNT_KEY = 'm:count';
const FORMAT_KEY = 'm:format';
/** In front of the first name of a span, in the key of its stamps. */
const STAMPS = 's';
const STAMP_COUNT_KEY = 'm:stamps';
/** A catalogue gets the later format with its first stamp. */
const FORMATS = { plain: '2', stamped: '3' };

/** A record with its holders, as it is stored. */
export interface Entry extends ChangedEntry {
  /** Its name in the catalogue, with the space. */
  readonly path: string;
  /** Of the stamps that the catalogue had when the entry was written. */
  readonly stampCount: number;
}
export type EntryChange = Omit<HeldRecord, 'holder'> & { readonly holder: JobId | undefined };

/** An entry that is about to be stored. */
export interface ChangedEntry {
  readonly record: FileRecord;
  readonly heldBy: readonly JobId[];
}

/** Returns `known` itself if the change adds nothing to it. */
export function changedEntry(
  known: ChangedEntry | undefined,
  { record, holder, isNew }: EntryChange,
): ChangedEntry {
  if (!known) return { record, heldBy: holder === undefined ? [] : [holder] };
  if (!isNew && known.heldBy.at(-1) === holder) return known;
  const heldBy = holder === undefined ? known.heldBy : withHolder(known.heldBy, holder);
  return { record: isNew ? record : known.record, heldBy };
}

export function stampOperations({ count, removed, added }: StampChange): Operation[] {
  const put = (key: string, value: string): Operation => ({ type: 'put', key, value });
  return [
    ...removed.map(({ from }): Operation => ({ type: 'del', key: STAMPS + from })),
    ...added.map((span) => put(STAMPS + span.from, sealed(span.from, JSON.stringify(span)))),
    put(STAMP_COUNT_KEY, String(count)),
    put(FORMAT_KEY, FORMATS.stamped),
  ];
}

export interface Opened {
  readonly level: Level;
  /** Of the entries of files. */
  count: number;
  readonly stamps: Stamps;
}

/**
 * Opens or creates the database. After a repair its files are counted again.
 * @throws data_dir_foreign, data_corrupt, cache_io
 */
export async function openDatabase(
  directoryPath: string,
  logger: Logger,
  note: RepairNote,
): Promise<Opened> {
  const { level, isRepaired } = await openLevel(directoryPath, logger, note);
  try {
    await checkFormat(level, directoryPath);
    if (isRepaired || note.uncheckedCount > 0) await recount(level);
    const count = Number((await level.get(COUNT_KEY)) ?? 0);
    return { level, count, stamps: await storedStamps(level) };
  } catch (error) {
    await level.close();
    throw cacheIoError(`open the file catalog ${directoryPath}`, error);
  }
}

async function checkFormat(level: Level, directoryPath: string): Promise<void> {
  const format = await level.get(FORMAT_KEY);
  if (format === undefined) await level.put(FORMAT_KEY, FORMATS.plain, { sync: true });
  else if (!Object.values(FORMATS).includes(format)) {
    throw new RingloadError(
      'data_dir_foreign',
      `open the file catalog ${directoryPath}: its format is ${format}, not ${FORMATS.plain} or ${FORMATS.stamped}`,
    );
  }
}

async function storedStamps(level: Level): Promise<Stamps> {
  const stored = await level.iterator({ gte: STAMPS, lt: endOfPrefix(STAMPS) }).all();
  const spans = stored
    .filter(([key, text]) => isSound(key.slice(STAMPS.length), text))
    .map(([, text]) => JSON.parse(text.slice(SEAL_LENGTH)) as StampedSpan);
  return new Stamps(Number((await level.get(STAMP_COUNT_KEY)) ?? 0), spans);
}

/**
 * A repair can bring back entries that no pass has seen, so all stamps go. So do the versions of files that were
 * read through: nothing tells which of them had ended, and each costs only a request.
 */
async function recount(level: Level): Promise<void> {
  const read = FILE + nameOf({ path: '', space: READ_THROUGH_SPACE });
  await level.clear({ gte: read, lt: endOfPrefix(read) });
  let [count, stampCount] = [0, 0];
  for await (const [key, text] of level.iterator({ gte: FILE, lt: endOfPrefix(FILE) })) {
    const entry = openEntry(key.slice(FILE.length), text);
    stampCount = Math.max(stampCount, entry?.stampCount ?? 0);
    count++;
  }
  await level.clear({ gte: STAMPS, lt: endOfPrefix(STAMPS) });
  if (stampCount > 0)
    await level.batch(stampOperations({ count: stampCount, removed: [], added: [] }));
  await level.put(COUNT_KEY, String(count), { sync: true });
}

const SEAL_LENGTH = 8;

export function sealEntry(key: string, { record, heldBy }: ChangedEntry, stampCount = 0): string {
  // 0.5.0 looks for the holders at the start.
  const holders = heldBy.length === 0 ? '' : `"heldBy":${JSON.stringify(heldBy)},`;
  const count = stampCount === 0 ? '' : `"stampCount":${stampCount},`;
  return sealed(key, `{${holders}${count}${JSON.stringify(record).slice(1)}`);
}

function sealed(key: string, text: string): string {
  return hexOfWord(sealOf(key, text)) + text;
}

/** The fields in front of the record. Most entries share them with their neighbours. */
const HEAD = /\{(?:"heldBy":(\[(?:"[^"\\]*",?)*\]),)?(?:"stampCount":(\d+),)?/y;
let lastHolders: { readonly text: string; readonly heldBy: readonly JobId[] } | undefined;

/** Undefined when the checksum does not match. */
export function openEntry(path: string, stored: string): Entry | undefined {
  HEAD.lastIndex = SEAL_LENGTH;
  const head = isSound(path, stored) ? HEAD.exec(stored) : null;
  if (!head) return undefined;
  const [, text = '[]', count = 0] = head;
  if (lastHolders?.text !== text) lastHolders = { text, heldBy: JSON.parse(text) as JobId[] };
  // To take the two fields out of a parsed object would cost as much as to parse it.
  const parsed = JSON.parse(`{${stored.slice(HEAD.lastIndex)}`) as FileRecord & Partial<Entry>;
  const stampCount = Number(count);
  if (!parsed.heldBy && parsed.stampCount === undefined)
    return { path, record: parsed, heldBy: lastHolders.heldBy, stampCount };
  const { heldBy = lastHolders.heldBy, stampCount: later = stampCount, ...record } = parsed;
  return { path, record, heldBy, stampCount: later };
}

function isSound(key: string, stored: string): boolean {
  return stored.startsWith(hexOfWord(sealOf(key, stored.slice(SEAL_LENGTH))));
}

function sealOf(key: string, text: string): number {
  // The zero byte separates key and text, so that moving characters from one to the other changes
  // the checksum.
  return crc32c(`${key}\0${text}`);
}
