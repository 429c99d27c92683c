/** Finds out which job this process belongs to, and which host and task of that job it is. */
import { randomUUID } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import { invalidArgument } from '../../../base/errors.ts';
import { advertisedHost } from '../../../admin/config/trust.ts';
import type { CommandInput } from '../../input.ts';
import { isInStep, taskCountOf } from './slurm.ts';

export interface PlaceInJob {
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

/**
 * As {@link placeOf}. The name of a node in Slurm need not be in DNS: its host name then takes its place.
 * @throws invalid_argument
 */
export async function reachablePlaceOf(
  input: CommandInput,
  env: NodeJS.ProcessEnv,
  resolve: (name: string) => Promise<unknown> = (name) => lookup(name),
): Promise<PlaceInJob> {
  const place = placeOf(input, env);
  const isNamed = ['hosts', 'host', 'interface'].some((name) => input.text(name) !== undefined);
  if (isNamed || place.hostCount === 1) return place;
  const names = new Set([place.host, hostname()]);
  let isUnknown = true;
  for (const host of names) {
    try {
      await resolve(host);
      return { ...place, host };
    } catch (thrown) {
      isUnknown &&= (thrown as NodeJS.ErrnoException).code === 'ENOTFOUND';
    }
  }
  if (!isUnknown) return place;
  throw invalidArgument(
    `the other nodes cannot reach this one as ${[...names].join(' or ')}, which DNS does not know: name its network with --interface`,
  );
}

/** @throws invalid_argument */
export function placeOf(input: CommandInput, env: NodeJS.ProcessEnv): PlaceInJob {
  const [hosts, host, job] = [input.text('hosts'), input.text('host'), input.text('job')];
  const network = input.text('interface');
  if (host !== undefined) checkHost('--host', host);
  if (hosts !== undefined && input.flag('alone')) {
    throw invalidArgument('--alone and --hosts exclude each other');
  }
  let place: PlaceInJob = {
    job: randomUUID(),
    hostCount: 1,
    hostIndex: 0,
    host: LOOPBACK,
    ...ONE_TASK,
  };
  if (hosts !== undefined) place = placeInList(hosts.split(','), host, job);
  else if (!input.flag('alone') && isInStep(env)) place = placeInStep(env, host, job);
  return network === undefined || place.hostCount === 1
    ? place
    : { ...place, host: addressOn(network) };
}

/** The address to listen on. A name may mean loopback on its own host. */
export async function listenHostOf(host: string): Promise<string> {
  if (isIP(host) !== 0) return host;
  const found = await lookup(host, { all: true }).catch(() => []);
  return found.length > 0 && found.every(({ family }) => family === 6) ? '::' : '0.0.0.0';
}

/** One of IPv4 if it has any, and none that is link-local. */
function addressOn(network: string): string {
  const all = Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
    addresses.flatMap(({ address, scopeid }) => (scopeid ? [] : { name, address })),
  );
  all.sort((one, other) => isIP(one.address) - isIP(other.address));
  const found = all.find(({ name }) => name === network);
  if (found) return found.address;
  const names = [...new Set(all.map(({ name }) => name))].join(', ');
  throw invalidArgument(`--interface '${network}' must be one with an IP address: ${names}`);
}

function placeInList(
  hosts: string[],
  own: string | undefined,
  job: string | undefined,
): PlaceInJob {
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

function placeInStep(env: NodeJS.ProcessEnv, own: string | undefined, name = ''): PlaceInJob {
  const numberIn = (variable: string, limit: number): number => {
    const text = env[variable] ?? '';
    if (/^\d+$/.test(text) && Number(text) < limit) return Number(text);
    throw notOfSrun(variable, text);
  };
  const hostCount = numberIn('SLURM_STEP_NUM_NODES', Infinity);
  const hostIndex = numberIn('SLURM_NODEID', hostCount);
  const counts = env['SLURM_STEP_TASKS_PER_NODE'] ?? '';
  const taskCount = taskCountOf(counts, hostIndex);
  if (taskCount === undefined) throw notOfSrun('SLURM_STEP_TASKS_PER_NODE', counts);
  const host = hostCount === 1 ? LOOPBACK : (own ?? env['SLURMD_NODENAME'] ?? '');
  if (!HOST.test(host)) throw notOfSrun('SLURMD_NODENAME', host);
  // A job that is queued again keeps its id, and counts its steps from 0.
  const step = ['CLUSTER_NAME', 'JOB_ID', 'RESTART_COUNT', 'STEP_ID'].map(
    (end) => env[`SLURM_${end}`],
  );
  const taskIndex = numberIn('SLURM_LOCALID', taskCount);
  return { job: JSON.stringify([name, step]), hostCount, hostIndex, host, taskCount, taskIndex };
}

function notOfSrun(variable: string, text: string): Error {
  return invalidArgument(
    `${variable} is '${text}', which does not fit a step of srun: use --alone or --hosts`,
  );
}

function checkHost(flag: string, host: string): void {
  if (HOST.test(host) || isIP(host) !== 0) return;
  throw invalidArgument(`${flag}: '${host}' must be a host name or an IP address, without a port`);
}
