/**
 * Follows what decides which records the serving threads may use, and has those forgotten that a change
 * concerns. The ring and the mounts concern all of them, but a join only the plain ones, a freshness rule or a snapshot only its path, and
 * other rules none. The log of changes has the paths of writes and frees.
 */
import type { PeerId } from '../../../base/ids.ts';
import { isOnRing } from '../../../cluster/state/records/member.ts';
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
import type { RootSnapshots } from '../../../cache/index/root-entries.ts';
import { DigestSum, digestOf } from '../../../cache/digest.ts';

type Viewed = Pick<ClusterState, 'epoch' | 'rules' | 'lastFree' | 'snapshots' | 'loadMarks'>;

export interface ServedViewOptions {
  readonly self: PeerId;
  readonly served: Pick<ServedRecords, 'changed' | 'changedBelow' | 'othersJoined' | 'followRoot'>;
  /** Gets a text that is the same on all peers that know the same: see `SharedRecords`. */
  readonly enterView: (text: string, roots: readonly RootSnapshots[]) => void;
  /** The freshness of files at and below the path may be another one. */
  readonly onFreshness: (root: string) => void;
}

export class ServedView {
  readonly #options: ServedViewOptions;
  #seen: (Viewed & { readonly mounts: readonly RuledMount[] }) | undefined;
  #ofAll = '';
  #ring: ReadonlySet<PeerId> = new Set();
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
    state: Viewed & Pick<ClusterState, 'members'>,
    mounts: readonly RuledMount[],
    hasGap = false,
  ): void {
    const { self, served, enterView, onFreshness } = this.#options;
    const { epoch, rules, lastFree, snapshots, loadMarks } = state;
    const seen = this.#seen;
    const isSame = seen?.epoch === epoch && seen.rules === rules && seen.lastFree === lastFree;
    const hasSameData = seen?.snapshots === snapshots && seen.loadMarks === loadMarks;
    if (isSame && hasSameData && seen.mounts === mounts && !hasGap) return;
    this.#seen = { epoch, rules, lastFree, snapshots, loadMarks, mounts };
    const ofMounts = mounts.map(textOf).sort();
    const ofAll = JSON.stringify(ofMounts);
    const ofRules = freshnessIn(state);
    const ruled = differences(this.#ofRules, ofRules);
    const roots = [...ruled];
    const sets = snapshots.changesSince(seen?.snapshots ?? SnapshotSets.of());
    for (const { before, after } of sets) {
      roots.push(...differences(spacesIn(before), spacesIn(after)));
      if (before && haveSeriesMoved(before, after)) roots.push(snapshotDirectoryOf(before.root));
      if (before) this.#digest.subtract(digestOf(shownBy(before).join()));
      if (after) this.#digest.add(digestOf(shownBy(after).join()));
    }
    const ring = seen?.epoch === epoch ? this.#ring : ringIn(state);
    const isJoin =
      ring.size > this.#ring.size && this.#ring.has(self) && ring.isSupersetOf(this.#ring);
    const isAll = hasGap || ofAll !== this.#ofAll || (seen?.epoch !== epoch && !isJoin);
    if (isAll) served.changed();
    // Own paths first: the walk of a root in a live store puts its records there.
    else for (const root of roots.sort(ownPathsFirst)) served.changedBelow(root);
    if (!isAll && isJoin) served.othersJoined();
    const shown = isAll ? [] : sets.flatMap((it) => served.followRoot(it.root, it.before) ?? []);
    for (const root of seen ? ruled : []) onFreshness(root);
    [this.#ofAll, this.#ofRules, this.#ring] = [ofAll, ofRules, ring];
    const ofRoots = this.#digest.toString();
    const ofPaths = [...rules.values()].map((rule) => JSON.stringify(rule)).sort();
    // A peer that does not know yet that it has missed a load must not respond with its records.
    const missed = loadMarks.map(({ job, pass }) => pass ?? job);
    enterView(JSON.stringify([epoch, lastFree, ofMounts, ofPaths, ofRoots, ...missed]), shown);
  }
}

function textOf({ path, freshness = '', writes }: RuledMount): string {
  return `${path} ${freshness}${writes === 'live' ? ' live' : ''}`;
}

function ringIn({ members }: Pick<ClusterState, 'members'>): Set<PeerId> {
  return new Set(members.values().flatMap((it) => (isOnRing(it) ? [it.id] : [])));
}

function freshnessIn({ rules }: Viewed): Map<string, string> {
  const ruled = [...rules.values()].filter(({ freshness }) => freshness !== undefined);
  return new Map(ruled.map(({ path, freshness }) => [path, JSON.stringify(freshness)]));
}

function ownPathsFirst(a: string, b: string): number {
  return Number(isAmongOwnPaths(b)) - Number(isAmongOwnPaths(a));
}

/** The space that each own path shows. */
function spacesIn(set: SnapshotSet | undefined): Map<string, string> {
  return new Map(set?.snapshots.map(({ id, space }) => [snapshotPathOf(set.root, id), space]));
}

function differences(before: Map<string, string>, now: Map<string, string>): string[] {
  const paths = new Set([...before.keys(), ...now.keys()]);
  return [...paths].filter((path) => before.get(path) !== now.get(path));
}
