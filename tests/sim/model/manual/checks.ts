/**
 * An ordinary path shows the store, a little late (`docs/behaviour.md`). A loaded version that the store no
 * longer has may go at any moment, and is gone for all peers once one of them has told the log. How old a read
 * may be, and that no peer goes back, is judged apart from this model, in `../following.ts`.
 */
import type { File, Model } from './model.ts';
import { ABSENT, overlaps, type Content } from './steps.ts';

/** `ufs.metadataMaxAgeMs`, and the way of a response. */
export const REMEMBERED_MS = 1200;
/** Until all peers know that the store is back. */
export const OUTAGE_NOTICED_MS = 15_000;
/** From a page of the store to its entry in the log. */
const ENTERED_MS = 15_000;
/** A write without a quorum is entered later. */
const WRITE_ENTERED_MS = 120_000;

/** The loaded versions that the store does not have. */
function outdatedOf({ bucket }: Model, { path, versions }: File): Content[] {
  return [...versions].filter((it) => it !== ABSENT && it !== bucket.has(path));
}

/** Whether a page of the store may end a loaded version now. An outage drops nothing. */
export function mayBeChecked({ rules, bucket, nowMs }: Model, path: string): boolean {
  return rules.of(path, 'freshness') !== 'immutable' && bucket.awayUntilMs <= nowMs() + 1;
}

/** Whether the store has had a loaded version at two times. The later one makes the cluster fetch the file again. */
export function isRetimed({ bucket, files }: Model, path: string): boolean {
  const stored = bucket.since(path, -Infinity).filter(({ content }) => content !== ABSENT);
  return [...files.get(path)!.versions].some(
    (version) => stored.filter(({ content }) => content === version).length > 1,
  );
}

/** Takes note of what checks may have done by now. */
export function weighChecks(model: Model, file: File): void {
  const nowMs = model.nowMs();
  if (!model.isOrdinary(file.path)) file.checkedFromMs = Infinity;
  // A lookup from the time of the rule has entered nothing, and is remembered.
  else if (file.checkedFromMs === Infinity) file.checkedFromMs = nowMs + REMEMBERED_MS;
  if (outdatedOf(model, file).length === 0) return;
  file.outdatedMs = nowMs;
  if (mayBeChecked(model, file.path)) file.versions.add(ABSENT);
}

/**
 * A request that began at that time has shown the store's state of the file. Returns whether that binds the other
 * peers too. It does not without a quorum or the file's home, during a load, or under a freshness rule.
 */
export function noteShown(model: Model, file: File, sinceMs: number): boolean {
  const isCalm = model.isCalm(sinceMs) && !model.isStoreAway(sinceMs);
  return (
    isCalm &&
    file.checkedFromMs <= sinceMs &&
    model.isOrdinary(file.path) &&
    dropReplaced(model, file, sinceMs - REMEMBERED_MS)
  );
}

/** Promise 1: only a difference enters the log. */
export function checkEntered(model: Model, path: string): void {
  const [file, nowMs] = [model.files.get(path), model.nowMs()];
  if (!file || model.rules.isLive) return;
  const sinceMs = nowMs - ENTERED_MS;
  const hasCause =
    outdatedOf(model, file).length > 0 ||
    file.outdatedMs > sinceMs ||
    isRetimed(model, path) ||
    file.touchedMs > nowMs - WRITE_ENTERED_MS ||
    model.hosts.unsettledUntilMs > sinceMs ||
    model.passesOver(path).length > 0 ||
    model.touches.some((it) => it.atMs > sinceMs && overlaps(it.path, path));
  model.require(hasCause, '1 only a difference enters the log', path, 'it is entered as changed');
}

/** Drops the versions that the store has not had from that time on. False while a load may bring them back. */
function dropReplaced(model: Model, file: File, ms: number): boolean {
  if (model.passesOver(file.path).length > 0) return false;
  const recent = model.bucket.since(file.path, ms).map(({ content }) => content);
  for (const version of outdatedOf(model, file).filter((it) => !recent.includes(it))) {
    file.versions.delete(version);
    file.versions.add(ABSENT);
  }
  return true;
}
