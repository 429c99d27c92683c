/**
 * Gives a written file its name, or deletes a file, if the conditions of the request hold.
 *
 * A file system cannot compare and rename in one step. So a writer with `If-Match` first links its file
 * to a hidden name that stands for the target, which only one writer of any host can do. It then compares
 * the version and renames that claim. Writers without the condition do not wait for a claim.
 */
import { createHash } from 'node:crypto';
import type { BigIntStats } from 'node:fs';
import { link, lstat, rename, stat, unlink } from 'node:fs/promises';
import { RingloadError } from '../../base/errors.ts';
import type { PutRequest } from '../store-writer.ts';
import type { UfsObject } from '../under-store.ts';
import { bytesOf, UNFINISHED_PREFIX, unlessMissing, unlessThere } from './folder.ts';
import { describe, type FileVersions } from './versions.ts';

/** The directory and the name of a file, as latin1 strings with one character for each byte. */
export interface Target {
  readonly directory: string;
  readonly name: string;
}

type Versions = Pick<FileVersions, 'check'>;
type Wanted = Pick<UfsObject, 'path' | 'version'>;

/** A claim of this age was left by a crash. */
const CLAIM_MAX_MS = 60_000;

/** @throws ufs_changed if a condition is not met */
export async function putInPlace(
  unfinished: string,
  { directory, name }: Target,
  { path, fields }: Pick<PutRequest, 'path' | 'fields'>,
  versions: Versions,
): Promise<void> {
  const [written, target] = [bytesOf(unfinished), bytesOf(`${directory}/${name}`)];
  const given = new Map(fields);
  const version = given.get('if-match')?.replaceAll('"', '');
  if (given.has('if-none-match')) {
    if (version === undefined && (await linked(written, target))) return;
    throw unmet('the file exists already');
  }
  if (version === undefined) return rename(written, target);

  await whileClaimed(written, { directory, name }, { path, version }, versions, (claim) =>
    rename(claim, target),
  );
}

/**
 * @param own a new file beside the target, which the caller removes
 * @throws ufs_changed unless the file has this version
 */
export function removeVersion(
  own: string,
  target: Target,
  wanted: Wanted,
  versions: Versions,
): Promise<void> {
  return whileClaimed(bytesOf(own), target, wanted, versions, async (claim, checked) => {
    // A writer without a condition may replace the file at any time, so it is taken away and compared again.
    const [name, taken] = [bytesOf(`${target.directory}/${target.name}`), bytesOf(own)];
    await rename(name, taken);
    const { ino, mtimeNs } = await stat(taken, { bigint: true });
    if (ino !== checked.ino || mtimeNs !== checked.mtimeNs) {
      await linked(taken, name);
      throw unmet('another write has replaced the file');
    }
    await unlink(claim);
  });
}

/** @param change ends the claim */
async function whileClaimed(
  own: Buffer,
  { directory, name }: Target,
  { path, version }: Wanted,
  versions: Versions,
  change: (claim: Buffer, checked: BigIntStats) => Promise<void>,
): Promise<void> {
  const hash = createHash('sha256').update(name).digest('hex').slice(0, 32);
  const claim = bytesOf(`${directory}/${UNFINISHED_PREFIX}${hash}`);
  if (!(await claimed(own, claim))) throw unmet('another write is replacing the file');
  try {
    const stats = await stat(bytesOf(`${directory}/${name}`), { bigint: true }).catch(
      unlessMissing,
    );
    if (!stats) throw unmet('the file does not exist');
    const found = describe(path, stats, path);
    if (version !== '*') {
      await versions.check({ version, sizeBytes: found.sizeBytes }, found).catch(() => {
        throw unmet(`the file has another version than ${version}`);
      });
    }
    await change(claim, stats);
  } catch (thrown) {
    await unlink(claim).catch(() => undefined);
    throw thrown;
  }
}

/** Both times are those of the file system, whose clock may differ from this host's. */
async function claimed(written: Buffer, claim: Buffer): Promise<boolean> {
  if (await linked(written, claim)) return true;
  const [own, other] = [await lstat(written), await lstat(claim).catch(unlessMissing)];
  if (other && own.mtimeMs - other.ctimeMs < CLAIM_MAX_MS) return false;
  if (other) await unlink(claim).catch(unlessMissing);
  return linked(written, claim);
}

function linked(existing: Buffer, name: Buffer): Promise<boolean> {
  return link(existing, name).then(() => true, unlessThere);
}

function unmet(reason: string): RingloadError {
  return new RingloadError('ufs_changed', reason, {
    details: { s3Code: 'PreconditionFailed', status: 412 },
  });
}
