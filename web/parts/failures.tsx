/** Files that a load could not load, by cause. */
import type { JSX } from 'preact';
import { formatCount, plural } from '../../src/cli/text/format.ts';
import type { FailedFile, JobStatus } from '../../src/load/job/report/job-status.ts';
import { meaningOf } from '../words/problems.ts';
import { Icon } from './icon.tsx';

const SHOWN_MAX_COUNT = 100;

export function Failures({ job }: { readonly job: JobStatus }): JSX.Element | null {
  const { failedFiles, counters, failedFilesSavedTo } = job;
  if (counters.failedFiles === 0) return null;
  return (
    <section aria-labelledby="failures-title">
      <h2 id="failures-title">{plural(counters.failedFiles, 'file')} failed</h2>
      {byCause(failedFiles).map(([cause, files]) => (
        <details key={cause} class="card cause">
          <summary>
            <Icon name="bad" />
            <span>
              <strong>{meaningOf(files[0]?.code ?? '').title}</strong>
              <span class="words soft">{cause}</span>
            </span>
            <span class="count">{plural(files.length, 'file')}</span>
          </summary>
          <ul class="paths">
            {files.slice(0, SHOWN_MAX_COUNT).map(({ path }) => (
              <li key={path}>{path}</li>
            ))}
            {files.length > SHOWN_MAX_COUNT && (
              <li class="soft">and {formatCount(files.length - SHOWN_MAX_COUNT)} more</li>
            )}
          </ul>
        </details>
      ))}
      {failedFilesSavedTo !== undefined && (
        <p class="soft words">The leader keeps the whole list in {failedFilesSavedTo}.</p>
      )}
    </section>
  );
}

/** The most frequent cause first. Messages differ in the paths that they name. */
function byCause(files: readonly FailedFile[]): readonly (readonly [string, FailedFile[]])[] {
  const causes = new Map<string, FailedFile[]>();
  for (const file of files) {
    const cause = file.message.replaceAll(file.path, 'the file');
    const same = causes.get(cause);
    if (same) same.push(file);
    else causes.set(cause, [file]);
  }
  return [...causes].sort(([, a], [, b]) => b.length - a.length);
}
