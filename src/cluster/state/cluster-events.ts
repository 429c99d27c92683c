/** What one log entry has changed, in the words of clients that watch the cluster. */
import type { LogIndex } from '../../base/ids.ts';
import type { ClusterState } from './cluster-state.ts';
import { rootsOf } from './records/job-record.ts';

export const EVENT_KINDS = ['job', 'member', 'mount', 'rule'] as const;
export type EventKind = (typeof EVENT_KINDS)[number];

export interface ClusterEvent {
  /** Index of the log entry: the same on all peers, and after restarts. Several events may share it. */
  readonly number: LogIndex;
  readonly kind: EventKind;
  /** Of a job or member its id, of a mount or rule its path. */
  readonly id: string;
  /** What it is after the change. Absent: it is gone. */
  readonly value?: object;
  /** What the event is about, for callers that may see some paths only. Absent: no path. */
  readonly paths?: readonly string[];
}

/** Everything that there is, as events with one number. */
export function eventsOf(state: ClusterState, number: LogIndex): readonly ClusterEvent[] {
  return WATCHED.flatMap((watched) => watched(undefined, state, number));
}

/** The changes between two states, of which the second one came by the log entry of that number. */
export function eventsBetween(
  before: ClusterState,
  after: ClusterState,
  number: LogIndex,
): readonly ClusterEvent[] {
  return WATCHED.flatMap((watched) => watched(before, after, number));
}

type Watched = (
  before: ClusterState | undefined,
  after: ClusterState,
  number: LogIndex,
) => readonly ClusterEvent[];

/** The events of one kind. @param tell what clients see of a value */
function watch<T>(
  kind: EventKind,
  of: (state: ClusterState) => ReadonlyMap<string, T>,
  tell: (value: T) => { readonly value: object; readonly paths?: readonly string[] },
): Watched {
  return (before, after, number) => {
    const old = before ? of(before) : new Map<string, T>();
    const now = of(after);
    if (old === now) return [];
    const events: ClusterEvent[] = [];
    old.forEach((value, id) => {
      if (now.has(id)) return;
      const { paths } = tell(value);
      events.push({ number, kind, id, ...(paths && { paths }) });
    });
    now.forEach((value, id) => {
      if (old.get(id) !== value) events.push({ number, kind, id, ...tell(value) });
    });
    return events;
  };
}

const jobs = watch(
  'job',
  (state) => state.jobs,
  ({ spec, state, run, createdAtMs, endedAtMs, failure, checkpoint }) => ({
    paths: rootsOf(spec),
    value: {
      path: spec.path,
      ...(spec.index !== undefined && { index: spec.index }),
      ...(spec.alias !== undefined && { alias: spec.alias }),
      ...(spec.on && { on: spec.on }),
      state,
      run,
      createdAtMs,
      ...(endedAtMs !== undefined && { endedAtMs }),
      ...(failure && { failure }),
      ...(checkpoint && { counters: checkpoint.counters }),
    },
  }),
);
const members = watch(
  'member',
  (state) => state.members,
  ({ address, state, stateSinceMs, zone }) => ({ value: { address, state, stateSinceMs, zone } }),
);
const mounts = watch(
  'mount',
  (state) => state.mounts,
  ({ path, ...value }) => ({ paths: [path], value }),
);
const rules = watch(
  'rule',
  (state) => state.rules,
  ({ path, ...value }) => ({ paths: [path], value }),
);
const WATCHED = [jobs, members, mounts, rules];
