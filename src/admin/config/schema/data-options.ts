/**
 * Options for storing and moving data: cache, under file systems, load jobs. `schema.ts` has the
 * whole schema and its conventions.
 */
import * as z from 'zod';
import { GIB, KIB, MIB } from '../../../base/units.ts';
import {
  formatCacheDirectory,
  formatMount,
  parseCacheDirectory,
  parseMount,
  parseMountMembers,
} from './list-items.ts';
import { mount, MOUNT_PATHS } from './mount.ts';
import {
  bytes,
  bytesValue,
  choice,
  DAY_MS,
  durationMs,
  HOUR_MS,
  integer,
  list,
  MINUTE_MS,
  SECOND_MS,
  text,
  toggle,
} from './option.ts';
import { HUB } from '../../../stores/hub/kind.ts';
import { anyOf } from '../../../stores/settings.ts';
import { kindOf, STORE_KINDS } from '../../../stores/table.ts';
import { DEFAULT_PATIENCE_MS } from '../../../base/short-timers.ts';

const TIB = 1024 * GIB;

const CACHE_DIRECTORY = z.strictObject({
  path: z.string().min(1),
  capacityBytes: bytesValue(16 * MIB, 1024 * TIB),
  maxBytes: bytesValue(16 * MIB, 1024 * TIB).exactOptional(),
});

export const cache = z.strictObject({
  directories: list({
    description:
      'Directories for cached segments, one per disk. `capacityBytes` is the maximum that each may use: a size, or a percentage of its disk such as 90%. A percentage is measured at the start, and leaves space for the Raft log and the metadata of files even at 100%. In a configuration file, `maxBytes` sets an upper limit for a percentage.',
    flag: 'cache-dir',
    item: CACHE_DIRECTORY,
    maxCount: 64,
    placeholder: 'path=size',
    range: 'up to 64, each of 16MiB to 1PiB, or up to 100%',
    defaultText: '<peer.dataDir>/cache=10GiB',
    parseItem: parseCacheDirectory,
    formatItem: formatCacheDirectory,
  }),
  keepFreePercent: integer({
    description:
      'Percentage of each cache disk that the cache keeps free for other programs. When their files grow, the cache evicts data and gives the space back. It keeps what is pinned, in a snapshot, or selected for this guest; 0: off.',
    default: 0,
    min: 0,
    max: 90,
  }),
  regionSizeBytes: bytes({
    description:
      'Size of one cache file. Segments are appended to large cache files, and the space of a cache file is freed as a whole. Each cache directory has to hold two of them. If no directory holds two of the default size, the default is an eighth of the smallest directory, and at least one segment.',
    default: 256 * MIB,
    min: 64 * KIB,
    max: GIB,
    advanced: true,
  }),
  memoryBytes: bytes({
    description:
      'Maximum memory for data that readers request repeatedly: half for S3 clients, half for other peers. It is allocated only when needed, and never exceeds a quarter of the memory of the machine or container; 0: none.',
    default: 2 * GIB,
    min: 0,
    max: 1024 * TIB,
  }),
  sendfile: choice({
    description:
      'Whether the peer uses `sendfile` and other system calls that Node lacks to send cached bytes: auto (on Linux), off (every byte is copied to its socket). A peer with a TLS certificate always copies.',
    values: ['auto', 'off'],
    default: 'auto',
    advanced: true,
  }),
  restore: toggle({
    description:
      'Fetch from the store what snapshots have lost, in their versions. The value of the leader counts.',
    default: true,
  }),
  idleMs: durationMs({
    description:
      'Data that was neither loaded nor read for this long may be evicted for read-through data, unless it is pinned. Choose a time longer than a training epoch.',
    default: DAY_MS,
    min: 1000,
    max: 366 * DAY_MS,
  }),
  localSocket: text({
    description:
      'The Unix socket through which a FUSE mount on this host reads the cache of the peer directly from disk. The mount has to run as root or as the user of the peer. Values: auto (an abstract socket, for the same network namespace and for tokens without `paths`), off, or a path. A mount in a container must see the socket at the same path. It needs Linux.',
    default: 'auto',
    placeholder: 'path',
    schema: z
      .string()
      .regex(
        /^(auto|off|\/[!-~]{1,106})$/,
        'must be auto, off, or an absolute path of at most 107 ASCII characters without blanks',
      ),
    range: 'auto, off, or an absolute path',
  }),
  hotCopiesBytes: bytes({
    description:
      'Maximum bytes of extra copies. A peer keeps a copy of a segment that other peers own while its readers request the segment repeatedly; 0: none.',
    default: 0,
    min: 0,
    max: 1024 * TIB,
  }),
});

export const lanes = z.strictObject({
  threadCount: integer({
    description:
      'Threads that receive data from stores over HTTP and from other peers, and write it to the cache. If it is not set, loads and readers each get another thread when theirs are busy, up to the number of CPU cores, or one less for small files. If it is set, even to 1, it is the maximum. 0: the store threads receive the data through the HTTP client of Node.',
    default: 1,
    min: 0,
    max: 512,
    advanced: true,
  }),
  directIo: choice({
    description:
      'Whether large segments are written with direct I/O, without the page cache: auto (where this is not slower; measured in each cache directory at the start), off.',
    values: ['auto', 'off'],
    default: 'auto',
    advanced: true,
  }),
});

export const ufs = z.strictObject({
  mounts: list({
    description:
      'Stores that this peer may load from and read, besides those added with `ringload mount add` (docs/stores.md). Peers contact no other store. Each entry has a `path`, and optionally the settings of its kind of store: see "Settings of stores" in docs/reference/configuration.md.',
    flag: 'mount',
    item: mount,
    maxCount: 1_000,
    placeholder: 'uri[,key=value...]',
    range: `up to 1000 of ${MOUNT_PATHS}`,
    defaultText: 'none',
    parseItem: parseMount,
    parseMembers: parseMountMembers,
    formatItem: formatMount,
  }),
  linkLocalHosts: list({
    description:
      'Names of stores or proxies that may resolve to a link-local IPv4 address, such as `host.containers.internal` in rootless Podman. The addresses of metadata services stay refused.',
    item: z
      .string()
      .max(253)
      .regex(
        /^(?![\d.]+$)[A-Za-z0-9][\w.-]*$/,
        'expected a host name, without a port, and no address',
      ),
    maxCount: 100,
    placeholder: 'name',
    range: 'up to 100 host names',
    defaultText: 'none',
    splitCommas: true,
    parseItem: (item) => item,
    formatItem: String,
    advanced: true,
  }),
  checkIntervalMs: durationMs({
    description:
      'A reader of a loaded file gets a state that the store had at most so long before. In a large path it is 1 ms for each file of the load, if that is longer. 0: reads never ask the store about a loaded file, and only listings and loads find its changes.',
    default: MINUTE_MS,
    min: 0,
    max: 24 * HOUR_MS,
  }),
  metadataMaxAgeMs: durationMs({
    description:
      'How long a peer remembers the size and version of a file that was never loaded, that a file does not exist, and names that it has listed ahead of a walk through a loaded path; 0: not at all. If a `freshness` is set for the store or path, it is used instead.',
    default: SECOND_MS,
    min: 0,
    max: HOUR_MS,
    advanced: true,
  }),
  connectTimeoutMs: durationMs({
    description: 'Time to open a TCP connection.',
    default: 3 * SECOND_MS,
    min: 10,
    max: 5 * MINUTE_MS,
    advanced: true,
  }),
  requestTimeoutMs: durationMs({
    description:
      'Time from sending a request until all headers of the response have arrived, including TLS handshake and queueing.',
    default: 20 * SECOND_MS,
    min: 10,
    max: 10 * MINUTE_MS,
    advanced: true,
  }),
  patienceMs: durationMs({
    description:
      'A request that receives nothing for this long, while other requests do, continues over another connection. A store that answers nothing for four times as long counts as unreachable.',
    default: DEFAULT_PATIENCE_MS,
    min: 200,
    max: MINUTE_MS,
    advanced: true,
  }),
  listTimeoutMs: durationMs({
    description:
      'Time for a whole listing page or stat. For a directory on a file system, it counts from the last answer of that file system.',
    default: MINUTE_MS,
    min: 10,
    max: HOUR_MS,
    advanced: true,
  }),
  readTimeoutMs: durationMs({
    description: 'Total time that one ranged read may wait for the store, including retries.',
    default: 10 * MINUTE_MS,
    min: 10,
    max: DAY_MS,
    advanced: true,
  }),
  throughputWindowMs: durationMs({
    description:
      'In each period of this length, a body must deliver at least `ufs.throughputMinBytes`. Only time spent waiting for the store counts.',
    default: 10 * SECOND_MS,
    min: 100,
    max: 10 * MINUTE_MS,
    advanced: true,
  }),
  throughputMinBytes: bytes({
    description:
      'Minimum bytes that a body must deliver in each `ufs.throughputWindowMs`; otherwise the transfer has stalled and is retried. 0 turns this off.',
    default: 64 * KIB,
    min: 0,
    max: GIB,
    advanced: true,
  }),
  retryMaxCount: integer({
    description: 'Maximum retries of one request; a ranged read gets one more for every 16MiB.',
    default: 4,
    min: 0,
    max: 100,
    advanced: true,
  }),
  retryDelayMs: durationMs({
    description:
      'Delay before the first retry. It doubles with every retry, with jitter, and is four times as long when the store asks to slow down.',
    default: 100,
    min: 1,
    max: MINUTE_MS,
    advanced: true,
  }),
  retryDelayMaxMs: durationMs({
    description: 'Longest delay before a retry.',
    default: 5 * SECOND_MS,
    min: 1,
    max: 10 * MINUTE_MS,
    advanced: true,
  }),
  connectionMaxCount: integer({
    description:
      'Maximum connections to one endpoint for listings, writes and streams. If it is set, it also limits the connections that receive segments from one endpoint, for loads and for readers each. Otherwise their number adapts to the throughput of the endpoint, up to 1,024.',
    default: 128,
    min: 1,
    max: 10_000,
    advanced: true,
  }),
  bandwidthBps: bytes({
    description:
      'Maximum bytes per second that this peer receives from under stores, for loads and readers together; 0: no limit.',
    default: 0,
    min: 0,
    max: TIB,
  }),
  clusterBandwidthBps: bytes({
    description:
      'Maximum bytes per second that all members together receive from under stores, divided by demand; must be the same on all members. The share of an unreachable member stays reserved until the member is removed; 0: no limit.',
    default: 0,
    min: 0,
    max: TIB,
  }),
});

export const load = z.strictObject({
  segmentSizeBytes: bytes({
    description:
      'Segment size of a load that does not set one. The cache has to hold 16 segments, so below 128MiB of cache the default is halved until it does. If only some peers have so small a cache, set one size on all.',
    default: 8 * MIB,
    min: 64 * KIB,
    max: GIB,
  }),
  batchSize: integer({
    description: 'Maximum tasks in one batch to one owner, for a load that does not set a number.',
    default: 200,
    min: 1,
    max: 10_000,
    advanced: true,
  }),
  concurrency: integer({
    description:
      'If it is set, the maximum number of segments that this peer fetches at the same time for loads, or 24 times as many small objects. If it is not set, the peer starts at the default and adapts to the throughput of the stores.',
    default: 16,
    min: 1,
    max: 1_024,
    advanced: true,
  }),
  checkpointIntervalMs: durationMs({
    description:
      'Time between checkpoints of a running job; above 50 peers it grows with their number. A new leader repeats at most the work since the last checkpoint.',
    default: 2 * SECOND_MS,
    min: 100,
    max: 5 * MINUTE_MS,
    advanced: true,
  }),
  taskRetryMaxCount: integer({
    description: 'How often a failed task is retried before its file counts as failed.',
    default: 3,
    min: 0,
    max: 100,
    advanced: true,
  }),
  throttlePatienceMs: durationMs({
    description:
      'How long a load waits for an under store that asks to slow down, before this counts as a failure. A load fails at once if the store announces a longer wait.',
    default: 10 * MINUTE_MS,
    min: 0,
    max: 24 * HOUR_MS,
  }),
  retryDelayMs: durationMs({
    description:
      'Delay before a task is retried the first time. It doubles with every retry, with jitter.',
    default: 500,
    min: 1,
    max: 10 * MINUTE_MS,
    advanced: true,
  }),
  retryDelayMaxMs: durationMs({
    description: 'Longest delay before a task is retried.',
    default: 30 * SECOND_MS,
    min: 1,
    max: HOUR_MS,
    advanced: true,
  }),
  slowAfterMs: durationMs({
    description:
      'When an owner is much slower than the others and has had unfinished work for this time, other owners take over its fetches from the under store.',
    default: 5 * SECOND_MS,
    min: 100,
    max: HOUR_MS,
    advanced: true,
  }),
  windowTasks: integer({
    description:
      'Maximum unfinished tasks of a job at one owner. If it is not set, the limit starts at the default and grows with the number of requests that the owner runs.',
    default: 512,
    min: 1,
    max: 100_000,
    advanced: true,
  }),
  windowBytes: bytes({
    description:
      'Maximum bytes of unfinished tasks of a job at one owner. If it is not set, the limit starts at the default and grows with the number of requests that the owner runs.',
    default: 256 * MIB,
    min: 64 * KIB,
    max: TIB,
    advanced: true,
  }),
  maxRunningJobs: integer({
    description:
      'Maximum number of jobs that run at the same time. Further jobs wait by priority, then by age. A waiting job preempts a running job of a lower priority, which resumes when a slot is free.',
    default: 20,
    min: 1,
    max: 1_000,
  }),
  maxActiveJobs: integer({
    description:
      'Maximum number of jobs that may be waiting or running; further jobs are refused with `overloaded`.',
    default: 1_000,
    min: 1,
    max: 10_000,
    advanced: true,
  }),
  jobRetentionMs: durationMs({
    description:
      'How long finished jobs stay in the list. The oldest leave it earlier when there are more than 1,000, or when they take more than 16 MiB. A new leader starts counting from zero.',
    default: 7 * DAY_MS,
    min: MINUTE_MS,
    max: 366 * DAY_MS,
  }),
});

const NOT_HUB = STORE_KINDS.filter((kind) => kind !== HUB);
const HTTP_DOWNLOAD_MAX_BYTES = 50e9;

export const hf = z.strictObject({
  repositories: text({
    description:
      'Directory whose subdirectories org/name and datasets/org/name are served as repositories at /hf. Each hides the repository of the hub that has its name. Only loaded files are served, except in a live store. All peers and guests also serve the directories that the members have here.',
    default: '',
    defaultText: 'none',
    placeholder: 'uri',
    schema: z
      .string()
      .refine(
        (path) =>
          path === '' ||
          (NOT_HUB.some((kind) => kind === kindOf(path)) && /:\/\/.+[^/]$/.test(path)),
        'expected a directory of another store, such as s3://bucket/prefix, without a slash at its end',
      ),
    range: anyOf(NOT_HUB.map(({ form }) => form)),
  }),
  directories: list({
    description:
      'Single directories that are served like those of `hf.repositories`, wherever they are. The end of each path is its name: `s3://bucket/runs/org/name` is the model org/name. Of two with one name, the first counts. `run --hub` sets this for the paths that its job loads.',
    item: z
      .string()
      .refine(
        (path) => NOT_HUB.some((kind) => kind === kindOf(path)),
        'expected a directory of another store, such as s3://bucket/org/name',
      ),
    maxCount: 1_000,
    placeholder: 'uri',
    range: 'up to 1000 directories outside the hub',
    defaultText: 'none',
    splitCommas: true,
    parseItem: (text) => text,
    formatItem: String,
    advanced: true,
  }),
  xetThresholdBytes: bytes({
    description:
      'Larger files are also offered by the xet protocol at /hf. The default is the largest file that `huggingface_hub` downloads without xet.',
    default: HTTP_DOWNLOAD_MAX_BYTES,
    defaultText: '50GB',
    min: 0,
    max: 1024 * 1024 * GIB,
    advanced: true,
  }),
});
