/**
 * Reads of loaded objects from Ringload and from other caches: each object once, whole, in random
 * order, and then all of them once more.
 */
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import type { Exceptions } from './support/conditions.ts';
import { type PassResult, readOnce } from './support/one-pass.ts';
import { startOrigin } from './support/origin.ts';
import { hostLine, printTable, spread } from './support/report.ts';
import { startSystems } from './support/systems/start-systems.ts';
import type { CacheSystem } from './support/systems/system.ts';
import { cpuSeconds } from './support/usage.ts';
import { isWrkInstalled, WRK_EXCEPTION } from './support/wrk.ts';

export const question = 'How fast are loaded objects read, beside Alluxio, JuiceFS and nginx?';

export const exceptions: Exceptions = {
  tls: `${WRK_EXCEPTION} Alluxio has TLS only at the store: it is read without. JuiceFS loads from a directory, and is read with TLS.`,
  checksum: 'Only Ringload compares it.',
};

const PASSES = ['first', 'second'] as const;

interface Sample extends PassResult {
  readonly cpuSeconds: number;
}

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      pairs: { type: 'string', default: '3' },
      count: { type: 'string', default: '10000' },
      'size-kib': { type: 'string', default: '64' },
      connections: { type: 'string', default: '16' },
      tools: { type: 'string' },
      resident: { type: 'string', default: '0' },
    },
  });
  if (!isWrkInstalled()) {
    throw new Error('this benchmark needs wrk: bench/install-tools.sh installs it');
  }
  const count = Number(values.count);
  const sizeBytes = 1024 * Number(values['size-kib']);
  const connectionCount = Number(values.connections);
  await using origin = await startOrigin({ count, sizeBytes });
  await using started = await startSystems(origin, values);
  const samples = new Map<string, Sample[]>();
  const loads = new Map<string, number[]>();
  for (let pair = 1; pair <= Number(values.pairs); pair++) {
    for (const system of started.systems) {
      await system.empty();
      const startMs = performance.now();
      await system.load();
      const seconds = (performance.now() - startMs) / 1000;
      loads.set(system.name, [...(loads.get(system.name) ?? []), count / seconds]);
      console.error(`pair ${pair}: ${system.name}, load ${(count / seconds).toFixed(0)} objects/s`);
      await system.open?.();
      for (const pass of PASSES) {
        const sample = await readAll(system, count, connectionCount);
        const name = `${system.name}, ${pass} read`;
        samples.set(name, [...(samples.get(name) ?? []), sample]);
        console.error(`pair ${pair}: ${name} ${rateOf(sample).toFixed(0)} reads/s`);
      }
    }
  }
  const [own = []] = samples.values();
  printTable([
    ['', 'reads/s', 'GB/s', 'CPU us/read', 'p50 ms', 'p99 ms', 'first / this'],
    ...[...samples].map(([name, runs]) => {
      const cell = (digits: number, figure: (sample: Sample) => number): string =>
        spread(runs.map(figure), digits);
      return [
        name,
        cell(0, rateOf),
        cell(2, (sample) => (rateOf(sample) * sizeBytes) / 1e9),
        cell(0, (sample) => (1e6 * sample.cpuSeconds) / count),
        cell(2, (sample) => sample.p50Ms),
        cell(2, (sample) => sample.p99Ms),
        spread(
          runs.map((sample, round) => rateOf(own[round] ?? sample) / rateOf(sample)),
          2,
        ),
      ];
    }),
  ]);
  console.log('');
  printTable([
    ['', 'loaded objects/s'],
    ...[...loads].map(([name, rates]) => [name, spread(rates, 0)]),
  ]);
  console.log(`\n${hostLine()}`);
  console.log(
    `${count} objects of ${sizeBytes} bytes, whole, ${connectionCount} connections; medians of ${values.pairs} rounds, each after a load into an empty cache`,
  );
  for (const reason of started.skipped) console.log(`SKIPPED ${reason}`);
}

async function readAll(
  { endpoint, targetOf, pids }: CacheSystem,
  count: number,
  connectionCount: number,
): Promise<Sample> {
  const paths = Array.from({ length: count }, (_, number) => targetOf(number));
  for (let last = count - 1; last > 0; last--) {
    const other = randomInt(last + 1);
    [paths[last], paths[other]] = [paths[other] ?? '', paths[last] ?? ''];
  }
  const before = await cpuOf(pids());
  const result = await readOnce({ endpoint, paths, connectionCount });
  return { ...result, cpuSeconds: (await cpuOf(pids())) - before };
}

/** Of these processes alone: what wrk costs is the reader's. */
async function cpuOf(pids: readonly number[]): Promise<number> {
  return (await cpuSeconds(pids)) - (await cpuSeconds([]));
}

function rateOf({ requestCount, seconds }: PassResult): number {
  return requestCount / seconds;
}
