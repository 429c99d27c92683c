/** Is my data there? What was loaded, and the state that the cluster gives it. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { formatSize, plural } from '../../src/cli/text/format.ts';
import type { Usage } from '../../src/contract/schemas/usage.ts';
import { useAnswer } from '../state/use-answer.ts';
import { ask, query, Refusal } from '../state/api.ts';
import { useRights } from '../state/rights.ts';
import { book } from '../state/book.ts';
import { useCell } from '../state/cell.ts';
import { to } from '../state/route.ts';
import { ago } from '../words/time.ts';
import { Icon } from './icon.tsx';
import { cluster, loads, USAGE_MAX_COUNT } from '../state/polled.ts';
import type { PathLoad } from '../../src/load/job/report/path-load.ts';
import { groupBy } from '../../src/base/collections/group-by.ts';

type LoadedPath = Partial<PathLoad> & { readonly path: string };

const SHOWN_MAX_COUNT = 8;
const PAGE_COUNT = 100;
/** A job that saves checkpoints makes many loads of single files, which must not push out the data sets. */
const FILE_MAX_COUNT = 4;

export function Loaded(): JSX.Element | null {
  const plain = useCell(loads).value;
  const { loadsAny } = useRights();
  const snapshots = useCell(cluster).value?.keptPaths ?? [];
  const all: LoadedPath[] = [
    ...snapshots,
    ...(plain ?? []).flatMap((load) => load.paths.map((path) => ({ ...load, path }))),
  ];
  const newest = [...groupBy(all, ({ path }) => [path]).values()].flatMap(([it]) => it ?? []);
  const singles = newest.filter(isSingleFile);
  const files = useCachedAmong(singles.slice(0, FILE_MAX_COUNT), plain);
  const sets = useLargestFirst(newest.filter((it) => !isSingleFile(it)));
  const [count, setCount] = useState(SHOWN_MAX_COUNT);
  if (!plain || !files) return null;
  const loaded = [...sets.slice(0, count), ...files];
  return (
    <section class="loaded" aria-labelledby="loaded-title">
      <div class="section-head">
        <h2 id="loaded-title">Your data</h2>
        {loadsAny && (
          <a class="button" href={to('loads/new')}>
            <Icon name="plus" />
            Load a path
          </a>
        )}
      </div>
      {loaded.length === 0 ? (
        <div class="card empty">
          <Icon name="load" />
          <p>
            Nothing was loaded yet.
            {loadsAny &&
              ' Choose a path of the store, and the peers fetch it into their caches before your job needs it.'}
          </p>
        </div>
      ) : (
        <ul class="card rows">
          {loaded.map((each) => (
            <LoadedRow key={each.path} loaded={each} />
          ))}
        </ul>
      )}
      {sets.length > count && (
        <button type="button" class="quiet" onClick={() => setCount(count + PAGE_COUNT)}>
          and {plural(sets.length - count, 'smaller path')}
        </button>
      )}
      {singles.length > FILE_MAX_COUNT && (
        <a class="soft" href={to('loads')}>
          and {plural(singles.length - FILE_MAX_COUNT, 'earlier load')} of single files
        </a>
      )}
    </section>
  );
}

/** If not all of them are shown at first. Only the caches know the size of a snapshot directory. */
function useLargestFirst(sets: readonly LoadedPath[]): readonly LoadedPath[] {
  const isMany = sets.length > SHOWN_MAX_COUNT;
  const address = isMany ? `v1/cache/usage?limit=${USAGE_MAX_COUNT}` : undefined;
  const rows = useAnswer<Usage>(address, 30_000).value?.paths ?? [];
  const cached = new Map(rows.map(({ path, cachedBytes }) => [path, cachedBytes]));
  const bytesOf = ({ path, bytes }: LoadedPath): number => bytes ?? cached.get(path) ?? 0;
  return isMany ? sets.toSorted((a, b) => bytesOf(b) - bytesOf(a)) : sets;
}

export function isSingleFile({ state, paths = [], fileCount = 0 }: Partial<PathLoad>): boolean {
  return state === 'SUCCEEDED' && fileCount <= paths.length;
}

/**
 * The record of a load outlasts a file that was deleted, so the caches are asked. Undefined until they have answered.
 * @param occasion another value asks again
 */
function useCachedAmong(files: readonly LoadedPath[], occasion: unknown): LoadedPath[] | undefined {
  const [cached, setCached] = useState<readonly string[] | undefined>(undefined);
  const text = JSON.stringify(files.map(({ path }) => path));
  useEffect(() => {
    const gone = new AbortController();
    const { signal } = gone;
    const ifCached = (root: string): Promise<string[]> =>
      ask<{ files: unknown[] }>(`v1/files/list${query({ root, limit: 1 })}`, { signal }).then(
        ({ files }) => files.map(() => root),
        // A failed request does not say that the file is gone.
        (thrown: unknown) => (Refusal.of(thrown).isFinal ? [] : [root]),
      );
    void Promise.all((JSON.parse(text) as string[]).map(ifCached)).then((found) => {
      if (!signal.aborted && occasion) setCached(found.flat());
    });
    return () => gone.abort();
  }, [text, occasion]);
  return cached && files.filter(({ path }) => cached.includes(path));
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
