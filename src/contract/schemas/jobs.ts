/** Requests and responses of the routes for jobs: loads, plans, verifications. */
import { ERROR_TABLE } from '../../base/errors.ts';
import { JOB_STATES, jobStatus } from '../../load/job/report/job-status.ts';
import { ONE_SOURCE } from '../../load/job/spec/spec.ts';
import { verifyProgress, verifyReport } from '../../repair/verify/verify-report.ts';
import {
  choice,
  count,
  counts,
  described,
  flag,
  listOf,
  named,
  object,
  optional,
  path,
  text,
  jobId,
} from '../../base/model/json-schema.ts';
import { PATH_STATES } from '../../base/model/reports/path-state.ts';

export { jobStatus };
export { loadPlan } from '../../load/job/report/load-plan.ts';

export const problem = named(
  'Problem',
  {
    type: text,
    title: text,
    status: count,
    detail: text,
    code: choice(Object.keys(ERROR_TABLE)),
    requestId: text,
    details: optional({ type: 'object' }),
  },
  {
    description:
      'an error document (RFC 9457); programs should read `code`, which is stable, and not `detail`',
  },
);

export const jobName = named(
  'JobName',
  { path: optional(path), paths: optional(listOf(path)), index: optional(path) },
  ONE_SOURCE,
);

const OUTCOMES = ['created', 'already-running', 'resumed'] as const;
export const outcome = choice(OUTCOMES);

export const shortfall = optional(
  text,
  'what the active job does not do of this load. Without `followUpJobId`, submit again when it has ended',
);

export const followUpJobId = optional(
  jobId,
  'the job to wait for. It follows the active one, which does less or has listed the store before this request',
);

export const loadWarnings = optional(
  listOf(text),
  'options that have no effect, durations without a unit, and filters or a marker that differ from those of the current snapshot',
);

export const jobAccepted = named('JobAccepted', {
  jobId,
  outcome: optional(
    choice([...OUTCOMES, 'present']),
    '`present`, only with `ifMissing` or `from`: there is no job to wait for. `jobId` has loaded the path, and may have left the list',
  ),
  snapshot: optional(text, 'with `present`: the id of the snapshot that has the path'),
  update: optional(
    object({
      fileFilterRegex: optional(text),
      include: optional(listOf(text)),
      exclude: optional(listOf(text)),
      minSizeBytes: optional(count),
      maxSizeBytes: optional(count),
      segmentSizeBytes: optional(count),
      segmented: optional(flag),
    }),
    'with `present`, if the path follows the store: the fields of a load that brings it up to date',
  ),
  shortfall,
  followUpJobId,
  warnings: loadWarnings,
});

export const stopped = named('Stopped', {
  stopped: described(flag, 'false if the job was not running'),
});

export const jobList = named('JobList', { jobs: listOf(jobStatus) });

export const pathLoads = named('PathLoads', {
  loads: listOf(
    object({
      jobId,
      state: choice(JOB_STATES),
      paths: listOf(path),
      fileCount: described(count, 'files that the load has listed and not left out'),
      ...counts('bytes', 'replicaCount'),
      on: optional(listOf(text), 'the peers that get a copy too'),
      isWhole: described(
        flag,
        'true if it has succeeded without filters, `fit` or `metadataOnly`, and no free has touched it since',
      ),
      pathState: optional(choice(PATH_STATES), 'whether the caches have what it has asked for'),
      reason: optional(text, 'why that state is not `whole`'),
      hasAllBytes: optional(flag, 'true if each of these bytes is known to be in some cache'),
      lack: optional(
        object({ text, remedy: optional(text) }),
        'the finding, for the newest loads that have failed or are short',
      ),
    }),
    'the newest first',
  ),
});

export const unfinishedLoad = named('UnfinishedLoad', {
  load: optional(
    object({ state: choice(JOB_STATES), path: described(path, 'where files may be missing') }),
  ),
});

export const verifyEvent = named(
  'VerifyEvent',
  { progress: optional(verifyProgress), report: optional(verifyReport), error: optional(problem) },
  {
    description:
      'has one of the three members; an answer without a report or an error is incomplete',
  },
);
