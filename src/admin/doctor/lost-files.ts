/**
 * Finds loads that have lost whole files with members. Repair cannot see such a file, because its metadata
 * is gone too. So the files that the members know are counted, and compared with the verification of the load.
 */
import type { Clock } from '../../base/clock.ts';
import { peerId } from '../../base/ids.ts';
import { newestJobOf, type ClusterState } from '../../cluster/state/cluster-state.ts';
import { rootsOf, wholeCopyAmong, type JobRecord } from '../../cluster/state/records/job-record.ts';
import { isOnRing } from '../../cluster/state/records/member.ts';
import { RootSet } from '../../cluster/state/root-set.ts';
import type { CheckResult } from '../../http/contract/services.ts';
import {
  MergedCatalogue,
  type CatalogueNetwork,
  type CataloguePlacement,
} from '../../repair/verify/merged-catalogue.ts';
import { note } from './check.ts';

const LOADS = 'loads';
/** For all loads together. */
const COUNT_MAX_MS = 3000;

export interface LostFilesOptions {
  readonly state: ClusterState;
  readonly network: CatalogueNetwork;
  readonly placement: CataloguePlacement;
  readonly clock: Pick<Clock, 'nowMs'>;
}

/** Needs a cluster whose repair has ended: metadata that moves may be missed. */
export async function checkLostFiles(options: LostFilesOptions): Promise<readonly CheckResult[]> {
  const { state, clock } = options;
  const untilMs = clock.nowMs() + COUNT_MAX_MS;
  const results: CheckResult[] = [];
  const jobs = [...state.jobs.values()].filter((job) => mayHaveLost(job, state));
  // The small loads come first, so that a large one cannot take the time of all.
  for (const job of jobs.sort((a, b) => loadedCountOf(a) - loadedCountOf(b))) {
    const { path } = job.spec;
    const count = await lostCountOf(job, options, untilMs);
    if (count === undefined) {
      const text = `${path}: members have gone since its load, and there was no time to check that this load and the larger ones still have all files`;
      return [...results, { ...note(LOADS, text, `ringload cache check ${path}`), path }];
    }
    if (count <= 0) continue;
    const text = `${path}: no running member has ${count} of the ${loadedCountOf(job)} files of its load; unless you freed or deleted them, they were lost with members that are gone`;
    results.push({ ...note(LOADS, text, 'load the path again'), path });
  }
  return results;
}

/** Snapshots have a check of their own, and the state does not hold the paths of an index file. */
function mayHaveLost(job: JobRecord, state: ClusterState): boolean {
  const { spec, checkpoint } = job;
  if (job.state !== 'SUCCEEDED' || spec.snapshot || spec.index !== undefined) return false;
  if (!checkpoint || checkpoint.epoch === state.epoch) return false;
  const isHolderGone = Object.keys(checkpoint.expected).some((id) => {
    const member = state.members.get(peerId(id));
    return !member || !isOnRing(member);
  });
  const isAnyDown = [...state.members.values()].some((member) => member.state === 'down');
  return (isHolderGone || isAnyDown) && newestJobOf(state, spec) === job;
}

function loadedCountOf({ spec, checkpoint }: JobRecord): number {
  const inventories = Object.values(checkpoint?.expected ?? {});
  if (spec.on) return wholeCopyAmong(inventories)?.recordCount ?? 0;
  const recordCount = inventories.reduce((sum, each) => sum + (each.recordCount ?? 0), 0);
  return Math.floor(recordCount / spec.replicaCount);
}

/** Undefined if the time is over. 0 also if a free or a silent member may explain the difference. */
async function lostCountOf(
  job: JobRecord,
  { state, network, placement, clock }: LostFilesOptions,
  untilMs: number,
): Promise<number | undefined> {
  const roots = rootsOf(job.spec);
  const catalogue = new MergedCatalogue(roots, network, placement);
  let [lostCount, afterFree] = [loadedCountOf(job), 0];
  for await (const { records } of catalogue.files()) {
    if (--lostCount <= 0) return 0;
    if (clock.nowMs() > untilMs) return undefined;
    for (const record of records.values()) afterFree = Math.max(afterFree, record.afterFree ?? 0);
  }
  const isSilent = [...state.members.values()].some(
    (member) => isOnRing(member) && catalogue.unread.has(member.id),
  );
  const isFreed = state.frees.some(
    ({ number, path }) =>
      number > afterFree &&
      (RootSet.of(roots).covers(path) || roots.some((root) => RootSet.of([path]).covers(root))),
  );
  return isSilent || isFreed ? 0 : lostCount;
}
