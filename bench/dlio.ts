/**
 * DLIO with the parameters of MLPerf Storage's retinanet, on a mounted folder and on a local directory.
 * It is no MLPerf result. bench/README.md has the method.
 */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { NO_FUSE } from '../tests/fuse/folder.ts';
import { tempFolder } from '../tests/support/temp-folder.ts';
import { type DataSet, makeOnce, runToEnd, sourceOf } from './support/fuse/data-set.ts';
import { SYSTEMS } from './support/fuse/mounts.ts';
import { readNextFrom } from './support/page-cache.ts';
import { hostLine, printTable } from './support/report.ts';

export const question =
  'Does a mounted folder keep the accelerator of DLIO busy, as a local disk does?';

interface Metric {
  readonly train_au_percentage: readonly number[];
  readonly train_throughput_samples_per_second: readonly number[];
}

const OPTIONS = {
  count: { type: 'string', default: '12000' },
  epochs: { type: 'string', default: '2' },
  readers: { type: 'string', default: '2' },
  from: { type: 'string', default: 'disk' },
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

  const rows = [['', 'epoch', 'utilisation %', 'files/s', `at least ${PASSING_PERCENT} %`]];
  const firstRates: number[] = [];
  for (const name of ['ringload', 'local'] as const) {
    const system = await SYSTEMS[name].start(set);
    try {
      for (const folder of system.cacheDirs) await readNextFrom(from, folder);
      await using mount = await system.mount();
      await dlio(mount.path, join(temp.path, name), true);
    } finally {
      await system[Symbol.asyncDispose]?.();
    }
    const summary = await readFile(join(temp.path, name, 'summary.json'), 'utf8');
    const { metric } = JSON.parse(summary) as { metric: Metric };
    const rates = metric.train_throughput_samples_per_second;
    firstRates.push(rates[0] ?? Number.NaN);
    for (const [index, percent] of metric.train_au_percentage.entries()) {
      rows.push([
        SYSTEMS[name].title,
        String(index + 1),
        percent.toFixed(1),
        rates[index]?.toFixed(0) ?? '-',
        percent >= PASSING_PERCENT ? 'yes' : 'NO',
      ]);
    }
  }
  printTable(rows);
  const [own = Number.NaN, local = Number.NaN] = firstRates;
  console.log(
    `\n${hostLine()}\n${count} files, first read from ${from} by ${values.readers} processes`,
  );
  console.log(`dlio ratio=${(own / local).toFixed(3)} cpu_ratio=- limit=none`);
}
