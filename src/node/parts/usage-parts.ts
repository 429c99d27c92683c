/** Opens what knows who uses the caches: the book of reads, and the meter of pins. */
import { ReadBook } from '../../cached/usage/read-book.ts';
import { namedPaths } from '../../cached/usage/named-paths.ts';
import { PinMeter } from '../../cached/usage/pin-meter.ts';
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

export function openPinMeter(
  { local, cluster, closer, logger }: Wiring,
  isLeading: () => boolean,
): void {
  const { state, calls, proposer } = cluster;
  calls.spaceByRule.handle(() => [...local.store.spaceByGroup()]);
  const meter = new PinMeter({
    state,
    isLeading,
    limitsOf: proposer.limitsOf,
    ask: async (peers) => (await calls.spaceByRule.askAll(peers, null)).responses,
    commit: (command) => proposer.commitAsLeader(command),
    clock: local.clock,
    logger,
  });
  closer.own('pin meter', meter);
}
