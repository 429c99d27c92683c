/** Cuts a failing run down to the steps, options and hosts without which it does not fail. */
import type { Load, Run, Step } from './manual/steps.ts';

const SOURCES = new Set(['path', 'paths', 'index']);

export async function shrink(run: Run, fails: (run: Run) => Promise<boolean>): Promise<Run> {
  let best = run;
  const attempt = async (smaller: Run): Promise<boolean> => {
    const isFailing = await fails(smaller);
    if (isFailing) best = smaller;
    return isFailing;
  };
  for (let before; before !== best;) {
    before = best;
    // First, because fewer hosts make all other attempts faster.
    for (const hostCount of [1, 2, 3])
      if (hostCount < best.hostCount) await attempt({ ...best, hostCount });
    for (let size = best.steps.length >> 1; size >= 1; size = Math.floor(size / 2))
      // The last step is the one that fails.
      for (let end = best.steps.length - 1; end > 0; end -= size)
        await attempt({
          ...best,
          steps: best.steps.toSpliced(Math.max(0, end - size), Math.min(end, size)),
        });
    for (let at = 0; at < best.steps.length; at++)
      for (let next = 0, simpler; (simpler = simplerOf(best.steps[at]!)[next]);)
        if (!(await attempt({ ...best, steps: best.steps.with(at, simpler) }))) next++;
  }
  return best;
}

function simplerOf(step: Step): Step[] {
  if (step.kind === 'rest')
    return step.followsRemedies ? [{ ...step, followsRemedies: false }] : [];
  if (step.kind === 'change')
    return Object.keys(step.contents).map((path) => ({
      ...step,
      contents: without(step.contents, path),
    }));
  if (step.kind !== 'load') return [];
  const options = Object.keys(step.load).filter((field) => !SOURCES.has(field));
  return [
    ...options.map((field) => ({ ...step, load: without(step.load, field) as Load })),
    ...(step.isDetached ? [{ ...step, isDetached: false }] : []),
  ];
}

function without<Value>(
  fields: Readonly<Record<string, Value>>,
  name: string,
): Record<string, Value> {
  return Object.fromEntries(Object.entries(fields).filter(([key]) => key !== name));
}
