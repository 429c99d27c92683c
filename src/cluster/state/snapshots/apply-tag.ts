/**
 * Tags of snapshots. A tag is a hold without an end: a snapshot that newer ones have pushed out stays until its last
 * tag is removed. A name belongs to one snapshot of a directory, and moves only by `untag` and a new `tag`.
 *
 * A pin at or below a versioned path is a tag too, whose name is the pinned path. No command sets these tags:
 * they follow the rules, so they end with their pin, however that ends.
 */
import { shell } from '../../../base/text/shell.ts';
import { snapshotPlaceOf } from '../../../base/model/snapshots/snapshot-path.ts';
import { TAGS_FORMAT } from '../cluster-format.ts';
import { done, refuse, type Applied, type ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../commands.ts';
import { namedTagsOf } from './snapshot-record.ts';
import type { SnapshotRecord, SnapshotSet, SnapshotTag } from './snapshot-set.ts';
import { isUsedUp } from '../shares.ts';
import { filesOf, resolveSnapshot } from './snapshot-ids.ts';
import { sizeLimitText } from './snapshot-limits.ts';
import { withSet } from './apply-snapshot.ts';

/** Of all snapshots of one root, without pins. */
const TAG_MAX_COUNT = 1000;

/** The result is the id of the tagged snapshot. A maker that tags the same files again changes nothing. */
export function tag(state: ClusterState, command: CommandOf<'snapshot.tag'>): Applied {
  const { root, id, name, by } = command;
  const set = state.snapshots.get(root);
  const snapshot = resolveSnapshot(set, id)?.snapshot;
  if (!set || !snapshot) return refuse(state, 'not_found', `${root} has no snapshot ${id}`);
  const tagged = resolveSnapshot(set, name)?.snapshot;
  const known = tagged?.tags?.find((each) => each.name === name);
  if (tagged && known) {
    if (known.by === by && filesOf(tagged) === filesOf(snapshot)) return done(state, tagged.id);
    const maker = known.by === by ? '' : `, and ${known.by} has made it`;
    const message = `${root} has the tag ${name} already: it names snapshot ${tagged.id}${maker}; choose another name, or first run: ${shell`ringload snapshot untag ${root} ${name}`}`;
    return refuse(state, 'conflict', message);
  }
  const taken = set.snapshots.flatMap(namedTagsOf);
  const limit = isUsedUp(state, { taken, maxCount: TAG_MAX_COUNT }, by, (each) => each.by === by)
    ? `${root} has ${String(taken.length)} tags, which is the limit: remove some with 'ringload snapshot untag'`
    : sizeLimitText(state, by);
  if (limit) return refuse(state, 'conflict', `tag snapshot ${id}: ${limit}`);
  const next = withTags(set, ({ id, tags = [] }) =>
    id === snapshot.id ? [...tags, { name, by }] : tags,
  );
  return done(withSet(state, next), snapshot.id);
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
      ...namedTagsOf(snapshot),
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

/** The same set if no tag changes. */
function withTags(
  set: SnapshotSet,
  tagsOf: (snapshot: SnapshotRecord) => readonly SnapshotTag[],
): SnapshotSet {
  const snapshots = set.snapshots.map((snapshot) => {
    const { tags: had = [], ...rest } = snapshot;
    const tags = tagsOf(snapshot);
    if (JSON.stringify(tags) === JSON.stringify(had)) return snapshot;
    return { ...rest, ...(tags.length > 0 && { tags }) };
  });
  return snapshots.every((each, at) => each === set.snapshots[at]) ? set : { ...set, snapshots };
}
