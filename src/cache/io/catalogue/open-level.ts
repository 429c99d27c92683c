/**
 * Opens the LevelDB of the file catalogue after any crash or disk fault: moves damaged tables away
 * before LevelDB reads them, and repairs the rest.
 */
import { mkdir, readdir, rename, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';

import { RingloadError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import { cacheIoError } from '../regions/disk.ts';
import { damageOfTable } from './level-table-check.ts';
import type { RepairNote } from './repair-note.ts';

export type Level = ClassicLevel;

const TABLE_NAME = /^\d+\.(?:ldb|sst)$/;
/** The folder into which LevelDB's own repair moves files that it does not use. */
const LOST_FOLDER = 'lost';
const LOCK_FOLDER = 'lock';

/**
 * Locks the directory for this process until the returned database is closed or the process ends.
 * The lock is a separate, empty LevelDB in the directory. So the catalogue can be closed, repaired
 * and reopened under the lock, and other directories can be locked in the same way.
 * @param what the name of the directory in errors
 * @throws data_dir_locked, cache_io
 */
export async function lockLevel(directoryPath: string, what = 'file catalog'): Promise<Level> {
  const path = join(directoryPath, LOCK_FOLDER);
  const open = async (): Promise<Level> => {
    const lock: Level = new ClassicLevel(path);
    await lock.open();
    return lock;
  };
  try {
    await mkdir(path, { recursive: true, mode: 0o700 });
    return await open();
  } catch (error) {
    if (isLocked(error)) throw lockedError(directoryPath, error, what);
  }
  try {
    // The lock database holds no data, so a damaged one can be deleted.
    await ClassicLevel.destroy(path);
    return await open();
  } catch (error) {
    if (isLocked(error)) throw lockedError(directoryPath, error, what);
    throw cacheIoError(`lock the ${what} ${directoryPath}`, causeOf(error));
  }
}

/** Names the file that {@link lockLevel} locks. A lock on a file that was deleted keeps nobody out. */
export async function lockFileIdOf(directoryPath: string): Promise<string | undefined> {
  const path = join(directoryPath, LOCK_FOLDER, 'LOCK');
  const found = await stat(path, { bigint: true }).catch(() => undefined);
  return found && `${found.dev}:${found.ino}`;
}

/** @throws data_dir_locked, data_corrupt, cache_io */
export async function openLevel(
  directoryPath: string,
  logger: Logger,
  note: RepairNote,
): Promise<{ readonly level: Level; readonly isRepaired: boolean }> {
  let reason = await setDamagedTablesAside(directoryPath, logger, note);
  // Create this object only after the check of the tables. `new ClassicLevel` starts to open the
  // database by itself, and LevelDB then deletes and replaces tables. If that happened during the
  // check, a table that the check has listed could be gone when it is read, and the peer would not
  // start.
  const level = newLevel(directoryPath);
  try {
    await level.open();
    if (reason === undefined) return { level, isRepaired: false };
    await level.close();
  } catch (error) {
    if (isLocked(error)) throw lockedError(directoryPath, error);
    if (!isDamage(error)) {
      throw cacheIoError(`open the file catalog ${directoryPath}`, causeOf(error));
    }
    reason ??= String(causeOf(error).message);
  }
  logger.warn('repairing the file catalogue: files it lost count as not loaded', { reason });
  try {
    await note.write();
    await ClassicLevel.repair(directoryPath);
    const repaired = newLevel(directoryPath);
    await repaired.open();
    return { level: repaired, isRepaired: true };
  } catch (error) {
    throw new RingloadError('data_corrupt', `repair the file catalog ${directoryPath}: ${reason}`, {
      cause: error,
    });
  }
}

function newLevel(directoryPath: string): Level {
  return new ClassicLevel(directoryPath, { valueEncoding: 'utf8' });
}

/**
 * Moves damaged tables into a folder that LevelDB does not read. Returns the damage of one of them.
 */
async function setDamagedTablesAside(
  directoryPath: string,
  logger: Logger,
  note: RepairNote,
): Promise<string | undefined> {
  let reason: string | undefined;
  try {
    for (const name of await readdir(directoryPath)) {
      if (!TABLE_NAME.test(name)) continue;
      const file = join(directoryPath, name);
      const damage = await damageOfTable(file);
      if (damage === undefined) continue;
      reason = `${file}: ${damage}`;
      logger.error('a table of the file catalogue is damaged', { file, reason: damage });
      await note.write();
      await mkdir(join(directoryPath, LOST_FOLDER), { recursive: true });
      await rename(file, join(directoryPath, LOST_FOLDER, name));
    }
  } catch (error) {
    throw cacheIoError(`check the file catalog ${directoryPath}`, error);
  }
  return reason;
}

/**
 * Whether the error means damage. A missing file is damage too: a damaged CURRENT file names a
 * manifest that does not exist.
 */
function isDamage(error: unknown): boolean {
  const { code, message } = causeOf(error);
  return code === 'LEVEL_CORRUPTION' || /No such file/.test(String(message));
}

function isLocked(error: unknown): boolean {
  return causeOf(error).code === 'LEVEL_LOCKED';
}

export function isCorruption(error: unknown): boolean {
  return causeOf(error).code === 'LEVEL_CORRUPTION';
}

function lockedError(directoryPath: string, cause: unknown, what = 'file catalog'): RingloadError {
  const message = `open the ${what} ${directoryPath}: another process uses it`;
  return new RingloadError('data_dir_locked', message, { cause });
}

/** The error of LevelDB itself. The error around it only says that the database did not open. */
function causeOf(error: unknown): { code?: unknown; message?: unknown } {
  const { cause } = error as { cause?: { code?: unknown; message?: unknown } };
  return cause ?? (error as { code?: unknown; message?: unknown });
}

export type Operation =
  | { readonly type: 'put'; readonly key: string; readonly value: string }
  | { readonly type: 'del'; readonly key: string };

/**
 * Writes all operations or none. They are passed to a batch one by one, because the library needs
 * several times as long for the same operations in a list.
 * @param options.sync true: resolves when they are durable.
 */
export async function writeBatch(
  level: Level,
  operations: readonly Operation[],
  options: { readonly sync: boolean },
): Promise<void> {
  const batch = level.batch();
  for (const operation of operations) {
    if (operation.type === 'put') batch.put(operation.key, operation.value);
    else batch.del(operation.key);
  }
  await batch.write(options);
}

/** Bytes of entries that one call of the database reads. Its default is room for 50 entries. */
const READ_BYTES = 512 * 1024;
const READ_COUNT = 256;
const FEW_COUNT = 16;

/**
 * The first entries of a range. A closed iterator keeps a copy of its last read until a full garbage
 * collection, which knows nothing of that memory, so a walk would pile up the whole catalogue. Therefore
 * the last read is of one entry.
 */
export async function readPage(
  level: Level,
  { limit, ...range }: { gt?: string; gte?: string; lt: string; limit: number },
): Promise<[key: string, value: string][]> {
  const iterator = level.iterator({ highWaterMarkBytes: READ_BYTES, ...range });
  const page: [string, string][] = [];
  try {
    while (page.length < limit) {
      const more = await iterator.nextv(Math.min(READ_COUNT, limit - page.length));
      if (more.length === 0) break;
      page.push(...more);
    }
    const last = page.at(-1);
    if (last && page.length > FEW_COUNT) {
      iterator.seek(last[0]);
      await iterator.nextv(1);
    }
    return page;
  } finally {
    await iterator.close();
  }
}
