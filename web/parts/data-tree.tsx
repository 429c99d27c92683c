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
import { sentenceOf } from '../words/sentence.ts';
import { clockOf } from '../words/time.ts';
import { Bar } from './bar.tsx';
import { DataFile } from './data-file.tsx';
import { Icon } from './icon.tsx';
import { PathButtons } from './path-buttons.tsx';
import { Problem } from './problem.tsx';
import { Rules } from './rules.tsx';
import { Snapshots } from './snapshots.tsx';

const ROWS_COUNT = 200;

export function DataTree({ path }: { readonly path: string }): JSX.Element {
  const isListed = kindOf(path)?.hasNoListing?.(path) !== true;
  const check = useCheck(path, isListed);
  const { report, error, directories, files } = check;
  const isMount = useCell(mounts).value?.mounts.some((mount) => mount.path === path) ?? false;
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
      {(report ?? !error) && <Summary report={report} found={directories.length + files.length} />}
      {check.trueAtMs !== undefined && (
        <p class="soft">
          Counted at {clockOf(check.trueAtMs)}.{' '}
          <button type="button" class="quiet" onClick={check.again}>
            Count again
          </button>
        </p>
      )}
      {!isPart && <PathButtons path={path} />}
      <Snapshots path={path} />
      <Rows path={path} check={check} isListed={isListed && report?.storeError === undefined} />
      <Rules path={path} />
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
      {files > 0 && (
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
      )}
      {report.unanswered.length > 0 && (
        <p class="is-bad">
          {plural(report.unanswered.length, 'peer')} did not answer, so more may be cached.
        </p>
      )}
      {storeError !== undefined && (
        <div class="banner warn">
          <Icon name="bad" />
          <div>
            <strong>The store cannot be listed, so only files that were loaded are shown</strong>
            <p class="words">{sentenceOf(storeError.replace(/^ufs_\w+: /, ''))}</p>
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
  const { moreFiles, report } = check;
  const children = useChildren(isListed && !report ? path : undefined);
  const rows = rowsOf(children, check);
  if (rows.length === 0) {
    const nothing = isListed
      ? `No file is at or below ${path}. If you expect some, check the spelling.`
      : 'No file was loaded here.';
    return <>{report && <p class="card empty words">{nothing}</p>}</>;
  }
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
