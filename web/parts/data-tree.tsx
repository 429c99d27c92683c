/** A directory: what is in it, how large it is, how much of it the caches hold. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { formatCount, formatPartOf, formatSize, plural } from '../../src/cli/text/format.ts';
import type { CheckReport } from '../../src/retention/cache-report.ts';
import type { ChildrenPage } from '../../src/contract/values.ts';
import { isOwnFile, kindOf } from '../../src/stores/table.ts';
import { useCell } from '../state/cell.ts';
import { useChildren } from '../state/children.ts';
import { mounts } from '../state/polled.ts';
import { to } from '../state/route.ts';
import { useCheck, type Check } from '../state/use-check.ts';
import { Bar } from './bar.tsx';
import { DataFile } from './data-file.tsx';
import { Icon } from './icon.tsx';
import { PathButtons } from './path-buttons.tsx';
import { Problem } from './problem.tsx';
import { Rules } from './rules.tsx';
import { Snapshots } from './snapshots.tsx';

const ROWS_COUNT = 200;

export function DataTree({ path }: { readonly path: string }): JSX.Element {
  const [turn, setTurn] = useState(0);
  const isListed = kindOf(path)?.hasNoListing?.(path) !== true;
  const check = useCheck({ path, store: isListed, turn });
  const { report, error, directories, files } = check;
  const isMount = useCell(mounts).value?.mounts.some((mount) => mount.path === path) ?? false;
  const again = (): void => {
    setTurn((count) => count + 1);
  };
  // A caller with paths of its own may look for them, but not use what lies above.
  const isPart = error?.code === 'forbidden';
  if (files[0]?.path === path) return <DataFile path={path} />;
  return (
    <>
      <h1 class="path">{isMount ? path : path.slice(path.lastIndexOf('/') + 1)}</h1>
      {isPart && <p class="soft">You see the directories that lead to your own paths.</p>}
      {!isListed && (
        <p class="soft">The store has no listing here, so only what was loaded is shown.</p>
      )}
      {error && !isPart && <Problem error={error} />}
      {!error && <Summary report={report} found={directories.length + files.length} />}
      {!isPart && <PathButtons path={path} onChange={again} />}
      <Snapshots path={path} turn={turn} onChange={again} />
      <Rows path={path} check={check} isListed={isListed} />
      <Rules path={path} turn={turn} onChange={again} />
    </>
  );
}

function Summary({
  report,
  found,
}: {
  readonly report: CheckReport | undefined;
  readonly found: number;
}): JSX.Element {
  if (!report) {
    return (
      <p class="waiting" role="status">
        Comparing the store with the caches … {found > 0 && `${formatCount(found)} entries so far`}
      </p>
    );
  }
  const { sizeBytes, residentBytes, files, residentFiles, replicaBytes, states, storeError } =
    report;
  const copies = replicaBytes.filter((bytes) => bytes >= sizeBytes).length;
  const isWhole = residentBytes >= sizeBytes && files > 0;
  return (
    <>
      <p class="summary" role="status">
        {isWhole ? (
          <span class="is-good">
            <Icon name="good" /> All {formatSize(sizeBytes)} are cached
          </span>
        ) : (
          <strong>Cached: {formatPartOf(residentBytes, sizeBytes)}</strong>
        )}
        <span class="soft">
          {plural(files, 'file')}
          {residentFiles < files && `, ${formatCount(files - residentFiles)} not fully cached`}
          {copies > 1 && `, in ${copies} copies`}
          {states.outdated > 0 && `, ${formatCount(states.outdated)} changed in the store`}
          {states.gone > 0 && `, ${formatCount(states.gone)} gone from the store`}
        </span>
      </p>
      {storeError !== undefined && (
        <div class="banner warn">
          <Icon name="bad" />
          <div>
            <strong>The store did not answer, so only files that were loaded are shown</strong>
            <p class="words">{storeError}</p>
          </div>
        </div>
      )}
    </>
  );
}

interface Row {
  readonly path: string;
  readonly isDirectory: boolean;
  /** Absent until the caches were asked. */
  readonly found?: {
    readonly sizeBytes: number;
    readonly residentBytes: number;
    readonly files: number;
    readonly isOld: boolean;
  };
}

/** Names come at once from one request; what is cached of them takes as long as the path is large. */
function rowsOf(children: ChildrenPage | undefined, { directories, files }: Check): readonly Row[] {
  const rows = new Map<string, Row>();
  for (const path of children?.directories ?? []) rows.set(`${path}/`, { path, isDirectory: true });
  for (const { path } of children?.files ?? []) rows.set(path, { path, isDirectory: false });
  for (const { path, ...sums } of directories)
    rows.set(`${path}/`, { path, isDirectory: true, found: { ...sums, isOld: false } });
  for (const { path, sizeBytes, replicaBytes, state } of files) {
    const residentBytes = replicaBytes[0] ?? 0;
    const found = { sizeBytes, residentBytes, files: 1, isOld: state === 'outdated' };
    rows.set(path, { path, isDirectory: false, found });
  }
  return [...rows.values()]
    .filter(({ path }) => !isOwnFile(path))
    .sort((a, b) => Number(b.isDirectory) - Number(a.isDirectory));
}

function Rows({
  path,
  check,
  isListed,
}: {
  readonly path: string;
  readonly check: Check;
  readonly isListed: boolean;
}): JSX.Element {
  const [count, setCount] = useState(ROWS_COUNT);
  const rows = rowsOf(useChildren(isListed ? path : undefined), check);
  const { moreFiles, report } = check;
  if (rows.length === 0) return <>{report && <p class="soft">There is nothing here.</p>}</>;
  const hidden = rows.length - count;
  return (
    <>
      <ul class="card rows tree">
        {rows.slice(0, count).map((row) => (
          <TreeRow
            key={`${row.path}${row.isDirectory ? '/' : ''}`}
            {...{ row, root: path, isCounting: !report && !check.error }}
          />
        ))}
      </ul>
      {hidden > 0 && (
        <button
          type="button"
          onClick={() => {
            setCount(count + ROWS_COUNT);
          }}
        >
          {formatCount(hidden + moreFiles)} more
        </button>
      )}
      {hidden <= 0 && moreFiles > 0 && (
        <p class="soft">and {formatCount(moreFiles)} more files: ringload cache check lists all</p>
      )}
    </>
  );
}

function TreeRow({
  row,
  root,
  isCounting,
}: {
  readonly row: Row;
  readonly root: string;
  /** True while figures of rows are still to come. */
  readonly isCounting: boolean;
}): JSX.Element {
  const { path, isDirectory, found } = row;
  const share = found && found.sizeBytes > 0 ? found.residentBytes / found.sizeBytes : 1;
  const percent = `${Math.floor(100 * Math.min(1, share))}%`;
  return (
    <li>
      <a class="tree-row" href={to(isDirectory ? 'data' : 'data/file', { path })}>
        <Icon name={isDirectory ? 'folder' : 'file'} />
        <span class="path">{path.slice(root.length).replace(/^\//, '')}</span>
        <span class="tree-size">
          {found && formatSize(found.sizeBytes)}
          {found && isDirectory && <span class="soft"> {plural(found.files, 'file')}</span>}
        </span>
        {found || isCounting ? (
          <Bar
            label={`Cached of ${path}`}
            parts={[{ share, kind: share >= 1 ? 'is-good' : 'is-warn' }]}
            isWaiting={!found}
          />
        ) : (
          <span />
        )}
        <span class="tree-share">{found && (found.isOld ? 'old' : percent)}</span>
      </a>
    </li>
  );
}
