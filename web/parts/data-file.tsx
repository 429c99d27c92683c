/** One file: is it here, and why or why not. */
import type { JSX } from 'preact';
import type { RuleAnswer } from '../../src/client/responses.ts';
import { explainFile, type CachedExtent } from '../../src/cli/text/explain.ts';
import { formatCopies, formatSize, plural } from '../../src/cli/text/format.ts';
import type { ClusterView, FilePlacement } from '../../src/contract/values.ts';
import type { JobStatus } from '../../src/load/job/report/job-status.ts';
import type { PathLoad } from '../../src/load/job/report/path-load.ts';
import { sentenceOf } from '../words/sentence.ts';
import { query } from '../state/api.ts';
import { useCell } from '../state/cell.ts';
import { cluster as clusterView } from '../state/polled.ts';
import { useAnswer } from '../state/use-answer.ts';
import { hueOf } from './hue.ts';
import { Icon } from './icon.tsx';
import { PathButtons } from './path-buttons.tsx';
import { Problem } from './problem.tsx';
import { Waiting } from './waiting.tsx';

const VERDICTS: Readonly<Record<CachedExtent, readonly [string, string]>> = {
  fully: ['It is here, in all its copies', 'good'],
  readable: ['It is here, but copies are missing', 'warn'],
  partly: ['Only a part of it is here', 'warn'],
  not: ['It is not here', 'bad'],
  unknown: ['No peer that answers has it', 'warn'],
};
/** A drawing of more segments than this says nothing. */
const SEGMENTS_MAX_COUNT = 400;

export function DataFile({ path }: { readonly path: string }): JSX.Element {
  return (
    <>
      <h1 class="path">{path.slice(path.lastIndexOf('/') + 1)}</h1>
      <Explained path={path} />
      <PathButtons path={path} />
    </>
  );
}

function Explained({ path }: { readonly path: string }): JSX.Element {
  const placement = useAnswer<FilePlacement>(`v1/files/placement${query({ path })}`);
  const cluster = useCell(clusterView).value;
  const jobs = useAnswer<{ readonly jobs: readonly JobStatus[] }>('v1/jobs', 30_000);
  const loads = useAnswer<{ readonly loads: readonly PathLoad[] }>(`v1/loads${query({ path })}`);
  const rules = useAnswer<{ readonly rules: readonly RuleAnswer[] }>(
    `v1/cache/rules${query({ path })}`,
  ).value;
  const isAbsent = placement.error?.status === 404;
  if (placement.error && !isAbsent) return <Problem error={placement.error} />;
  const isPending = [jobs, loads].some(({ value, error }) => !value && !error);
  if ((!placement.value && !isAbsent) || !cluster || !rules || isPending) return <Waiting />;
  const known = { cluster, rules: rules.rules, jobs: jobs.value?.jobs ?? [], ...loads.value };
  const { cached, reasons, segmentCount } = explainFile(path, placement.value, known);
  const [words, weight] = VERDICTS[cached];
  const record = placement.value?.record;
  return (
    <>
      <div class={`banner ${weight}`} role="status">
        <Icon name={weight === 'good' ? 'good' : 'bad'} />
        <div>
          <strong>{words}</strong>
          {reasons.length > 0 && (
            <ul class="reasons">
              {reasons.map((reason) => (
                <li key={reason}>{sentenceOf(reason)}</li>
              ))}
            </ul>
          )}
        </div>
      </div>
      {record && (
        <p class="soft">
          {formatSize(record.sizeBytes)}, {plural(segmentCount, 'segment')}, {formatCopies(record)}{' '}
          wanted
          {record.mtimeMs > 0 && `, changed ${new Date(record.mtimeMs).toLocaleString()}`}
        </p>
      )}
      {placement.value && <Whereabouts placement={placement.value} cluster={cluster} />}
    </>
  );
}

/** A row for each peer that has or should have segments, a cell for each segment. */
function Whereabouts({
  placement: { segments },
  cluster: { members },
}: {
  readonly placement: FilePlacement;
  readonly cluster: ClusterView;
}): JSX.Element | null {
  const shown = segments.slice(0, SEGMENTS_MAX_COUNT);
  const peers = members.filter(({ id }) =>
    shown.some(({ owners, residentOn }) => owners.includes(id) || residentOn.includes(id)),
  );
  if (peers.length === 0) return null;
  return (
    <div class="card whereabouts">
      {peers.map(({ id, address }) => {
        const count = segments.filter(({ residentOn }) => residentOn.includes(id)).length;
        return (
          <div key={id} style={{ '--hue': hueOf(id, members) }}>
            <strong>{address}</strong>
            <span class="soft">
              {count} of {plural(segments.length, 'segment')}
            </span>
            <span class="cells" aria-hidden="true">
              {shown.map(({ index, owners, residentOn }) => (
                <span
                  key={index}
                  class={residentOn.includes(id) ? 'has' : owners.includes(id) ? 'lacks' : ''}
                />
              ))}
            </span>
          </div>
        );
      })}
    </div>
  );
}
