/**
 * Names the stalls of this peer. A peer that was short of processor time has measured nothing but that,
 * so it does not blame the disk, the store or the network for a check that was slow.
 */
import { STALLS_KEPT_MS, type StallWatch } from '../../base/stall-watch.ts';
import type { CheckResult } from '../../contract/values.ts';
import { BUSY_REMEDY, type TimedCheck, note } from '../../findings/check.ts';

/**
 * @param startedMs when the checks began
 * @param isSlow the verdict of the cluster, which also knows of many short stalls
 */
export function withHostCheck(
  findings: readonly TimedCheck[],
  watch: Pick<StallWatch, 'slowdown' | 'stalls'>,
  startedMs: number,
  isSlow = false,
): readonly CheckResult[] {
  const { slowdown } = watch;
  const stalls = watch.stalls();
  const wasBusy = isSlow || slowdown > 0 || stalls.some(({ endMs }) => endMs > startedMs);
  const checks = findings.map(({ isTimed, ...check }): CheckResult => {
    if (!isTimed || !wasBusy) return check;
    const text = `${check.text}, but this peer was short of CPU time`;
    return { ...check, level: 'note', text, remedy: 'check again when its host is calm' };
  });
  const facts: string[] = [];
  if (stalls.length > 0) {
    const times = stalls.length === 1 ? 'once' : `${stalls.length} times`;
    const seconds = (Math.max(...stalls.map(({ lengthMs }) => lengthMs)) / 1000).toFixed(1);
    const minutes = STALLS_KEPT_MS / 60_000;
    facts.push(`this peer stalled ${times} in ${minutes} minutes, for up to ${seconds} s`);
  }
  if (slowdown > 0) {
    facts.push(`the CPUs are overloaded: work takes ${slowdown.toFixed()} times as long`);
  }
  const remedy = slowdown > 0 ? BUSY_REMEDY : `${BUSY_REMEDY}, unless it was suspended`;
  return facts.length === 0 ? checks : [note('host', facts.join('; '), remedy), ...checks];
}
