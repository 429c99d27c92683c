/** Loads: those that run, those that wait, those that are repeated, and those that have ended. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { formatCount, formatSize, plural } from '../../src/cli/text/format.ts';
import type { JobState } from '../../src/load/job/report/job-status.ts';
import { Icon } from '../parts/icon.tsx';
import { nameOf, RunningLoads } from '../parts/running-loads.tsx';
import { Schedules } from '../parts/schedules.tsx';
import { StateMark, wordOf } from '../parts/state-mark.tsx';
import { Waiting } from '../parts/waiting.tsx';
import { book, type BookJob } from '../state/book.ts';
import { useRights } from '../state/rights.ts';
import { useCell } from '../state/cell.ts';
import { active } from '../state/polled.ts';
import { to } from '../state/route.ts';
import { ago, lasting } from '../words/time.ts';

const PAGE_COUNT = 50;
const ENDED: readonly JobState[] = ['SUCCEEDED', 'FAILED', 'STOPPED'];

export function LoadsPage(): JSX.Element {
  const { jobs, isRead } = useCell(book);
  const { loadsAny } = useRights();
  const queue = (useCell(active).value?.jobs ?? [])
    .filter(({ state }) => state === 'WAITING')
    .sort((a, b) => (a.queuePlace ?? 0) - (b.queuePlace ?? 0));
  const running = jobs.filter(({ state }) => state === 'RUNNING' || state === 'VERIFYING');
  const ended = jobs.filter(({ state }) => ENDED.includes(state));
  return (
    <>
      <div class="section-head">
        <h1>Loads</h1>
        {loadsAny && (
          <a class="button main" href={to('loads/new')}>
            <Icon name="plus" />
            New load
          </a>
        )}
      </div>
      <RunningLoads />
      {isRead && running.length === 0 && queue.length === 0 && (
        <p class="soft">Nothing runs at the moment.</p>
      )}
      {queue.length > 0 && (
        <section aria-labelledby="queue-title">
          <h2 id="queue-title">Waiting</h2>
          <ol class="card rows">
            {queue.map((job) => (
              <li key={job.id} class="job-row">
                <StateMark state="WAITING" />
                <a class="path" href={to(`loads/${job.id}`)}>
                  {nameOf(job)}
                </a>
                <span>
                  {job.queuePlace === undefined || job.queuePlace === 1
                    ? 'next'
                    : `${job.queuePlace - 1} before it`}
                </span>
                <span class="soft">{job.spec.priority ?? 'medium'} priority</span>
              </li>
            ))}
          </ol>
        </section>
      )}
      <Schedules />
      <History jobs={ended} isRead={isRead} />
    </>
  );
}

function History({
  jobs,
  isRead,
}: {
  readonly jobs: readonly BookJob[];
  readonly isRead: boolean;
}): JSX.Element {
  const [wanted, setWanted] = useState('');
  const [count, setCount] = useState(PAGE_COUNT);
  const found = jobs.filter(({ path, alias = '', state, id }) =>
    `${path} ${alias} ${wordOf(state)} ${state} ${id}`.toLowerCase().includes(wanted.toLowerCase()),
  );
  if (!isRead) return <Waiting />;
  return (
    <section aria-labelledby="history-title">
      <div class="section-head">
        <h2 id="history-title">Ended</h2>
        {jobs.length > 5 && (
          <input
            type="search"
            placeholder="Find a path or state"
            aria-label="Find a path or state"
            value={wanted}
            onInput={({ currentTarget }) => {
              setWanted(currentTarget.value);
            }}
          />
        )}
      </div>
      {found.length === 0 ? (
        <p class="soft">{jobs.length === 0 ? 'No load has ended yet.' : 'No load fits.'}</p>
      ) : (
        <ul class="card rows">
          {found.slice(0, count).map((job) => (
            <EndedJob key={job.id} job={job} />
          ))}
        </ul>
      )}
      {found.length > count && (
        <button
          type="button"
          onClick={() => {
            setCount(count + PAGE_COUNT);
          }}
        >
          {formatCount(found.length - count)} more
        </button>
      )}
    </section>
  );
}

function EndedJob({ job }: { readonly job: BookJob }): JSX.Element {
  const { id, path, paths = [], alias, state, createdAtMs, endedAtMs, counters, failure } = job;
  const more = paths.length > 1 ? ` and ${plural(paths.length - 1, 'more path')}` : '';
  const failed = counters?.failedFiles ?? 0;
  return (
    <li class="job-row">
      <StateMark state={state} />
      <a class="path" href={to(`loads/${id}`)} title={path}>
        {alias === undefined ? path : `${alias} · ${path}`}
        {more}
      </a>
      <span class="figures">
        {counters ? (
          <>
            {formatSize(counters.loadedBytes + counters.skippedBytes)}{' '}
            <span class="soft">{plural(counters.loadedFiles + counters.skippedFiles, 'file')}</span>
          </>
        ) : (
          <span class="soft">–</span>
        )}
      </span>
      <span class="soft when">
        {ago(endedAtMs ?? createdAtMs)}
        {endedAtMs !== undefined && `, took ${lasting(endedAtMs - createdAtMs)}`}
      </span>
      {(failure ?? failed > 0) !== false && (
        <span class="job-failure is-bad">
          {failure ? failure.message : `${plural(failed, 'file')} failed`}
        </span>
      )}
    </li>
  );
}
