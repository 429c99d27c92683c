/**
 * Renames a stored file. The cluster does it, so that the renames of all hosts have one order.
 *
 * Where it cannot, this mount copies the file, and deletes the version that it has copied: without a
 * quorum, and between two stores. Another host may then be about to delete the target
 * as the source of its own rename, so the copy has to change the version of the target.
 *
 * Where a version follows from the bytes, the delete also takes a source that was written again with the same
 * bytes. That is a rename at a later time as long as the target still has them. Otherwise the source is
 * stored again, from a reserve.
 */
import { randomUUID } from 'node:crypto';
import { type ErrorCode, RingloadError, toRingloadError } from '../../base/errors.ts';
import { retried } from '../../client/retried.ts';
import { entityTagOf } from '../../http/contract/conditions.ts';
import { ERRNO, Refusal } from '../kernel/channel.ts';
import type { Node } from '../nodes/node-table.ts';
import { untilRenamed } from './directory-renames.ts';
import type { Drafts, Place } from './drafts.ts';
import type { WritingParts } from './parts.ts';
import { restoreIfLost } from './reserve.ts';

/** `not_found`: the peer lacks the route. */
const UNABLE: readonly ErrorCode[] = ['not_found', 'method_not_allowed'];
const REFUSED: readonly ErrorCode[] = ['forbidden', 'ufs_forbidden'];
/** An ETag of S3 that is made of hashes of the bytes. */
const VERSION_OF_BYTES = /^[0-9a-f]{32}(?:-\d+)?$/i;

export class FileRenames {
  readonly #parts: WritingParts;
  readonly #drafts: Pick<Drafts, 'findStored'>;

  constructor(parts: WritingParts, drafts: Pick<Drafts, 'findStored'>) {
    this.#parts = parts;
    this.#drafts = drafts;
  }

  /**
   * @returns the ETag that this version has under the new name
   * @throws ufs_changed if the store has another version; ENOENT if it has none
   */
  async rename(source: Node, to: Place): Promise<string> {
    const { uploads, table, settings } = this.#parts;
    const wasToLoad = uploads.takeLoad(source.path);
    try {
      const etag = (await this.#inOrder(source, to)) ?? (await this.#byCopy(source, to));
      // Its readers go on in the copy.
      table.move([{ ...source, ...to, version: etag.replace(/^"(.*)"$/, '$1'), replicaCount: 0 }]);
      if (settings.write?.keepsWritten === true) uploads.load(to.path);
      return etag;
    } catch (thrown) {
      if (toRingloadError(thrown).code === 'ufs_not_found') throw new Refusal(ERRNO.ENOENT);
      if (wasToLoad) uploads.load(source.path);
      throw thrown;
    }
  }

  /** Undefined: the cluster cannot do it. */
  async #inOrder(source: Node, to: Place): Promise<string | undefined> {
    const { renames } = this.#parts.client;
    if (!(await renames.ready({ once: 'true' }).catch(unlessUnable))) return undefined;
    const { settings, logger } = this.#parts;
    const attempt = (round: number) => this.#attempt(source, to, round > 1);
    return retried(performance.now() + settings.timeoutMs, logger, attempt).catch(unlessUnable);
  }

  /** The cluster gives up a rename that is interrupted, which may leave the file under either name or both. */
  async #attempt(source: Node, to: Place, isRepeated: boolean): Promise<string> {
    const { path, version, sizeBytes } = source;
    try {
      const ask = { id: randomUUID(), source: path, path: to.path, version };
      const versions = await untilRenamed(this.#parts, ask);
      return versions.find((it) => it.version === version)?.etag ?? entityTagOf(source);
    } catch (cause) {
      const { code, message } = toRingloadError(cause);
      if (code === 'cancelled') throw new RingloadError('overloaded', message, { cause });
      const copy = isRepeated && code === 'ufs_not_found' && (await this.#drafts.findStored(to));
      if (copy && copy.sizeBytes === sizeBytes) return entityTagOf(copy);
      throw cause;
    }
  }

  async #byCopy(source: Node, to: Place): Promise<string> {
    const { uploads, logger } = this.#parts;
    const names = { path: source.path, target: to.path };
    const reserve = VERSION_OF_BYTES.test(source.version)
      ? await uploads.reserve(source)
      : undefined;
    let mayBeLastCopy = false;
    try {
      const replaced = await this.#drafts.findStored(to);
      const etag = await uploads.copy(source, to.path, replaced && entityTagOf(replaced));
      // A peer of an older version ignores the condition of a delete.
      if ((await this.#drafts.findStored(source))?.version === source.version) {
        reserve?.keep();
        mayBeLastCopy = true;
        await uploads.delete(source.path, entityTagOf(source)).catch((thrown: unknown) => {
          const { code } = toRingloadError(thrown);
          mayBeLastCopy = !REFUSED.includes(code);
          if (code !== 'ufs_not_found') throw thrown;
        });
        // Also after a refused condition: a peer repeats a delete whose response is lost.
        if (reserve && (await restoreIfLost(reserve, source, { path: to.path, etag }))) {
          logger.warn('the source of a rename stays: another host has changed its target', names);
        }
        mayBeLastCopy = false;
      }
      return etag ?? entityTagOf(source);
    } finally {
      if (!mayBeLastCopy) reserve?.drop();
      else if (reserve) {
        const message = 'a rename has failed: an open upload keeps the bytes of its source';
        logger.error(message, { ...names, upload: reserve.upload });
      }
    }
  }
}

function unlessUnable(thrown: unknown): undefined {
  if (UNABLE.includes(toRingloadError(thrown).code)) return undefined;
  throw thrown;
}
