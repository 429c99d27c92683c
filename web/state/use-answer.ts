/** Answers for one component: asked when it appears, and again when it says so. */
import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import { ask, isAbort, Refusal } from './api.ts';
import type { Answer } from './polled.ts';

export interface Asked<T> extends Answer<T> {
  readonly again: () => void;
}

/**
 * @param path undefined: nothing is asked
 * @param occasion another number asks again
 */
export function useAnswer<T>(path: string | undefined, occasion = 0): Asked<T> {
  const [answer, setAnswer] = useState<Answer<T>>({});
  const [turn, setTurn] = useState(0);
  useEffect(() => {
    if (path === undefined) {
      setAnswer({});
      return undefined;
    }
    const gone = new AbortController();
    const { signal } = gone;
    ask<T>(path, { signal }).then(
      (value) => {
        if (!signal.aborted) setAnswer({ value });
      },
      (error: unknown) => {
        if (!signal.aborted && error instanceof Refusal) setAnswer((old) => ({ ...old, error }));
      },
    );
    return () => {
      gone.abort();
    };
  }, [path, occasion, turn]);
  const again = useCallback(() => {
    setTurn((count) => count + 1);
  }, []);
  return { ...answer, again };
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
      });
  }, []);
  return { run, isBusy, error };
}
