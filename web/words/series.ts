/** Series of the last hour, summed over peers. */
import type { ClusterHistory, HistorySeries } from '../../src/contract/values.ts';

/** Amounts of each step, newest last; null where no peer knows. */
export type Series = ClusterHistory['peers'][number]['series'];

/** Ten minutes are shown at least. */
const SHOWN_MIN_COUNT = 60;

/** The sums of all peers, or the series of one, from the time on at which a peer began to keep them. */
export function seriesOf({ peers }: ClusterHistory, peerId: string | undefined): Series {
  const chosen = peers.filter((peer) => peerId === undefined || peer.peerId === peerId);
  const whole = (name: HistorySeries): readonly (number | null)[] =>
    sumOf(chosen.map(({ series }) => series[name]));
  // A peer begins to keep all of them when it starts.
  const steps = whole('readBytes');
  const known = steps.findIndex((value) => value !== null);
  const latest = Math.max(0, steps.length - SHOWN_MIN_COUNT);
  const first = known === -1 ? latest : Math.min(latest, known);
  const shown = (name: HistorySeries): readonly (number | null)[] => whole(name).slice(first);
  return {
    readBytes: shown('readBytes'),
    readRequests: shown('readRequests'),
    cacheHits: shown('cacheHits'),
    cacheMisses: shown('cacheMisses'),
    storeRequests: shown('storeRequests'),
    storeBytes: shown('storeBytes'),
    loadedBytes: shown('loadedBytes'),
  };
}

function sumOf(all: readonly (readonly (number | null)[])[]): readonly (number | null)[] {
  return (all[0] ?? []).map((_, place) => {
    const known = all.flatMap((each) => each[place] ?? []);
    return known.length === 0 ? null : totalOf(known);
  });
}

export function totalOf(values: readonly (number | null)[]): number {
  return values.reduce<number>((sum, value) => sum + (value ?? 0), 0);
}
