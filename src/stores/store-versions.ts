/** Asks the stores for the present versions of files. */
import { type Clock, withTimeout } from '../base/clock.ts';
import { type RingloadError, toRingloadError } from '../base/errors.ts';
import type { UfsObject, UnderStores, UnderStore } from './under-store.ts';

const STAT_TIMEOUT_MS = 5000;

/** A store that has failed is left alone for a while, so that a round does not wait for each file. */
function objectsAt(
  stores: UnderStores,
  clock: Clock,
): (path: string) => Promise<UfsObject | undefined> {
  const failures = new WeakMap<UnderStore, { error: RingloadError; untilMs: number }>();
  return async (path) => {
    const store = stores.storeOf(path);
    const failure = failures.get(store);
    if (failure && clock.nowMs() < failure.untilMs) throw failure.error;
    try {
      return await withTimeout(clock, STAT_TIMEOUT_MS, (signal) => store.stat(path, signal));
    } catch (thrown) {
      const error = toRingloadError(thrown);
      if (error.code === 'ufs_not_found') return undefined;
      if (error.retryable) failures.set(store, { error, untilMs: clock.nowMs() + STAT_TIMEOUT_MS });
      throw error;
    }
  };
}

export function versionsAt(
  stores: UnderStores,
  clock: Clock,
): (path: string) => Promise<string | undefined> {
  const objectAt = objectsAt(stores, clock);
  return async (path) => (await objectAt(path))?.version;
}

/** The right that the store lacks for old versions of the file. Undefined: none, or it does not say. Never rejects. */
export function lackingRightAt(
  stores: Pick<UnderStores, 'storeOf'>,
  clock: Clock,
  path: string,
): Promise<string | undefined> {
  return withTimeout(clock, STAT_TIMEOUT_MS, async (signal) =>
    stores.storeOf(path).lackingVersionRight?.(path, signal),
  ).catch(() => undefined);
}

export function lackingRightText(right: string): string {
  return `the store's credentials lack the right ${right}`;
}

/** Undefined if the store has another version, or if its objects have no attributes. */
export function attributesAt(
  stores: UnderStores,
  clock: Clock,
): (file: Pick<UfsObject, 'path' | 'version'>) => Promise<UfsObject['attributes']> {
  const objectAt = objectsAt(stores, clock);
  return async ({ path, version }) => {
    const object = stores.storeOf(path).hasAttributes === true ? await objectAt(path) : undefined;
    return object?.version === version ? (object.attributes ?? []) : undefined;
  };
}

/** What the cluster has loaded, for a store that can still give versions which it has replaced. */
export interface LoadedVersions {
  isInSnapshot(path: string, version: string): Promise<boolean>;
  /** Whether a load has put the file on this version, and no rule or change lets it follow the store. */
  staysOn(path: string, version: string): Promise<boolean>;
  /** The commits at which a file of the repository `root` may have been loaded, the likeliest first. */
  commitsOf(file: {
    readonly path: string;
    readonly root: string;
    readonly indexPath: string;
  }): AsyncIterable<string> | Iterable<string>;
}
