/** Is my data there? What was loaded, and how much of it the caches still hold. */
import type { JSX } from 'preact';
import { formatSize } from '../../src/cli/text/format.ts';
import { book } from '../state/book.ts';
import { useCell } from '../state/cell.ts';
import { isAtOrBelow } from '../../src/stores/path.ts';
import { presence, shareThere, type LoadedPath } from '../state/presence.ts';
import { to } from '../state/route.ts';
import { ago } from '../words/time.ts';
import { Bar } from './bar.tsx';
import { Icon } from './icon.tsx';
import { cluster, loads } from '../state/polled.ts';

/** One line if all paths that were looked at are complete. The others are troubles. */
export function DataVerdict(): JSX.Element | null {
  const seen = useCell(presence).filter(({ report }) => report !== undefined);
  if (seen.length === 0 || seen.some((loaded) => shareThere(loaded) < 1)) return null;
  const isInner = ({ path }: LoadedPath): boolean =>
    seen.some((other) => other.path !== path && isAtOrBelow(other.path, path));
  const outer = seen.filter((loaded) => !isInner(loaded));
  const size = formatSize(outer.reduce((sum, { report }) => sum + (report?.sizeBytes ?? 0), 0));
  return (
    <p class="data-verdict is-good">
      <Icon name="good" /> All loaded data is there: {size}
    </p>
  );
}

export function Loaded(): JSX.Element | null {
  const loaded = useCell(presence);
  const { isRead } = useCell(book);
  if (!isRead) return null;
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
  const { path, job, report } = loaded;
  const share = shareThere(loaded);
  const kept = useCell(cluster).value?.keptPaths?.findLast((it) => it.path === path);
  const load = useCell(loads).value?.find(({ paths }) => paths.includes(path));
  const { pathState, reason } = kept ?? load ?? {};
  return (
    <li class="loaded-row">
      <a class="path" href={to('data', { path })} title={path}>
        {path}
      </a>
      {report ? (
        <>
          <Bar label={`Cached of ${path}`} parts={[{ share, kind: kindOf(share) }]} />
          <span class="there">{wordsOf(loaded, share)}</span>
        </>
      ) : (
        <>
          <Bar label={`Cached of ${path}`} parts={[]} isWaiting={loaded.isChecking === true} />
          <button
            type="button"
            class="quiet there"
            onClick={() => void presence.check(path)}
            disabled={loaded.isChecking}
          >
            {loaded.isChecking ? 'looking …' : 'Is it there?'}
          </button>
        </>
      )}
      <a class="soft when" href={to(`loads/${job.id}`)}>
        {pathState && <span title={reason}>{pathState}, </span>}
        {job.state === 'FAILED' ? 'load failed ' : 'loaded '}
        {ago(job.endedAtMs ?? job.createdAtMs)}
      </a>
    </li>
  );
}

function kindOf(share: number): string {
  if (share >= 1) return 'is-good';
  return share > 0 ? 'is-warn' : 'is-bad';
}

function wordsOf({ report }: LoadedPath, share: number): JSX.Element {
  if (!report || report.files === 0) return <>nothing is cached</>;
  const size = formatSize(report.sizeBytes);
  if (share >= 1) {
    return (
      <>
        <Icon name="good" /> all there <span class="soft">{size}</span>
      </>
    );
  }
  const percent = Math.min(99, Math.floor(100 * share));
  return (
    <>
      {percent}% there <span class="soft">{formatSize(report.residentBytes)}</span>
    </>
  );
}
