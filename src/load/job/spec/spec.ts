/** The options of a load job. Validated once, by the peer that receives the request. */
import type { Copies } from '../../../base/model/copies.ts';
import { PATH_MAX_BYTES } from '../../../stores/path.ts';

export interface JobSpec extends Copies {
  /**
   * Canonical path in the under store, without trailing slash. It identifies the job, together with
   * the job's type. For several paths this is the first one; for an index file it is the path of
   * that file.
   */
  readonly path: string;
  /** Several paths, sorted, none below another. Together they identify the job. */
  readonly paths?: readonly string[];
  /** Set when `path` is an index file: the version of that file, which lists the paths to load. */
  readonly index?: IndexPin;
  /** The paths of the principal, within which the lines of that version were found to be. */
  readonly indexWithin?: readonly string[];
  /**
   * Symbolic links that lead outside these paths are left out: the `file://` paths of the principal that
   * submitted the job. Clients neither send nor see it. Absent: no limit.
   */
  readonly linksWithin?: readonly string[] | undefined;
  /** The request has asked for one copy, so it inherits no count. Clients do not see it. */
  readonly hasOneCopy?: true;
  /** The request gets no follow-up, as in Alluxio. A job that was submitted does not have it. */
  readonly joinsOnly?: true;
  /** An alias for look-ups of the job. */
  readonly alias?: string;
  readonly segmentSizeBytes: number;
  /** False: all segments of a file are placed on the owners of its metadata. */
  readonly segmented: boolean;
  /**
   * The value that the caller gave, for reports. It has no other effect: a resident version is
   * fetched again only with `reload`.
   */
  readonly skipIfExists: boolean;
  /** Fetch files again even if the same version is resident. */
  readonly reload: boolean;
  readonly metadataOnly: boolean;
  /** Re-read and check every segment after the load, and load what is missing. */
  readonly verify: boolean;
  /** Files that the under store has deleted stay in the caches. */
  readonly keepDeleted?: true;
  /** Deleted files are removed even where an admin has pinned them. */
  readonly evenPinned?: true;
  /**
   * Loads the part that has room: see docs/guide/load.md. A number: the most bytes that all copies of the part
   * may take.
   */
  readonly fit?: true | number;
  /** The load makes a snapshot of its path: see docs/guide/snapshots.md. */
  readonly snapshot?: true;
  /** So many of the newest snapshots are kept. */
  readonly keepSnapshots?: number;
  /** The snapshot waits until the store has this file. Relative to the path. */
  readonly when?: string;
  /** The principal that has submitted the job. Clients do not send it. */
  readonly owner?: string;
  /** Start before the listing ends; the total stays unknown until then. */
  readonly partialListing: boolean;
  /** RE2 pattern that a file's last path component must match fully. */
  readonly fileFilterRegex?: string;
  /** Globs, see `glob.ts`. If there are any, a file must match at least one of them. */
  readonly include?: readonly string[];
  /** A file must not match any of these globs. */
  readonly exclude?: readonly string[];
  readonly minSizeBytes?: number;
  readonly maxSizeBytes?: number;
  /** The under store's modification time of a file must be later than this. */
  readonly modifiedAfterMs?: number;
  /** The under store's modification time of a file must be earlier than this. */
  readonly modifiedBeforeMs?: number;
  /** Decides which jobs run, and their shares of a peer. Default medium. */
  readonly priority?: JobPriority;
  /**
   * How long nothing below the paths may be evicted, from the submit on. The rules of the paths keep it;
   * a job that was submitted does not have it.
   */
  readonly keepMs?: number;
  /** Upper limit for each peer, in bytes per second. Absent: unlimited. */
  readonly bandwidthBps?: number;
  /** Maximum number of tasks in one batch to one owner. */
  readonly batchSize: number;
}

export const JOB_PRIORITIES = ['high', 'medium', 'low'] as const;
export type JobPriority = (typeof JOB_PRIORITIES)[number];

/** The version of an index file. */
export interface IndexPin {
  readonly version: string;
  readonly sizeBytes: number;
}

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

/** Every field of a request with its spellings, the preferred one first. */
const SPELLINGS = {
  path: ['path'],
  paths: ['paths'],
  replicas: ['replicas', 'replicaCount'],
  on: ['on'],
  segmentSize: ['segmentSize', 'segmentSizeBytes', 'segment-size'],
  segmented: ['segmented', 'segmentEnabled', 'segmentationEnabled'],
  skipIfExists: ['skipIfExists', 'skip-if-exists'],
  reload: ['reload'],
  metadataOnly: ['metadataOnly', 'loadMetadataOnly', 'metadata-only'],
  verify: ['verify'],
  partialListing: ['partialListing', 'partial-listing'],
  fileFilterRegex: ['fileFilterRegex', 'fileFilterRegx', 'file-filter-regex', 'file-filter-regx'],
  bandwidth: ['bandwidth'],
  batchSize: ['batchSize', 'batch-size'],
  index: ['index', 'indexFile', 'index-file'],
  alias: ['alias'],
  include: ['include'],
  exclude: ['exclude'],
  minSize: ['minSize', 'minSizeBytes', 'min-size'],
  maxSize: ['maxSize', 'maxSizeBytes', 'max-size'],
  modifiedAfter: ['modifiedAfter', 'modifiedAfterMs', 'modified-after'],
  modifiedBefore: ['modifiedBefore', 'modifiedBeforeMs', 'modified-before'],
  priority: ['priority'],
  keep: ['keep', 'keepMs'],
  keepDeleted: ['keepDeleted', 'keep-deleted'],
  evenPinned: ['evenPinned', 'even-pinned'],
  fit: ['fit'],
  snapshot: ['snapshot'],
  keepSnapshots: ['keepSnapshots', 'keep-snapshots'],
  when: ['when'],
} as const;

export type SpecField = keyof typeof SPELLINGS;

const FIELD_OF_SPELLING: ReadonlyMap<string, SpecField> = new Map(
  (Object.keys(SPELLINGS) as SpecField[]).flatMap((field) =>
    SPELLINGS[field].map((spelling) => [spelling, field] as const),
  ),
);

/** Every name that {@link parseJobSpec} accepts. */
export const SPEC_SPELLINGS: readonly string[] = [...FIELD_OF_SPELLING.keys()];

/** The field that `spelling` names, if any. */
export function specFieldOf(spelling: string): SpecField | undefined {
  return FIELD_OF_SPELLING.get(spelling);
}

/** Preferred spellings, for messages. */
export const SPEC_FIELDS = Object.keys(SPELLINGS) as readonly SpecField[];
