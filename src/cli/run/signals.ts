/** The signals that end `run` while it has no command to pass them to. */
export const ENDING_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const;

/** The signals that people and schedulers send to a job. */
export const JOB_SIGNALS = [...ENDING_SIGNALS, 'SIGUSR1', 'SIGUSR2', 'SIGALRM'] as const;

const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
/** Keeps these signals from the processes that `run` starts for itself. */
export const TETHER = new URL(`./tether.${extension}`, import.meta.url);

/** For a process that does not stop, and has no parent to kill it. An orderly stop may take 10 s. */
export const STOP_MAX_MS = 15_000;
