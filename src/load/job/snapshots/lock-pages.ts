/**
 * The listing of an import: the entries of its lock file, in place of what the store has.
 *
 * A file in a store is read to its end before the first page, so nothing is loaded from one that is cut or edited.
 * A new leader reads the file again, up to the cursor of the checkpoint.
 *
 * Symbolic links decide rights, and anybody can write a lock file. So its `link` is never read, and in a store with
 * links each entry is looked up. Nothing shows where a version that is gone came from, so a principal with paths can
 * neither take it from the caches, nor read it in the import of another.
 */
import { invalidArgument, toRingloadError, toWireError } from '../../../base/errors.ts';
import type { WireError } from '../../../base/errors.ts';
import { forEachAtOnce } from '../../../base/limits/work-limit.ts';
import { snapshotPlaceOf } from '../../../base/model/snapshots/snapshot-path.ts';
import type { LockSource } from '../../../cluster/state/records/job-record.ts';
import { isWithinLimit } from '../../../stores/browse.ts';
import { comparePaths } from '../../../stores/path.ts';
import { hasLinks, kindOf } from '../../../stores/table.ts';
import type { ListPage, UfsObject, UnderStores } from '../../../stores/under-store.ts';
import type { PageSource } from '../listing/root-pages.ts';
import { checkRootPath } from '../spec/canonical-path.ts';
import { needsHashes, sentLockOf, UNKNOWN_TARGET, type LockEntry } from './lock-file.ts';
import type { JobSpec } from '../spec/spec.ts';
import type { Ask, LockFiles } from './lock-files.ts';
import { missingVersionError } from './missing-version.ts';

export interface LockPagesOptions {
  readonly spec: JobSpec;
  readonly source: LockSource;
  readonly files: Pick<LockFiles, 'entries'>;
  readonly stores: UnderStores;
  readonly ask: Ask;
}

/** One reading of the file. */
interface Reading {
  readonly groups: AsyncGenerator<readonly LockEntry[], undefined>;
  waiting: readonly LockEntry[];
  cursor: string | undefined;
  isDone: boolean;
}

const LOOKUPS_AT_ONCE = 16;

export class LockPages implements PageSource {
  readonly #options: LockPagesOptions;
  #reading: Reading | undefined;
  #isChecked: boolean;

  constructor(options: LockPagesOptions) {
    this.#options = options;
    // The peer that has received a file has checked it.
    this.#isChecked = sentLockOf(options.source.file) !== undefined;
  }

  slowDown(): void {}

  async next(after: string | undefined, limit: number): Promise<ListPage> {
    const { files, source, ask, spec } = this.#options;
    if (!this.#isChecked && after === undefined)
      for await (const _entries of files.entries(source, ask));
    this.#isChecked = true;
    // A pass and its catch-up may ask at the same time, so each request has a reading to itself.
    const known = this.#reading;
    this.#reading = undefined;
    const reading =
      known && after !== undefined && known.cursor === after
        ? known
        : { groups: files.entries(source, ask), waiting: [], cursor: after, isDone: false };
    const entries = await take(reading, after?.slice(spec.path.length), limit);
    const objects = entries.map((entry) => this.#objectOf(entry));
    if (hasLinks(spec.path))
      await forEachAtOnce([...objects.entries()], LOOKUPS_AT_ONCE, async ([at, object]) => {
        if (!object.refusal) objects[at] = await this.#withLink(object);
      });
    const cursor = (reading.cursor = objects.at(-1)?.path ?? after);
    this.#reading = reading;
    const done = reading.isDone && reading.waiting.length === 0;
    return { objects, done, ...(cursor !== undefined && { cursor }) };
  }

  #objectOf({ suffix, sizeBytes, version, mtimeMs, sha256 }: LockEntry): UfsObject {
    const { path: root, segmentSizeBytes } = this.#options.spec;
    const object = { path: root + suffix, sizeBytes, version, mtimeMs };
    const refusal = faultOf(object.path);
    if (refusal) return { ...object, refusal };
    if (sha256 && needsHashes(root))
      return { ...object, hash: { algorithm: 'sha256', value: sha256 } };
    // The response for a file of one segment has its checksum.
    const asksChecksum = sizeBytes > segmentSizeBytes && kindOf(root)?.checksumAdvice !== undefined;
    return asksChecksum ? { ...object, mayHaveChecksum: true } : object;
  }

  async #withLink(object: UfsObject): Promise<UfsObject> {
    const { stores, ask, spec } = this.#options;
    const { path } = object;
    const found = await ask((signal) => stores.storeOf(path).stat(path, signal)).catch(
      (thrown: unknown) => {
        const error = toRingloadError(thrown);
        if (error.retryable || error.code === 'cancelled') throw error;
        return error;
      },
    );
    const current = 'version' in found && found.version === object.version ? found : undefined;
    if (current && isWithinLimit(current, spec))
      return { ...object, linkTarget: current.linkTarget ?? '' };
    if (!spec.linksWithin) return { ...object, linkTarget: UNKNOWN_TARGET };
    // The same for a foreign link and for a missing file, so that it tells nothing about the files of others.
    const gone = { code: 'ufs_changed', message: '' } as const;
    return { ...object, refusal: missingVersionError(object, gone) };
  }
}

/** @param after the suffix of the last entry that is left out */
async function take(
  reading: Reading,
  after: string | undefined,
  limit: number,
): Promise<readonly LockEntry[]> {
  while (reading.waiting.length <= limit && !reading.isDone) {
    const { value: group = [], done } = await reading.groups.next();
    const isAhead = ({ suffix }: LockEntry): boolean =>
      after === undefined || comparePaths(suffix, after) > 0;
    reading.waiting = reading.waiting.concat(group.filter(isAhead));
    reading.isDone = done === true;
  }
  const entries = reading.waiting.slice(0, limit);
  reading.waiting = reading.waiting.slice(limit);
  return entries;
}

function faultOf(path: string): WireError | undefined {
  try {
    checkRootPath(path);
    if (snapshotPlaceOf(path)) throw invalidArgument('it is the path of a snapshot');
    return undefined;
  } catch (thrown) {
    return toWireError(thrown);
  }
}
