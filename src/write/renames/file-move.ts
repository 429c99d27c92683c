/**
 * One attempt to give a file another name in its store: a copy, and a delete of the version that was copied.
 *
 * The condition of that delete is not enough. On S3, equal bytes have equal versions, so of two renames in
 * opposite directions each would delete the other's copy. The log lets only one of them run at a time, and
 * the copy changes the version of its target, which a mount without a quorum may be about to delete.
 *
 * It waits for neither store nor quorum, no other peer finishes it, and it goes on only while its client
 * waits. A copy that is late all the same replaces only the version that the target had at the beginning.
 */
import { storeVersionOf } from '../../base/model/timed-version.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { Rename } from '../../cluster/state/records/renames.ts';
import { deleteVersion } from '../../stores/copy-object.ts';
import type { UnderStore } from '../../stores/under-store.ts';
import { interrupted, isOutdated, Move } from './move.ts';
import type { CheckedFile, Request } from './move.ts';

/**
 * This one look at the source serves the copy too, which takes no other version.
 * @throws ufs_* unless the rename can begin
 */
export async function checkFile(
  store: UnderStore,
  rename: Rename,
  signal: AbortSignal,
): Promise<CheckedFile> {
  const { source } = rename;
  const version = rename.version && storeVersionOf(rename.version);
  const described = await store.propertiesOf?.(source, signal);
  const { version: stored, sizeBytes } = described ?? (await store.stat(source, signal));
  if (stored === version) return { file: { path: source, version, sizeBytes }, described };
  throw new RingloadError('ufs_changed', `${source} has another version than ${version}`);
}

export class FileMove extends Move {
  async run(): Promise<void> {
    const { source, target } = this.rename;
    const { checked } = this.parts;
    if (!checked || !('file' in checked)) throw interrupted('its peer or its quorum was lost');
    if (!(await this.parts.queue.barrier())) throw interrupted('its quorum was lost');
    const { file, described } = checked;
    const replaced = await this.stat(target);
    if (this.parts.isExclusive && replaced) throw this.#overtaken();
    await this.noticed([source, target], async () => {
      const facts = { over: replaced?.version, isOverSeen: true, described };
      await this.copy(file, facts).catch(async (thrown: unknown) => {
        if (!isOutdated(thrown) || (await this.stat(target))?.version === replaced?.version)
          throw thrown;
        throw this.#overtaken();
      });
      await this.confirm();
      await this.change((store, signal) => deleteVersion(store, file, signal));
    });
  }

  protected async ask<T>(request: Request<T>): Promise<T> {
    try {
      return await request(this.parts.store());
    } catch (thrown) {
      const { retryable, message } = toRingloadError(thrown);
      throw retryable ? interrupted(message) : thrown;
    }
  }

  protected changeSignal(): Promise<AbortSignal> {
    return Promise.resolve(this.signalSince(this.parts.sinceMs, true));
  }

  protected async confirm(): Promise<void> {
    if (!(await this.parts.confirm())) throw interrupted('its quorum was lost');
  }

  #overtaken(): RingloadError {
    const { target } = this.rename;
    if (!this.parts.isExclusive) return interrupted(`${target} was written or deleted meanwhile`);
    return new RingloadError('conflict', `${target} exists`);
  }
}
