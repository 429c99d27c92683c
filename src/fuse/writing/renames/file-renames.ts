/**
 * Renames a stored file. The cluster does it, so that the renames of all hosts have one order.
 *
 * Where it cannot, without a quorum and between two stores, this mount copies the file, and deletes the
 * version that it has copied. Another host may be about to delete the target, as the source of its own
 * rename. That delete fails if the copy changes the version of the target. On S3 a copy of equal bytes does
 * not, so both files would go. Such a rename needs the cluster, unless this mount has just written its
 * source. Then it copies in parts, which gives the same bytes another version.
 *
 * No condition of S3 tells two writes of equal bytes apart. So the delete also takes a source that another
 * host has written again meanwhile. If that host has removed the target too, the rename fails.
 */
import { randomUUID } from 'node:crypto';
import { type ErrorCode, RingloadError, toRingloadError } from '../../../base/errors.ts';
import { entityTagOf, versionOfTag } from '../../../contract/conditions.ts';
import { ERRNO, Refusal } from '../../kernel/channel.ts';
import type { Node } from '../../nodes/node-table.ts';
import { untilRenamed } from './directory-renames.ts';
import type { Drafts, NodeLocation } from '../drafts.ts';
import type { WritingParts } from '../parts.ts';
import { patiently } from '../patience.ts';

/** `invalid_argument`: the file is too large for one copy. */
const ERRNO_IF_EXCLUSIVE: Partial<Record<ErrorCode, number>> = {
  conflict: ERRNO.EEXIST,
  invalid_argument: ERRNO.EINVAL,
  method_not_allowed: ERRNO.EINVAL,
};
/** An ETag of S3 that is made of hashes of the bytes. */
const VERSION_OF_BYTES = /^[0-9a-f]{32}(?:-\d+)?$/i;

interface Target extends NodeLocation {
  /** The store must have no file there, whatever this mount shows. */
  readonly isExclusive: boolean;
}

export class FileRenames {
  readonly #parts: WritingParts;
  readonly #drafts: Pick<Drafts, 'findStored'>;

  constructor(parts: WritingParts, drafts: Pick<Drafts, 'findStored'>) {
    this.#parts = parts;
    this.#drafts = drafts;
  }

  /**
   * @returns the ETag that this version has under the new name
   * @throws ufs_changed if the store has another version; ENOENT if it has none. If the rename is exclusive: EEXIST,
   *   and EINVAL if the peer or the store cannot make it so
   */
  async rename(source: Node, to: Target): Promise<string> {
    const { uploads, table, settings } = this.#parts;
    const wasToLoad = uploads.loads.take(source.path);
    try {
      const etag =
        (await this.#inOrder(source, to, { once: 'true' })) ??
        (await this.#byCopy(source, to)) ??
        (await this.#inOrder(source, to, {}));
      // `mv` and `shutil.move` then copy and delete.
      if (etag === undefined) throw new Refusal(ERRNO.EXDEV);
      uploads.forgetWritten(source.path);
      // Its readers go on in the copy.
      const version = versionOfTag(etag);
      table.move([{ ...source, parentId: to.parentId, path: to.path, version, replicaCount: 0 }]);
      if (settings.write?.keepsWritten === true) uploads.loads.stored(to.path);
      return etag;
    } catch (thrown) {
      const { code } = toRingloadError(thrown);
      // The kernel repeats the rename after ESTALE, and its lookup then has to ask a peer.
      if (code === 'ufs_changed' || code === 'ufs_not_found') uploads.forgetWritten(source.path);
      if (code === 'ufs_not_found') throw new Refusal(ERRNO.ENOENT);
      if (wasToLoad) uploads.loads.add(source.path);
      const errno = to.isExclusive ? ERRNO_IF_EXCLUSIVE[code] : undefined;
      throw errno === undefined ? thrown : new Refusal(errno);
    }
  }

  /** Undefined: the cluster cannot do it. @param ask `once`: it does not wait for an election */
  async #inOrder(source: Node, to: Target, ask: { once?: 'true' }): Promise<string | undefined> {
    const { renames } = this.#parts.client;
    if (!(await patiently(this.#parts, () => renames.ready(ask)).catch(unlessUnable)))
      return undefined;
    const { settings } = this.#parts;
    const deadline = { deadlineMs: performance.now() + settings.timeoutMs };
    const attempt = (round: number) =>
      this.#attempt(source, to, round > 1).catch((cause: unknown) => {
        const { code, message } = toRingloadError(cause);
        if (code !== 'cancelled') throw cause;
        // The copy may have run well for long, so the time for further attempts begins here.
        if (round === 1) deadline.deadlineMs = performance.now() + settings.timeoutMs;
        throw new RingloadError('overloaded', message, { cause });
      });
    return patiently(this.#parts, attempt, deadline).catch(unlessUnable);
  }

  /** The cluster gives up a rename that is interrupted, which may leave the file under either name or both. */
  async #attempt(source: Node, to: Target, isRepeated: boolean): Promise<string> {
    const { path, version, sizeBytes } = source;
    try {
      const ask = {
        id: randomUUID(),
        source: path,
        path: to.path,
        version,
        ...(to.isExclusive && { exclusive: 'true' }),
      };
      const versions = await untilRenamed(this.#parts, ask);
      return versions.find((it) => it.version === version)?.etag ?? entityTagOf(source);
    } catch (cause) {
      const { code } = toRingloadError(cause);
      const copy = isRepeated && code === 'ufs_not_found' && (await this.#drafts.findStored(to));
      if (copy && copy.sizeBytes === sizeBytes) return entityTagOf(copy);
      throw cause;
    }
  }

  /** Undefined: both names have what they had, because the target keeps its version under a copy. */
  async #byCopy(source: Node, to: Target): Promise<string | undefined> {
    const { uploads, logger } = this.#parts;
    const etagAt = (place: NodeLocation) =>
      this.#drafts.findStored(place).then((it) => it && entityTagOf(it));
    const own = entityTagOf(source);
    const names = { path: source.path, target: to.path };
    const isOfBytes = VERSION_OF_BYTES.test(source.version);
    const replaced = isOfBytes && !to.isExclusive ? await etagAt(to) : undefined;
    const mayBeCopy = !uploads.hasJustWritten(source);
    if (mayBeCopy && replaced === own) return undefined;
    const etag = to.isExclusive
      ? await uploads.copyToNew(source, to.path)
      : ((await uploads.copy(source, to.path, { isInParts: replaced === own })) ?? own);
    // The ETag also depends on how the bytes are cut into parts.
    if (mayBeCopy && replaced === etag) return undefined;
    const [atSource, atTarget] = await Promise.all([etagAt(source), etagAt(to)]);
    if (atSource !== own) return etag;
    // Whoever has taken the copy may have written the source again, with the same bytes.
    if (atTarget !== etag) {
      logger.warn('the source of a rename stays: another host has changed its target', names);
      return etag;
    }
    await uploads.delete(source.path, own).catch((thrown: unknown) => {
      if (toRingloadError(thrown).code !== 'ufs_not_found') throw thrown;
    });
    const isGone = (place: NodeLocation) =>
      etagAt(place).then(
        (it) => it === undefined,
        () => false,
      );
    if (!isOfBytes || !(await isGone(to)) || !(await isGone(source))) return etag;
    logger.error(
      'a renamed file is under neither name: another host has removed its target',
      names,
    );
    throw new Refusal(ERRNO.ENOENT);
  }
}

function unlessUnable(thrown: unknown): undefined {
  if (toRingloadError(thrown).code === 'method_not_allowed') return undefined;
  throw thrown;
}
