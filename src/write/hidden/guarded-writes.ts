/** Puts `version-guard.ts` before the writes of all protocols, and records the copies of hidden versions. */
import {
  toRingloadError,
  toWireError,
  type RingloadError,
  type WireError,
} from '../../base/errors.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import { livePathOf, snapshotPlaceOf } from '../../base/model/snapshot-path.ts';
import type { UfsObject } from '../../stores/under-store.ts';
import { overriding } from '../../stores/wrap-stores.ts';
import { directoryOf } from '../objects/object-writes.ts';
import { isOvertaken } from '../objects/refusals.ts';
import { etagOf } from '../objects/writes.ts';
import type * as W from '../objects/writes.ts';
import type { CopiedParts } from './copied-parts.ts';
import type { HandOuts } from './hand-outs.ts';
import type { VersionGuard } from './version-guard.ts';

const LOOKUPS_AT_ONCE = 16;
/** How often a delete looks again at an object that was written between its look and its request. */
const ATTEMPT_MAX_COUNT = 3;

export interface GuardParts {
  readonly guard: VersionGuard;
  readonly handOuts: Pick<HandOuts, 'noteCopy' | 'notePart' | 'noteRead'>;
  readonly parts: Pick<CopiedParts, 'sourcesOf'>;
}

export function guardedWrites(writes: W.Writes, parts: GuardParts): W.Writes {
  const guarded = new GuardedWrites(writes, parts);
  const revealing = <T>(path: string, by: Conditions, change: Promise<T>): Promise<T> =>
    change.catch(async (thrown: unknown) => {
      if (isUnmet(by, thrown)) await parts.guard.reveal(path);
      throw thrown;
    });
  return overriding(writes, () => ({
    write: (path, body, by) => revealing(path, by, guarded.write(path, body, by)),
    copy: (path, source, by) => revealing(path, by, guarded.copy(path, source, by)),
    delete: (path, by) => revealing(path, by, guarded.delete(path, by)),
    deleteAll: (...given) => guarded.deleteAll(...given),
    completeUpload: (path, listed, by, onHead) =>
      revealing(path, by, guarded.completeUpload(path, listed, by, onHead)),
  }));
}

type Conditions = Pick<W.WriteOptions, 'ifMatch' | 'ifNoneMatch'>;

/** AWS responds to `If-Match` with 404 if the object is gone. */
function isUnmet({ ifMatch, ifNoneMatch }: Conditions, thrown: unknown): boolean {
  const { code } = toRingloadError(thrown);
  if (code === 'ufs_not_found') return ifMatch !== undefined;
  return code === 'ufs_changed' && (ifMatch ?? ifNoneMatch) !== undefined;
}

class GuardedWrites {
  readonly #writes: W.Writes;
  readonly #parts: GuardParts;

  constructor(writes: W.Writes, parts: GuardParts) {
    this.#writes = writes;
    this.#parts = parts;
  }

  async write(path: string, body: W.Body, options: W.WriteOptions): Promise<W.Written> {
    return this.#writes.write(path, body, await this.#replacing(path, options));
  }

  async copy(path: string, source: UfsObject, given: W.CopyOptions): Promise<W.Written> {
    const { guard, handOuts } = this.#parts;
    this.#writes.check(path, given.principal);
    const options = await this.#replacing(path, given);
    const copy = () => this.#writes.copy(path, source, options);
    if (snapshotPlaceOf(source.path))
      return copy().finally(() => handOuts.noteRead(livePathOf(source.path)));
    const { part, range, isBound = false } = options;
    const view = await guard.viewOf(source);
    if (source.path === path) guard.require({ act: 'rewrite', isBound }, path, view);
    if (view.shown !== 'older') return copy();
    const { version, sizeBytes } = source;
    const ranged = { act: 'copy range', isBound } as const;
    const fitsHidden = !range || (view.sizeBytes ?? sizeBytes) === sizeBytes;
    guard.require({ ...ranged, fitsHidden }, source.path, view);
    const written = await copy();
    if (part) {
      const copied = { ...part, ...(range ?? { offset: 0, length: sizeBytes }), isBound };
      const from = { path: source.path, version, sizeBytes };
      const isKnown = await handOuts.notePart({ ...copied, source: from, etag: etagOf(written) });
      guard.require({ ...ranged, fitsHidden: isKnown || !range }, source.path, view);
    } else if (source.path !== path) handOuts.noteCopy(source);
    return written;
  }

  async completeUpload(
    ...[path, listed, options, onHead]: Parameters<W.Writes['completeUpload']>
  ): Promise<W.Written> {
    const { guard, handOuts, parts } = this.#parts;
    this.#writes.check(path, options.principal);
    const sources = parts.sourcesOf(options.uploadId, listed);
    for (const { source, isWhole, isBound } of sources) {
      const change = { act: 'join ranges', isBound, fitsHidden: isWhole } as const;
      guard.require(change, source.path, { shown: 'older' });
    }
    const replacing = await this.#replacing(path, options);
    const written = await this.#writes.completeUpload(path, listed, replacing, onHead);
    for (const { source, isWhole } of sources)
      if (isWhole && source.path !== path) handOuts.noteCopy(source);
    return written;
  }

  async delete(path: string, options: W.DeleteOptions, attempt = 1): Promise<W.Written> {
    if (options.ifMatch !== undefined) return this.#writes.delete(path, options);
    const over = await this.#admitDelete(path, options);
    return this.#writes.delete(path, { ...options, over }).catch((thrown: unknown) => {
      if (!isOvertaken(thrown) || attempt >= ATTEMPT_MAX_COUNT) throw thrown;
      return this.delete(path, options, attempt + 1);
    });
  }

  async deleteAll(paths: readonly string[], options: W.DeleteAllOptions): Promise<W.Deleted> {
    const errors = new Map<string, WireError | undefined>();
    const over = new Map<string, W.Over>();
    const each = (some: readonly string[], work: (path: string) => Promise<unknown>) =>
      forEachAtOnce(some, LOOKUPS_AT_ONCE, async (path) => {
        errors.set(path, await work(path).then(() => undefined, toWireError));
      });
    let unled: RingloadError | undefined;
    await each(paths, async (path) => {
      if (unled) return;
      const admitting = this.#admitDelete(path, options).catch((thrown: unknown) => {
        if (toRingloadError(thrown).code === 'no_leader') unled = toRingloadError(thrown);
        throw thrown;
      });
      over.set(path, await admitting);
    });
    // Clients repeat a request that fails, but not a key that fails in it.
    if (unled) throw unled;
    const admitted = paths.filter((path) => over.has(path));
    const deleted = await this.#writes.deleteAll(admitted, { ...options, over });
    admitted.forEach((path, at) => errors.set(path, deleted.errors[at]));
    const { principal, arrival } = options;
    const overtaken = admitted.filter((path) => isOvertaken(errors.get(path)));
    await each(overtaken, (path) => this.delete(path, { principal, arrival }, 2));
    return { ...deleted, errors: paths.map((path) => errors.get(path)) };
  }

  async #admitDelete(path: string, by: W.ByMount & W.ByPrincipal): Promise<W.Over> {
    // On a file system that is a directory, which stays unless it is empty.
    if (directoryOf(path) !== undefined) return undefined;
    this.#writes.check(path, by.principal);
    const over = await this.#parts.guard.admitDelete(path, by.mountReads);
    // A store with real directories shows no object for one.
    return over === null && path.endsWith('/') ? undefined : over;
  }

  /** The options of a write, with the version that it may replace. */
  async #replacing<Options extends W.WriteOptions>(path: string, options: Options) {
    const { part, ifMatch, ifNoneMatch, mountReads, principal } = options;
    if (!mountReads || (part ?? ifMatch ?? ifNoneMatch) !== undefined) return options;
    this.#writes.check(path, principal);
    return { ...options, over: await this.#parts.guard.admitReplace(path, mountReads) };
  }
}
