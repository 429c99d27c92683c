/** What the response to a load or a schedule says beside its job, so that no option is lost in silence. */
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import type { SubmitResult } from '../cluster/state/commands.ts';
import { gapsOf, gapsText, type Gap } from '../cluster/state/load-fields.ts';
import { rootsOf, type RecordedSpec } from '../cluster/state/records/job-record.ts';
import type { Submitted } from '../contract/values.ts';
import type { JobId } from '../base/ids.ts';
import { partialLoadWarnings } from '../load/job/report/partial-warnings.ts';
import {
  departureWarnings,
  departureWarningsOfJob,
  expiryWarnings,
  stayingWarning,
} from '../load/job/snapshots/snapshot-warnings.ts';
import type { JobSpec } from '../load/job/spec/spec.ts';
import { catchUp, type CatchUpOptions } from './catch-up.ts';
import { importWarnings } from './snapshots/imports.ts';
import { importOf } from '../cluster/state/snapshots/snapshot-record.ts';

export type Answer = SubmitResult & Pick<Submitted, 'shortfall' | 'warnings'>;

export interface AnswerParts extends CatchUpOptions {
  readonly state: () => ClusterState;
}

/** @param specOf of a job that the request has joined */
export async function answerOf(
  parts: AnswerParts,
  result: SubmitResult,
  asked: JobSpec,
  specOf: (id: JobId) => Promise<RecordedSpec | undefined>,
): Promise<Answer> {
  const { jobId, followUpJobId, outcome } = result;
  const servingId = followUpJobId ?? jobId;
  if (asked.snapshot) await catchUp(parts);
  const gapsTo = async (id: JobId): Promise<Gap[]> => {
    const spec = outcome === 'already-running' && (await specOf(id));
    // The request does not say which version of its index file it means.
    return spec ? gapsOf(spec, { ...asked, index: spec.index }) : [];
  };
  const ofActive = await gapsTo(jobId);
  const ofServing = followUpJobId ? await gapsTo(followUpJobId) : ofActive;
  // A client submits again if it gets a shortfall without a follow-up.
  const shortfall = gapsText(
    ofActive.filter(({ kind }) => kind === 'less' || (kind === 'snapshot' && !!followUpJobId)),
  );
  const lost = gapsText(ofServing.filter(({ kind }) => kind !== 'less'));
  const state = parts.state();
  const job = state.jobs.get(servingId);
  const warnings = [
    ...(lost ? [`the load has joined job ${servingId}, which has other options: ${lost}`] : []),
    ...(job ? departureWarningsOfJob(state, job) : departureWarnings(state, asked)),
    ...keepWarnings(state, asked),
    ...importWarnings(state, asked, job && importOf(state.snapshots.get(asked.path), job.spec)?.id),
    ...partialLoadWarnings(state, asked),
  ];
  return { ...result, ...(shortfall && { shortfall }), ...(warnings.length > 0 && { warnings }) };
}

function keepWarnings(state: ClusterState, spec: JobSpec): string[] {
  if (spec.keepMs === undefined) return [];
  if (spec.snapshot) return [stayingWarning('keep', spec.path)];
  return expiryWarnings(state, 'keep', rootsOf(spec));
}
