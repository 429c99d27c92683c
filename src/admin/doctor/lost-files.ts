/**
 * Finds loads that have lost whole files with members. Repair cannot see such a file, because its metadata
 * is gone too. So the files that the members know are counted, and compared with the record of the loaded path.
 */
import type { Clock } from '../../base/clock.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { isWrittenAfter, type ChangeMark } from '../../cluster/state/records/changes.ts';
import {
  activeJobsAround,
  isProved,
  loadedPathsOf,
  mayHaveLost,
  provedLoadOf,
  touches,
  type ProvedRecord,
} from '../../cluster/state/records/loaded-paths.ts';
import { isOnRing } from '../../cluster/state/records/member.ts';
import { RootSet } from '../../cluster/state/root-set.ts';
import type { CheckResult } from '../../http/contract/services.ts';
import { countFiles, type CountParts, type FileCount } from '../../repair/verify/file-count.ts';
import { note } from './check.ts';
import { lossText, type LostFiles } from '../../base/model/lost-files.ts';

const LOADS = 'loads';
/** For all loads together. */
const COUNT_MAX_MS = 3000;

export interface LostFilesOptions extends CountParts {
  readonly state: ClusterState;
  readonly clock: Pick<Clock, 'nowMs'>;
}

export async function checkLostFiles(options: LostFilesOptions): Promise<readonly CheckResult[]> {
  const { clock } = options;
  const untilMs = clock.nowMs() + COUNT_MAX_MS;
  const { losses, uncounted: path } = await countLostFiles(options, () => clock.nowMs() > untilMs);
  const results = losses.map((loss) => ({
    ...note(LOADS, lossText(loss), 'load the path again'),
    path: loss.path,
  }));
  if (path === undefined) return results;
  const text = `${path}: members have gone since its load, and there was no time to check that this load and the larger ones still have all files`;
  return [...results, { ...note(LOADS, text, `ringload cache check ${path}`), path }];
}

/** The small loads come first, so that a large one cannot take the time of all. */
export function loadsToCount(state: ClusterState): ProvedRecord[] {
  return loadedPathsOf(state)
    .filter(isProved)
    .filter((load) => mayHaveLost(load, state))
    .sort((a, b) => a.fileCount - b.fileCount);
}

/** Needs a cluster whose repair has ended: metadata that moves may be missed. */
export async function countLostFiles(
  options: LostFilesOptions,
  isOver: () => boolean,
): Promise<{ losses: LostFiles[]; uncounted?: string; isUnsure?: true }> {
  const { state } = options;
  const losses: LostFiles[] = [];
  for (const load of loadsToCount(state)) {
    const {
      paths: [path = ''],
      fileCount,
    } = load;
    const lostFiles = isOver() ? undefined : await lostCountOf(load, options, isOver);
    if (lostFiles === undefined) return { losses, uncounted: path };
    if (lostFiles === 'unsure') return { losses, isUnsure: true };
    if (lostFiles > 0 && !isExplained(load, state)) losses.push({ path, fileCount, lostFiles });
  }
  return { losses };
}

/** Whether a later load has taken the place of this one, or clients may have deleted some of its files. */
function isExplained(load: ProvedRecord, state: ClusterState): boolean {
  const { paths, proof } = load;
  const { recent, marks } = state.changes;
  const isLater = (mark: ChangeMark): boolean => isWrittenAfter(mark, proof);
  const isLoadedAgain = (path: string): boolean =>
    provedLoadOf(state, path)?.jobId !== load.jobId || activeJobsAround(state, path).length > 0;
  return (
    recent.some((it) => it.kind !== 'write' && isLater(it) && RootSet.of(paths).covers(it.path)) ||
    marks.some((mark) => isLater(mark) && touches(paths, mark.path)) ||
    paths.every(isLoadedAgain)
  );
}

/** Undefined if the time is over. 0 also if a free may explain the difference, `unsure` if a silent member may. */
async function lostCountOf(
  { paths, fileCount, proof }: ProvedRecord,
  options: LostFilesOptions,
  isOver: () => boolean,
): Promise<number | 'unsure' | undefined> {
  const wantedCount = fileCount - proof.removedCount;
  let count: FileCount = { fileCount: 0, afterFree: 0, unread: new Set() };
  for await (count of countFiles(paths, options)) {
    if (count.fileCount >= wantedCount) return 0;
    if (isOver()) return undefined;
  }
  const members = [...options.state.members.values()];
  if (members.some((member) => isOnRing(member) && count.unread.has(member.id))) return 'unsure';
  return proof.lastFree > count.afterFree ? 0 : wantedCount - count.fileCount;
}
