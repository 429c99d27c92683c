/** What a run of a schedule costs when nothing or one file has changed, beside the listing and a second load. */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Cluster } from '../tests/support/cluster.ts';
import { median } from './support/pairs.ts';
import { startOrigin } from './support/origin.ts';
import { hostLine, printTable } from './support/report.ts';
import { cpuSeconds } from './support/usage.ts';
import type { ScheduleStatus } from '../src/contract/values.ts';

export const question =
  'What does a run of a schedule cost in which nothing or one file has changed?';

const DEADLINE_MS = 3_600_000;
/** Between two runs: long enough to drop a replaced version. */
const PAUSE_MS = 4000;

interface Cost {
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly requestCount: number;
}

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      objects: { type: 'string', default: '100000' },
      peers: { type: 'string', default: '3' },
      runs: { type: 'string', default: '3' },
    },
  });
  const count = Number(values.objects);
  await using origin = await startOrigin({ count, sizeBytes: 64, isSampleStore: true });
  await using cluster = await Cluster.start({
    timers: 'default',
    peers: Number(values.peers),
    mounts: [origin.mount],
    cacheCapacity: `${Math.ceil(1 + count / 100_000)}GiB`,
  });
  const { api } = await cluster.waitForLeader();
  const { path } = origin;
  const pids = cluster.peers.map(({ pid }) => pid);

  const requestCount = async (): Promise<number> => {
    const texts = await Promise.all(
      cluster.peers.map(async (peer) => (await fetch(`${peer.api.url}/metrics`)).text()),
    );
    const counts = texts.join('').matchAll(/^ringload_ufs_requests_total\S* (\d+)$/gm);
    return [...counts].reduce((sum, [, each]) => sum + Number(each), 0);
  };
  /** @param work resolves with its milliseconds, as the leader has measured them */
  const measure = async (work: () => Promise<number>): Promise<Cost> => {
    const [requests, cpu] = [await requestCount(), await cpuSeconds(pids)];
    const seconds = (await work()) / 1000;
    const used = (await cpuSeconds(pids)) - cpu;
    return { seconds, cpuSeconds: used, requestCount: (await requestCount()) - requests };
  };
  const ended = async ({ jobId }: { readonly jobId: string }): Promise<number> => {
    for (;;) {
      const job = await api.json<{ state: string; elapsedMs: number }>(
        'GET',
        `/v1/jobs/${jobId}?wait=5s`,
      );
      if (job.state === 'SUCCEEDED') return job.elapsedMs;
      if (job.state === 'FAILED') throw new Error(JSON.stringify(job));
    }
  };
  const schedule = async (): Promise<ScheduleStatus> =>
    (await api.json<{ schedules: [ScheduleStatus] }>('GET', '/v1/schedules')).schedules[0];
  const nextRun = async (): Promise<number> => {
    const before = await schedule();
    const until = performance.now() + DEADLINE_MS;
    while (performance.now() < until) {
      await sleep(200);
      const now = await schedule();
      if (now.jobId !== before.jobId || now.failure) throw new Error(JSON.stringify(now));
      if (now.lastRunAtMs !== before.lastRunAtMs) return now.lastSuccessElapsedMs ?? 0;
    }
    throw new Error('no run has ended');
  };
  // The change comes between two runs, and what follows the job counts until the next run begins.
  const changedRun = async (): Promise<number> => {
    const before = await schedule();
    for (const pid of origin.pids) process.kill(pid, 'SIGHUP');
    for (const beganMs = performance.now(); performance.now() - beganMs < DEADLINE_MS;) {
      await sleep(200);
      const now = await schedule();
      if (now.failure) throw new Error(JSON.stringify(now));
      if (now.jobId === before.jobId || now.running) continue;
      await sleep(PAUSE_MS - 1000);
      return now.lastSuccessElapsedMs ?? 0;
    }
    throw new Error('no run has ended');
  };
  const several = async (work: () => Promise<number>): Promise<Cost> => {
    const costs: Cost[] = [];
    while (costs.length < Number(values.runs)) costs.push(await measure(work));
    const middle = (name: keyof Cost): number => median(costs.map((cost) => cost[name]));
    return {
      seconds: middle('seconds'),
      cpuSeconds: middle('cpuSeconds'),
      requestCount: middle('requestCount'),
    };
  };

  // A filter that takes no file leaves the listing. The caches are empty, so nothing else is done.
  const listing = await several(async () => ended(await api.submit({ path, minSize: '1GiB' })));
  const first = await measure(async () => ended(await api.submit({ path })));
  const second = await measure(async () =>
    ended(await api.json('POST', '/v1/schedules', { path, every: `${PAUSE_MS}ms` })),
  );
  const unchanged = await several(nextRun);
  const changed = await several(changedRun);
  const rows = {
    'first load': first,
    'second load': second,
    'listing alone': listing,
    'run without a change': unchanged,
    'run with one changed file (seconds: its job)': changed,
  };
  printTable([
    ['', 'seconds', 'CPU seconds', 'CPU us/object', 'store requests'],
    ...Object.entries(rows).map(([name, cost]) => [
      name,
      cost.seconds.toFixed(2),
      cost.cpuSeconds.toFixed(2),
      ((1e6 * cost.cpuSeconds) / count).toFixed(1),
      String(cost.requestCount),
    ]),
  ]);
  console.log(`\n${hostLine()}\n${count} objects in the sample store, ${values.peers} peers`);
  console.log(`unchanged cpu_ratio=${(unchanged.cpuSeconds / listing.cpuSeconds).toFixed(2)}`);
}
