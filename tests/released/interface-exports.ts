/**
 * What the package exported when it was released, written by `interface-write.ts`. The compiler
 * compares it with `src/index.ts`: a missing export, a missing member or another type is an error.
 */
import type * as ringload from '../../src/index.ts';

/** What programs read: each member is there, and of its type. `Full` has the optional ones, too. */
type Gives<Released, Current extends Released, Full extends Required<Released>> = [Current, Full];
/** What programs hand in is still enough, and each member is still known. */
type Takes<Released extends Current, Current, Full extends Record<keyof Released, unknown>> = Full;

export type ReleasedExports = [
  Takes<
    {
      peers: readonly string[];
      token?: string | (() => string | undefined);
      clusterId?: string;
      ca?: string;
      timeoutMs: number;
      signal?: AbortSignal;
      onNotice?: (text: string) => void;
      explainsTimeouts?: boolean;
      connectionMaxCount?: number;
    },
    ringload.ClientOptions,
    Required<ringload.ClientOptions>
  >,
  Gives<
    {
      members: readonly unknown[];
      repair: readonly unknown[];
      stale: boolean;
      commitIndex: number;
      appliedIndex: number;
      clusterId: string;
      term: number;
      epoch: number;
      guests?: readonly unknown[];
      fullDisks?: readonly unknown[];
      openRest?: readonly unknown[];
      snapshotsAtRisk?: readonly unknown[];
      keptPaths?: readonly unknown[];
      nextSnapshots?: readonly unknown[];
      unlistedSnapshots?: number;
      losses?: readonly unknown[];
      lossesUncounted?: boolean;
      failedLoads?: readonly unknown[];
      differences?: readonly unknown[];
      troubles?: readonly unknown[];
      ailments?: readonly unknown[];
      leaderId?: string;
      placement?: string;
    },
    ringload.ClusterView,
    Required<ringload.ClusterView>
  >,
  Gives<
    {
      invalid_argument: object;
      path_not_mounted: object;
      unauthenticated: object;
      forbidden: object;
      not_found: object;
      method_not_allowed: object;
      conflict: object;
      pending: object;
      limit_exceeded: object;
      payload_too_large: object;
      range_not_satisfiable: object;
      other_cluster: object;
      key_reused: object;
      overloaded: object;
      partially_failed: object;
      internal: object;
      not_leader: object;
      no_leader: object;
      peer_paused: object;
      stale_term: object;
      stale_epoch: object;
      peer_unreachable: object;
      peer_refused: object;
      deadline_exceeded: object;
      cancelled: object;
      segment_corrupt: object;
      snapshot_lost: object;
      cache_full: object;
      cache_io: object;
      ufs_not_found: object;
      ufs_changed: object;
      ufs_differs: object;
      ufs_forbidden: object;
      ufs_credentials: object;
      ufs_throttled: object;
      ufs_unavailable: object;
      ufs_bad_response: object;
      ufs_corrupt: object;
      config_invalid: object;
      data_dir_locked: object;
      data_dir_foreign: object;
      data_dir_io: object;
      data_corrupt: object;
      address_in_use: object;
    },
    typeof ringload.ERROR_TABLE,
    Required<typeof ringload.ERROR_TABLE>
  >,
  Gives<string, ringload.ErrorCode, Required<ringload.ErrorCode>>,
  Gives<
    {
      record: object;
      segmentCount?: number;
      segments: readonly unknown[];
      next?: number;
      unanswered: readonly unknown[];
    },
    ringload.FilePlacement,
    Required<ringload.FilePlacement>
  >,
  Gives<
    {
      path: string;
      sizeBytes: number;
      version: string;
      mtimeMs: number;
      linkTarget?: string;
      segmentSizeBytes: number;
      segmented: boolean;
      part?: number;
      loadedBy?: string;
      loadNumber?: number;
      firstNumber?: number;
      afterFree?: number;
      afterChange?: number;
      isDoubted?: boolean;
      isGuestCopy?: boolean;
      attributes?: readonly unknown[];
      comparison?: string;
      isUncomparable?: boolean;
      space?: string;
      spaces?: readonly unknown[];
      snapshot?: string;
      ifMissing?: object;
      replicaCount: number;
      on?: readonly unknown[];
    },
    ringload.FileRecord,
    Required<ringload.FileRecord>
  >,
  Gives<
    {
      isUnsure?: boolean;
      source: string;
      path: string;
      sizeBytes: number;
      version: string;
      mtimeMs: number;
      linkTarget?: string;
      segmentSizeBytes: number;
      segmented: boolean;
      part?: number;
      loadedBy?: string;
      loadNumber?: number;
      firstNumber?: number;
      afterFree?: number;
      afterChange?: number;
      isDoubted?: boolean;
      isGuestCopy?: boolean;
      attributes?: readonly unknown[];
      comparison?: string;
      isUncomparable?: boolean;
      space?: string;
      spaces?: readonly unknown[];
      snapshot?: string;
      ifMissing?: object;
      replicaCount: number;
      on?: readonly unknown[];
    },
    ringload.FileStat,
    Required<ringload.FileStat>
  >,
  Gives<string, ringload.JobState, Required<ringload.JobState>>,
  Gives<
    {
      id: string;
      spec: object;
      state: string;
      createdAtMs: number;
      elapsedMs: number;
      counters: object;
      listingDone: boolean;
      pass: number;
      retryQueueLength: number;
      peers: readonly unknown[];
      trafficIncomplete: boolean;
      failedFiles: readonly unknown[];
      recentFailedTasks: readonly unknown[];
      recentRetryingTasks: readonly unknown[];
      term: number;
      epoch: number;
      stale: boolean;
      scheduleId?: string;
      snapshotId?: string;
      queuePlace?: number;
      bottleneck?: string;
      limitingSettings?: readonly unknown[];
      stalledMs?: number;
      failure?: object;
      endedAtMs?: number;
      fit?: object;
      guests?: object;
      missedPeers?: readonly unknown[];
      amplification?: number;
      digest?: string;
      certificate?: object;
      failedFilesSavedTo?: string;
      warning?: string;
      storeWaitMs?: number;
      caveats?: readonly unknown[];
      leaderId?: string;
    },
    ringload.JobStatus,
    Required<ringload.JobStatus>
  >,
  Gives<
    {
      id: string;
      address: string;
      dataEndpoint: string;
      state: string;
      role: string;
      weight: number;
      zone: string;
      share: number;
      self: boolean;
      labels?: readonly unknown[];
      reachable?: boolean;
      slow?: boolean;
      version?: string;
      startedAtMs?: number;
      capacityBytes?: number;
      usedBytes?: number;
      restEndpoint?: string;
      s3Endpoint?: string;
      s3Anonymous?: boolean;
    },
    ringload.MemberView,
    Required<ringload.MemberView>
  >,
  Gives<
    {
      jobId: string;
      state: string;
      paths: readonly unknown[];
      fileCount: number;
      bytes: number;
      isWhole: boolean;
      lack?: object;
      replicaCount: number;
      on?: readonly unknown[];
      pathState?: string;
      reason?: string;
      hasAllBytes?: boolean;
    },
    ringload.PathLoad,
    Required<ringload.PathLoad>
  >,
  Gives<
    {
      schedules: object;
      snapshots: object;
      setup: object;
      recovery: object;
      bench: object;
      renames: object;
      readers: object;
      mounts: object;
      clusterId: string | undefined;
      checkWrite: (...values: never) => unknown;
      tellAppend: (...values: never) => unknown;
      submit: (...values: never) => unknown;
      plan: (...values: never) => unknown;
      job: (...values: never) => unknown;
      jobOf: (...values: never) => unknown;
      jobs: (...values: never) => unknown;
      unfinishedLoadAt: (...values: never) => unknown;
      loadsOf: (...values: never) => unknown;
      stop: (...values: never) => unknown;
      retry: (...values: never) => unknown;
      verify: (...values: never) => unknown;
      cluster: (...values: never) => unknown;
      audit: (...values: never) => unknown;
      doctor: (...values: never) => unknown;
      support: (...values: never) => unknown;
      document: (...values: never) => unknown;
      reach: (...values: never) => unknown;
      transferLeadership: (...values: never) => unknown;
      removeMember: (...values: never) => unknown;
      freePath: (...values: never) => unknown;
      submitFree: (...values: never) => unknown;
      stopFree: (...values: never) => unknown;
      freeStatus: (...values: never) => unknown;
      checkPath: (...values: never) => unknown;
      usage: (...values: never) => unknown;
      rules: (...values: never) => unknown;
      setRule: (...values: never) => unknown;
      changeRule: (...values: never) => unknown;
      stat: (...values: never) => unknown;
      lookUp: (...values: never) => unknown;
      placement: (...values: never) => unknown;
      listFiles: (...values: never) => unknown;
      children: (...values: never) => unknown;
      openChanges: (...values: never) => unknown;
      avoid: (...values: never) => unknown;
      learnAddresses: (...values: never) => unknown;
      openContent: (...values: never) => unknown;
      openEvents: (...values: never) => unknown;
      brokenBody: (...values: never) => unknown;
      learnPeers: (...values: never) => unknown;
      close: (...values: never) => unknown;
    },
    ringload.RingloadClient,
    Required<ringload.RingloadClient>
  >,
  Gives<
    {
      code: string;
      details: object;
      httpStatus: number;
      exitCode: number;
      retryable: boolean;
      name: string;
      message: string;
      stack?: string;
      cause?: unknown;
    },
    ringload.RingloadError,
    Required<ringload.RingloadError>
  >,
  Gives<object, ringload.SubmitAnswer, Required<ringload.SubmitAnswer>>,
  Takes<
    {
      keep?: string;
      ifMissing?: boolean;
      path?: string;
      paths?: readonly string[];
      replicas?: number | 'all';
      on?: string | readonly string[];
      index?: string;
      alias?: string;
      segmentSize?: string | number;
      segmented?: boolean;
      skipIfExists?: boolean;
      reload?: boolean;
      metadataOnly?: boolean;
      verify?: boolean;
      partialListing?: boolean;
      fileFilterRegex?: string;
      include?: readonly string[];
      exclude?: readonly string[];
      minSize?: string | number;
      maxSize?: string | number;
      modifiedAfter?: string | number;
      modifiedBefore?: string | number;
      priority?: string;
      keepDeleted?: boolean;
      evenPinned?: boolean;
      fit?: string | number | boolean;
      snapshot?: boolean;
      keepSnapshots?: number;
      when?: string;
      ignoreNew?: boolean;
      bandwidth?: string | number;
      batchSize?: number;
    },
    ringload.SubmitRequest,
    Required<ringload.SubmitRequest>
  >,
];
