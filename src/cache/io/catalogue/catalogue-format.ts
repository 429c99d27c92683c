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
import { endOfPrefix, withHolder, type FileRecord, type HeldRecord } from '../../file-catalog.ts';
import { cacheIoError } from '../regions/disk.ts';
import { openLevel, type Level } from './open-level.ts';

/** In front of the path in the key of a file. */
export const FILE = 'f';
/** Has the number of files. */
export const COUNT_KEY = 'm:count';
const FORMAT_KEY = 'm:format';
const FORMAT_VERSION = 2;

/** A record with its holders, as it is stored. */
export type Entry = FileRecord & { readonly heldBy?: readonly JobId[] };
export type EntryChange = Omit<HeldRecord, 'holder'> & { readonly holder: JobId | undefined };

export function changedEntry(
  known: Entry | undefined,
  { record, holder, isNew }: EntryChange,
): Entry {
  if (!known) return holder === undefined ? record : { heldBy: [holder], ...record };
  const heldBy = known.heldBy ?? [];
  const content = isNew ? record : recordOf(known);
  const holders = holder === undefined ? heldBy : withHolder(heldBy, holder);
  return holders.length === 0 ? content : { heldBy: holders, ...content };
}

/**
 * Tells from the start of its stored text, without parsing it, that an entry has only this holder.
 */
export function heldOnlyBy(holder: JobId): (sealed: string) => boolean {
  const start = `{"heldBy":${JSON.stringify([holder])},`;
  return (sealed) => sealed.startsWith(start, SEAL_LENGTH);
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
): Promise<{ level: Level; count: number }> {
  const { level, isRepaired } = await openLevel(directoryPath, logger);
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

export function sealEntry(key: string, value: unknown): string {
  const text = JSON.stringify(value);
  return sealOf(key, text) + text;
}

/** Undefined when the checksum does not match. */
export function openEntry(key: string, sealed: string): unknown {
  const text = sealed.slice(SEAL_LENGTH);
  return sealed.startsWith(sealOf(key, text)) ? (JSON.parse(text) as unknown) : undefined;
}

function sealOf(key: string, text: string): string {
  // The zero byte separates key and text, so that moving characters from one to the other changes
  // the checksum.
  const crc = crc32c(`${key}\0${text}`);
  return crc.toString(16).padStart(SEAL_LENGTH, '0');
}
