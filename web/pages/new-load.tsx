/** The form that starts a load, with the plan beside it: nothing moves before the button is pressed. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { SubmitAnswer } from '../../src/client/responses.ts';
import type { SnapshotStatus } from '../../src/contract/values.ts';
import { Icon } from '../parts/icon.tsx';
import { PathField } from '../parts/path-field.tsx';
import { PlanView } from '../parts/plan-view.tsx';
import { Problem } from '../parts/problem.tsx';
import { submitted } from '../parts/warnings.tsx';
import { ask } from '../state/api.ts';
import { useRights, type Rights } from '../state/rights.ts';
import { useCell } from '../state/cell.ts';
import { usePlan } from '../state/plan.ts';
import { cluster } from '../state/polled.ts';
import { usePublished } from '../state/published.ts';
import { go, route, to } from '../state/route.ts';
import { useDeed } from '../state/use-answer.ts';

interface Wish {
  readonly path: string;
  readonly replicas: string;
  readonly on: string;
  readonly include: string;
  readonly exclude: string;
  readonly minSize: string;
  readonly maxSize: string;
  readonly priority: string;
  readonly keep: string;
  /** Empty: as a snapshot if the path has some. */
  readonly change: string;
}

const NOTHING: Wish = {
  path: '',
  replicas: '',
  on: '',
  include: '',
  exclude: '',
  minSize: '',
  maxSize: '',
  priority: 'medium',
  keep: '',
  change: '',
};

export function NewLoadPage(): JSX.Element {
  const { values } = useCell(route);
  const [wish, setWish] = useState<Wish>({ ...NOTHING, path: values.get('path') ?? '' });
  const { run, isBusy, error } = useDeed();
  const isPath = /^\w+:\/\/\/?[^/]/.test(wish.path);
  const { isKnown, snapshot } = usePublished(isPath ? wish.path.trim() : undefined);
  const [repeats, setRepeats] = useState(true);
  const change = wish.change || (snapshot ? 'snapshot' : 'files');
  const replaced = change === 'snapshot' ? snapshot : undefined;
  const body = {
    ...(repeats && replaced?.madeWith),
    ...requestOf({ ...wish, change, path: replaced?.root ?? wish.path }),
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
            </select>
          </label>
          {snapshot && (
            <p class="soft">
              Readers of <span class="path">{snapshot.root}</span> are on a snapshot.{' '}
              {replaced
                ? 'The load publishes a new one of that whole directory.'
                : 'They will not see this load.'}
            </p>
          )}
          {replaced?.madeWith && (
            <label class="check">
              <input type="checkbox" checked={repeats} onInput={() => setRepeats(!repeats)} />
              <span>
                Repeat the marker and filters of the current snapshot (
                {fieldsText(replaced.madeWith)})
              </span>
            </label>
          )}
          <details open={wish.include !== '' || wish.exclude !== ''}>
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
  const { members = [], guests = [] } = useCell(cluster).value ?? {};
  const labels = [...new Set([...members, ...guests].flatMap((peer) => peer.labels ?? []))].sort();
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
  const counts = Array.from({ length: Math.min(count, 5) }, (_, place) => String(place + 1));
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

function requestOf(wish: Wish): object {
  const { path, replicas, priority } = wish;
  // A comma within braces or brackets, or after a backslash, belongs to its glob.
  const globs = (text: string): readonly string[] =>
    text.match(/(?:\\.|\{[^}]*\}|\[[^\]]*\]|[^\s,])+/g) ?? [];
  const include = globs(wish.include);
  const exclude = globs(wish.exclude);
  return {
    path: path.trim(),
    ...(replicas !== '' && { replicas: replicas === 'all' ? replicas : Number(replicas) }),
    ...(wish.on !== '' && { on: wish.on }),
    ...(include.length > 0 && { include }),
    ...(exclude.length > 0 && { exclude }),
    ...(wish.minSize.trim() !== '' && { minSize: wish.minSize.trim() }),
    ...(wish.maxSize.trim() !== '' && { maxSize: wish.maxSize.trim() }),
    ...(wish.change === 'snapshot' && { snapshot: true }),
    ...(priority !== 'medium' && { priority }),
    ...(wish.keep.trim() !== '' && { keep: wish.keep.trim() }),
  };
}
