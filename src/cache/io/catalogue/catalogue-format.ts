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
import { endOfPrefix, withHolder, type FileRecord, type HeldRecord } from '../../file-catalog.ts';
import { cacheIoError } from '../regions/disk.ts';
import { openLevel, type Level } from './open-level.ts';
import type { RepairNote } from './repair-note.ts';

/** In front of the path in the key of a file. */
export const FILE = 'f';
/** Has the number of files. */
export const COUNT_KEY = 'm:count';
const FORMAT_KEY = 'm:format';
const FORMAT_VERSION = 2;

/** A record with its holders, as it is stored. */
export type Entry = FileRecord & { readonly heldBy?: readonly JobId[] };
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

const HOLDERS_START = '{"heldBy":["';

/** The first holder of an entry, from the start of its stored text and without parsing it. */
export function firstHolderOf(sealed: string): JobId | undefined {
  if (!sealed.startsWith(HOLDERS_START, SEAL_LENGTH)) return undefined;
  const start = SEAL_LENGTH + HOLDERS_START.length;
  return sealed.slice(start, sealed.indexOf('"', start)) as JobId;
}

export function recordOf(entry: Entry): FileRecord {
  if (entry.heldBy === undefined) return entry;
  const { heldBy: _, ...record } = entry;
  return record;
}

/**
 * Opens or creates the database. After a repair its files are counted again.
 * @throws data_dir_foreign, data_corrupt, cache_io
 */
export async function openDatabase(
  directoryPath: string,
  logger: Logger,
  note: RepairNote,
): Promise<{ level: Level; count: number }> {
  const { level, isRepaired } = await openLevel(directoryPath, logger, note);
  try {
    await checkFormat(level, directoryPath);
    if (isRepaired) return { level, count: await recount(level) };
    return { level, count: Number((await level.get(COUNT_KEY)) ?? 0) };
  } catch (error) {
    await level.close();
    throw cacheIoError(`open the file catalog ${directoryPath}`, error);
  }
}

async function checkFormat(level: Level, directoryPath: string): Promise<void> {
  const format = await level.get(FORMAT_KEY);
  if (format === undefined) await level.put(FORMAT_KEY, String(FORMAT_VERSION), { sync: true });
  else if (format !== String(FORMAT_VERSION)) {
    throw new RingloadError(
      'data_dir_foreign',
      `open the file catalog ${directoryPath}: its format is ${format}, not ${FORMAT_VERSION}`,
    );
  }
}

async function recount(level: Level): Promise<number> {
  let count = 0;
  for await (const _key of level.keys({ gte: FILE, lt: endOfPrefix(FILE) })) count++;
  await level.put(COUNT_KEY, String(count), { sync: true });
  return count;
}

const SEAL_LENGTH = 8;

/** The holders come first: see {@link firstHolderOf}. */
export function sealEntry(key: string, { record, heldBy }: ChangedEntry): string {
  const own = JSON.stringify(record);
  const text = heldBy.length === 0 ? own : `{"heldBy":${JSON.stringify(heldBy)},${own.slice(1)}`;
  return hexOfWord(sealOf(key, text)) + text;
}

/** Undefined when the checksum does not match. */
export function openEntry(key: string, sealed: string): unknown {
  const text = sealed.slice(SEAL_LENGTH);
  return sealed.startsWith(hexOfWord(sealOf(key, text)))
    ? (JSON.parse(text) as unknown)
    : undefined;
}

function sealOf(key: string, text: string): number {
  // The zero byte separates key and text, so that moving characters from one to the other changes
  // the checksum.
  return crc32c(`${key}\0${text}`);
}
