/**
 * A model's start, a start on an empty host, an epoch and a checkpoint, with PyTorch and MinIO. Without a GPU it
 * runs smaller, on the CPU. `README.md` has the method and the flags.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setDefaultCACertificates } from 'node:tls';
import { parseArgs } from 'node:util';
import { minioMissing } from '../tests/e2e/extended/support/minio.ts';
import { tempFolder } from '../tests/support/temp-folder.ts';
import { conditions, type Exceptions } from './support/conditions.ts';
import { namesOf, numberOf } from './support/flags.ts';
import { type Contender, CONTENDERS } from './support/gpu/contenders.ts';
import { bytesBelow } from './support/gpu/files.ts';
import { startJob } from './support/gpu/job.ts';
import { Meter } from './support/gpu/meter.ts';
import { Profiler } from './support/gpu/profiler.ts';
import { checkpoints, epochs, starts } from './support/gpu/rows.ts';
import { hostLine } from './support/report.ts';

export const question = 'How long does a GPU wait for a model, an epoch and a checkpoint?';

export const exceptions: Exceptions = {
  checksum: 'That does not hold here: s5cmd, which fills the store, sends none.',
};

const LOADERS = ['from_pretrained', 'load_file', 'fastsafetensors'];
const EPOCHS = ['train', 'read'] as const;
const SAVERS = ['torch.save', 'save_file', 'dcp.save'];
const ROWS = [...LOADERS, 'empty', ...EPOCHS, ...SAVERS];
const IMAGE_COUNTS = { gpu: 30_000, cpu: 600 };

const OPTIONS = {
  rows: { type: 'string', default: ROWS.join(',') },
  only: { type: 'string', default: Object.keys(CONTENDERS).join(',') },
  rounds: { type: 'string', default: '3' },
  layers: { type: 'string' },
  count: { type: 'string' },
  folder: { type: 'string', default: '/dev/shm' },
  python: { type: 'string', default: '.cache/model-servers/bin/python' },
  threads: { type: 'boolean', default: false },
  profile: { type: 'string' },
} as const;

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const rows = namesOf('rows', values.rows, ROWS);
  const chosen = <Name extends string>(names: readonly Name[]): Name[] =>
    names.filter((name) => rows.includes(name));
  const [layerCount, imageCount] = (['layers', 'count'] as const).map((option) =>
    values[option] === undefined ? undefined : numberOf(option, values[option]),
  );
  const roundCount = numberOf('rounds', values.rounds);
  const contenders = contendersOf(values.only);
  const missing = minioMissing();
  if (missing !== undefined) throw new Error(`this benchmark needs ${missing}`);

  const { caFile } = conditions().certificates ?? {};
  if (caFile !== undefined) setDefaultCACertificates([readFileSync(caFile, 'utf8')]);
  // The store, the caches and the spools all lie in temporary directories.
  process.env['TMPDIR'] = resolve(values.folder);
  const profiler = values.profile === undefined ? undefined : new Profiler(values.profile);
  const env = profiler?.env ?? {};

  await using home = await tempFolder('gpu');
  await using job = await startJob(values.python);
  const { hasGpu, loaders, text } = await job.call('describe');
  const meter = new Meter({ showsThreads: values.threads, profiler });
  const plan = { job, meter, contenders, roundCount };
  const notes = [text];

  if (chosen(EPOCHS).length < rows.length) {
    const directory = join(home.path, 'model');
    const bytes = await job.call('make_model', directory, layerCount);
    const model = { name: 'model', directory, fileCount: 1, bytes, env };
    notes.push(`The model has ${(bytes / 1e9).toFixed(2)} GB.`);
    const installed = chosen(LOADERS).filter((name) => loaders.includes(name) || isLeftOut(name));
    if (installed.length > 0) await starts(plan, model, 'cached', installed);
    if (rows.includes('empty')) await starts(plan, model, 'empty', ['from_pretrained']);
    await checkpoints(plan, model, chosen(SAVERS));
  }
  if (chosen(EPOCHS).length > 0) {
    const directory = join(home.path, 'images');
    const fileCount = imageCount ?? IMAGE_COUNTS[hasGpu ? 'gpu' : 'cpu'];
    await job.call('make_images', directory, fileCount);
    const bytes = await bytesBelow(directory);
    notes.push(`There are ${fileCount} images of ${(bytes / fileCount / 1000).toFixed(0)} KB.`);
    await epochs(plan, { name: 'images', directory, fileCount, bytes, env }, chosen(EPOCHS));
  }
  meter.print();
  console.log([hostLine(), ...notes].join('\n'));
}

function contendersOf(only: string): Contender[] {
  const names = namesOf('only', only, Object.keys(CONTENDERS));
  return Object.entries(CONTENDERS)
    .filter(([name]) => names.includes(name))
    .map(([, contender]) => contender)
    .filter(
      ({ title, program }) => program === undefined || existsSync(program) || isLeftOut(title),
    );
}

function isLeftOut(name: string): false {
  console.log(`${name} is not installed, and is left out.`);
  return false;
}
