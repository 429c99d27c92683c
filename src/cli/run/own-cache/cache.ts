/**
 * The directory of a job's cache.
 *
 * `--cache-dir` has numbered caches, and a job takes the first one that no peer has locked. Each keeps the id
 * of its peer: the ring follows from the ids, so the same hosts own the same segments in their next job.
 */
import { randomUUID } from 'node:crypto';
import { link, mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { RingloadError } from '../../../base/errors.ts';
import { diskSpace } from '../../../base/io/disk-space.ts';
import { isUuid, type PeerId, peerId } from '../../../base/ids.ts';
import { MIB } from '../../../base/units.ts';
import { formatSize, systemWords } from '../../text/format.ts';
import { isPrivate } from '../hosts/meeting.ts';
import { CACHE_MIN_BYTES, hasWrites, makesSnapshot, type Plan } from '../plan.ts';
import { memoryLimit } from '../../../base/limits/process-limits.ts';

export interface Cache {
  readonly path: string;
  readonly capacityBytes: number;
  readonly peerId: PeerId;
}

const TMPFS_TYPE = 0x01021994;
const FREE_SHARE = 0.8;
/** The spool of a written folder takes half of the free space. */
const BESIDE_SPOOL_SHARE = 0.4;

/** @throws config_invalid */
export async function openCache(folder: string, plan: Plan): Promise<Cache> {
  const path = join(folder, 'segments');
  try {
    await mkdir(path, { recursive: true, mode: 0o700 });
    if (!isPrivate(await stat(folder))) throw new Error('it has to be yours alone (mode 0700)');
    const capacityBytes =
      plan.cacheBytes ?? (await roomOf(path, hasWrites(plan) ? BESIDE_SPOOL_SHARE : FREE_SHARE));
    if (capacityBytes < CACHE_MIN_BYTES) {
      const sizes = `${formatSize(capacityBytes)}, and a cache needs ${formatSize(CACHE_MIN_BYTES)}`;
      throw new Error(`its disk has room for ${sizes}`);
    }
    return { path, capacityBytes, peerId: await idIn(folder) };
  } catch (cause) {
    const message = `the cache in ${plan.cacheDir === undefined ? `TMPDIR (${tmpdir()})` : folder}: ${systemWords(cause)}; name another directory with --cache-dir`;
    throw new RingloadError('config_invalid', message, { cause });
  }
}

/** The way out of a load that has failed with `cache_full`. */
export async function adviceOnSize({ path, capacityBytes }: Cache, plan: Plan): Promise<string> {
  const isDiskFull = (await roomOf(path, FREE_SHARE)) <= capacityBytes;
  const more =
    plan.cacheBytes === undefined || isDiskFull
      ? `name a directory on a disk with more free space than ${plan.cacheDir ?? `TMPDIR (${tmpdir()})`} with --cache-dir`
      : 'raise --cache-size';
  const less = makesSnapshot(plan) ? '' : ', or load the part that fits with --fit';
  return `the cache of this host has ${formatSize(capacityBytes)}: ${more}${less}`;
}

async function roomOf(path: string, freeShare: number): Promise<number> {
  const { freeBytes, type } = await diskSpace(path);
  let keptBytes = 0;
  for (const name of await readdir(path)) {
    keptBytes += await stat(join(path, name)).then(
      ({ blocks }) => blocks * 512,
      () => 0,
    );
  }
  // The files of a tmpfs count against the memory of the job, which needs most of it.
  const maxBytes = type === TMPFS_TYPE ? (freeShare * memoryLimit()) / 2 : Infinity;
  return Math.floor(Math.min(keptBytes + freeShare * freeBytes, maxBytes) / MIB) * MIB;
}

/** Of two jobs that begin at once, both get the same id. */
async function idIn(folder: string): Promise<PeerId> {
  const [file, fresh] = [join(folder, 'peer-id'), randomUUID()];
  await writeFile(`${file}.${fresh}`, fresh);
  await link(`${file}.${fresh}`, file).catch(() => undefined);
  await rm(`${file}.${fresh}`);
  const kept = await readFile(file, 'utf8').catch(() => '');
  return peerId(isUuid(kept) ? kept : fresh);
}
