/**
 * Tags of snapshots. A tag is a hold without an end: a snapshot that newer ones have pushed out stays until its last
 * tag is removed. A name belongs to one snapshot of a directory, and moves only on request.
 *
 * A tag that moves stays on the snapshot that it leaves, as a *former* tag with the places that it had. That names
 * nothing, but keeps the way back until the next move.
 *
 * A pin at or below a versioned path is a tag too, whose name is the pinned path. No command sets these tags:
 * they follow the rules, so they end with their pin, however that ends.
 */
import { snapshotPlaceOf } from '../../../base/model/snapshots/snapshot-path.ts';
import { TAGS_FORMAT } from '../cluster-format.ts';
import { done, refuse, type Applied, type ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../commands.ts';
import { namedTagsOf } from './snapshot-record.ts';
import type { SnapshotSet, SnapshotTag } from './snapshot-set.ts';
import { isUsedUp } from '../shares.ts';
import { filesOf, resolveSnapshot } from './snapshot-ids.ts';
import { sizeLimitText } from './snapshot-limits.ts';
import { withSet } from './apply-snapshot.ts';
import { taggedAs, takenText, withTags } from './tag-rules.ts';
import { unmatchedAmong } from '../inherited-copies.ts';

/** Of all snapshots of one root, without pins. */
const TAG_MAX_COUNT = 1000;

type Tagging = Omit<CommandOf<'snapshot.tag'>, 'kind'>;

/**
 * The result is the id of the tagged snapshot. Unless it moves the tag, a maker that tags the same files again changes
 * only the places.
 */
export function tag(state: ClusterState, command: Tagging): Applied {
  const { root, id, by, on = [] } = command;
  const set = state.snapshots.get(root);
  const snapshot = resolveSnapshot(set, id)?.snapshot;
  if (!set || !snapshot) return refuse(state, 'not_found', `${root} has no snapshot ${id}`);
  const unmatched = unmatchedAmong(state, on);
  if (unmatched !== undefined) return refuse(state, 'invalid_argument', unmatched);
  const known = taggedAs(set, command.name);
  const hasSameFiles = known && filesOf(known.snapshot) === filesOf(snapshot);
  if (known && (known.tag.by !== by || !(command.move ?? hasSameFiles)))
    return refuse(state, 'conflict', takenText(root, known, by, '--move'));
  const limit = !known && tagLimitText(state, set, by);
  if (limit) return refuse(state, 'conflict', `tag snapshot ${id}: ${limit}`);
  const tagged = known && !command.move ? known.snapshot : snapshot;
  const next = withTag(set, tagged.id, command);
  return done(next === set ? state : withSet(state, next), tagged.id);
}

/** Why the principal can make no further tag. Undefined: it can. */
export function tagLimitText(
  state: ClusterState,
  set: SnapshotSet,
  by: string,
): string | undefined {
  const taken = set.snapshots.flatMap(namedTagsOf);
  return isUsedUp(state, { taken, maxCount: TAG_MAX_COUNT }, by, (each) => each.by === by)
    ? `${set.root} has ${String(taken.length)} tags, which is the limit: remove some with 'ringload snapshot untag'`
    : sizeLimitText(state, by);
}

/** Makes the tag, moves it, or gives it other places. It keeps its maker, and its places unless `on` names others. */
export function withTag(
  set: SnapshotSet,
  id: string,
  { name, by, on: asked }: Pick<Tagging, 'name' | 'by' | 'on'>,
): SnapshotSet {
  const known = taggedAs(set, name);
  const on = asked ?? known?.tag.on ?? [];
  const placed: SnapshotTag = { name, by: known?.tag.by ?? by, ...(on.length > 0 && { on }) };
  const isOwn = (each: SnapshotTag): boolean => !each.isPin && each.name === name;
  if (known?.snapshot.id === id) {
    const replaced = ({ isFormer }: SnapshotTag) => ({ ...placed, ...(isFormer && { isFormer }) });
    return asked
      ? withTags(set, ({ tags = [] }) => tags.map((it) => (isOwn(it) ? replaced(it) : it)))
      : set;
  }
  return withTags(set, (each) => [
    ...(each.tags ?? []).filter((it) => !isOwn(it)),
    ...(each.id === id ? [placed] : []),
    ...(each === known?.snapshot ? [{ ...known.tag, isFormer: true as const }] : []),
  ]);
}

export function untag(state: ClusterState, command: CommandOf<'snapshot.untag'>): Applied {
  const { root, name, by } = command;
  const set = state.snapshots.get(root);
  if (!set) return done(state, null);
  const next = withTags(set, ({ tags = [] }) =>
    tags.filter((each) => each.name !== name || each.by !== by),
  );
  return done(withSet(state, next), null);
}

interface VersionedPin {
  readonly path: string;
  readonly root: string;
  readonly id: string;
}

const pinsByRules = new WeakMap<ClusterState['rules'], Map<string, VersionedPin[]>>();

/** By the root of their snapshots. */
export function versionedPinsOf({
  rules,
}: Pick<ClusterState, 'rules'>): ReadonlyMap<string, readonly VersionedPin[]> {
  let byRoot = pinsByRules.get(rules);
  if (!byRoot) {
    const pins = [...rules.values()].flatMap(({ path, pinned }) => {
      const place = pinned === true && snapshotPlaceOf(path);
      return place ? [{ path, root: place.root, id: place.id }] : [];
    });
    pinsByRules.set(rules, (byRoot = Map.groupBy(pins, ({ root }) => root)));
  }
  return byRoot;
}

/** Follows every command, and gives each snapshot the tags of its pins. */
export function withPinTags(before: ClusterState, state: ClusterState): ClusterState {
  if (state.format < TAGS_FORMAT) return state;
  const pinned = versionedPinsOf(state);
  const hasSamePins = (['rules', 'pins', 'format'] as const).every(
    (part) => state[part] === before[part],
  );
  if (hasSamePins && pinned.size === 0) return state;
  const roots = hasSamePins
    ? state.snapshots.changesSince(before.snapshots).map(({ root }) => root)
    : new Set([...versionedPinsOf(before).keys(), ...pinned.keys()]);
  let next = state;
  for (const root of roots) {
    const set = state.snapshots.get(root);
    if (!set) continue;
    const pins = Map.groupBy(
      pinned.get(root) ?? [],
      ({ id }) => resolveSnapshot(set, id)?.snapshot,
    );
    const tagged = withTags(set, (snapshot) => [
      ...(snapshot.tags ?? []).filter(({ isPin }) => !isPin),
      ...(pins.get(snapshot) ?? []).flatMap(({ path }) => tagsOfPin(state, path)),
    ]);
    if (tagged !== set) next = withSet(next, tagged);
  }
  return next;
}

/** Each owner of the pin has its own, so that the snapshot counts toward its limit. */
function tagsOfPin({ pins }: ClusterState, path: string): SnapshotTag[] {
  const owners = pins.filter((pin) => pin.path === path).map(({ owner }) => owner);
  return (owners.length > 0 ? owners : ['']).map((by) => ({ name: path, by, isPin: true }));
}
