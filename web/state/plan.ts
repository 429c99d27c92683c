/** What a load would do, asked while its form is filled in. */
import { useEffect, useState } from 'preact/hooks';
import type { LoadPlan } from '../../src/load/job/report/load-plan.ts';
import { ask, Refusal } from './api.ts';
import type { Answer } from './polled-cell.ts';

/** People type: the plan is made when they pause. */
const PAUSE_MS = 500;

/** @param wish a `JobRequest`; undefined: there is nothing to plan yet */
export function usePlan(
  wish: object | undefined,
): Answer<LoadPlan> & { readonly isPlanning: boolean } {
  const [answer, setAnswer] = useState<Answer<LoadPlan>>({});
  const [isPlanning, setPlanning] = useState(false);
  const text = wish && JSON.stringify(wish);
  useEffect(() => {
    setPlanning(text !== undefined);
    if (text === undefined) {
      setAnswer({});
      return undefined;
    }
    const gone = new AbortController();
    const { signal } = gone;
    const plan = async (): Promise<void> => {
      const body = JSON.parse(text) as object;
      try {
        const value = await ask<LoadPlan>('v1/plan?within=10s', { method: 'POST', body, signal });
        setAnswer({ value });
      } catch (error) {
        if (signal.aborted) return;
        if (error instanceof Refusal) setAnswer({ error });
      }
      setPlanning(false);
    };
    const timer = setTimeout(() => void plan(), PAUSE_MS);
    return () => {
      clearTimeout(timer);
      gone.abort();
    };
  }, [text]);
  return { ...answer, isPlanning };
}
