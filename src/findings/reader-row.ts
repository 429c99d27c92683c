/** Gives a FUSE mount or a peer its figures and its cause. Pure. */
import { entriesOf, joined, originsOf, quantileMs, sumOf } from '../base/waits/activity.ts';
import type { Activity, Origins } from '../base/waits/activity.ts';
import type { Station, Surroundings } from '../base/waits/cause.ts';
import type { ReaderRow } from '../base/waits/reader-rows.ts';
import { judge, waitShareOf } from './reader-cause.ts';

/** For a FUSE mount that cannot ask the cluster. */
export const NO_SURROUNDINGS: Surroundings = { peerAt: () => undefined };

export async function rowOf(station: Station, around: Surroundings): Promise<ReaderRow> {
  const { kind, name, activity } = station;
  const judged = await judge(station, around);
  if (typeof activity === 'string') return { kind, name, ...judged };
  const rateOf = (amount: number): number => (1000 * amount) / Math.max(1, activity.spanMs);
  const reads = entriesOf(activity, 'read');
  const [p50Ms, p99Ms] = [quantileMs(reads, 0.5), quantileMs(reads, 0.99)];
  const own = originsOf(activity);
  const from = kind === 'fuse' ? tracedOrigins(activity, around) : own;
  const [host = 0, peer = 0, store = 0] = [from.host, from.peer, from.store]
    .map(rateOf)
    .map(Math.round);
  const figures = {
    waitShare: Number(waitShareOf(activity).toFixed(3)),
    bytesPerSecond: Math.round(rateOf(own.host + own.peer + own.store)),
    filesPerSecond: Number(rateOf(sumOf(reads, 'amount')).toFixed(1)),
    ...(p50Ms !== undefined && p99Ms !== undefined && { p50Ms, p99Ms }),
    from: { host, peer, store },
  };
  return { kind, name, figures, ...judged };
}

/** A FUSE mount knows only which peer has sent its bytes. They are split as that peer's own bytes of the path, if it tells. */
function tracedOrigins({ entries }: Activity, around: Surroundings): Origins {
  const sums = { host: 0, peer: 0, store: 0 };
  for (const { kind, subject, path, amount } of entries) {
    if (kind !== 'hit' && kind !== 'remote') continue;
    const told = around.peerAt(subject)?.activity;
    if (typeof told !== 'object' && subject !== '') continue;
    const { host, peer, store } = originsOf(typeof told === 'object' ? told : joined([]), path);
    const scale = amount / Math.max(1, host + peer + store);
    sums[kind === 'hit' ? 'host' : 'peer'] += Math.max(0, amount - scale * (peer + store));
    sums.peer += scale * peer;
    sums.store += scale * store;
  }
  return sums;
}
