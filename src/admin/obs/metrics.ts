/**
 * The metrics of one peer. Each peer has its own registry, because one test process runs many
 * peers.
 *
 * Events are counted with small methods when they happen. State that another part owns (cache
 * usage, Raft term, members) is read at each scrape, so that no gauge is outdated; the node
 * registers these sources when its parts start.
 */
import { readdir } from 'node:fs/promises';
import {
  latenciesOf,
  originSharesOf,
  READER_COUNTERS,
  type MeasuredReader,
  type SeriesOf,
} from './reader-metrics.ts';
import { isOutOfUse, type Ailment } from '../../base/ailments.ts';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { Counter, Gauge, Histogram, Registry } from 'prom-client';
import type { DiskShortage } from '../../base/model/reports/disk-shortage.ts';
import type { ErrorCode } from '../../base/errors.ts';
import type { TalliedReads } from '../../base/model/reports/read-tally.ts';
import {
  type Counted,
  COUNTED,
  FROM_ZERO,
  type LabelsOf,
  METRIC_PREFIX,
  type MetricName,
  metricRow,
  type NameOf,
} from './metric-table.ts';
import { metricsSeenBy } from './seen-metrics.ts';
import type { EvictedTotal } from '../../cache/index/evictions.ts';
import type { SnapshotRisk } from '../../base/model/snapshots/snapshot-risk.ts';
import type { SnapshotCondition } from '../../base/model/reports/path-state.ts';

export type UfsOperation = 'list' | 'stat' | 'read' | 'write' | 'delete';

/** Sources that are read at each scrape. If a source throws, its metrics keep their last values. */
export interface MetricSources {
  readonly cache: () => {
    readonly usedBytes: number;
    readonly capacityBytes: number;
    readonly leasedBytes: number;
    readonly segmentCount: number;
    readonly evictedSegmentCount: number;
    readonly corruptSegmentCount: number;
    readonly directories: readonly {
      readonly path: string;
      readonly state: string;
      readonly shortage?: DiskShortage;
    }[];
  };
  readonly evictions: () => readonly EvictedTotal[];
  readonly directories: () => readonly string[];
  readonly ailments: () => readonly Ailment[];
  readonly mounts: () => readonly { readonly path: string; readonly isReachable: boolean }[];
  readonly hot: () => {
    readonly usedBytes: number;
    readonly sentBytes: number;
    readonly lentBytes: number;
  };
  readonly usesSendfile: () => boolean;
  readonly raft: () => {
    readonly term: number;
    readonly role: string;
    readonly commitIndex: number;
    readonly appliedIndex: number;
  };
  readonly voters: () => { readonly count: number; readonly reachableCount: number };
  readonly members: () => readonly { readonly state: string }[];
  readonly links: () => readonly { readonly connected: boolean; readonly usesTls?: boolean }[];
  readonly certificate: () => { readonly expiresMs: number };
  readonly jobs: () => readonly { readonly state: string }[];
  readonly schedules: () => readonly {
    readonly id: string;
    readonly spec: { readonly path: string };
    readonly behind: boolean;
    readonly lastSuccessAtMs?: number;
  }[];
  readonly ring: () => { readonly epoch: number; readonly share: number };
  readonly repair: () => { readonly copiedSegmentCount: number };
  readonly guests: () => {
    readonly hostedCount: number;
    /** Present on a guest. */
    readonly own: Record<'selectedBytes' | 'keptBytes' | 'leftOutBytes', number> | undefined;
  };
  readonly protectedBytes: () => number;
  readonly snapshotStates: () => readonly SnapshotCondition[];
  readonly snapshotsAtRisk: () => readonly SnapshotRisk[];
  readonly readers: () => readonly MeasuredReader[];
  readonly isRestOpen: () => boolean;
  readonly isCutOff: () => boolean;
  readonly log: () => { readonly droppedLineCount: number };
}

export interface UfsRequest {
  readonly op: UfsOperation;
  readonly code: ErrorCode | 'ok';
  readonly seconds: number;
}

export interface HttpExchange {
  /** The pattern of the route, such as `/v1/jobs/:id`. */
  readonly route: string;
  readonly method: string;
  readonly status: number;
  readonly seconds: number;
}

/**
 * Most routes that get a label value. The limit protects the registry if a caller passes paths
 * instead of patterns.
 */
const ROUTE_MAX_COUNT = 200;
const OTHER = 'other';
const PRINCIPAL_MAX_COUNT = 100;
/** No principal can have this name. */
const OTHER_PRINCIPALS = '(others)';
const METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS'];

/**
 * Interval at which the event loop delay is measured. It also wakes idle peers, so it is not
 * shorter; 100 ms still gives 150 values between two scrapes.
 */
const LAG_RESOLUTION_MS = 100;

/**
 * Lines of metrics that other programs expose without a prefix, so that common dashboards show them.
 * Source: Prometheus, "Writing client libraries", process metrics.
 */
const COMMON_PROCESS_METRICS = new RegExp(
  `^(?:# (?:HELP|TYPE) )?${METRIC_PREFIX}process_(?:cpu_seconds_total|resident_memory_bytes|start_time_seconds|open_fds) `,
);

export class Metrics {
  readonly #registry = new Registry();
  readonly #sources: Partial<MetricSources> = {};
  readonly #routes = new Set<string>();
  readonly #principals = new Set<string>();
  readonly #eventLoopDelay = monitorEventLoopDelay({ resolution: LAG_RESOLUTION_MS });

  readonly #counters = new Map(COUNTED.map((name) => [name, this.#counter(name)]));
  readonly #ufsDuration = this.#histogram('ufs_request_duration_seconds');
  readonly #httpDuration = this.#histogram('http_request_duration_seconds');

  /** @param version of Ringload. */
  constructor(version: string) {
    this.#eventLoopDelay.enable();
    const build = { version, node: process.version };
    this.#gauge('build_info', (gauge) => gauge.set(build, 1));
    this.#declareCache();
    this.#declareReaders();
    this.#declareRaft();
    this.#declareCluster();
    this.#declareProcess();
  }

  /** Registers sources of state; a later call replaces the sources that it names. */
  watch(sources: Partial<MetricSources>): void {
    Object.assign(this.#sources, sources);
  }

  /** Counts events. `labels` has a value for each label of the metric. */
  count<Name extends Counted>(name: Name, labels: LabelsOf<Name>, value = 1): void {
    this.#counters.get(name)?.inc(labels, value);
  }

  /** The sum of a counter over all its labels, or over those with the given values of one label. */
  async total(name: Counted, label = '', values: readonly string[] = []): Promise<number> {
    const counted = (await this.#counters.get(name)?.get())?.values ?? [];
    return counted
      .filter(({ labels }) => label === '' || values.includes(String(labels[label])))
      .reduce((sum, { value }) => sum + value, 0);
  }

  principalReads({ principal: name, counts, bytes }: TalliedReads): void {
    if (this.#principals.size < PRINCIPAL_MAX_COUNT) this.#principals.add(name);
    const principal = this.#principals.has(name) ? name : OTHER_PRINCIPALS;
    for (const result of ['hit', 'peer', 'miss'] as const) {
      this.count('principal_requests_total', { principal, result }, counts[result]);
      this.count('principal_read_bytes_total', { principal, result }, bytes[result]);
    }
  }

  ufsRequest({ op, code, seconds }: UfsRequest): void {
    this.count('ufs_requests_total', { op, code });
    this.#ufsDuration.observe({ op }, seconds);
  }

  httpRequest({ route, method, status, seconds }: HttpExchange): void {
    const label = this.#routeLabel(route);
    const known = METHODS.includes(method) ? method : OTHER;
    this.count('http_requests_total', { route: label, method: known, status: String(status) });
    this.#httpDuration.observe({ route: label }, seconds);
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  /** Returns the metrics in the Prometheus text format. */
  async render(): Promise<string> {
    const text = await this.#registry.metrics();
    const common = text.split('\n').filter((line) => COMMON_PROCESS_METRICS.test(line));
    return text + common.map((line) => `${line.replace(METRIC_PREFIX, '')}\n`).join('');
  }

  /** What a caller may see of the text of {@link render}. */
  readonly seenBy = metricsSeenBy;

  /** Names of all exposed metrics, without the prefix. */
  names(): string[] {
    return this.#registry.getMetricsAsArray().map(({ name }) => name.slice(METRIC_PREFIX.length));
  }

  /** Stops measuring the event loop. */
  close(): void {
    this.#eventLoopDelay.disable();
    this.#registry.clear();
  }

  #declareCache(): void {
    const cache = () => this.#sources.cache?.();
    const hot = () => this.#sources.hot?.();
    this.#gauge('cache_bytes', (gauge) => gauge.set(cache()?.usedBytes ?? 0));
    this.#gauge('cache_capacity_bytes', (gauge) => gauge.set(cache()?.capacityBytes ?? 0));
    this.#gauge('cache_leased_bytes', (gauge) => gauge.set(cache()?.leasedBytes ?? 0));
    this.#gauge('cache_protected_bytes', (gauge) =>
      gauge.set(this.#sources.protectedBytes?.() ?? 0),
    );
    this.#gauge('cache_segments', (gauge) => gauge.set(cache()?.segmentCount ?? 0));
    this.#gauge('cache_directories', (gauge) =>
      setCounts(gauge, ['ok', 'failed'], cache()?.directories ?? []),
    );
    const setShortages = (gauge: Gauge, figure: keyof DiskShortage): void => {
      gauge.reset();
      for (const { path, shortage } of cache()?.directories ?? [])
        if (shortage) gauge.set({ directory: path }, shortage[figure]);
    };
    this.#gauge('cache_disk_free_bytes', (gauge) => setShortages(gauge, 'freeBytes'));
    this.#gauge('cache_disk_needed_bytes', (gauge) => setShortages(gauge, 'neededBytes'));
    this.#gauge('ailment', (gauge) => {
      gauge.reset();
      for (const { kind, subject } of this.#sources.ailments?.() ?? [])
        gauge.set({ kind, subject }, 1);
    });
    this.#gauge('directory_failed', (gauge) => this.#setDirectories(gauge, isOutOfUse));
    this.#gauge('directory_full', (gauge) =>
      this.#setDirectories(gauge, (ailments, path) =>
        ailments.some(({ kind, subject }) => kind === 'disk_full' && subject === path),
      ),
    );
    this.#gauge('mount_reachable', (gauge) => {
      gauge.reset();
      for (const { path, isReachable } of this.#sources.mounts?.() ?? [])
        gauge.set({ mount: path }, isReachable ? 1 : 0);
    });
    this.#gauge('cache_memory_bytes', (gauge) => gauge.set(hot()?.usedBytes ?? 0));
    this.#total('cache_memory_sent_bytes_total', () => hot()?.sentBytes ?? 0);
    this.#gauge('sendfile_enabled', (gauge) => gauge.set(this.#sources.usesSendfile?.() ? 1 : 0));
    this.#total('sendfile_bytes_total', () => hot()?.lentBytes ?? 0);
    this.#total('cache_evictions_total', () => cache()?.evictedSegmentCount ?? 0);
    this.#declareEvicted('cache_evicted_segments_total', 'segmentCount');
    this.#declareEvicted('cache_evicted_bytes_total', 'bytes');
    this.#total('segments_corrupt_total', () => cache()?.corruptSegmentCount ?? 0);
  }

  #declareEvicted(name: NameOf<'counter'>, figure: 'segmentCount' | 'bytes'): void {
    const fill = (): void => {
      const totals = this.#sources.evictions?.() ?? [];
      counter.reset();
      for (const { cause, isLoaded, [figure]: value } of totals)
        counter.inc({ cause, data: isLoaded ? 'loaded' : 'read-through' }, value);
    };
    const counter: Counter = new Counter({
      ...this.#declaration(name),
      collect: () => unlessItThrows(fill),
    });
  }

  #setDirectories(
    gauge: Gauge,
    holds: (ailments: readonly Ailment[], path: string) => boolean,
  ): void {
    const ailments = this.#sources.ailments?.() ?? [];
    for (const directory of this.#sources.directories?.() ?? [])
      gauge.set({ directory }, Number(holds(ailments, directory)));
  }

  #declareReaders(): void {
    const fill = (metric: Counter | Gauge, seriesOf: SeriesOf): void => {
      metric.reset();
      for (const reader of this.#sources.readers?.() ?? [])
        for (const [labels, value] of seriesOf(reader))
          metric.inc({ ...reader.labels, ...labels }, value);
    };
    for (const [name, seriesOf] of READER_COUNTERS) {
      const collect = (): Promise<void> => unlessItThrows(() => fill(counter, seriesOf));
      const counter: Counter = new Counter({ ...this.#declaration(name), collect });
    }
    this.#gauge('reader_origin_ratio', (gauge) => fill(gauge, originSharesOf));
    this.#gauge('reader_latency_seconds', (gauge) => fill(gauge, latenciesOf));
  }

  #declareRaft(): void {
    const voters = () => this.#sources.voters?.();
    this.#gauge('raft_voters', (gauge) => gauge.set(voters()?.count ?? 0));
    this.#gauge('raft_voters_reachable', (gauge) => gauge.set(voters()?.reachableCount ?? 0));
    const raft = () => this.#sources.raft?.();
    this.#gauge('raft_term', (gauge) => gauge.set(raft()?.term ?? 0));
    this.#gauge('raft_is_leader', (gauge) => gauge.set(raft()?.role === 'leader' ? 1 : 0));
    this.#gauge('raft_commit_index', (gauge) => gauge.set(raft()?.commitIndex ?? 0));
    this.#gauge('raft_applied_index', (gauge) => gauge.set(raft()?.appliedIndex ?? 0));
  }

  #declareCluster(): void {
    const sources = this.#sources;
    this.#gauge('load_jobs', (gauge) => setCounts(gauge, JOB_STATES, sources.jobs?.() ?? []));
    this.#gauge('schedule_behind', (gauge) =>
      this.#setSchedules(gauge, ({ behind }) => Number(behind)),
    );
    this.#gauge('schedule_last_success_seconds', (gauge) =>
      this.#setSchedules(gauge, ({ lastSuccessAtMs = 0 }) => lastSuccessAtMs / 1000),
    );
    this.#gauge('peers', (gauge) => setCounts(gauge, MEMBER_STATES, sources.members?.() ?? []));
    this.#gauge('peer_links', (gauge) =>
      gauge.set((sources.links?.() ?? []).filter(({ connected }) => connected).length),
    );
    this.#gauge('cut_off', (gauge) => gauge.set(Number(sources.isCutOff?.() ?? false)));
    this.#gauge('rest_open', (gauge) => gauge.set(Number(sources.isRestOpen?.() ?? false)));
    this.#gauge('peer_links_tls', (gauge) => {
      const secure = (sources.links?.() ?? []).filter(({ usesTls }) => usesTls === true);
      gauge.set(secure.filter(({ connected }) => connected).length);
    });
    this.#gauge('tls_certificate_expiry_seconds', (gauge) =>
      gauge.set((sources.certificate?.().expiresMs ?? 0) / 1000),
    );
    this.#gauge('ring_epoch', (gauge) => gauge.set(sources.ring?.().epoch ?? 0));
    this.#gauge('ring_share', (gauge) => gauge.set(sources.ring?.().share ?? 0));
    this.#gauge('guests', (gauge) => gauge.set(sources.guests?.().hostedCount ?? 0));
    this.#gauge('guest_selected_bytes', (gauge) => {
      const own = sources.guests?.().own;
      if (!own) return;
      gauge.set({ state: 'kept' }, own.keptBytes);
      gauge.set({ state: 'left_out' }, own.leftOutBytes);
      gauge.set({ state: 'missing' }, own.selectedBytes - own.keptBytes - own.leftOutBytes);
    });
    this.#total('repair_copied_segments_total', () => sources.repair?.().copiedSegmentCount ?? 0);
    this.#gauge('kept_path_state', (gauge) => {
      gauge.reset();
      for (const { path, snapshot, pathState: state } of sources.snapshotStates?.() ?? [])
        gauge.set({ path, snapshot, state }, 1);
    });
    this.#gauge('snapshot_files_at_risk', (gauge) => {
      gauge.reset();
      for (const { root: path, id: snapshot, ...risk } of sources.snapshotsAtRisk?.() ?? []) {
        gauge.set({ path, snapshot, state: 'lost' }, risk.lostFiles);
        gauge.set({ path, snapshot, state: 'single_copy' }, risk.singleCopyFiles);
      }
    });
    this.#total('log_lines_dropped_total', () => sources.log?.().droppedLineCount ?? 0);
  }

  #setSchedules(
    gauge: Gauge,
    of: (schedule: ReturnType<MetricSources['schedules']>[number]) => number,
  ): void {
    gauge.reset();
    for (const each of this.#sources.schedules?.() ?? [])
      gauge.set({ schedule: each.id, path: each.spec.path }, of(each));
  }

  #declareProcess(): void {
    const startSeconds = Date.now() / 1000 - process.uptime();
    this.#gauge('eventloop_lag_median_seconds', (gauge) => gauge.set(this.#lagSeconds(50)));
    this.#gauge('eventloop_lag_max_seconds', (gauge) => gauge.set(this.#lagSeconds(100)));
    this.#gauge('eventloop_lag_seconds', (gauge) => {
      gauge.set(this.#lagSeconds(99));
      // Why here: gauges are read in the order of their declaration, and this is the last one that
      // uses the histogram.
      this.#eventLoopDelay.reset();
    });
    this.#total('process_cpu_seconds_total', () => {
      const { user, system } = process.cpuUsage();
      return (user + system) / 1e6;
    });
    this.#gauge('process_resident_memory_bytes', (gauge) => gauge.set(process.memoryUsage.rss()));
    this.#gauge('process_heap_used_bytes', (gauge) => gauge.set(process.memoryUsage().heapUsed));
    this.#gauge('process_external_memory_bytes', (gauge) =>
      gauge.set(process.memoryUsage().external),
    );
    this.#gauge('process_start_time_seconds', (gauge) => gauge.set(startSeconds));
    this.#gauge('process_open_fds', async (gauge) => gauge.set(await openFileCount()));
  }

  /**
   * The histogram measures whole timer periods, so the period is subtracted: an idle loop shows 0.
   */
  #lagSeconds(percentile: number): number {
    const histogram = this.#eventLoopDelay;
    const delayNs = histogram.count === 0 ? 0 : histogram.percentile(percentile);
    return Math.max(0, delayNs / 1e9 - LAG_RESOLUTION_MS / 1e3);
  }

  #routeLabel(route: string): string {
    if (!this.#routes.has(route)) {
      if (this.#routes.size >= ROUTE_MAX_COUNT) return OTHER;
      this.#routes.add(route);
    }
    return route;
  }

  #counter(name: Counted): Counter {
    const declaration = this.#declaration(name);
    const counter = new Counter(declaration);
    const [label = ''] = declaration.labelNames;
    for (const value of FROM_ZERO[name] ?? []) counter.inc({ [label]: value }, 0);
    return counter;
  }

  #histogram(name: NameOf<'histogram'>): Histogram {
    const buckets = [...(metricRow(name).bucketsSeconds ?? [])];
    return new Histogram({ ...this.#declaration(name), buckets });
  }

  /** Creates a gauge that is set at each scrape. */
  #gauge(name: NameOf<'gauge'>, collect: (gauge: Gauge) => void | Promise<void>): void {
    const gauge: Gauge = new Gauge({
      ...this.#declaration(name),
      collect: () => unlessItThrows(() => collect(gauge)),
    });
  }

  /** Creates a counter whose total another part keeps. */
  #total(name: NameOf<'counter'>, total: () => number): void {
    const counter: Counter = new Counter({
      ...this.#declaration(name),
      collect: () =>
        unlessItThrows(() => {
          const value = total();
          counter.reset();
          counter.inc(value);
        }),
    });
  }

  #declaration(name: MetricName) {
    const { help, labels } = metricRow(name);
    return {
      name: `${METRIC_PREFIX}${name}`,
      help,
      labelNames: Object.keys(labels ?? {}),
      registers: [this.#registry],
    };
  }
}

const JOB_STATES = ['WAITING', 'RUNNING', 'VERIFYING', 'SUCCEEDED', 'FAILED', 'STOPPED'];
const MEMBER_STATES = ['joining', 'up', 'suspect', 'down', 'draining', 'left'];

/** Sets all known states, so that a state without members shows 0 and does not disappear. */
function setCounts(
  gauge: Gauge,
  states: readonly string[],
  things: readonly { readonly state: string }[],
): void {
  for (const state of states) {
    gauge.set({ state }, things.filter((thing) => thing.state === state).length);
  }
}

/** Catches errors of one source, so that the other metrics of the scrape are still delivered. */
async function unlessItThrows(collect: () => void | Promise<void>): Promise<void> {
  try {
    await collect();
  } catch {
    // The metric keeps its last value.
  }
}

/** Returns 0 when the system does not provide the number. */
async function openFileCount(): Promise<number> {
  try {
    return (await readdir('/proc/self/fd')).length;
  } catch {
    return 0;
  }
}
