/** The loads that the cluster repeats, each with its last success and a button that ends it. */
import type { JSX } from 'preact';
import { resumeAdviceOf } from '../../src/findings/schedule-checks.ts';
import { isPrincipal } from '../../src/cluster/state/shares.ts';
import { plural } from '../../src/cli/text/format.ts';
import { ask } from '../state/api.ts';
import { useRights } from '../state/rights.ts';
import { useCell } from '../state/cell.ts';
import { schedules } from '../state/polled.ts';
import { usePublished } from '../state/published.ts';
import { to } from '../state/route.ts';
import { useDeed } from '../state/use-answer.ts';
import { ago, lasting } from '../words/time.ts';
import { Problem } from './problem.tsx';
import type { ScheduleStatus } from '../../src/contract/values.ts';

export function Schedules(): JSX.Element | null {
  const all = useCell(schedules).value?.schedules ?? [];
  if (all.length === 0) return null;
  return (
    <section aria-labelledby="schedules-title">
      <h2 id="schedules-title">Kept current</h2>
      <ul class="card rows">
        {all.map((schedule) => (
          <Row key={schedule.id} schedule={schedule} />
        ))}
      </ul>
    </section>
  );
}

function Row({ schedule }: { readonly schedule: ScheduleStatus }): JSX.Element {
  const { id, spec, everyMs, jobId, behind, paused, frozen, failure, lastSuccessAtMs } = schedule;
  const rights = useRights();
  const { snapshot } = usePublished(spec.path);
  const { run, isBusy, error } = useDeed();
  const more = spec.paths ? ` and ${plural(spec.paths.length - 1, 'more path')}` : '';
  const end = (): void => {
    if (!confirm(`Load ${spec.path}${more} no more? What is cached stays.`)) return;
    run(async () => {
      await ask(`v1/schedules/${id}`, { method: 'DELETE' });
      schedules.refresh(0);
    });
  };
  return (
    <li class="schedule-row">
      <a class="path" href={to(jobId ? `loads/${jobId}` : 'loads')} title={spec.path}>
        {spec.path}
        {more}
      </a>
      <span class="soft">
        every {lasting(everyMs)}
        {isPrincipal(spec.owner) && `, for ${spec.owner}`}
      </span>
      {paused && <strong title={resumeAdviceOf(schedule)}>paused by a rollback</strong>}
      {schedule.stagedId !== undefined && (
        <strong>publishes nothing: snapshot {schedule.stagedId} is staged</strong>
      )}
      {frozen && (
        <strong class="is-bad" title={schedule.warning}>
          readers stay on a snapshot
        </strong>
      )}
      <span
        class={behind ? 'is-bad' : 'soft'}
        title={lastSuccessAtMs === undefined ? '' : new Date(lastSuccessAtMs).toLocaleString()}
      >
        {behind && 'behind: '}
        {lastSuccessAtMs === undefined ? 'no success yet' : `last success ${ago(lastSuccessAtMs)}`}
      </span>
      {rights.mayEnd(spec, snapshot) && (
        <button type="button" disabled={isBusy} onClick={end}>
          End schedule
        </button>
      )}
      {failure && <span class="schedule-failure is-bad">{failure.message}</span>}
      {error && <Problem error={error} />}
    </li>
  );
}
