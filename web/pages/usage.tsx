/** Who uses the caches, by owner and by path. */
import type { ComponentChildren, JSX } from 'preact';
import { formatSize } from '../../src/cli/text/format.ts';
import {
  figuresOf,
  limitsOf,
  nothingCachedText,
  pinnedText,
  removableOf,
  summaryOf,
} from '../../src/cli/text/usage-text.ts';
import type { OwnerUsage, PathUsage } from '../../src/contract/schemas/usage.ts';
import { Problem } from '../parts/problem.tsx';
import { useCell } from '../state/cell.ts';
import { usage, USAGE_MAX_COUNT } from '../state/polled.ts';
import { to } from '../state/route.ts';
import { ago } from '../words/time.ts';
import { removalAdviceOf, UNREAD_TITLE } from '../../src/findings/room-checks.ts';

const READS = ['last read', 'hits', 'from the store'];

export function UsagePage(): JSX.Element {
  const { value, error } = useCell(usage);
  const { owners = [], paths = [], unanswered = [] } = value ?? {};
  const unread = value ? removableOf(value, Date.now()) : [];
  return (
    <>
      <h1>Usage</h1>
      {error && <Problem error={error} />}
      {!value && !error && <p class="soft">The peers count what they hold.</p>}
      {value && paths.length === 0 && unanswered.length === 0 && (
        <p class="soft">{nothingCachedText(value)}</p>
      )}
      {unanswered.length > 0 && (
        <p class="is-bad">The figures of {unanswered.join(', ')} are missing.</p>
      )}
      {value && <p>{summaryOf(value).join(' ')}</p>}
      <Table
        title={UNREAD_TITLE.replace('the', 'The')}
        columns={['path', 'cached', 'loaded', 'last read', 'to remove them']}
        rows={unread.map((row) => [
          row.path,
          formatSize(row.bytes),
          ago(row.loadedAtMs),
          row.lastReadAtMs === undefined ? '-' : ago(row.lastReadAtMs),
          row.isOfOthers ? (
            removalAdviceOf(row)
          ) : (
            <code key={row.path}>{removalAdviceOf(row)}</code>
          ),
        ])}
      />
      <Table
        title="By principal"
        columns={['principal', 'cached', 'pinned', 'kept', 'jobs', 'schedules', ...READS]}
        rows={owners.map((row) => [
          row.name,
          formatSize(row.cachedBytes),
          formatSize(row.pinnedBytes),
          ...limitsOf(row),
          ...readsOf(row),
        ])}
      />
      <Table
        title="By path"
        columns={['path', 'principal', 'cached', 'pinned', 'quota', ...READS]}
        rows={paths.map((row) => [
          <a key={row.path} href={to('data', { path: row.path })}>
            {row.path}
          </a>,
          row.owner ?? '-',
          formatSize(row.cachedBytes),
          pinnedText(row),
          row.quotaBytes === undefined ? '-' : formatSize(row.quotaBytes),
          ...readsOf(row),
        ])}
      />
      {paths.length === USAGE_MAX_COUNT && (
        <p class="soft">
          These are the largest paths. <code>ringload cache usage</code> shows all.
        </p>
      )}
    </>
  );
}

function readsOf(row: PathUsage | OwnerUsage): string[] {
  return [row.lastReadAtMs === undefined ? '-' : ago(row.lastReadAtMs), ...figuresOf(row)];
}

interface TableProps {
  readonly title: string;
  readonly columns: readonly string[];
  readonly rows: readonly (readonly ComponentChildren[])[];
}

function Table({ title, columns, rows }: TableProps): JSX.Element | null {
  if (rows.length === 0) return null;
  return (
    <section aria-label={title}>
      <h2>{title}</h2>
      <div class="card table-frame" tabIndex={0}>
        <table>
          <thead>
            <tr>
              {columns.map((name, at) => (
                <th key={name} scope="col" class={at > 0 ? 'number' : ''}>
                  {name}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.map(([name, ...cells], row) => (
              <tr key={row}>
                <th scope="row">{name}</th>
                {cells.map((cell, at) => (
                  <td key={at} class="number">
                    {cell}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}
