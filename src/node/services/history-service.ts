/** The last hour of all peers. Each peer keeps its own; the one that is asked gathers them. */
import type { Clock } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import { isPresent } from '../../cluster/member.ts';
import { HISTORY_SERIES } from '../../http/schemas/cluster.ts';
import {
  type ClusterHistory,
  HISTORY_MAX_COUNT,
  type HistorySeries,
  type HistoryService,
} from '../../http/services.ts';
import { History, type HistoryView, STEP_MS } from '../../obs/history.ts';
import type { Metrics } from '../../obs/metrics.ts';
import type { ClusterParts } from '../parts/form-cluster.ts';

const HISTORY = 'history.view';
const DEADLINE_MS = 2000;

type View = HistoryView<HistorySeries>;

export interface HistoryServiceOptions extends Pick<ClusterParts, 'self' | 'network' | 'state'> {
  readonly metrics: Pick<Metrics, 'total'>;
  readonly clock: Clock;
}

export class NodeHistoryService implements HistoryService {
  readonly #options: HistoryServiceOptions;
  readonly #own: History<HistorySeries>;

  constructor(options: HistoryServiceOptions) {
    const { clock, metrics, network } = options;
    this.#options = options;
    this.#own = new History({ clock, names: HISTORY_SERIES, totals: () => totalsOf(metrics) });
    network.onRequest(HISTORY, (_from, payload) => {
      const { count = HISTORY_MAX_COUNT } = (payload ?? {}) as { readonly count?: number };
      return this.#own.view(count);
    });
  }

  async view(count: number): Promise<ClusterHistory> {
    const { self, network, state, clock } = this.#options;
    const unanswered: PeerId[] = [];
    const members = [...state.current.members.values()].filter(isPresent);
    const own = await this.#own.view(count);
    const endedMs = clock.wallMs() - own.ageMs;
    const found = await Promise.all(
      members.map(async ({ id: peerId, address }) => {
        if (peerId === self) return [{ peerId, address, series: own.series }];
        try {
          // One more, because the newest one may have ended after this peer's.
          const asked = { count: count + 1 };
          const view = (await network.request(peerId, HISTORY, asked, DEADLINE_MS)) as View;
          return [{ peerId, address, series: alignedSeries(view, own.ageMs, count) }];
        } catch {
          unanswered.push(peerId);
          return [];
        }
      }),
    );
    return {
      stepMs: STEP_MS,
      endsAtMs: Math.round(endedMs / STEP_MS) * STEP_MS,
      peers: found.flat(),
      unanswered,
    };
  }

  close(): void {
    this.#own.close();
  }
}

/** Moves another peer's steps to those of this peer, by their age: their clocks may differ. */
function alignedSeries({ ageMs, series }: View, ownAgeMs: number, count: number): View['series'] {
  const shift = Math.round((ageMs - ownAgeMs) / STEP_MS);
  const aligned = HISTORY_SERIES.map((name) => {
    const amounts = series[name];
    const first = amounts.length - count + shift;
    return [name, Array.from({ length: count }, (_, index) => amounts[first + index] ?? null)];
  });
  return Object.fromEntries(aligned) as View['series'];
}

async function totalsOf(metrics: Pick<Metrics, 'total'>): Promise<Record<HistorySeries, number>> {
  return {
    readBytes: await metrics.total('read_bytes_total'),
    readRequests: await metrics.total('cache_requests_total'),
    cacheHits: await metrics.total('cache_requests_total', 'result', ['hit', 'peer']),
    cacheMisses: await metrics.total('cache_requests_total', 'result', ['miss']),
    storeRequests: await metrics.total('ufs_requests_total'),
    storeBytes: await metrics.total('ufs_bytes_total'),
    loadedBytes: await metrics.total('load_bytes_total'),
  };
}
