/**
 * One attempt to give a file another name in its store: a copy, and a delete of the version that was copied.
 *
 * The condition of that delete is not enough. On S3, equal bytes have equal versions, so of two renames in
 * opposite directions each would delete the other's copy. The log lets only one of them run at a time.
 */
import { RingloadError } from '../../../base/errors.ts';
import type { Rename } from '../../../cluster/state/renames.ts';
import { deleteVersion } from '../../../stores/copy-object.ts';
import type { UfsObject, UnderStore } from '../../../stores/under-store.ts';
import { COPY_MAX_COUNT, Move, unlessOutdated } from './move.ts';

/** @throws ufs_* unless the rename can begin */
export async function checkFile(store: UnderStore, rename: Rename, signal: AbortSignal) {
  requireVersion(await store.stat(rename.source, signal), rename);
}

export class FileMove extends Move {
  run(isFirst: boolean): Promise<void> {
    const { source, target } = this.rename;
    return this.noticed([source, target], async () => {
      const file = await this.stat(source);
      if (!file) {
        if (!isFirst && (await this.stat(target))) return;
        throw new RingloadError('ufs_not_found', `the file ${source} does not exist`);
      }
      if (isFirst) requireVersion(file, this.rename);
      await this.copy(file);
      await this.#delete(file, 1);
    });
  }

  /** What a write that was under way has stored moves too. A further version stays under the old name. */
  async #delete(copied: UfsObject, round: number): Promise<void> {
    if (await this.ask((store) => deleteVersion(store, copied, this.parts.signal))) return;
    const newer = round < COPY_MAX_COUNT && (await this.stat(copied.path));
    if (!newer || (await this.copy(newer).catch(unlessOutdated)) === undefined) return;
    await this.#delete(newer, round + 1);
  }
}

function requireVersion(file: UfsObject, { source, version }: Rename): void {
  if (file.version === version) return;
  throw new RingloadError('ufs_changed', `${source} has another version than ${version}`);
}
