/** Opens the book of reads, and keeps its paths current. */
import { ReadBook } from '../../cached/usage/read-book.ts';
import { namedPaths } from '../../cached/usage/named-paths.ts';
import type { Wiring } from './cluster-parts.ts';

export function openReadBook({ local, cluster: { state }, access, metrics }: Wiring): ReadBook {
  const book = new ReadBook(local.clock, (reads) => {
    metrics.principalReads(reads);
  });
  const look = (): void => {
    const ofPrincipals = access.list?.principals.flatMap(({ paths = [] }) => paths) ?? [];
    book.setPaths({ named: namedPaths(state.current, ofPrincipals), mounts: local.stores.mounts });
  };
  let seen = state.current;
  state.onChange((next) => {
    const { rules, snapshots, schedules, jobs } = seen;
    seen = next;
    // Most changes are checkpoints of known jobs.
    const hasSameJobs = jobs === next.jobs || [...next.jobs.keys()].every((id) => jobs.has(id));
    const isSame = rules === next.rules && snapshots === next.snapshots;
    if (!isSame || schedules !== next.schedules || !hasSameJobs) look();
  });
  access.onChange(look);
  local.mounted.onChange(look);
  look();
  return book;
}
