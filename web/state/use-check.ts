/**
 * What is cached of a path, as it comes in: its directories and files, and the sums at the end. A check lists
 * the store, so the longer it takes, the more rarely it is repeated.
 */
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type {
  CheckedDirectory,
  CheckedFile,
  CheckEvent,
  CheckReport,
} from '../../src/retention/cache-report.ts';
import { isAtOrBelow } from '../../src/stores/path.ts';
import { ask, askLines, query, Refusal } from './api.ts';
import { book } from './book.ts';
import { useCell } from './cell.ts';
import { Polled } from './polled-cell.ts';
import { deeds } from './use-answer.ts';

export interface Check {
  readonly directories: readonly CheckedDirectory[];
  readonly files: readonly CheckedFile[];
  /** Files that are not in `files`, because there are too many. */
  readonly moreFiles: number;
  readonly report?: CheckReport;
  readonly error?: Refusal;
  /** Present if the check has taken so long that it is rarely repeated: when it began. */
  readonly trueAtMs?: number;
}

const NOTHING: Check = { directories: [], files: [], moreFiles: 0 };
/** More rows help nobody, and cost memory. */
const FILES_MAX_COUNT = 2000;
const DRAW_MS = 200;
const EVERY_MS = 10_000;
const REST_FACTOR = 20;
/** After so long, the page finds out whether the path is large or the store is silent. */
const DOUBT_MS = 2000;
const STORE_PATIENCE_MS = 8000;

export function useCheck(path: string, store: boolean): Check & { readonly again: () => void } {
  const [begun, setBegun] = useState<Check>(NOTHING);
  const polled = useMemo(
    () =>
      new Polled((signal) => (store ? checkWithStore : checkCaches)(path, signal, setBegun), {
        everyMs: (last, tookMs) => (last?.trueAtMs ? REST_FACTOR * tookMs : EVERY_MS),
        isLong: true,
      }),
    [path, store],
  );
  const states = useCell(book)
    .jobs.filter((job) => isAtOrBelow(job.path, path) || isAtOrBelow(path, job.path))
    .map(({ id, state }) => id + state)
    .join();
  const seen = useRef(states);
  useEffect(() => {
    if (seen.current !== states) polled.refresh();
    seen.current = states;
  }, [states]);
  const again = (): void => polled.refresh(0);
  useEffect(() => deeds.watch(again), [polled]);
  const { value, error } = useCell(polled);
  return { ...(value ?? (error ? NOTHING : begun)), ...(error && { error }), again };
}

type Show = (begun: Check) => void;

/** Without the store, if that does not even list one name. */
async function checkWithStore(path: string, signal: AbortSignal, show: Show): Promise<Check> {
  const ended = new AbortController();
  const both = AbortSignal.any([signal, ended.signal]);
  const outcome = await Promise.race([
    read(path, true, both, show),
    untilStoreFails(path, both),
  ]).finally(() => ended.abort());
  if (typeof outcome !== 'string') return outcome;
  const { report, ...cached } = await checkCaches(path, signal, show);
  return { ...cached, ...(report && { report: { ...report, storeError: outcome } }) };
}

function checkCaches(path: string, signal: AbortSignal, show: Show): Promise<Check> {
  return read(path, false, signal, show);
}

/** Resolves with the cause, and never if the store works. */
function untilStoreFails(path: string, signal: AbortSignal): Promise<string> {
  const { promise, resolve } = Promise.withResolvers<string>();
  setTimeout(() => {
    if (signal.aborted) return;
    const silent = `it has not answered for ${STORE_PATIENCE_MS / 1000} s`;
    const timer = setTimeout(() => resolve(silent), STORE_PATIENCE_MS);
    void ask(`v1/files/children${query({ path, limit: 1, check: true })}`, { signal })
      .catch((thrown: unknown) => {
        const { code, message, isFinal } = Refusal.of(thrown);
        if (!signal.aborted && code.startsWith('ufs_') && !isFinal) resolve(message);
      })
      .finally(() => clearTimeout(timer));
  }, DOUBT_MS);
  return promise;
}

async function read(path: string, store: boolean, signal: AbortSignal, show: Show): Promise<Check> {
  const directories = new Map<string, CheckedDirectory>();
  const files: CheckedFile[] = [];
  let moreFiles = 0;
  const found = (): Check => ({
    directories: [...directories.values()],
    files: [...files],
    moreFiles,
  });
  const address = `v1/cache/check${query({ path, list: 'children', store })}`;
  const beganMs = Date.now();
  let shownMs = beganMs;
  let lastPath: string | undefined;
  for await (const event of askLines<CheckEvent>(address, { signal })) {
    if ('report' in event) {
      const isRare = REST_FACTOR * (Date.now() - beganMs) > 2 * EVERY_MS;
      return { ...found(), report: event.report, ...(isRare && { trueAtMs: beganMs }) };
    }
    // The last line may come again.
    if ('directory' in event) directories.set(event.directory.path, event.directory);
    else if ('file' in event && lastPath !== event.file.path) {
      lastPath = event.file.path;
      if (files.length < FILES_MAX_COUNT) files.push(event.file);
      else moreFiles += 1;
    }
    if (Date.now() - shownMs > DRAW_MS) {
      shownMs = Date.now();
      show(found());
    }
  }
  throw new Refusal('unreachable', 0, 'the check has ended early');
}
