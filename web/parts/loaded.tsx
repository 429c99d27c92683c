/** Is my data there? What was loaded, and the state that the cluster gives it. */
import type { JSX } from 'preact';
import { formatSize } from '../../src/cli/text/format.ts';
import { book } from '../state/book.ts';
import { useCell } from '../state/cell.ts';
import { to } from '../state/route.ts';
import { ago } from '../words/time.ts';
import { Icon } from './icon.tsx';
import { cluster, loads } from '../state/polled.ts';
import type { PathLoad } from '../../src/load/job/report/path-load.ts';
import { groupBy } from '../../src/base/collections/group-by.ts';

type LoadedPath = Partial<PathLoad> & { readonly path: string };

const SHOWN_MAX_COUNT = 8;

export function Loaded(): JSX.Element | null {
  const plain = useCell(loads).value;
  const snapshots = useCell(cluster).value?.keptPaths?.filter(({ snapshot }) => snapshot) ?? [];
  if (!plain) return null;
  const all: LoadedPath[] = [
    ...snapshots,
    ...plain.flatMap((load) => load.paths.map((path) => ({ ...load, path }))),
  ];
  const loaded = [...groupBy(all, ({ path }) => [path]).values()]
    .flatMap(([newest]) => newest ?? [])
    .slice(0, SHOWN_MAX_COUNT);
  return (
    <section class="loaded" aria-labelledby="loaded-title">
      <div class="section-head">
        <h2 id="loaded-title">Your data</h2>
        <a class="button" href={to('loads/new')}>
          <Icon name="plus" />
          Load a path
        </a>
      </div>
      {loaded.length === 0 ? (
        <div class="card empty">
          <Icon name="load" />
          <p>
            Nothing was loaded yet. Choose a path of the under store, and the peers fetch it into
            their caches before your job needs it.
          </p>
        </div>
      ) : (
        <ul class="card rows">
          {loaded.map((each) => (
            <LoadedRow key={each.path} loaded={each} />
          ))}
        </ul>
      )}
    </section>
  );
}

function LoadedRow({ loaded }: { readonly loaded: LoadedPath }): JSX.Element {
  const { path, jobId, pathState, reason, isWhole = true, paths, bytes = 0 } = loaded;
  const job = useCell(book).jobs.find((it) => (jobId ? it.id === jobId : it.path === path));
  return (
    <li class="loaded-row">
      <a class="path" href={to('data', { path })} title={path}>
        {path}
      </a>
      {pathState === 'whole' && isWhole ? (
        <span class="there">
          <Icon name="good" /> all there
          {paths?.length === 1 && <span class="soft">{formatSize(bytes)}</span>}
        </span>
      ) : (
        <span class="soft">{reason ?? 'without what was left out or freed'}</span>
      )}
      <a class="soft when" href={to(job ? `loads/${job.id}` : 'loads')}>
        {pathState}
        {job && `, ${ago(job.endedAtMs ?? job.createdAtMs)}`}
      </a>
    </li>
  );
}
