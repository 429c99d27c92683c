/** The form that starts a load, with the plan beside it: nothing moves before the button is pressed. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { SubmitAnswer } from '../../src/client/responses.ts';
import type { SnapshotStatus } from '../../src/contract/values.ts';
import type { JobStatus } from '../../src/load/job/report/job-status.ts';
import type { JobSpec } from '../../src/load/job/spec/spec.ts';
import { Icon } from '../parts/icon.tsx';
import { PathField } from '../parts/path-field.tsx';
import { PlanView } from '../parts/plan-view.tsx';
import { Problem } from '../parts/problem.tsx';
import { Waiting } from '../parts/waiting.tsx';
import { submitted } from '../parts/warnings.tsx';
import { ask } from '../state/api.ts';
import { useRights, type Rights } from '../state/rights.ts';
import { useCell } from '../state/cell.ts';
import { useLabels } from '../state/labels.ts';
import { usePlan } from '../state/plan.ts';
import { cluster } from '../state/polled.ts';
import { usePublished } from '../state/published.ts';
import { go, route, to } from '../state/route.ts';
import { useAnswer, useDeed } from '../state/use-answer.ts';
import { NOTHING, otherFieldsOf, requestOf, wishOf, type Wish } from '../words/wish.ts';

export function NewLoadPage(): JSX.Element {
  const { values } = useCell(route);
  const like = values.get('like');
  const path = values.get('path') ?? '';
  const { value, error } = useAnswer<JobStatus>(
    like === null ? undefined : `v1/jobs/${encodeURIComponent(like)}`,
    60_000,
  );
  if (like !== null && !value) return error ? <Problem error={error} /> : <Waiting />;
  return <LoadForm key={like ?? path} path={path} earlier={value?.spec} />;
}

interface Start {
  readonly path: string;
  /** The load that is repeated. */
  readonly earlier: JobSpec | undefined;
}

function LoadForm({ path: first, earlier }: Start): JSX.Element {
  const [wish, setWish] = useState<Wish>(earlier ? wishOf(earlier) : { ...NOTHING, path: first });
  const [hadFilters] = useState(!!(wish.include || wish.exclude || wish.minSize || wish.maxSize));
  const { run, isBusy, error } = useDeed();
  const isPath = /^\w+:\/\/\/?[^/]/.test(wish.path);
  const { isKnown, snapshot } = usePublished(isPath ? wish.path.trim() : undefined);
  const [repeats, setRepeats] = useState(true);
  const change = wish.change || (snapshot ? 'snapshot' : 'files');
  const replaced = change === 'files' ? undefined : snapshot;
  const others = earlier?.path === wish.path ? otherFieldsOf(earlier, change) : {};
  const repeated = { ...replaced?.madeWith, ...others };
  const body = {
    ...(repeats && repeated),
    ...(replaced && !repeats && { reset: true }),
    ...requestOf({ ...wish, change, path: replaced?.root ?? wish.path }),
    ...(repeats && ('paths' in others || 'index' in others) && { path: undefined }),
  };
  const rights = useRights();
  const obstacle = isPath && isKnown ? obstacleOf(rights, wish.path.trim(), replaced) : undefined;
  const plan = usePlan(isPath && isKnown && rights.loadsAny && !obstacle ? body : undefined);
  const set = (name: keyof Wish) => (event: { readonly currentTarget: { value: string } }) => {
    setWish({ ...wish, [name]: event.currentTarget.value });
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    run(async () => {
      const answer = await ask<SubmitAnswer>('v1/jobs', { method: 'POST', body });
      const jobId = answer.followUpJobId ?? answer.jobId;
      submitted.set({ jobId, warnings: answer.warnings ?? [] });
      go(to(`loads/${jobId}`));
    });
  };
  if (rights.caller && !rights.loadsAny)
    return (
      <>
        <h1>New load</h1>
        <p class="soft">You have the role read, and a load needs the role load.</p>
      </>
    );
  return (
    <>
      <p class="crumbs">
        <a href={to('loads')}>Loads</a>
      </p>
      <h1>New load</h1>
      <div class="form-and-plan">
        <form class="card load-form" onSubmit={submit}>
          <PathField
            value={wish.path}
            onChange={(path) => {
              setWish({ ...wish, path });
            }}
          />
          <Copies value={wish.replicas} onInput={set('replicas')} />
          <Label value={wish.on} onInput={set('on')} />
          <label>
            Readers see the change
            <select value={change} onInput={set('change')}>
              <option value="files">file by file</option>
              <option value="snapshot">in one step, as a snapshot</option>
              <option value="stage">only when its snapshot is promoted</option>
            </select>
          </label>
          {change !== 'files' && (
            <Tag
              wish={{ ...wish, change }}
              onChange={(fields) => setWish({ ...wish, ...fields })}
            />
          )}
          {snapshot && (
            <p class="soft">
              Readers of <span class="path">{snapshot.root}</span> are on a snapshot.{' '}
              {replaced
                ? `The load ${change === 'stage' ? 'stages' : 'publishes'} a new one of that whole directory.`
                : 'A plain load is refused there, unless the store is live.'}
            </p>
          )}
          {Object.keys(repeated).length > 0 && (
            <label class="check">
              <input type="checkbox" checked={repeats} onInput={() => setRepeats(!repeats)} />
              <span>
                {earlier
                  ? 'Repeat the other settings'
                  : 'Repeat the marker and filters of the current snapshot'}{' '}
                ({fieldsText(repeated)})
              </span>
            </label>
          )}
          <details open={hadFilters}>
            <summary>Only some files</summary>
            <div class="pair">
              <label>
                Only names like
                <input
                  value={wish.include}
                  onInput={set('include')}
                  placeholder="*.parquet, *.json"
                />
              </label>
              <label>
                Without names like
                <input value={wish.exclude} onInput={set('exclude')} placeholder="*.tmp" />
              </label>
              <label>
                At least
                <input value={wish.minSize} onInput={set('minSize')} placeholder="1MiB" />
              </label>
              <label>
                At most
                <input value={wish.maxSize} onInput={set('maxSize')} placeholder="10GiB" />
              </label>
            </div>
          </details>
          <details>
            <summary>Priority, and how long it stays</summary>
            <div class="pair">
              <label>
                Priority in the queue
                <select value={wish.priority} onInput={set('priority')}>
                  <option value="high">high</option>
                  <option value="medium">medium</option>
                  <option value="low">low</option>
                </select>
              </label>
              <label>
                Never evict it for
                <input value={wish.keep} onInput={set('keep')} placeholder="3d" />
              </label>
            </div>
          </details>
          {obstacle && <p role="status">{obstacle}</p>}
          <button type="submit" class="main" disabled={isBusy || !isKnown || !!obstacle}>
            <Icon name="load" /> Start the load
          </button>
          {error && <Problem error={error} />}
        </form>
        <PlanView plan={plan} isAsked={isPath && !obstacle} />
      </div>
    </>
  );
}

function Tag({
  wish: { change, tag, moveTag },
  onChange,
}: {
  readonly wish: Wish;
  readonly onChange: (fields: Partial<Wish>) => void;
}): JSX.Element {
  return (
    <>
      <label>
        Tag of the snapshot
        <input
          value={tag}
          onInput={(event) => onChange({ tag: event.currentTarget.value })}
          placeholder="v2"
          required={change === 'stage'}
        />
      </label>
      {tag.trim() !== '' && (
        <label class="check">
          <input
            type="checkbox"
            checked={moveTag}
            onInput={() => onChange({ moveTag: !moveTag })}
          />
          <span>Move it if it names other files</span>
        </label>
      )}
    </>
  );
}

/** Why the caller may not start the load. @param replaced the snapshot whose successor it would publish */
function obstacleOf(
  rights: Rights,
  path: string,
  replaced: SnapshotStatus | undefined,
): string | undefined {
  const { root = path, owner } = replaced ?? {};
  if (!rights.caller || rights.mayPublish(path, replaced)) return undefined;
  return rights.mayLoad(root)
    ? `Only ${owner} or an admin publishes ${root}.`
    : `You do not have the role load on ${root}.`;
}

/** As many copies as there are peers to keep them. */
interface Choice {
  readonly value: string;
  readonly onInput: (event: { readonly currentTarget: { value: string } }) => void;
}

/** Nothing while no peer has a label. */
function Label({ value, onInput }: Choice): JSX.Element | null {
  const labels = useLabels(value);
  if (labels.length === 0) return null;
  return (
    <label>
      A copy on every peer with the label
      <select value={value} onInput={onInput}>
        <option value="">none</option>
        {labels.map((label) => (
          <option key={label} value={label}>
            {label}
          </option>
        ))}
      </select>
    </label>
  );
}

function copiesHint(value: string): string {
  if (value === '') return 'As many as in the earlier loads of these files, or else one.';
  if (value === 'all') return 'Peers that join later get their copies from the other peers.';
  if (value === '1') return 'If the disk of a copy is lost, the store is read again.';
  return `It stays readable without the store when ${value === '2' ? 'a peer' : `${Number(value) - 1} peers`} fail.`;
}

function Copies({ value, onInput }: Choice): JSX.Element {
  const count = useCell(cluster).value?.members.length ?? 3;
  const most = Math.max(Math.min(count, 5), Number(value) || 0);
  const counts = Array.from({ length: most }, (_, place) => String(place + 1));
  return (
    <fieldset class="copies">
      <legend>Copies, each on another peer</legend>
      {['', ...counts, 'all'].map((copies) => (
        <label key={copies}>
          <input
            type="radio"
            name="replicas"
            value={copies}
            checked={copies === value}
            onInput={onInput}
          />
          <span>{copies || 'auto'}</span>
        </label>
      ))}
      <p class="soft">{copiesHint(value)}</p>
    </fieldset>
  );
}

function fieldsText(fields: object): string {
  return Object.entries(fields)
    .map(([name, value]) => `${name}: ${String(value)}`)
    .join('; ');
}
