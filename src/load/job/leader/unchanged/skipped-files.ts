/** Counts unchanged files as their tasks would have. Pure. */
import type { SkippedFiles } from '../pass/file-window.ts';
import { zeroCounters } from '../progress/counters.ts';
import { isHashed, type EqualFiles } from './range-questions.ts';

export function skippedOf({ files, held, whole }: EqualFiles, pass: number): SkippedFiles[] {
  const counters = zeroCounters();
  for (const file of files) {
    const { object, partBytes, segments } = file;
    const bytes = partBytes ?? object.sizeBytes;
    counters.listedFiles += 1;
    counters.listedBytes += bytes;
    if (partBytes === 0) counters.filteredFiles += 1;
    else counters.skippedFiles += 1;
    if (segments.length > 0) counters.skippedBytes += bytes;
    if (pass === 1 && isHashed(file)) counters.checkedFiles += 1;
  }
  const [first, last] = [files[0]?.object, files.at(-1)?.object];
  return first && last ? [{ first, last, counters, held, whole }] : [];
}
