/** Promise 1: readers get the names and versions of `docs/behaviour.md`. */
import { noteShown } from './checks.ts';
import type { File, Held, Model, Snapshot } from './model.ts';
import type { Causes } from './refusals.ts';
import { ABSENT, filesIn, isWithin, type Content } from './steps.ts';

export interface Marks {
  readonly isCutOff?: boolean | undefined;
  /** Of a file that was read. */
  readonly mtimeMs?: number;
}

/** An error code, or what the reader has got. */
export type Got<Value> = string | (Marks & { readonly value: Value });

const named = (contents: Iterable<Content>): string =>
  [...new Set(contents)].map((it) => (it === ABSENT ? 'nothing' : `v${it}`)).join(' or ');

const codeOf = (error: string): string => error.slice(0, error.indexOf(':'));

/** Why a read of a snapshot's file may fail. */
function causesInSnapshot(model: Model, path: string, held: Held, sinceMs: number): Causes {
  const mayMiss = model.mayMiss(held, sinceMs);
  const isGone = [...held.versions].some((it) => !model.supplies(path, it, true));
  const isNameAway = held.risk === 'name' || (mayMiss && model.hosts.awayCount(sinceMs) > 0);
  return {
    ufs_unavailable: mayMiss && model.isStoreAway(sinceMs),
    snapshot_lost: (mayMiss && isGone) || held.risk === 'name',
    peer_unreachable: isNameAway,
  };
}

function mayAskStore(model: Model, path: string, sinceMs: number): boolean {
  const file = model.files.get(path)!;
  return (
    model.mayMiss(file, sinceMs) ||
    model.passesOver(path).length > 0 ||
    !!file.isCompared ||
    file.versions.has(ABSENT) ||
    (model.rules.of(path, 'freshness') ?? 'immutable') !== 'immutable'
  );
}

/**
 * Repair and the care for snapshots may fetch a file beside its reader. For bytes that a later load with `--fit` has
 * not chosen, a peer asks the store and the former owners at once.
 */
function mayFetch(model: Model, { path, pass }: File, sinceMs: number): boolean {
  const isLeftOut = model.touches.some(
    (it) => it.pass?.spec.fit && isWithin(it.path, path) && it.atMs >= (pass?.sinceMs ?? 0),
  );
  return isLeftOut || !model.isCalm(sinceMs) || model.snapshotsOf(path).length > 0;
}

/** Why a read of an ordinary path may fail. */
export function causesOfRead(
  model: Model,
  path: string,
  { held, mayBePlain }: ReturnType<Model['shownOf']>,
  sinceMs: number,
): Causes {
  const ofSnapshot = held ? causesInSnapshot(model, path, held, sinceMs) : {};
  if (!mayBePlain) return ofSnapshot;
  const file = model.files.get(path)!;
  const mayMiss = model.mayMiss(file, sinceMs) || model.passesOver(path).length > 0;
  const asksStore = mayAskStore(model, path, sinceMs);
  // The file keeps its version while a member that may have it is not yet down.
  const keepsOlder =
    mayMiss &&
    model.hosts.awayCount(sinceMs) > 0 &&
    [...model.mayGet(path, sinceMs)].some((it) => it !== ABSENT && it !== model.bucket.has(path));
  return {
    ...ofSnapshot,
    ufs_unavailable: ofSnapshot['ufs_unavailable'] || (asksStore && model.isStoreAway(sinceMs)),
    peer_unreachable: ofSnapshot['peer_unreachable'] || keepsOlder,
    ufs_changed: keepsOlder,
  };
}

/** Call it before a read, and the result with what the read has got, and whether the store was asked more than a loaded file may cost. */
export function beginRead(
  model: Model,
  path: string,
): (got: Got<Content>, isAsked: boolean) => void {
  const sinceMs = model.nowMs();
  const before = model.mayGet(path, sinceMs);
  const shown = model.shownOf(path);
  const mayAskBefore = mayAskStore(model, path, sinceMs);
  model.readMs = Infinity;
  return (got, isAsked) => {
    model.readMs = model.nowMs();
    const file = model.files.get(path)!;
    if (typeof got === 'string') {
      const holds = [shown, model.shownOf(path)].some(
        (it) => causesOfRead(model, path, it, sinceMs)[codeOf(got)],
      );
      model.require(holds, '1 a file is readable', path, got);
      return;
    }
    if (got.isCutOff) return;
    const allowed = [...before, ...model.mayGet(path, sinceMs)];
    const text = `a reader gets ${named([got.value])}, not ${named(allowed)}`;
    model.require(allowed.includes(got.value), '1 a reader gets the promised version', path, text);
    const mayAsk =
      mayAskBefore || mayAskStore(model, path, sinceMs) || mayFetch(model, file, sinceMs);
    model.require(
      mayAsk || !isAsked,
      '1 a loaded file costs the store little',
      path,
      'it is asked too much',
    );
    // The file may have changed to the store's version, and then counts as never loaded.
    if (shown.mayBePlain && file.risk && !file.versions.has(got.value)) file.mayBeLost = true;
    // Versions do not go back.
    if (got.value === model.bucket.has(path)) noteShown(model, file, sinceMs);
  };
}

/** The same for a recursive listing. */
export function beginListing(
  model: Model,
  root: string,
): (got: Got<ReadonlyMap<string, Content>>) => void {
  const sinceMs = model.nowMs();
  const before = new Map(filesIn(root).map((path) => [path, model.mayGet(path, sinceMs)]));
  const hadLoad = new Set(filesIn(root).filter((path) => model.passesOver(path).length > 0));
  return (got) => {
    const isCalm = model.isCalm(sinceMs - 15_000) && model.hosts.faultCount === 0;
    if (typeof got === 'string') {
      const needsStore =
        model.rules.isLive ||
        model.snapshotsOf(root).length === 0 ||
        filesIn(root).some((path) => !isListedWithoutStore(model, path));
      const code = codeOf(got);
      // The model does not follow the copies of the bulk, and a team's limit may leave its snapshot just one.
      const mayLackBulk =
        code === 'peer_unreachable' &&
        model.hosts.awayCount(sinceMs) > 0 &&
        [...model.keptParts].some(([part, { spec }]) => spec.snapshot && isWithin(root, part));
      const holds =
        code === 'ufs_unavailable'
          ? needsStore && model.isStoreAway(sinceMs)
          : filesIn(root).some((it) => causesOfRead(model, it, model.shownOf(it), sinceMs)[code]);
      model.require(holds || mayLackBulk, '1 a directory can be listed', root, got);
      return;
    }
    if (got.isCutOff) return;
    for (const [path, earlier] of before) {
      const file = model.files.get(path)!;
      const { versions } = file;
      // Every listing is a check.
      const isCheck = noteShown(model, file, sinceMs) && !hadLoad.has(path);
      const allowed = [...(isCheck ? [] : earlier), ...model.mayGet(path, sinceMs)];
      if (model.shownOf(path).mayBePlain && !model.rules.isLive) {
        // With the store, a listing has its names. Without it, a listing has what the last load has seen.
        const seen = model.bucket
          .since(path, isCalm ? sinceMs - 1200 : -Infinity)
          .map((it) => it.content);
        allowed.push(
          ...seen.filter((it) =>
            it === ABSENT
              ? isCalm || model.bucket.has(path) === ABSENT || versions.has(ABSENT)
              : versions.has(ABSENT),
          ),
        );
      }
      const listed = got.value.get(path) ?? ABSENT;
      const text = `a listing of ${root} has ${named([listed])}, not ${named(allowed)}`;
      model.require(allowed.includes(listed), '1 a listing has the promised version', path, text);
    }
  };
}

/** A snapshot directory needs no store while the hosts have been in order since its load. */
function isListedWithoutStore(model: Model, path: string): boolean {
  const current = model.snapshotsOf(path).find((it) => it.current);
  const { faultCount, unsettledUntilMs } = model.hosts;
  return !!current && faultCount === 0 && unsettledUntilMs < current.pass.askedMs;
}

/** A versioned path shows exactly its snapshot, or fails. */
export function checkVersioned(
  model: Model,
  snapshot: Snapshot,
  path: string,
  sinceMs: number,
  got: Got<Content>,
): void {
  const held = snapshot.files.get(path)!;
  const { id } = snapshot;
  if (!model.snapshots.has(id)) return;
  if (typeof got === 'string') {
    const holds = causesInSnapshot(model, path, held, sinceMs)[codeOf(got)];
    model.require(!!holds, '1 a snapshot is readable', path, `${id}: ${got}`, id);
    return;
  }
  const text = `${id} has ${named([got.value])}, not ${named(held.versions)}`;
  model.require(held.versions.has(got.value), '1 a snapshot has one version', path, text, id);
  if (held.versions.has(got.value)) held.versions = new Set([got.value]);
}
