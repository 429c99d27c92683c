/** Checks the options of `run --cluster`, which reads from a standing cluster and changes none of its settings. */
import { resolve } from 'node:path';
import { splitMount } from '../../../admin/config/schema/list-items.ts';
import { invalidArgument } from '../../../base/errors.ts';
import { isJobName, JOB_NAME_RULE, RESUME_MS } from '../../../base/model/job-names.ts';
import { snapshotPlaceOf } from '../../../base/model/snapshots/snapshot-path.ts';
import { parseDurationMs } from '../../../base/units.ts';
import { canonicalRoot, quoted } from '../../../load/job/spec/canonical-path.ts';
import {
  authoritiesIn,
  type ClusterAccess,
  clusterAccessOf,
  parseTimeoutMs,
} from '../../context.ts';
import { type CommandInput, flagName } from '../../input.ts';
import { splitLock } from '../locks.ts';
import { batchJobOf, batchRunOf } from '../hosts/slurm.ts';

/** One `--load`. */
export interface WantedPath {
  readonly path: string;
  /** As `fuse mount --snapshot` takes it, or {@link NO_SNAPSHOT}. Absent: `current`, but none in a live store. */
  readonly snapshot?: string;
  /** A lock file, in place of `snapshot`. */
  readonly from?: string;
}

export interface JobIdentity {
  readonly name: string;
  /** The name is its id in Slurm, and nobody has asked for it. */
  readonly isBatchId: boolean;
  /** The run of its job in Slurm. */
  readonly batch: string | undefined;
  readonly resumeMs: number;
}

export interface ClusterPlan extends ClusterAccess {
  readonly tokenFile: string | undefined;
  readonly paths: readonly WantedPath[];
  readonly waitMaxMs: number | undefined;
  readonly keepsWritten: boolean;
  /** Absent: the job has no name, so each start is a new job. */
  readonly identity?: JobIdentity;
  /** Slurm gives a job that is started again another step. A list of hosts keeps its name. */
  readonly isUnique: boolean;
}

/** Chooses what the ordinary path shows at each read: the store's files, or the snapshot that is current then. */
export const NO_SNAPSHOT = 'none';

const OWN_CACHE = 'the job has no cache of its own';
const PART = 'all readers would get only a part of the path';
const MEETING = 'the hosts of the job meet in the cluster';
/** The options that only a job with peers of its own takes, each with the reason. */
const REFUSED: Readonly<Record<string, string>> = {
  cacheDir: OWN_CACHE,
  cacheSize: OWN_CACHE,
  include: PART,
  exclude: PART,
  fit: PART,
  sharedDir: MEETING,
  interface: MEETING,
  unencrypted: 'the addresses in --peer say whether the cluster is reached with TLS',
};

/** @throws invalid_argument */
export function checkClusterOptions(input: CommandInput): void {
  if (!input.flag('cluster')) {
    const [name] =
      input.entries().find(([each]) => ['maxWait', 'keepWritten', 'resumeWithin'].includes(each)) ??
      [];
    if (name === undefined) return;
    throw invalidArgument(`${flagName(name)} needs --cluster`);
  }
  if (input.flag('keepWritten') && input.list('writeMount').length === 0)
    throw invalidArgument('--keep-written needs --write-mount');
  for (const [name, value] of input.entries()) {
    const reason = REFUSED[name];
    if (reason === undefined || value === undefined) continue;
    throw invalidArgument(`--cluster and ${flagName(name)} exclude each other: ${reason}`);
  }
}

/** Of options that may not do what the user expects. */
export function idleOptionWarnings(
  input: CommandInput,
  { cluster }: { readonly cluster?: ClusterPlan },
  env: NodeJS.ProcessEnv,
): string[] {
  // Before `run` it is no error, because an alias of `ringload` may give it to every command.
  if (!cluster && input.text('peer') !== undefined)
    return ['--peer has no effect without --cluster: the job gets a cache of its own'];
  if (!cluster && input.flag('snapshot') && input.text('job') !== undefined) {
    return [
      'without --cluster, each start of this job makes a new snapshot: to resume on the same files, use --cluster, or a lock file',
    ];
  }
  if (!cluster && env['RINGLOAD_PEER'])
    return [
      'the job loads into a cache of its own; to use the cluster of RINGLOAD_PEER, add --cluster',
    ];
  return [];
}

/** @throws invalid_argument */
export function wantedPathOf(text: string): WantedPath {
  const { rest: unlocked, from } = splitLock(text);
  const [, rest = unlocked, snapshot] = /^(.*),snapshot=([^,]*)$/s.exec(unlocked) ?? [];
  if (from !== undefined && snapshot !== undefined)
    throw invalidArgument(`--load ${quoted(text)}: from= and snapshot= exclude each other`);
  const path = pathWithoutSettings('--load', rest);
  const place = snapshotPlaceOf(path);
  if (place && (from ?? snapshot) !== undefined)
    throw invalidArgument(`--load ${quoted(text)}: its path names a snapshot already`);
  if (place) return { path: place.livePath, snapshot: place.id };
  if (snapshot === '') {
    throw invalidArgument(`--load ${quoted(text)}: name a snapshot, or leave out snapshot=`);
  }
  if (from !== undefined) return { path, from };
  return { path, ...(snapshot !== undefined && { snapshot }) };
}

/** @throws invalid_argument */
export function writtenPathOf(text: string): { readonly path: string } {
  return { path: pathWithoutSettings('--write', text) };
}

function pathWithoutSettings(flag: string, text: string): string {
  const [typed, setting] = splitMount(text);
  if (setting === undefined) return canonicalRoot(typed);
  throw invalidArgument(
    `${flag} ${quoted(typed)} has the setting ${quoted(setting)}, but --cluster changes no store: an admin does that with ringload mount set`,
  );
}

/** @throws invalid_argument, config_invalid */
export async function clusterPlanOf(
  input: CommandInput,
  env: NodeJS.ProcessEnv,
  paths: readonly WantedPath[],
): Promise<ClusterPlan> {
  const access = await clusterAccessOf(input, env);
  if (access.caFile !== undefined) await authoritiesIn(access.caFile);
  const absolute = (file: string | undefined) => (file === undefined ? file : resolve(file));
  const maxWait = input.text('maxWait');
  const identity = identityOf(input, env);
  return {
    ...access,
    caFile: absolute(access.caFile),
    tokenFile: absolute(input.text('tokenFile')),
    paths,
    waitMaxMs: maxWait === undefined ? maxWait : parseTimeoutMs('--max-wait', maxWait),
    keepsWritten: input.flag('keepWritten'),
    ...(identity && { identity }),
    isUnique: input.text('hosts') === undefined,
  };
}

function identityOf(input: CommandInput, env: NodeJS.ProcessEnv): JobIdentity | undefined {
  const batchId = batchJobOf(env);
  const [name = batchId, within] = [input.text('job'), input.text('resumeWithin')];
  if (name === undefined) {
    if (within === undefined) return undefined;
    throw invalidArgument('--resume-within needs --job NAME, or Slurm');
  }
  if (!isJobName(name)) throw invalidArgument(`--job ${quoted(name)} ${JOB_NAME_RULE}`);
  const resumeMs = within === undefined ? RESUME_MS.default : durationOf(within);
  if (resumeMs >= RESUME_MS.min && resumeMs <= RESUME_MS.max)
    return { name, isBatchId: name === batchId, batch: batchRunOf(env), resumeMs };
  throw invalidArgument(
    `--resume-within ${quoted(within ?? '')} must be a duration from 1s to 365d`,
  );
}

function durationOf(text: string): number {
  try {
    return Math.round(parseDurationMs(text));
  } catch {
    return Number.NaN;
  }
}
