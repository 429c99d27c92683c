/** What is cached of a path, as it comes in: its directories and files, and the sums at the end. */
import { useEffect, useState } from 'preact/hooks';
import type {
  CheckedDirectory,
  CheckedFile,
  CheckEvent,
  CheckReport,
} from '../../src/retention/cache-report.ts';
import { askLines, query, Refusal } from './api.ts';

export interface Check {
  readonly directories: readonly CheckedDirectory[];
  readonly files: readonly CheckedFile[];
  /** Files that are not in `files`, because there are too many. */
  readonly moreFiles: number;
  readonly report?: CheckReport;
  readonly error?: Refusal;
}

const NOTHING: Check = { directories: [], files: [], moreFiles: 0 };
/** More rows help nobody, and cost memory. */
const FILES_MAX_COUNT = 2000;
const DRAW_MS = 200;

export interface CheckWish {
  readonly path: string;
  readonly store: boolean;
  /** Another number asks again. */
  readonly turn?: number;
}

export function useCheck({ path, store, turn }: CheckWish): Check {
  const [check, setCheck] = useState<Check>(NOTHING);
  useEffect(() => {
    const gone = new AbortController();
    const directories = new Map<string, CheckedDirectory>();
    const files: CheckedFile[] = [];
    let moreFiles = 0;
    const show = (end: Pick<Check, 'report' | 'error'> = {}): void => {
      if (gone.signal.aborted) return;
      setCheck({ directories: [...directories.values()], files: [...files], moreFiles, ...end });
    };
    const read = async (): Promise<void> => {
      const address = `v1/cache/check${query({ path, list: 'children', store })}`;
      let shownAt = performance.now();
      for await (const event of askLines<CheckEvent>(address, { signal: gone.signal })) {
        if ('report' in event) {
          show({ report: event.report });
          return;
        }
        // The last line may come again.
        if ('directory' in event) directories.set(event.directory.path, event.directory);
        else if ('file' in event && files.at(-1)?.path !== event.file.path) {
          if (files.length < FILES_MAX_COUNT) files.push(event.file);
          else moreFiles += 1;
        }
        if (turn === 0 && performance.now() - shownAt > DRAW_MS) {
          shownAt = performance.now();
          show();
        }
      }
    };
    read().catch((thrown: unknown) => {
      if (thrown instanceof Refusal) show({ error: thrown });
    });
    return () => {
      gone.abort();
    };
  }, [path, store, turn]);
  return check;
}
