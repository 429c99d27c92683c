/** Uploads, copies, loads from streams and reads past the caches, with the share of the main thread. */
import { parseArgs } from 'node:util';
import { KIB } from '../src/base/units.ts';
import { measureTransfers, type TransferCost } from '../tests/support/store-transfers.ts';
import { median } from './support/pairs.ts';
import { hostLine, printTable } from './support/report.ts';

export const question =
  'What do transfers outside the lanes cost, and how much of it the main thread?';

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      'size-kib': { type: 'string', default: '262144' },
      count: { type: 'string', default: '1' },
      rounds: { type: 'string', default: '3' },
      program: { type: 'string' },
    },
  });
  const { program } = values;
  const sizeBytes = Number(values['size-kib']) * KIB;
  const objectCount = Number(values.count);
  const [first = [], ...rounds] = await measureTransfers({
    sizeBytes,
    objectCount,
    withLoad: true,
    roundCount: 1 + Number(values.rounds),
    env: { RINGLOAD_CACHE_REGION_SIZE_BYTES: '' },
    ...(program !== undefined && { program }),
  });
  const gb = (objectCount * sizeBytes) / 1e9;
  const rows = first.map(({ name }) => {
    const costs = rounds.flat().filter((cost) => cost.name === name);
    const middle = (figure: (cost: TransferCost) => number): number => median(costs.map(figure));
    return [
      name,
      middle(({ seconds }) => (1000 * gb) / seconds).toFixed(0),
      middle(({ cpuSeconds }) => cpuSeconds / gb).toFixed(2),
      middle(({ mainSeconds }) => mainSeconds / gb).toFixed(3),
    ];
  });
  printTable([['', 'MB/s', 'CPU-s/GB', 'of the main thread'], ...rows]);
  console.log(
    `\n${hostLine()}\n${objectCount} × ${values['size-kib']} KiB; medians after one round to warm up`,
  );
}
