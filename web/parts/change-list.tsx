/** The first of the files that differ between two versions of a directory. */
import type { JSX } from 'preact';
import type { FileChange } from '../../src/base/model/reports/file-changes.ts';
import { formatCount, formatSize } from '../../src/cli/text/format.ts';

const LOOKS = { added: 'is-good', removed: 'is-bad', replaced: 'soft' } as const;

export function ChangeList({
  root,
  changes,
  count,
}: {
  readonly root: string;
  readonly changes: readonly FileChange[];
  /** Of all changes, also those that are not named. */
  readonly count: number;
}): JSX.Element | null {
  if (changes.length === 0) return null;
  return (
    <ul class="changes" tabIndex={0} aria-label="Files that differ">
      {changes.map(({ kind, path, sizeBytes }) => (
        <li key={path}>
          <span class={LOOKS[kind]}>{kind}</span>
          <span class="path" title={path}>
            {path.slice(root.length + 1) || path}
          </span>
          <span class="soft">{formatSize(sizeBytes)}</span>
        </li>
      ))}
      {count > changes.length && (
        <li class="soft more">and {formatCount(count - changes.length)} more</li>
      )}
    </ul>
  );
}
