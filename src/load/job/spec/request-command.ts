/** The command line of a request, for a remedy. */
import { shell } from '../../../base/text/shell.ts';
import { formatExactDuration } from '../../../base/units.ts';
import { loadCommandOf } from '../../../cluster/state/load-command.ts';
import type { RecordedSpec } from '../../../cluster/state/records/job-record.ts';
import { JOB_DEFAULTS, type JobSpec } from './spec.ts';

type Request = RecordedSpec & Pick<JobSpec, 'reset' | 'keepMs' | 'omitsKeptCount'>;

/** It leaves out the defaults. @param everyMs of a schedule */
export function requestCommandOf(spec: Request, everyMs?: number): string {
  const { path, keepMs, keepSnapshots, omitsKeptCount } = spec;
  const defaults: Readonly<Record<string, unknown>> = {
    ...JOB_DEFAULTS,
    ...(omitsKeptCount && { keepSnapshots }),
  };
  const stated = Object.entries(spec).filter(([name, value]) => value !== defaults[name]);
  const keep = keepMs === undefined ? '' : shell` --keep ${formatExactDuration(keepMs)}`;
  return loadCommandOf({ ...Object.fromEntries(stated), path }, everyMs) + keep;
}
