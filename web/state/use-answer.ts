/** Answers for one component, which follow the cluster, and the changes that it makes. */
import { useCallback, useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { ask, isAbort, Refusal } from './api.ts';
import { onEvent } from './book.ts';
import { Cell, useCell } from './cell.ts';
import { Polled, type Answer } from './polled-cell.ts';

const NOT_ASKED = new Cell<Answer<never>>({});
/** Counts the changes that this page has made. */
export const deeds = new Cell(0);

/**
 * Asked again after each event and each change that the page makes. Tags and cached bytes have no events.
 * @param path undefined: nothing is asked
 */
export function useAnswer<T>(
  path: string | undefined,
  everyMs: number | ((value: T | undefined) => number) = 5000,
): Answer<T> {
  const polled = useMemo(() => {
    if (path === undefined) return undefined;
    const pace = typeof everyMs === 'number' ? () => everyMs : everyMs;
    return new Polled((signal) => ask<T>(path, { signal }), pace);
  }, [path]);
  useEffect(() => onEvent(() => polled?.refresh()), [polled]);
  useEffect(() => deeds.watch(() => polled?.refresh(0)), [polled]);
  return useCell<Answer<T>>(polled ?? NOT_ASKED);
}

export interface Deed {
  readonly run: (work: () => Promise<void>) => void;
  readonly isBusy: boolean;
  readonly error: Refusal | undefined;
}

/** For buttons that change something: one change at a time, and its error. */
export function useDeed(): Deed {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<Refusal | undefined>(undefined);
  const busy = useRef(false);
  const run = useCallback((work: () => Promise<void>) => {
    if (busy.current) return;
    busy.current = true;
    setBusy(true);
    setError(undefined);
    work()
      .catch((thrown: unknown) => {
        if (thrown instanceof Refusal) setError(thrown);
        // The page was left while the work went on.
        else if (!isAbort(thrown)) throw thrown;
      })
      .finally(() => {
        busy.current = false;
        setBusy(false);
        deeds.set(deeds.value + 1);
      });
  }, []);
  return { run, isBusy, error };
}
