/** What the steps in the life of a snapshot cost the peers and the store, by the number of its files. */
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { Cluster } from '../tests/support/cluster.ts';
import { FaultyOrigin } from '../tests/support/faulty-origin.ts';
import type { Peer } from '../tests/support/peer-process.ts';
import { hostLine, printTable, spread } from './support/report.ts';
import { cpuSeconds, untilAtRest } from './support/usage.ts';
import type { ScheduleStatus } from '../src/contract/values.ts';

export const question = 'Which costs of a snapshot grow with its files?';

const ROOT = `s3://${FaultyOrigin.BUCKET}/set`;
const DIRECTORY_COUNT = 20;
const DEADLINE_MS = 3_600_000;

interface Cost {
  readonly ms: number;
  readonly cpuMs: number;
  readonly lists: number;
  readonly heads: number;
}

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      counts: { type: 'string', default: '2000,20000' },
      rounds: { type: 'string', default: '3' },
      against: { type: 'string' },
    },
  });
  const builds = new Map([['ringload', 'dist']]);
  if (values.against !== undefined) builds.set(values.against, values.against);
  const samples = new Map<string, Cost[]>();
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const count of values.counts.split(',').map(Number)) {
      for (const [build, folder] of builds) {
        const costs = await costsOf(join(resolve(folder), 'cli/main.js'), count);
        for (const [step, cost] of costs) {
          const name = `${step}, ${count} files, ${build}`;
          samples.set(name, [...(samples.get(name) ?? []), cost]);
        }
      }
    }
  }
  const figures = ['ms', 'cpuMs', 'lists', 'heads'] as const;
  printTable([
    ['', 'ms', 'CPU ms', 'LISTs', 'HEADs'],
    ...[...samples]
      .sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }))
      .map(([name, costs]) => [
        name,
        ...figures.map((figure) =>
          spread(
            costs.map((cost) => cost[figure]),
            0,
          ),
        ),
      ]),
  ]);
  console.log(
    `\n${hostLine()}\ntwo peers; CPU and requests of loads and frees until the peers rest`,
  );
}

async function costsOf(program: string, count: number): Promise<Map<string, Cost>> {
  await using origin = await FaultyOrigin.start();
  const keyOf = (at: number): string =>
    `set/many/${10 + (at % DIRECTORY_COUNT)}/${1_000_000 + Math.floor(at / DIRECTORY_COUNT)}`;
  for (let at = 0; at < count; at++) origin.objects.put(keyOf(at), 64);
  for (let at = 0; at < 10; at++) origin.objects.put(`set/few/${at}`, 64);
  await using cluster = await Cluster.start({
    program,
    timers: 'default',
    peers: 2,
    mounts: [`s3://${FaultyOrigin.BUCKET},endpoint=${origin.endpoint},credentials=anonymous`],
    cacheCapacity: `${Math.ceil(1 + count / 100_000)}GiB`,
  });
  const [{ api, s3Url }, other] = cluster.peers as [Peer, Peer];
  const cpuNow = (): Promise<number> => cpuSeconds(cluster.peers.map(({ pid }) => pid));
  const rest = (): Promise<void> => untilAtRest(cluster.peers.map(({ pid }) => pid));
  const costs = new Map<string, Cost>();
  const measure = async (step: string, work: () => Promise<unknown>, rests = true) => {
    origin.requests.length = 0;
    const [cpu, beganMs] = [await cpuNow(), performance.now()];
    await work();
    const ms = performance.now() - beganMs;
    if (rests) await rest();
    const cpuMs = 1000 * ((await cpuNow()) - cpu);
    costs.set(step, { ms, cpuMs, lists: origin.countOf('list'), heads: origin.countOf('head') });
  };
  const ended = (jobId: string) => cluster.waitForState(jobId, 'SUCCEEDED', DEADLINE_MS);
  const publish = async () => ended(await cluster.submit({ path: ROOT, snapshot: true }));
  const change = (): void => void origin.objects.put(keyOf(count >> 1), 64);
  const list = async (query: string): Promise<void> => {
    const response = await fetch(`${s3Url}/${FaultyOrigin.BUCKET}?list-type=2&${query}`);
    const text = await response.text();
    if (!response.ok) throw new Error(text);
  };
  const free = (path: string, evenPinned: boolean) =>
    fetch(`${api.url}/v1/cache/free`, {
      method: 'POST',
      body: JSON.stringify({ path, evenPinned }),
      headers: { 'content-type': 'application/json' },
    }).then(async (response) => {
      const text = await response.text();
      if (!response.ok) throw new Error(text);
    });

  await measure('1 first snapshot', publish);
  change();
  await measure('2 one changed file', publish);
  const body = { path: ROOT, snapshot: true, every: '1h' };
  const schedule = async (): Promise<ScheduleStatus> =>
    (await api.json<{ schedules: [ScheduleStatus] }>('GET', '/v1/schedules')).schedules[0];
  await ended(
    (await api.json<{ jobId: string }>('POST', '/v1/schedules', { ...body, every: '8s' })).jobId,
  );
  const { id, jobId } = await schedule();
  change();
  await measure('3 the same by a schedule', async () => {
    const next = async () => (await schedule()).jobId;
    await cluster.waitFor(async () => (await next()) !== jobId, 'the next job', DEADLINE_MS);
    await ended((await next()) ?? '');
    await api.json('DELETE', `/v1/schedules/${id}`);
  });
  await list('prefix=set/few/');
  await measure('4 twenty directories', () => list('delimiter=/&prefix=set/many/'), false);
  await other.restart();
  await other.waitReady();
  await rest();
  await measure('5 ten names after a restart', () => list('prefix=set/few/'), false);
  await measure('6 free', () => free(ROOT, true));
  return costs;
}
