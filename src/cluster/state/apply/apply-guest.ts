/** Keeps the selections and selectors of guests, from the first guest or load for guests on. */
import { done, type Applied, type ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../commands.ts';
import { distinctSelections, selectionOf, type Selection } from '../records/guests.ts';
import { isActiveState, mayPublish, type RecordedSpec } from '../records/job-record.ts';
import {
  currentOf,
  setsAround,
  isPublished,
  publishedSetOf,
} from '../snapshots/snapshot-record.ts';
import { publicationOf } from '../snapshots/apply-stage.ts';
import { EVERY_PEER } from '../../../base/model/copies.ts';
import { isAtOrBelow } from '../../../stores/path.ts';

const SELECTION_MAX_COUNT = 1000;
const SELECTOR_MAX_COUNT = 1000;

export function expectGuests(state: ClusterState, command: CommandOf<'guests.expect'>): Applied {
  const known = state.guests ?? { selections: earlierSelections(state), selectors: [] };
  const selectors = [...new Set([...known.selectors, ...command.selectors])];
  const guests = { ...known, selectors: selectors.slice(-SELECTOR_MAX_COUNT) };
  return done({ ...state, guests }, null);
}

/** Follows every command that can start a job. */
export function withSelections(before: ClusterState, state: ClusterState): ClusterState {
  const { guests, jobs } = state;
  if (!guests || jobs === before.jobs) return state;
  const begun = [...jobs.values()].filter(({ id, run, spec }) => {
    const old = before.jobs.get(id);
    // Guests copy what readers get.
    if (spec.stage) return false;
    if (spec.from && (!mayPublish(spec) || publishedSetOf(state, spec.path))) return false;
    return old?.run !== run || old.spec.on !== spec.on;
  });
  const added = begun.flatMap(({ spec }) => selectionOf(spec) ?? []);
  if (added.length === 0) return state;
  return { ...state, guests: { ...guests, selections: newest([...guests.selections, ...added]) } };
}

/** Follows a promotion: the guests that the load of the snapshot has selected follow its directory from now on. */
export function withPromotedSelection(state: ClusterState, root: string): ClusterState {
  const { guests } = state;
  const set = publishedSetOf(state, root);
  const added = set && selectionOf(publicationOf(set, currentOf(set)));
  if (!guests || !added) return state;
  return { ...state, guests: { ...guests, selections: newest([...guests.selections, added]) } };
}

/** Follows every command that can add a free. What the free may have spared stays selected. */
export function withoutFreedSelections(before: ClusterState, state: ClusterState): ClusterState {
  const { guests, frees, lastFree, schedules, jobs } = state;
  const free = frees.at(-1);
  if (!guests || !free || lastFree === before.lastFree) return state;
  const isSpared = free.inUse.length + free.jobs.length > 0 || free.pins.some((pin) => pin.pinned);
  if (isSpared || setsAround(state, free.path).length > 0) return state;
  const selections = guests.selections.filter(
    ({ paths }) => !paths.every((path) => isAtOrBelow(free.path, path)),
  );
  if (selections.length === guests.selections.length) return state;
  const active = [...jobs.values()].filter((job) => isActiveState(job.state));
  const specs = [...schedules.values(), ...active].map(({ spec }): RecordedSpec => spec);
  const tags = state.snapshots
    .values()
    .flatMap((set) => set.snapshots.flatMap((it) => it.tags ?? []));
  const used = new Set(
    [...selections, ...specs, ...tags, ...(state.loadedPaths ?? [])].flatMap(({ on = [] }) => on),
  );
  const selectors = guests.selectors.filter((selector) => used.has(selector));
  return { ...state, guests: { selections, selectors } };
}

/** Where loads from before the first guest may have left records with `on`. */
function earlierSelections({ rules, snapshots, jobs }: ClusterState): readonly Selection[] {
  const pinned = [...rules.values()].filter((rule) => rule.pinned === true);
  return newest([
    ...pinned.map(({ path }) => ({ paths: [path], on: [EVERY_PEER] })),
    ...snapshots
      .values()
      .filter(isPublished)
      .flatMap((set) => {
        const { on } = currentOf(set);
        return on ? { paths: [set.root], on } : [];
      }),
    ...[...jobs.values()].flatMap(({ spec }) => selectionOf(spec) ?? []),
  ]);
}

function newest(selections: readonly Selection[]): readonly Selection[] {
  return distinctSelections(selections).slice(-SELECTION_MAX_COUNT);
}
