/** Cuts a failing run down to the steps, options and hosts without which it does not fail. */
import type { Load, Run, Step } from './manual/steps.ts';

const SOURCES = new Set(['path', 'paths', 'index']);
/** They take most of a run's time, and few failures need them before their last step. */
const SLOW: readonly Step['kind'][] = ['rest', 'read', 'wait', 'fill', 'outage'];

/**
 * An attempt costs as much as its run is long, so the shortest candidates come first.
 * @param run its last step is the one that fails
 */
export async function shrink(run: Run, fails: (run: Run) => Promise<boolean>): Promise<Run> {
  let best = run;
  const tried = new Set([JSON.stringify(run)]);
  const attempt = async (change: Partial<Run>): Promise<boolean> => {
    const smaller = { ...best, ...change };
    if (tried.has(JSON.stringify(smaller))) return false;
    tried.add(JSON.stringify(smaller));
    const isFailing = await fails(smaller);
    if (isFailing) best = smaller;
    return isFailing;
  };
  const drop = (isMeant: (step: Step, at: number) => boolean): Promise<boolean> =>
    attempt({
      steps: best.steps.filter((it, at, all) => at === all.length - 1 || !isMeant(it, at)),
    });
  const dropHosts = async (): Promise<void> => {
    for (const hostCount of [1, 2, 3]) if (hostCount < best.hostCount) await attempt({ hostCount });
  };
  await dropHosts();
  const loadsAt = best.steps.flatMap(({ kind }, at) => (kind === 'load' ? at : []));
  for (const first of loadsAt.reverse()) if (await drop((_, at) => at < first)) break;
  await drop(({ kind }) => SLOW.includes(kind));
  for (const meant of new Set(best.steps.map(({ kind }) => kind)))
    await drop(({ kind }) => kind === meant);
  for (let before; before !== best;) {
    before = best;
    await dropHosts();
    for (let meant = best.steps.length - 2; meant >= 0; meant--)
      await drop((_, at) => at === meant);
    for (let at = best.steps.length - 1; at >= 0; at--)
      for (let next = 0, simpler; (simpler = simplerOf(best.steps[at]!)[next]);)
        if (!(await attempt({ steps: best.steps.with(at, simpler) }))) next++;
  }
  return best;
}

function simplerOf(step: Step): Step[] {
  if (step.kind === 'rest')
    return step.followsRemedies ? [{ ...step, followsRemedies: false }] : [];
  if (step.kind === 'change') {
    const all = Object.entries(step.contents);
    const halves = [all.slice(0, all.length >> 1), all.slice(all.length >> 1)];
    return all.length > 1
      ? halves.map((it) => ({ ...step, contents: Object.fromEntries(it) }))
      : [];
  }
  if (step.kind !== 'load') return [];
  const fields = Object.entries(step.load);
  return [
    ...fields
      .filter(([name]) => !SOURCES.has(name))
      .map((field) => Object.fromEntries(fields.filter((it) => it !== field)) as Load)
      .map((load) => ({ ...step, load })),
    ...(step.isDetached ? [{ ...step, isDetached: false }] : []),
  ];
}
