/** Counts anew, for `doctor`, the whole files that loads have lost with members. */
import type { Clock } from '../../base/clock.ts';
import { type LostFiles, lossText } from '../../base/model/lost-files.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import {
  type ProvedRecord,
  isProved,
  loadedPathsOf,
  mayHaveLost,
} from '../../cluster/state/records/loaded-paths.ts';
import { wholenessOf } from '../../versions/loads/whole-names.ts';
import { note } from './check.ts';
import type { CheckResult } from '../../http/contract/services.ts';
import { type CountParts, ringNamesOf } from '../../repair/verify/ring-names.ts';
import { lossOf } from '../../retention/kept/path-care.ts';

/** What `doctor` spends on all loads together. */
const CHECK_MAX_MS = 3000;

interface CheckOptions extends CountParts {
  readonly state: ClusterState;
  readonly clock: Pick<Clock, 'nowMs'>;
}

export async function checkLostFiles(options: CheckOptions): Promise<readonly CheckResult[]> {
  const { clock } = options;
  const untilMs = clock.nowMs() + CHECK_MAX_MS;
  const { losses, uncounted: path } = await lossesOf(options, () => clock.nowMs() > untilMs);
  const results = losses.map((loss) => ({
    ...note('loads', lossText(loss), 'load the path again'),
    path: loss.path,
  }));
  if (path === undefined) return results;
  const text = `${path}: members have gone since its load, and there was no time to check that this load and the larger ones still have all files`;
  return [...results, { ...note('loads', text, `ringload cache check ${path}`), path }];
}

/** The small loads come first, so that a large one cannot take the time of all. */
function loadsToCount(state: ClusterState): ProvedRecord[] {
  return loadedPathsOf(state)
    .filter(isProved)
    .filter((load) => mayHaveLost(load, state))
    .sort((a, b) => a.fileCount - b.fileCount);
}

/** Needs a cluster whose repair has ended: metadata that moves may be missed. */
async function lossesOf(
  options: CheckOptions,
  isOver: () => boolean,
): Promise<{ losses: LostFiles[]; uncounted?: string }> {
  const { state } = options;
  const losses: LostFiles[] = [];
  for (const load of loadsToCount(state)) {
    const [path = ''] = load.paths;
    const names = await wholenessOf(load, state, ringNamesOf(options), isOver);
    if (names.state === 'unproved' && isOver()) return { losses, uncounted: path };
    const loss = lossOf(load, state, names);
    if (loss) losses.push(loss);
  }
  return { losses };
}
