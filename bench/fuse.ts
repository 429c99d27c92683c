/**
 * Training code reads a folder: Ringload's mount beside those of JuiceFS and rclone, and a local
 * directory. bench/README.md has the method and the flags.
 */
import { spawnSync } from 'node:child_process';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { NO_FUSE } from '../tests/fuse/folder.ts';
import { tempFolder } from '../tests/support/temp-folder.ts';
import {
  type Action,
  type DataSet,
  makeOnce,
  read,
  type Reading,
  sourceOf,
} from './support/fuse/data-set.ts';
import { isInstalled, type Mount, type System, SYSTEMS } from './support/fuse/mounts.ts';
import { type Medium, readNextFrom } from './support/page-cache.ts';
import { median } from './support/pairs.ts';
import { hostLine, printTable } from './support/report.ts';
import { cpuSeconds, peakBytes, resetPeaks } from './support/usage.ts';

export const question = 'How fast does unchanged training code read a mounted folder?';

type Name = keyof typeof SYSTEMS;

interface Row {
  readonly name: string;
  readonly title: string;
  readonly action: Action;
  /** Ringload's rate is to be `rate` times the best of these, at `cpu` times its processor time. */
  readonly aim: { readonly over: readonly Name[]; readonly rate: number; readonly cpu?: number };
  /** The row that has to run before it on the same mount, whether it is shown or not. */
  readonly after?: string;
}

interface Sample extends Reading {
  readonly row: Row;
  readonly system: Name;
  readonly mountCpuSeconds: number;
  readonly peersCpuSeconds: number;
  readonly mountPeakBytes: number;
  readonly peersPeakBytes: number;
  readonly requestCount: number;
}

const AS_LOCAL = { over: ['local'], rate: 0.6 } as const;
const OVER_JUICEFS = { over: ['juicefs'], rate: 1.3, cpu: 1 } as const;
/** In the order in which they run. A data set is listed before it is read, as `ImageFolder` does. */
const ROWS: readonly Row[] = [
  { name: 'walk', title: 'first os.walk with stat', action: 'walk', aim: AS_LOCAL },
  { name: 'walk2', title: 'second os.walk', action: 'walk', aim: AS_LOCAL, after: 'walk' },
  {
    name: 'epoch',
    title: 'first epoch',
    action: 'epoch',
    aim: { over: ['juicefs', 'rclone'], rate: 3, cpu: 1 / 3 },
    after: 'walk',
  },
  { name: 'epoch2', title: 'second epoch', action: 'epoch', aim: AS_LOCAL, after: 'epoch' },
  { name: 'large', title: 'a large file in order', action: 'in-order', aim: OVER_JUICEFS },
  { name: 'model', title: 'a model by safe_open', action: 'model', aim: OVER_JUICEFS },
];

const OPTIONS = {
  count: { type: 'string', default: '20000' },
  'size-kib': { type: 'string', default: '64' },
  'large-mib': { type: 'string', default: '1024' },
  processes: { type: 'string', default: '8' },
  rows: { type: 'string', default: ROWS.map(({ name }) => name).join() },
  only: { type: 'string', default: Object.keys(SYSTEMS).join() },
  from: { type: 'string', default: 'memory' },
  pairs: { type: 'string', default: '1' },
  folder: { type: 'string' },
  python: { type: 'string', default: '.cache/hub-clients/bin/python' },
} as const;
const SETTLE = { intervalMs: 250, maxCount: 120, idleSeconds: 0.015 };

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  if (NO_FUSE !== undefined) throw new Error(`this benchmark needs ${NO_FUSE}`);
  const [from = 'memory'] = chosen('from', values.from, ['memory', 'disk'] as const);
  const wanted = chosen('only', values.only, Object.keys(SYSTEMS) as Name[]);
  const names = wanted.filter((name) => isInstalled(SYSTEMS[name]));
  const notes = wanted
    .filter((name) => !names.includes(name))
    .map((name) => `left out: ${name}, which bench/install-tools.sh installs`);
  const rowNames = chosen(
    'rows',
    values.rows,
    ROWS.map(({ name }) => name),
  );
  const opensModels = spawnSync(values.python, ['-c', 'import numpy, safetensors']).status === 0;
  if (rowNames.includes('model') && !opensModels) {
    notes.push(
      'left out: the model, which needs --python or tests/extended/install-hub-clients.sh',
    );
  }
  const rows = ROWS.filter(
    ({ name }) => rowNames.includes(name) && (opensModels || name !== 'model'),
  );

  await using temp = await tempFolder('bench-fuse');
  const count = rows.every(isLarge) ? 0 : Number(values.count);
  const sizeBytes = 1024 * Number(values['size-kib']);
  if (!(sizeBytes > 0 && sizeBytes <= 2 ** 20)) throw new Error('--size-kib takes 1 to 1024');
  const largeMib = rows.some(isLarge) ? Number(values['large-mib']) : 0;
  const set: DataSet = {
    count,
    sizeBytes,
    largeMib,
    processCount: Number(values.processes),
    python: opensModels ? values.python : 'python3',
    home: join(resolve(values.folder ?? temp.path), `${count}-${sizeBytes}-${largeMib}`),
  };
  await makeOnce(sourceOf(set), () => read(set, 'write', sourceOf(set)));

  const samples: Sample[] = [];
  const systems = new Map<Name, System>();
  try {
    for (const name of names) {
      console.error(`filling the cache of ${SYSTEMS[name].title}`);
      systems.set(name, await SYSTEMS[name].start(set));
    }
    for (let pair = 0; pair < Number(values.pairs); pair++) {
      for (const [name, system] of systems) {
        samples.push(...(await measureRows(set, rows, name, system, from)));
      }
    }
  } finally {
    for (const system of systems.values()) await system[Symbol.asyncDispose]?.();
  }
  report(set, rows, samples, [
    `${count} files of ${sizeBytes / 1024} KiB by ${set.processCount} processes; large files of ${largeMib} MiB`,
    `each mount is new; the caches and the local directory are read from ${from}`,
    ...notes,
  ]);
}

function chosen<T extends string>(flag: string, text: string, known: readonly T[]): T[] {
  const foreign = text.split(',').find((name) => !known.includes(name as T));
  if (foreign !== undefined) throw new Error(`--${flag} takes ${known.join(', ')}, not ${foreign}`);
  return known.filter((name) => text.split(',').includes(name));
}

function isLarge({ action }: Row): boolean {
  return action === 'in-order' || action === 'model';
}

async function measureRows(
  set: DataSet,
  rows: readonly Row[],
  name: Name,
  system: System,
  from: Medium,
): Promise<Sample[]> {
  const isNeeded = (row: Row): boolean =>
    rows.includes(row) || ROWS.some((later) => later.after === row.name && isNeeded(later));
  for (const folder of system.cacheDirs) await readNextFrom(from, folder);
  await using mount = await system.mount();
  const samples: Sample[] = [];
  for (const row of ROWS.filter(isNeeded)) {
    const sample = { row, system: name, ...(await measure(set, row, mount)) };
    console.error(`${SYSTEMS[name].title}, ${row.title}: ${sample.seconds.toFixed(2)} s`);
    samples.push(sample);
  }
  return samples;
}

async function measure(
  set: DataSet,
  { action }: Row,
  { path, pids, peerPids, requestCount }: Mount,
) {
  const all = [...pids, ...peerPids];
  // A new mount may still scan its cache, and a peer warms up after a load.
  for (let count = 0; count < SETTLE.maxCount && all.length > 0; count++) {
    const before = await ownCpuSeconds(all);
    await delay(SETTLE.intervalMs);
    if ((await ownCpuSeconds(all)) - before < SETTLE.idleSeconds) break;
  }
  await resetPeaks(all);
  const requestsBefore = (await requestCount?.()) ?? Number.NaN;
  const [mountBefore, peersBefore] = [await ownCpuSeconds(pids), await ownCpuSeconds(peerPids)];
  const reading = await read(set, action, path);
  return {
    ...reading,
    mountCpuSeconds: (await ownCpuSeconds(pids)) - mountBefore,
    peersCpuSeconds: (await ownCpuSeconds(peerPids)) - peersBefore,
    mountPeakBytes: await peakBytes(pids),
    peersPeakBytes: await peakBytes(peerPids),
    requestCount: ((await requestCount?.()) ?? Number.NaN) - requestsBefore,
  };
}

/** Without the readers, which are children of this process. */
async function ownCpuSeconds(pids: readonly number[]): Promise<number> {
  return Math.max(0, (await cpuSeconds(pids)) - (await cpuSeconds([])));
}

function report(set: DataSet, rows: readonly Row[], all: readonly Sample[], notes: string[]): void {
  const aims = [['', 'beside', 'ratio', 'aim', '']];
  const closing = { rate: Number.NaN, cpu: Number.NaN };
  const cpuOf = (sample: Sample): number => sample.mountCpuSeconds + sample.peersCpuSeconds;
  for (const row of rows) {
    const samplesOf = (name: Name): Sample[] =>
      all.filter((sample) => sample.row === row && sample.system === name);
    const names = (Object.keys(SYSTEMS) as Name[]).filter((name) => samplesOf(name).length > 0);
    const [unit, unitCount] = isLarge(row) ? ['MiB', set.largeMib] : ['file', set.count];
    const columns: Record<string, (sample: Sample) => number> = {
      [`${unit === 'file' ? 'files' : unit}/s`]: (sample) => unitCount / sample.seconds,
      [`CPU µs/${unit}`]: (sample) => (1e6 * cpuOf(sample)) / unitCount,
      'of it peers': (sample) => (1e6 * sample.peersCpuSeconds) / unitCount,
      'readers besides': (sample) => (1e6 * sample.readerCpuSeconds) / unitCount,
      requests: (sample) => sample.requestCount,
      'peak MB: mount': (sample) => sample.mountPeakBytes / 1e6,
      peers: (sample) => sample.peersPeakBytes / 1e6,
    };
    const cells = (name: Name): string[] =>
      Object.values(columns).map((figure) => shown(median(samplesOf(name).map(figure)), 0));
    console.log();
    printTable([
      [row.title, ...Object.keys(columns)],
      ...names.map((name) => [SYSTEMS[name].title, ...cells(name)]),
    ]);

    const secondsOf = (name: Name): number => median(samplesOf(name).map(({ seconds }) => seconds));
    const [best] = row.aim.over
      .filter((name) => names.includes(name))
      .sort((a, b) => secondsOf(a) - secondsOf(b));
    if (best === undefined) continue;
    for (const name of names.filter((each) => each === 'ringload' || each === 'cluster')) {
      const theirs = samplesOf(best);
      const ratioOf = (figure: (sample: Sample) => number): number =>
        median(samplesOf(name).map((own, pair) => figure(own) / figure(theirs[pair] ?? own)));
      const [rate, cpu] = [ratioOf(({ seconds }) => 1 / seconds), ratioOf(cpuOf)];
      const add = (what: string, ratio: number, aim: string, isMet: boolean): void => {
        const title = `${row.title}, ${SYSTEMS[name].title}: ${what}`;
        aims.push([title, SYSTEMS[best].title, shown(ratio, 2), aim, isMet ? 'met' : 'MISSED']);
      };
      add('rate', rate, `≥ ${row.aim.rate}`, rate >= row.aim.rate);
      if (row.aim.cpu === undefined) continue;
      add('CPU', cpu, `≤ ${row.aim.cpu.toFixed(2)}`, cpu <= row.aim.cpu);
      if (name === 'ringload' && row.name === 'epoch') Object.assign(closing, { rate, cpu });
    }
  }
  console.log();
  if (aims.length > 1) printTable(aims);
  console.log(`\n${[hostLine(), ...notes].join('\n')}`);
  console.log(`fuse ratio=${shown(closing.rate, 3)} cpu_ratio=${shown(closing.cpu, 3)} limit=none`);
}

function shown(value: number, digits: number): string {
  return Number.isFinite(value) ? Math.max(0, value).toFixed(digits) : '-';
}
