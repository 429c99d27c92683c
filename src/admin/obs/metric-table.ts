/**
 * All metrics with name, type, help and labels. `metrics.ts` creates the metrics from this table,
 * and the reference page is generated from it.
 *
 * Metrics use base units; names of counters end in `_total`. Label values come from fixed lists or
 * from the configuration, the access file, schedules, snapshots and FUSE mounts, never from the path of a file, a key or a job.
 */

interface MetricRow {
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  /** Label names, each with a description of its values. */
  readonly labels?: Readonly<Record<string, string>>;
  /** How series become one for a caller who may not see the paths in which they differ. Default: sum. */
  readonly merged?: 'min' | 'max';
  /** Upper limits of a histogram's buckets, in seconds. */
  readonly bucketsSeconds?: readonly number[];
}

const SCHEDULE = { schedule: 'id of the schedule', path: 'its first path, or its index file' };
const BY_PRINCIPAL = {
  principal: 'its name, or `(others)` after the first 100 that have read',
  result: 'hit, peer, miss',
};
const READER = {
  principal: 'of the token of a FUSE mount',
  fuse: '`host:/directory` of a FUSE mount that reports to this peer; absent for the clients of the peer',
};
const EVICTION_LABELS = {
  cause: 'load, read, repair, quota, ttl, shrink',
  data: 'loaded, read-through',
};
const CODES = 'ok or an error code';

export const METRIC_TABLE = {
  cache_requests_total: {
    type: 'counter',
    help: 'Segments read for clients of this peer, by where the segment was found.',
    labels: {
      result:
        'hit (on this peer), peer (on another peer), miss (read from the under store), error (no source could provide the segment)',
    },
  },
  read_bytes_total: {
    type: 'counter',
    help: 'Bytes read for clients of this peer, by where they were found.',
    labels: {
      result: 'hit (on this peer), peer (on another peer), miss (read from the under store)',
    },
  },
  principal_requests_total: {
    type: 'counter',
    help: 'Segments read for clients of this peer, by principal. A principal sees its own series, an admin all, and a request without a token none.',
    labels: BY_PRINCIPAL,
  },
  principal_read_bytes_total: {
    type: 'counter',
    help: 'Bytes read for clients of this peer, by principal. They are shown as `principal_requests_total` is.',
    labels: BY_PRINCIPAL,
  },
  reader_wait_seconds_total: {
    type: 'counter',
    help: 'Time in which at least one read waited. Its rate is the share that `ringload top` shows. The series of FUSE mounts are shown as `principal_requests_total` is.',
    labels: READER,
  },
  reader_source_seconds_total: {
    type: 'counter',
    help: 'Time in which a source was busy while a read waited, added up over paths, peers and disks.',
    labels: { ...READER, source: 'store, lookup, peer, disk' },
  },
  reader_bytes_total: {
    type: 'counter',
    help: 'Bytes for readers, including what a FUSE mount reads ahead.',
    labels: READER,
  },
  reader_origin_ratio: {
    type: 'gauge',
    help: 'Where the bytes for the clients of this peer came from in the last 5 seconds, as shares of 1.',
    labels: { from: 'host, peer, store' },
  },
  reader_files_total: {
    type: 'counter',
    help: 'Reads that began at the start of a file.',
    labels: READER,
  },
  reader_latency_seconds: {
    type: 'gauge',
    help: 'How long the requests of the last 5 seconds have waited; 0 without requests.',
    labels: { ...READER, percentile: '50, 99' },
  },
  cache_bytes: { type: 'gauge', help: 'Bytes used in the cache directories.' },
  cache_capacity_bytes: { type: 'gauge', help: 'Bytes that the cache directories may use.' },
  cache_leased_bytes: {
    type: 'gauge',
    help: 'Bytes that are protected from eviction because a running job loaded them, or a snapshot has them.',
  },
  cache_protected_bytes: {
    type: 'gauge',
    help: 'Bytes that snapshots and pins keep from eviction. The rest of the capacity is room for new data.',
  },
  cross_zone_bytes_total: {
    type: 'counter',
    help: 'Bytes of files that this peer received from peers of other zones.',
    labels: {
      kind: 'read (for clients of this peer), copy (into its cache: loads, repair, hot copies), hash (to compare a file with its hash)',
    },
  },
  cache_segments: { type: 'gauge', help: 'Segments in the cache of this peer.' },
  cache_directories: {
    type: 'gauge',
    help: 'Cache directories by state.',
    labels: { state: 'ok, failed' },
  },
  cache_disk_free_bytes: {
    type: 'gauge',
    merged: 'min',
    help: 'Free bytes on the disk of a cache directory that is too full for the configured size of the cache. Absent while the disk has enough room.',
    labels: { directory: 'path of the cache directory' },
  },
  cache_disk_needed_bytes: {
    type: 'gauge',
    merged: 'max',
    help: 'Bytes that have to be free on that disk for the configured size of the cache. Absent while the disk has enough room.',
    labels: { directory: 'path of the cache directory' },
  },
  cache_memory_bytes: {
    type: 'gauge',
    help: 'Memory used for data that readers request repeatedly.',
  },
  cache_memory_sent_bytes_total: {
    type: 'counter',
    help: 'Bytes sent to S3 clients and other peers from the memory of `cache_memory_bytes`, without reading the disk.',
  },
  sendfile_enabled: {
    type: 'gauge',
    help: '1 if the peer sends from the memory of `cache_memory_bytes` by `sendfile`, 0 if it copies every byte. `ringload doctor` shows why.',
  },
  sendfile_bytes_total: { type: 'counter', help: 'Bytes that left by `sendfile`, without a copy.' },
  cache_evictions_total: { type: 'counter', help: 'Segments evicted to free space.' },
  cache_evicted_segments_total: {
    type: 'counter',
    help: 'The segments of `cache_evictions_total`, by cause.',
    labels: EVICTION_LABELS,
  },
  cache_evicted_bytes_total: {
    type: 'counter',
    help: 'The bytes of those segments.',
    labels: EVICTION_LABELS,
  },
  segments_corrupt_total: {
    type: 'counter',
    help: 'Segments dropped because their checksum was wrong.',
  },
  ailment: {
    type: 'gauge',
    merged: 'max',
    help: '1 for each ailment of a disk, a store or a peer that this peer reports. Absent otherwise.',
    labels: {
      kind: 'what is wrong, such as disk_hangs',
      subject: 'path of the directory or store, or address of the peer',
    },
  },
  directory_failed: {
    type: 'gauge',
    merged: 'max',
    help: '1 while the peer does not use a directory because its disk fails or hangs, else 0.',
    labels: { directory: 'path of a cache directory or of the data directory' },
  },
  directory_full: {
    type: 'gauge',
    merged: 'max',
    help: '1 while the disk of a directory has too little room, else 0.',
    labels: { directory: 'path of a cache directory or of the data directory' },
  },
  mount_reachable: {
    type: 'gauge',
    merged: 'min',
    help: '1 if the peer can use the store, else 0. Absent before the first answer of the store. While the metrics are collected, an S3 store that was not used for a minute is asked for one key.',
    labels: { mount: 'path of the store' },
  },
  ufs_requests_total: {
    type: 'counter',
    help: 'Requests to under stores.',
    labels: { op: 'list, stat, read, write, delete', code: CODES },
  },
  ufs_bytes_total: {
    type: 'counter',
    help: 'Bytes read from under stores, including retries.',
  },
  ufs_request_duration_seconds: {
    type: 'histogram',
    help: 'Duration of requests to under stores, including the transfer of the body.',
    labels: { op: 'list, stat, read, write, delete' },
    bucketsSeconds: [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60],
  },
  connections_replaced_total: {
    type: 'counter',
    help: 'Connections to stores and peers that were given up because they were far slower than the others.',
    labels: {},
  },
  fill_fallbacks_total: {
    type: 'counter',
    help: 'Segments received by a store thread because the receiving threads could not receive them.',
    labels: { source: 'ufs, peer' },
  },
  fills_followed_bytes_total: {
    type: 'counter',
    help: 'Bytes that other owners copied from this peer while it was still receiving the segment, by where this peer sent them from. Only finished copies count.',
    labels: { from: 'memory, disk' },
  },
  read_troubles_total: {
    type: 'counter',
    help: 'Problems with the sources of reads on this peer: hedge (a second request was sent because the first was slow), stall (the source stopped sending), failure (the source failed).',
    labels: { kind: 'hedge, stall, failure' },
  },
  load_files_total: {
    type: 'counter',
    help: 'Files that load jobs finished while this peer was the leader, by result.',
    labels: { state: 'loaded, skipped, failed, filtered' },
  },
  load_bytes_total: {
    type: 'counter',
    help: 'Bytes that this peer loaded, by source.',
    labels: { source: 'ufs, peer' },
  },
  load_batches_refused_total: {
    type: 'counter',
    help: 'Batches of tasks that this peer refused because their leader had been replaced or their run had ended.',
  },
  schedule_behind: {
    type: 'gauge',
    merged: 'max',
    help: '1 if two runs of the schedule should have succeeded since its last success, else 0.',
    labels: SCHEDULE,
  },
  schedule_last_success_seconds: {
    type: 'gauge',
    merged: 'min',
    help: 'End of the last run of the schedule that succeeded, in seconds since 1970; 0 before the first.',
    labels: SCHEDULE,
  },
  load_jobs: {
    type: 'gauge',
    help: 'Load jobs of the cluster, by state.',
    labels: { state: 'WAITING, RUNNING, VERIFYING, SUCCEEDED, FAILED, STOPPED' },
  },
  raft_term: { type: 'gauge', help: 'Current term.' },
  raft_is_leader: { type: 'gauge', help: '1 on the leader, else 0.' },
  raft_commit_index: { type: 'gauge', help: 'Last committed entry.' },
  raft_applied_index: { type: 'gauge', help: 'Last applied entry.' },
  raft_voters: { type: 'gauge', help: 'Members with a vote.' },
  raft_voters_reachable: {
    type: 'gauge',
    help: 'Members with a vote that this peer reaches, itself included. There is no quorum unless they are more than half.',
  },
  raft_elections_total: { type: 'counter', help: 'Elections that this peer won.' },
  peers: {
    type: 'gauge',
    help: 'Members by state. Without a quorum, members that this peer cannot reach count as down.',
    labels: { state: 'joining, up, suspect, down, draining, left' },
  },
  peer_links: { type: 'gauge', help: 'Open links to other peers.' },
  cut_off: {
    type: 'gauge',
    help: '1 while this peer is cut off: it reaches no majority of the voters, so its files may be out of date. Else 0.',
  },
  rest_open: {
    type: 'gauge',
    help: '1 if other machines reach the REST port and are admins without a token (`access.anonymousRole`, `cluster.insecure`), else 0.',
  },
  peer_links_tls: { type: 'gauge', help: 'Open links to other peers that use TLS.' },
  tls_certificate_expiry_seconds: {
    type: 'gauge',
    help: 'Time at which the certificate of this peer expires, in seconds since 1970; 0 without a certificate.',
  },
  ring_epoch: {
    type: 'gauge',
    help: 'Version of the ring. It rises when the members on the ring or their weights change.',
  },
  ring_share: { type: 'gauge', help: 'Share of the ring that this peer owns, 0 to 1.' },
  guests: {
    type: 'gauge',
    help: 'Guests that have this member as their upstream member. The sum over all members counts the guests of the cluster.',
  },
  guest_selected_bytes: {
    type: 'gauge',
    help: 'Bytes of the files that loads have assigned to this guest. A member has no such series.',
    labels: { state: 'kept, missing, left_out' },
  },
  repair_copied_segments_total: {
    type: 'counter',
    help: 'Segments copied to this peer by repair, so that all owners hold their segments.',
  },
  kept_path_state: {
    type: 'gauge',
    help: '1 for the state of each snapshot. The leader reports it. Beyond 512 snapshot directories, it leaves out older snapshots without a known fault.',
    labels: {
      path: 'its directory',
      snapshot: 'its id',
      state: 'whole, restoring, short, unproved',
    },
  },
  snapshot_files_at_risk: {
    type: 'gauge',
    help: 'Files of a snapshot that are lost or down to one copy. One peer reports each snapshot, and only while it has such files.',
    labels: { path: 'the snapshot directory', snapshot: 'its id', state: 'lost, single_copy' },
  },
  http_requests_total: {
    type: 'counter',
    help: 'Answered HTTP requests.',
    labels: {
      route: 'the pattern, never the path',
      method: 'GET, HEAD, ...',
      status: 'HTTP status',
    },
  },
  http_request_duration_seconds: {
    type: 'histogram',
    help: 'Duration of HTTP requests, including the transfer of the body.',
    labels: { route: 'the pattern, never the path' },
    bucketsSeconds: [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30],
  },
  eventloop_lag_seconds: {
    type: 'gauge',
    help: 'Delay of the main event loop since the previous scrape: 99th percentile.',
  },
  eventloop_lag_median_seconds: {
    type: 'gauge',
    help: 'Delay of the main event loop since the previous scrape: median.',
  },
  eventloop_lag_max_seconds: {
    type: 'gauge',
    help: 'Delay of the main event loop since the previous scrape: maximum.',
  },
  process_cpu_seconds_total: { type: 'counter', help: 'User and system CPU time of the process.' },
  process_resident_memory_bytes: { type: 'gauge', help: 'Resident memory of the process.' },
  process_heap_used_bytes: { type: 'gauge', help: 'Heap in use.' },
  process_external_memory_bytes: {
    type: 'gauge',
    help: 'Buffers and other memory outside the heap.',
  },
  process_start_time_seconds: {
    type: 'gauge',
    help: 'Start time of the process, in seconds since 1970.',
  },
  s3_cached_listings_total: {
    type: 'counter',
    help: 'Pages of listings (S3 and REST) that were made from the caches, because the store did not answer.',
  },
  mixed_listings_total: {
    type: 'counter',
    help: 'Pages of listings for clients in which the store had replaced or deleted a loaded file.',
  },
  main_thread_lookups_total: {
    type: 'counter',
    help: 'Lookups of files by the main thread. Serving threads find loaded files without it, so only their reads get faster with more cores.',
  },
  unsure_responses_total: {
    type: 'counter',
    help: 'Lookups of files that went to the store, because members that may have their metadata did not respond.',
  },
  store_changes_total: {
    type: 'counter',
    help: 'Loaded files that this peer has found replaced or deleted in their store. They are read through until the next load.',
    labels: { kind: 'write, delete' },
  },
  changes_refused_after_pause_total: {
    type: 'counter',
    help: 'Changes that this peer refused, because it had stood still while they waited.',
  },
  connections_refused_total: {
    type: 'counter',
    help: 'Connections refused because too few file descriptors were free, by port.',
    labels: { port: "rest, data, s3, worker (the port for Alluxio's Python clients)" },
  },
  process_open_fds: { type: 'gauge', help: 'Open file descriptors; 0 when unknown.' },
  log_lines_dropped_total: {
    type: 'counter',
    help: 'Log lines dropped because stderr was too slow.',
  },
  build_info: {
    type: 'gauge',
    help: 'Always 1; the labels have the versions.',
    labels: { version: 'of Ringload', node: 'version of Node' },
  },
} as const satisfies Readonly<Record<string, MetricRow>>;

export const METRIC_PREFIX = 'ringload_';

export type MetricTable = typeof METRIC_TABLE;
export type MetricName = keyof MetricTable;

/** Names of all metrics of one type. */
export type NameOf<Type extends MetricRow['type']> = {
  [Name in MetricName]: MetricTable[Name]['type'] extends Type ? Name : never;
}[MetricName];

/** A value for each label of a metric. */
export type LabelsOf<Name extends MetricName> = MetricTable[Name] extends {
  readonly labels: infer Labels;
}
  ? { readonly [Label in keyof Labels]: string }
  : Readonly<Record<string, never>>;

export function metricRow(name: MetricName): MetricRow {
  return METRIC_TABLE[name];
}

/** Counters of events. The other counters are totals that another part keeps. */
export const COUNTED = [
  'cache_requests_total',
  'read_bytes_total',
  'principal_requests_total',
  'principal_read_bytes_total',
  'cross_zone_bytes_total',
  'ufs_requests_total',
  'ufs_bytes_total',
  'load_files_total',
  'connections_replaced_total',
  'fill_fallbacks_total',
  'fills_followed_bytes_total',
  'read_troubles_total',
  'load_bytes_total',
  'load_batches_refused_total',
  's3_cached_listings_total',
  'mixed_listings_total',
  'main_thread_lookups_total',
  'unsure_responses_total',
  'store_changes_total',
  'changes_refused_after_pause_total',
  'connections_refused_total',
  'raft_elections_total',
  'http_requests_total',
] as const satisfies readonly NameOf<'counter'>[];
export type Counted = (typeof COUNTED)[number];

/**
 * Series that exist with 0 from the start, by the values of their only label. Prometheus sees no
 * increase in a series that appears with its first count.
 */
export const FROM_ZERO: Partial<Record<Counted, readonly string[]>> = {
  cache_requests_total: ['hit', 'peer', 'miss', 'error'],
  read_bytes_total: ['hit', 'peer', 'miss'],
  cross_zone_bytes_total: ['read', 'copy', 'hash'],
  load_files_total: ['loaded', 'skipped', 'failed', 'filtered'],
  fill_fallbacks_total: ['ufs', 'peer'],
  fills_followed_bytes_total: ['memory', 'disk'],
  read_troubles_total: ['hedge', 'stall', 'failure'],
  store_changes_total: ['write', 'delete'],
  load_bytes_total: ['ufs', 'peer'],
  connections_refused_total: ['rest', 'data', 's3', 'worker'],
};
