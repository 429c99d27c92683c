/** The options of a load job. Validated once, by the peer that receives the request. */
import type { WithRows } from '../../../cluster/state/load-fields.ts';
import { PATH_MAX_BYTES } from '../../../stores/path.ts';
import {
  choice,
  count,
  counts,
  described,
  either,
  flag,
  listOf,
  named,
  object,
  optional,
  path,
  text,
  yes,
  type ValueOf,
} from '../../../base/model/json-schema.ts';

export const JOB_PRIORITIES = ['high', 'medium', 'low'] as const;
export type JobPriority = (typeof JOB_PRIORITIES)[number];

export const jobSpec = named('JobSpec', {
  /** Canonical, without a trailing slash. */
  path: described(
    path,
    'the path; with several paths the first one, with an index file the path of the index file',
  ),
  paths: optional(listOf(path), 'sorted, and none below another; together they identify the job'),
  index: optional(
    object({ version: text, sizeBytes: count }),
    'present if `path` is an index file',
  ),
  alias: optional(text),
  ...counts('replicaCount', 'segmentSizeBytes'),
  on: optional(listOf(text), 'the peers that get a copy too: labels, or `*` for all'),
  segmented: described(flag, 'false: all segments of a file are on the owners of its metadata'),
  skipIfExists: described(flag, 'only for reports; `reload` decides'),
  reload: described(flag, 'files are fetched again even if the same version is cached'),
  metadataOnly: flag,
  verify: described(flag, 'every segment is checked after the load, and loaded if it is missing'),
  partialListing: described(flag, 'the total stays unknown until the listing ends'),
  keepDeleted: optional(yes),
  fit: optional(either(yes, count), 'a number is the most bytes of all copies of the part'),
  snapshot: optional(yes),
  keepSnapshots: optional(count),
  when: optional(text, 'relative to the path'),
  ignoreNew: optional(yes),
  republish: optional(text, 'a rejected snapshot whose files the load may publish'),
  tag: optional(text, 'of its snapshot'),
  moveTag: optional(yes),
  stage: optional(yes),
  from: optional(
    object({
      file: described(text, 'its path in a store, or its name as it was sent'),
      version: text,
      sizeBytes: count,
      role: described(choice(['load', 'admin']), 'of the principal, for old versions in the store'),
      mayPublish: optional(yes, 'the request had `snapshot`'),
      digest: optional(text, 'of its files, if the principal may keep the same ones already'),
      holders: optional(listOf(text), 'the `hold` of each request'),
    }),
    'the lock file of an import',
  ),
  owner: optional(text, 'the principal that has submitted it'),
  fileFilterRegex: optional(text),
  include: optional(listOf(text), 'a file must match one of these globs'),
  exclude: optional(listOf(text), 'a file must match none of these globs'),
  minSizeBytes: optional(count),
  maxSizeBytes: optional(count),
  modifiedAfterMs: optional(count, "a file's time in the store must be later"),
  modifiedBeforeMs: optional(count, "a file's time in the store must be earlier"),
  modifiedAfterAgeMs: optional(count, 'the age from which each load takes its `modifiedAfterMs`'),
  modifiedBeforeAgeMs: optional(count, 'the same for `modifiedBeforeMs`'),
  priority: optional(choice(JOB_PRIORITIES), 'absent: medium'),
  bandwidthBps: optional(count, 'for each peer; absent: unlimited'),
  batchSize: described(count, 'the most tasks in one batch to one owner'),
});

/** With the members that clients do not see. */
export interface JobSpec extends ValueOf<typeof jobSpec> {
  /** The paths of the principal, within which the lines of the index file were found to be. */
  readonly indexWithin?: readonly string[];
  /**
   * Symbolic links that lead outside these paths are left out: the `file://` paths of the principal that
   * submitted the job. Clients neither send nor see it. Absent: no limit.
   */
  readonly linksWithin?: readonly string[] | undefined;
  /** The request has asked for one copy, so it inherits no count. Clients do not see it. */
  readonly hasOneCopy?: true;
  /** Only in jobs of earlier releases, and without effect. Clients neither send nor see it. */
  readonly sparesCached?: boolean;
  /** Only in jobs and schedules of earlier releases. Clients neither send nor see it. */
  readonly evenPinned?: true;
  /** See `cluster/state/snapshots/directory-owners.ts`. A job or a schedule does not have it. */
  readonly asOwner?: true;
  /** An admin has asked to move the tag, which may be another's. Clients neither send nor see it. */
  readonly movesAnyTag?: true;
  /** See `withRemembered`. A job or a schedule does not have it. */
  readonly reset?: true;
  /** The request gets no follow-up, as in Alluxio. A job that was submitted does not have it. */
  readonly joinsOnly?: true;
  /** See `cluster/state/presence.ts`. A job that was submitted does not have it. */
  readonly ifMissing?: true;
  /** `keepSnapshots` is only the default, so it may be inherited. A job that was submitted does not have it. */
  readonly omitsKeptCount?: true;
  /**
   * How long nothing below the paths may be evicted, from the submit on. The rules of the paths keep it;
   * a job that was submitted does not have it.
   */
  readonly keepMs?: number;
}

/** The type checker asks for the row of a new field here. */
export type SpecKey = WithRows<keyof JobSpec>;

/** The version of an index file. */
export type IndexPin = NonNullable<JobSpec['index']>;

/** Placeholder for the version, until the job is submitted. */
export const UNPINNED_INDEX: IndexPin = { version: '', sizeBytes: 0 };
/** Larger index files are refused: the leader keeps the paths in memory. */
export const INDEX_MAX_BYTES = 128 * 1024 * 1024;

export const JOB_DEFAULTS = {
  replicaCount: 1,
  segmentSizeBytes: 8 * 1024 * 1024,
  segmented: true,
  skipIfExists: false,
  reload: false,
  metadataOnly: false,
  verify: false,
  partialListing: false,
  batchSize: 200,
  keepSnapshots: 2,
} as const;

/** Bounds of a spec; the replica count is also checked against the live peers. */
export const JOB_LIMITS = {
  pathMaxBytes: PATH_MAX_BYTES,
  regexMaxLength: 1024,
  /** Paths of one job: they are part of the replicated state. */
  pathsMaxCount: 1000,
  pathsMaxBytes: 64 * 1024,
  globMaxCount: 32,
  aliasMaxLength: 128,
  replicaMaxCount: 64,
  segmentSizeMinBytes: 64 * 1024,
  segmentSizeMaxBytes: 1024 * 1024 * 1024,
  batchMaxSize: 10_000,
  keptSnapshotMaxCount: 100,
  /** Of the listing of a plan. Proxies often cut a connection that is silent for longer. */
  planMaxMs: 5 * 60_000,
  planMinMs: 100,
} as const;

/** A request names what it loads in one of three ways. */
export const ONE_SOURCE = {
  oneOf: ['path', 'paths', 'index'].map((name) => ({ required: [name] })),
};
