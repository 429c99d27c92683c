/**
 * Follows what decides which records the serving threads may use, and has those forgotten that a change
 * concerns. The ring and the mounts concern all of them, a freshness rule or a snapshot only its path, and
 * other rules none. The log of changes has the paths of writes and frees, but tells of none when a directory takes
 * the place of the written files in it.
 */
import {
  isAmongOwnPaths,
  snapshotDirectoryOf,
  snapshotPathOf,
} from '../../../base/model/snapshots/snapshot-path.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import type { RuledMount } from '../../../cluster/state/rule-book.ts';
import { haveSeriesMoved } from '../../../cluster/state/snapshots/snapshot-ids.ts';
import type { ServedRecords } from './served-records.ts';
import { SnapshotSets } from '../../../cluster/state/snapshots/snapshot-sets.ts';
import { shownBy, type SnapshotSet } from '../../../cluster/state/snapshots/snapshot-record.ts';
import { DATA_SETS_FORMAT } from '../../../cluster/state/cluster-format.ts';
import { DigestSum, digestOf } from '../../../cache/digest.ts';

type Viewed = Pick<
  ClusterState,
  'format' | 'epoch' | 'rules' | 'lastFree' | 'snapshots' | 'loadMarks'
>;
type Trees = ClusterState['changes']['laterTrees'];

export interface ServedViewOptions {
  readonly served: Pick<ServedRecords, 'changed' | 'changedBelow'>;
  /** Gets a text that is the same on all peers that know the same: see `SharedRecords`. */
  readonly enterView: (text: string) => void;
  /** The freshness of files at and below the path may be another one. */
  readonly onFreshness: (root: string) => void;
}

export class ServedView {
  readonly #options: ServedViewOptions;
  #seen: (Viewed & { readonly mounts: readonly RuledMount[]; readonly trees: Trees }) | undefined;
  #ofAll = '';
  #ofRules = new Map<string, string>();
  /** Of what all roots show. */
  readonly #digest = new DigestSum();

  constructor(options: ServedViewOptions) {
    this.#options = options;
  }

  /**
   * To be called after each change of the state or the mounts, once the log of changes has told of it.
   * @param hasGap changes may be missing between the last state and this one
   */
  follow(
    state: Viewed & Pick<ClusterState, 'changes'>,
    mounts: readonly RuledMount[],
    hasGap = false,
  ): void {
    const { served, enterView, onFreshness } = this.#options;
    const { format, epoch, rules, lastFree, snapshots, loadMarks } = state;
    const trees = state.changes.laterTrees;
    const seen = this.#seen;
    const isSame = seen?.epoch === epoch && seen.rules === rules && seen.lastFree === lastFree;
    const hasSameData =
      seen?.snapshots === snapshots && seen.loadMarks === loadMarks && seen.format === format;
    if (isSame && hasSameData && seen.mounts === mounts && seen.trees === trees && !hasGap) return;
    this.#seen = { format, epoch, rules, lastFree, snapshots, loadMarks, mounts, trees };
    const ofMounts = mounts.map(textOf).sort();
    const ofAll = JSON.stringify([epoch, ofMounts]);
    const ofRules = freshnessIn(state);
    const ruled = differences(this.#ofRules, ofRules);
    const roots = [...ruled, ...differences(writesIn(seen?.trees), writesIn(trees))];
    for (const { before, after } of snapshots.changesSince(seen?.snapshots ?? SnapshotSets.of())) {
      roots.push(...differences(spacesIn(before), spacesIn(after)));
      if (before && haveSeriesMoved(before, after)) roots.push(snapshotDirectoryOf(before.root));
      if (before) this.#digest.subtract(digestOf(shownBy(before).join()));
      if (after) this.#digest.add(digestOf(shownBy(after).join()));
    }
    if (hasGap || ofAll !== this.#ofAll) served.changed();
    // Own paths first: the walk of a root in a live store puts its records there.
    else for (const root of roots.sort(ownPathsFirst)) served.changedBelow(root);
    for (const root of seen ? ruled : []) onFreshness(root);
    [this.#ofAll, this.#ofRules] = [ofAll, ofRules];
    // Peers of 0.8.0 list all roots in these formats, and have to come to the same text.
    const ofRoots =
      format < DATA_SETS_FORMAT ? snapshots.values().map(shownBy) : [this.#digest.toString()];
    const ofPaths = [...rules.values()].map((rule) => JSON.stringify(rule)).sort();
    // A peer that does not know yet that it has missed a load must not respond with its records.
    const missed = loadMarks.map(({ job, pass }) => pass ?? job);
    enterView(JSON.stringify([epoch, lastFree, ofMounts, ofPaths, ...ofRoots, ...missed]));
  }
}

function textOf({ path, freshness = '', writes }: RuledMount): string {
  return `${path} ${freshness}${writes === 'live' ? ' live' : ''}`;
}

function freshnessIn({ rules }: Viewed): Map<string, string> {
  const ruled = [...rules.values()].filter(({ freshness }) => freshness !== undefined);
  return new Map(ruled.map(({ path, freshness }) => [path, JSON.stringify(freshness)]));
}

function ownPathsFirst(a: string, b: string): number {
  return Number(isAmongOwnPaths(b)) - Number(isAmongOwnPaths(a));
}

function writesIn(trees: Trees = []): Map<string, string> {
  return new Map(trees.map((tree) => [tree[0], tree.join()]));
}

/** The space that the root and each own path show. */
function spacesIn(set: SnapshotSet | undefined): Map<string, string> {
  const spaces = new Map<string, string>();
  if (!set) return spaces;
  for (const { id, space } of set.snapshots) {
    spaces.set(snapshotPathOf(set.root, id), space);
    if (id === set.current) spaces.set(set.root, space);
  }
  return spaces;
}

function differences(before: Map<string, string>, now: Map<string, string>): string[] {
  const paths = new Set([...before.keys(), ...now.keys()]);
  return [...paths].filter((path) => before.get(path) !== now.get(path));
}
