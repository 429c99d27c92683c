/** The timers of real peers in tests and benchmarks. */

/** Loads retry and take checkpoints soon. Neither costs a request if it comes too early. */
const BRISK_LOADS = {
  RINGLOAD_LOAD_CHECKPOINT_INTERVAL_MS: 300,
  RINGLOAD_LOAD_RETRY_DELAY_MS: 100,
} as const;

/** How long a process may stand still under `steady` timers. */
export const STEADY_PATIENCE_MS = 8_000;

/** Releases before 0.4.0 do not have these settings. */
export const PATIENCE_SETTINGS = {
  RINGLOAD_LIVENESS_PEER_PATIENCE_MS: STEADY_PATIENCE_MS,
  RINGLOAD_UFS_PATIENCE_MS: STEADY_PATIENCE_MS,
} as const;

/** Beside `steady`, for a test whose subject is how a read gets around a silent peer or store. */
export const DEFAULT_PATIENCE = {
  RINGLOAD_LIVENESS_PEER_PATIENCE_MS: '',
  RINGLOAD_UFS_PATIENCE_MS: '',
} as const;

/** For tests that count the requests of a store. Releases before 0.9.0 do not have this setting. */
export const NO_RENEWALS = { RINGLOAD_UFS_CHECK_INTERVAL_MS: '24h' } as const;

export const TIMERS = {
  /**
   * A process may stand still for seconds, and nothing follows from it: counts of requests are exact.
   * The links of a killed peer still end at once; a killed leader is replaced in 4 to 8 s.
   */
  steady: {
    ...BRISK_LOADS,
    ...PATIENCE_SETTINGS,
    ...NO_RENEWALS,
    RINGLOAD_RAFT_TICK_MS: 100,
    RINGLOAD_RAFT_ELECTION_TICKS: 40,
    RINGLOAD_LIVENESS_PING_INTERVAL_MS: 500,
    RINGLOAD_LIVENESS_LINK_TIMEOUT_MS: STEADY_PATIENCE_MS,
    RINGLOAD_LIVENESS_SUSPECT_AFTER_MS: STEADY_PATIENCE_MS,
    RINGLOAD_LIVENESS_DOWN_AFTER_MS: 12_000,
    RINGLOAD_LOAD_SLOW_AFTER_MS: STEADY_PATIENCE_MS,
  },
  /**
   * For tests whose subject is how peers notice a silent one: an election takes half a second. On a
   * busy host they see further elections and suspicions, so they cannot count requests exactly.
   */
  quick: {
    ...BRISK_LOADS,
    RINGLOAD_UFS_PATIENCE_MS: STEADY_PATIENCE_MS,
    RINGLOAD_RAFT_TICK_MS: 50,
    RINGLOAD_LIVENESS_PING_INTERVAL_MS: 200,
    RINGLOAD_LIVENESS_LINK_TIMEOUT_MS: 1_000,
    RINGLOAD_LIVENESS_SUSPECT_AFTER_MS: 1_200,
    RINGLOAD_LIVENESS_DOWN_AFTER_MS: 3_000,
  },
  /** What users get, and benchmarks measure. */
  default: {},
} as const;
