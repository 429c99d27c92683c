/** The shares of the ring in whole percent, which add up to 100. */
import type { ClusterView } from '../../src/contract/values.ts';

/** The members with the largest remainders are rounded up. */
export function shareTextOf({ members }: ClusterView, id: string): string {
  const exact = members.map((it) => ({ id: it.id, percent: 100 * it.share }));
  const spare = Math.round(exact.reduce((sum, { percent }) => sum + (percent % 1), 0));
  const ranked = exact.toSorted((a, b) => (b.percent % 1) - (a.percent % 1));
  const rank = ranked.findIndex((it) => it.id === id);
  return `${Math.floor(ranked[rank]?.percent ?? 0) + Number(rank < spare)}%`;
}
