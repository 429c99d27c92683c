/** One load: its figures, its peers, what failed and why, and what can be done with it. */
import type { JSX } from 'preact';
import { averageRates } from '../../src/cli/progress/view.ts';
import { repeatedText } from '../../src/cli/text/job-report.ts';
import { formatCopies, formatCount, formatSize, plural } from '../../src/cli/text/format.ts';
import { leftOutText } from '../../src/load/job/report/filters-text.ts';
import { isActive, type JobStatus } from '../../src/load/job/report/job-status.ts';
import { Failures } from '../parts/failures.tsx';
import { Icon } from '../parts/icon.tsx';
import { LoadPeers } from '../parts/load-peers.tsx';
import { Problem } from '../parts/problem.tsx';
import { nameOf, Progress } from '../parts/running-loads.tsx';
import { StateMark } from '../parts/state-mark.tsx';
import { Verification } from '../parts/verification.tsx';
import { Waiting } from '../parts/waiting.tsx';
import { submitted, Warning } from '../parts/warnings.tsx';
import { ask } from '../state/api.ts';
import { usePublished } from '../state/published.ts';
import { useRights } from '../state/rights.ts';
import { useCell } from '../state/cell.ts';
import { to } from '../state/route.ts';
import { useAnswer, useDeed } from '../state/use-answer.ts';
import { ago, lasting } from '../words/time.ts';

const EVERY_MS = 1000;

export function LoadPage({ id }: { readonly id: string }): JSX.Element {
  const { value: job, error } = useAnswer<JobStatus>(`v1/jobs/${encodeURIComponent(id)}`, (known) =>
    known && isActive(known.state) ? EVERY_MS : 15 * EVERY_MS,
  );
  const told = useCell(submitted);
  if (!job) return error ? <Problem error={error} /> : <Waiting />;
  return (
    <>
      <p class="crumbs">
        <a href={to('loads')}>Loads</a>
      </p>
      <header class="load-head">
        <h1 class="path">{nameOf(job)}</h1>
        <StateMark state={job.state} />
      </header>
      <p class="soft">
        {`Began ${ago(job.createdAtMs)}`}
        {job.endedAtMs !== undefined && `, took ${lasting(job.elapsedMs)}`}
        {`. ${wishesOf(job)}`}
      </p>
      {error && <Problem error={error} />}
      {job.failure && <Problem error={job.failure} />}
      <Warning text={job.warning} />
      {(told.jobId === id ? told.warnings : [])
        .filter((text) => !job.warning?.includes(text))
        .map((text) => (
          <Warning key={text} text={text} />
        ))}
      {isActive(job.state) && (
        <div class="card">
          {job.state === 'WAITING' ? (
            <p>
              Waits for its turn
              {job.queuePlace !== undefined && job.queuePlace > 1
                ? `: ${plural(job.queuePlace - 1, 'load')} before it.`
                : ': it is the next one.'}
            </p>
          ) : (
            <Progress job={job} />
          )}
        </div>
      )}
      <Buttons job={job} />
      <Figures job={job} />
      {job.guests && job.guests.count > 0 && (
        <p class="soft">{`${job.guests.completeCount} of ${job.guests.count} guests have all files.`}</p>
      )}
      {job.caveats?.map((caveat) => (
        <p class="soft" key={caveat}>{`Note: ${caveat}`}</p>
      ))}
      <Failures job={job} />
      <LoadPeers job={job} />
    </>
  );
}

/** What the caller asked for, as far as it is not the default. */
function wishesOf({ spec }: JobStatus): string {
  const { include = [], exclude = [], fileFilterRegex, metadataOnly } = spec;
  const wishes = [
    formatCopies(spec).replace(/^(?:1|a) copy/, 'One copy'),
    ...(spec.snapshot ? [spec.stage ? 'as a staged snapshot' : 'as a snapshot'] : []),
    ...(spec.tag === undefined ? [] : [`with the tag ${spec.tag}`]),
    ...(metadataOnly ? ['metadata only'] : []),
    ...(include.length > 0 ? [`only ${include.join(', ')}`] : []),
    ...(exclude.length > 0 ? [`without ${exclude.join(', ')}`] : []),
    ...(fileFilterRegex === undefined ? [] : [`names like ${fileFilterRegex}`]),
  ];
  return `${wishes.join(', ')}.`;
}

function Buttons({ job }: { readonly job: JobStatus }): JSX.Element {
  const { id, state, counters, spec, certificate } = job;
  const { run, isBusy, error } = useDeed();
  const post = (deed: string): void => {
    run(async () => {
      await ask(`v1/jobs/${id}/${deed}`, { method: 'POST' });
    });
  };
  const rights = useRights();
  const { isKnown, snapshot } = usePublished(spec.path);
  const maySteer = rights.maySteer(spec);
  const mayPublish = isKnown && rights.mayPublish(spec.path, snapshot);
  const mayRepeat =
    !spec.snapshot || (rights.actsFor(spec.owner, spec.path) && (!!spec.from || mayPublish));
  const isTooLarge = job.failure?.exceedsCapacity === true;
  const canRetry =
    (state === 'STOPPED' || state === 'FAILED') && maySteer && mayRepeat && !isTooLarge;
  const hasFailedFiles = state === 'FAILED' && counters.failedFiles > 0;
  return (
    <>
      <div class="buttons">
        {isActive(state) && rights.mayEnd(spec, snapshot) && (
          <button
            type="button"
            disabled={isBusy}
            onClick={() => {
              post('stop');
            }}
          >
            <Icon name="stop" /> Stop
          </button>
        )}
        {canRetry && (
          <button
            type="button"
            class="main"
            disabled={isBusy}
            onClick={() => {
              post('retry');
            }}
          >
            <Icon name="again" /> {hasFailedFiles ? 'Load the failed files again' : 'Go on with it'}
          </button>
        )}
        {!isActive(state) && mayPublish && !spec.from && (
          <a class="button" href={to('loads/new', { like: id })}>
            <Icon name="load" /> Load again
          </a>
        )}
        <a class="button" href={to('data', { path: spec.path })}>
          <Icon name="folder" /> See the data
        </a>
        {certificate && maySteer && <Verification id={id} />}
      </div>
      {error && <Problem error={error} />}
    </>
  );
}

function Figures({ job }: { readonly job: JobStatus }): JSX.Element {
  const { counters, trafficIncomplete } = job;
  const { bytesPerSecond: rate } = averageRates(job);
  // A job that an earlier release has stored lacks the second counter.
  const uncompared = counters.uncheckedFiles + (counters.missedCheckFiles || 0);
  const least = trafficIncomplete ? 'at least ' : '';
  const figures: readonly (readonly [string, string, (string | undefined)?])[] = [
    ['loaded', formatSize(counters.loadedBytes), plural(counters.loadedFiles, 'file')],
    ...(counters.skippedFiles > 0
      ? [
          [
            'was there',
            formatSize(counters.skippedBytes),
            plural(counters.skippedFiles, 'file'),
          ] as const,
        ]
      : []),
    ...(counters.filteredFiles > 0
      ? [['left out', formatCount(counters.filteredFiles), leftOutText(job.spec)] as const]
      : []),
    ...(counters.removedFiles > 0
      ? [['removed', formatCount(counters.removedFiles), 'deleted in the store'] as const]
      : []),
    ...(counters.checkedFiles > 0
      ? [['match the store', formatCount(counters.checkedFiles), 'by checksum'] as const]
      : []),
    ...(uncompared > 0
      ? [['not compared', formatCount(uncompared), 'no usable checksum'] as const]
      : []),
    ['stored', formatSize(counters.replicaBytes), 'all copies'],
    ['from the store', `${least}${formatSize(counters.ufsBytes)}`, repeatedText(job)],
    ['between peers', `${least}${formatSize(counters.copiedBytes)}`],
    ...(rate === undefined ? [] : [['on average', `${formatSize(rate)}/s`] as const]),
  ];
  return (
    <dl class="figures-grid card">
      {figures.map(([name, value, more]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
          {more !== undefined && <dd class="soft">{more}</dd>}
        </div>
      ))}
    </dl>
  );
}
