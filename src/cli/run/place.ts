/** Finds out which job this process belongs to, and which host and task of that job it is. */
import { randomUUID } from 'node:crypto';
import { invalidArgument } from '../../base/errors.ts';
import { advertisedHost } from '../../admin/config/trust.ts';
import type { CommandInput } from '../input.ts';

export interface Place {
  /** The same in all tasks of the job, and in no other job that runs. */
  readonly job: string;
  readonly hostCount: number;
  /** Host 0 founds the cluster and loads. */
  readonly hostIndex: number;
  /** The name or address by which the others reach this host. */
  readonly host: string;
  /** On this host. */
  readonly taskCount: number;
  readonly taskIndex: number;
}

const LOOPBACK = '127.0.0.1';
const ONE_TASK = { taskCount: 1, taskIndex: 0 };
const HOST = /^[A-Za-z0-9][\w.-]{0,252}$/;
/** Slurm numbers a batch script and the shell of `salloc` from here. They run once, on one node. */
const SPECIAL_STEP_MIN = 0xfffffff0;

/** @throws invalid_argument */
export function placeOf(input: CommandInput, env: NodeJS.ProcessEnv): Place {
  const [hosts, host, job] = [input.text('hosts'), input.text('host'), input.text('job')];
  if (host !== undefined) checkHost('--host', host);
  if (hosts !== undefined) {
    if (input.flag('alone')) throw invalidArgument('--alone and --hosts exclude each other');
    return placeInList(hosts.split(','), host, job);
  }
  const isStep = Number(env['SLURM_STEP_ID']) < SPECIAL_STEP_MIN && env['SLURM_STEP_NUM_NODES'];
  if (isStep && !input.flag('alone')) return placeInStep(env, host, job);
  return { job: randomUUID(), hostCount: 1, hostIndex: 0, host: LOOPBACK, ...ONE_TASK };
}

function placeInList(hosts: string[], own: string | undefined, job: string | undefined): Place {
  for (const [index, host] of hosts.entries()) {
    checkHost('--hosts', host);
    if (hosts.indexOf(host) < index) throw invalidArgument(`--hosts names ${host} twice`);
  }
  if (!job) {
    throw invalidArgument('--hosts needs --job NAME, with the same name on all hosts of the job');
  }
  const host = own ?? thisHostIn(hosts);
  const hostIndex = hosts.indexOf(host);
  if (hostIndex < 0) throw invalidArgument(`--host ${host} is not in --hosts ${hosts.join(',')}`);
  return {
    job: JSON.stringify([job, hosts]),
    hostCount: hosts.length,
    hostIndex,
    host: hosts.length === 1 ? LOOPBACK : host,
    ...ONE_TASK,
  };
}

function thisHostIn(hosts: readonly string[]): string {
  const join = hosts.map((host) => `${host}:0`);
  try {
    return advertisedHost({ host: '0.0.0.0', advertiseHost: '', restPort: 0, join });
  } catch (cause) {
    const message = `cannot tell which of ${hosts.join(',')} this host is: name it with --host`;
    throw invalidArgument(message, { cause });
  }
}

function placeInStep(env: NodeJS.ProcessEnv, own: string | undefined, name = ''): Place {
  const numberIn = (variable: string, limit: number): number => {
    const text = env[variable] ?? '';
    if (/^\d+$/.test(text) && Number(text) < limit) return Number(text);
    throw notOfSrun(variable, text);
  };
  const hostCount = numberIn('SLURM_STEP_NUM_NODES', Infinity);
  const hostIndex = numberIn('SLURM_NODEID', hostCount);
  const taskCount = taskCountOf(env['SLURM_STEP_TASKS_PER_NODE'] ?? '', hostIndex);
  const host = hostCount === 1 ? LOOPBACK : (own ?? env['SLURMD_NODENAME'] ?? '');
  if (!HOST.test(host)) throw notOfSrun('SLURMD_NODENAME', host);
  // A job that is queued again keeps its id, and counts its steps from 0.
  const step = ['CLUSTER_NAME', 'JOB_ID', 'RESTART_COUNT', 'STEP_ID'].map(
    (end) => env[`SLURM_${end}`],
  );
  const taskIndex = numberIn('SLURM_LOCALID', taskCount);
  return { job: JSON.stringify([name, step]), hostCount, hostIndex, host, taskCount, taskIndex };
}

/** @param counts `2(x3),1`: three nodes with two tasks each, then one with one task */
function taskCountOf(counts: string, hostIndex: number): number {
  let hostCount = 0;
  for (const item of counts.split(',')) {
    const [, count, repeats = '1'] = /^(\d+)(?:\(x(\d+)\))?$/.exec(item) ?? [];
    if (count === undefined) break;
    hostCount += Number(repeats);
    if (hostIndex < hostCount) return Number(count);
  }
  throw notOfSrun('SLURM_STEP_TASKS_PER_NODE', counts);
}

function notOfSrun(variable: string, text: string): Error {
  return invalidArgument(
    `${variable} is '${text}', which does not fit a step of srun: use --alone or --hosts`,
  );
}

function checkHost(flag: string, host: string): void {
  if (HOST.test(host)) return;
  throw invalidArgument(
    `${flag}: '${host}' must be a host name or an IPv4 address, without a port`,
  );
}
