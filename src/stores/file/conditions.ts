/**
 * Gives a written file its name, or deletes a file, if the conditions of the request hold.
 *
 * A file system cannot compare and rename in one step. So a writer with `If-Match` first links its file
 * to a hidden name that stands for the target, which only one writer of any host can do. It then compares
 * the version and renames that claim. Writers without the condition do not wait for a claim.
 */
import { createHash } from 'node:crypto';
import type { BigIntStats } from 'node:fs';
import { RingloadError } from '../../base/errors.ts';
import type { PutRequest } from '../store-writer.ts';
import type { UfsObject } from '../under-store.ts';
import { UNFINISHED_PREFIX, unlessMissing, unlessThere } from './folder.ts';
import { describe, type FileVersions } from './versions.ts';
import type { FileSystem } from './file-system.ts';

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
  fs: FileSystem,
  unfinished: string,
  { directory, name }: Target,
  { path, fields }: Pick<PutRequest, 'path' | 'fields'>,
  versions: Versions,
): Promise<void> {
  const [written, target] = [unfinished, `${directory}/${name}`];
  const given = new Map(fields);
  const version = given.get('if-match')?.replaceAll('"', '');
  if (given.has('if-none-match')) {
    if (version === undefined && (await linked(fs, written, target))) return;
    throw unmet('the file exists already');
  }
  if (version === undefined) return fs.rename(written, target);

  await whileClaimed(fs, written, { directory, name }, { path, version }, versions, (claim) =>
    fs.rename(claim, target),
  );
}

/**
 * @param own a new file beside the target, which the caller removes
 * @throws ufs_changed unless the file has this version
 */
export function removeVersion(
  fs: FileSystem,
  own: string,
  target: Target,
  wanted: Wanted,
  versions: Versions,
): Promise<void> {
  return whileClaimed(fs, own, target, wanted, versions, async (claim, checked) => {
    // A writer without a condition may replace the file at any time, so it is taken away and compared again.
    const [name, taken] = [`${target.directory}/${target.name}`, own];
    await fs.rename(name, taken);
    const { ino, mtimeNs } = await fs.stat(taken);
    if (ino !== checked.ino || mtimeNs !== checked.mtimeNs) {
      await linked(fs, taken, name);
      throw unmet('another write has replaced the file');
    }
    await fs.unlink(claim);
  });
}

/** @param change ends the claim */
async function whileClaimed(
  fs: FileSystem,
  own: string,
  { directory, name }: Target,
  { path, version }: Wanted,
  versions: Versions,
  change: (claim: string, checked: BigIntStats) => Promise<void>,
): Promise<void> {
  const hash = createHash('sha256').update(name).digest('hex').slice(0, 32);
  const claim = `${directory}/${UNFINISHED_PREFIX}${hash}`;
  if (!(await claimed(fs, own, claim))) throw unmet('another write is replacing the file');
  try {
    const stats = await fs.stat(`${directory}/${name}`).catch(unlessMissing);
    if (!stats) throw unmet('the file does not exist');
    const found = describe(path, stats, path);
    if (version !== '*') {
      await versions.check({ version, sizeBytes: found.sizeBytes }, found).catch(() => {
        throw unmet(`the file has another version than ${version}`);
      });
    }
    await change(claim, stats);
  } catch (thrown) {
    await fs.discard(claim);
    throw thrown;
  }
}

/** Both times are those of the file system, whose clock may differ from this host's. */
async function claimed(fs: FileSystem, written: string, claim: string): Promise<boolean> {
  if (await linked(fs, written, claim)) return true;
  const [own, other] = [await fs.lstat(written), await fs.lstat(claim).catch(unlessMissing)];
  if (other && own.mtimeMs - other.ctimeMs < CLAIM_MAX_MS) return false;
  if (other) await fs.unlink(claim).catch(unlessMissing);
  return linked(fs, written, claim);
}

function linked(fs: FileSystem, existing: string, name: string): Promise<boolean> {
  return fs.link(existing, name).then(() => true, unlessThere);
}

function unmet(reason: string): RingloadError {
  return new RingloadError('ufs_changed', reason, {
    details: { s3Code: 'PreconditionFailed', status: 412 },
  });
}
