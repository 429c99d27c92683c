/**
 * DLIO with the parameters of MLPerf Storage's retinanet, on a mounted folder and on a local directory.
 * It is no MLPerf result. bench/README.md has the method.
 */
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { NO_FUSE } from '../tests/fuse/folder.ts';
import { tempFolder } from '../tests/support/temp-folder.ts';
import { numberOf } from './support/flags.ts';
import { type DataSet, makeOnce, runToEnd, sourceOf } from './support/fuse/data-set.ts';
import { type System, SYSTEMS } from './support/fuse/mounts.ts';
import { readNextFrom } from './support/page-cache.ts';
import { median } from './support/pairs.ts';
import { hostLine, printTable, spread } from './support/report.ts';

export const question =
  'Does a mounted folder keep the accelerator of DLIO busy, as a local disk does?';

interface Metric {
  readonly train_au_percentage: readonly number[];
  readonly train_throughput_samples_per_second: readonly number[];
}

const NAMES = ['ringload', 'local'] as const;
type Name = (typeof NAMES)[number];

const OPTIONS = {
  count: { type: 'string', default: '12000' },
  epochs: { type: 'string', default: '2' },
  rounds: { type: 'string', default: '3' },
  readers: { type: 'string', default: '2' },
  from: { type: 'string', default: 'disk' },
  plain: { type: 'boolean', default: false },
  folder: { type: 'string' },
  dlio: { type: 'string', default: '.cache/dlio' },
} as const;
/** DLIO makes a JPEG of this size from `record_length`. */
const FILE_BYTES = 323_000;
const PASSING_PERCENT = 85;
const RETINANET = {
  model: 'retinanet',
  framework: 'pytorch',
  'workflow.checkpoint': false,
  'workflow.evaluation': false,
  'dataset.format': 'jpeg',
  'dataset.num_files_eval': 0,
  'dataset.num_subfolders_train': 0,
  'dataset.num_subfolders_eval': 0,
  'dataset.num_samples_per_file': 1,
  'dataset.record_length': 582_000,
  'dataset.record_length_stdev': 0,
  'dataset.record_length_resize': 0,
  'reader.data_loader': 'pytorch',
  'reader.batch_size': 24,
  'reader.file_shuffle': 'seed',
  'reader.sample_shuffle': 'seed',
  'train.computation_time': 0.04755,
  'metric.au': PASSING_PERCENT / 100,
};

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const { from } = values;
  const roundCount = numberOf('rounds', values.rounds);
  const program = resolve(values.dlio, 'bin/dlio_benchmark');
  if (NO_FUSE !== undefined) throw new Error(`this benchmark needs ${NO_FUSE}`);
  if (!existsSync(program)) throw new Error(`${program} is missing: run bench/install-dlio.sh`);
  if (from !== 'disk' && from !== 'memory')
    throw new Error(`--from takes disk or memory, not ${from}`);
  await using temp = await tempFolder('bench-dlio');
  const count = Number(values.count);
  const home = join(resolve(values.folder ?? temp.path), `dlio-${count}`);
  const set: DataSet = {
    count,
    sizeBytes: FILE_BYTES,
    largeMib: 0,
    processCount: 1,
    python: 'python3',
    isPlain: values.plain,
    home,
  };
  const dlio = async (folder: string, output: string, trains: boolean): Promise<void> => {
    const settings = {
      ...RETINANET,
      'workflow.generate_data': !trains,
      'workflow.train': trains,
      'dataset.data_folder': folder,
      'dataset.num_files_train': count,
      'reader.read_threads': values.readers,
      'train.epochs': values.epochs,
      'checkpoint.checkpoint_folder': join(output, 'checkpoints'),
      'output.folder': output,
    };
    const words = Object.entries(settings).map(
      ([name, value]) => `++workload.${name}=${String(value)}`,
    );
    const env = { LD_LIBRARY_PATH: resolve(values.dlio, 'mpi'), UCX_TLS: 'self,sm' };
    await runToEnd([program, ...words, `hydra.run.dir=${output}`], env);
  };
  await makeOnce(sourceOf(set), () => dlio(sourceOf(set), join(temp.path, 'generated'), false));
  // DLIO lists this directory, and a snapshot has no empty one.
  await writeFile(join(sourceOf(set), 'valid/unused'), '');

  const metrics: Record<Name, Metric[]> = { ringload: [], local: [] };
  const systems = new Map<Name, System>();
  try {
    for (const name of NAMES) systems.set(name, await SYSTEMS[name].start(set));
    for (let round = 1; round <= roundCount; round++) {
      for (const [name, system] of systems) {
        for (const folder of system.cacheDirs) await readNextFrom(from, folder);
        await using mount = await system.mount();
        const output = join(temp.path, `${name}-${round}`);
        await dlio(mount.path, output, true);
        const summary = await readFile(join(output, 'summary.json'), 'utf8');
        const { metric } = JSON.parse(summary) as { metric: Metric };
        metrics[name].push(metric);
        console.error(
          `round ${round}: ${name} ${ratesOf(metric).map(Math.round).join(', ')} files/s`,
        );
      }
    }
  } finally {
    for (const system of systems.values()) await system[Symbol.asyncDispose]?.();
  }
  printEpochs(metrics, Number(values.epochs));
  const firstRate = (metric?: Metric): number => (metric && ratesOf(metric)[0]) ?? Number.NaN;
  const ratios = metrics.ringload.map((own, at) => firstRate(own) / firstRate(metrics.local[at]));
  console.log(
    `\n${hostLine()}\n${count} files of a ${values.plain ? 'plain load' : 'snapshot'}, first read from ${from} by ${values.readers} processes`,
  );
  console.log(`dlio ratio=${median(ratios).toFixed(3)} cpu_ratio=- limit=none`);
}

/** Files a second, by epoch. */
function ratesOf(metric: Metric): readonly number[] {
  return metric.train_throughput_samples_per_second;
}

function printEpochs(metrics: Readonly<Record<Name, readonly Metric[]>>, epochCount: number): void {
  const rows = [['', 'epoch', 'utilisation %', 'files/s', `at least ${PASSING_PERCENT} %`]];
  for (const name of NAMES) {
    for (let epoch = 0; epoch < epochCount; epoch++) {
      const percents = metrics[name].map((it) => it.train_au_percentage[epoch] ?? Number.NaN);
      const rates = metrics[name].map((it) => ratesOf(it)[epoch] ?? Number.NaN);
      rows.push([
        SYSTEMS[name].title,
        String(epoch + 1),
        spread(percents, 1),
        spread(rates, 0),
        median(percents) >= PASSING_PERCENT ? 'yes' : 'NO',
      ]);
    }
  }
  printTable(rows);
}
