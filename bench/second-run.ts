/**
 * What `ringload run` costs before its command starts, when `--cache-dir` has all files.
 * The CPU time is that of all its processes, without the store.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readdir, readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { ObjectSet } from '../src/cli/sample/object-set.ts';
import { startSampleStore } from '../src/cli/sample/sample-store.ts';
import { cleanEnvironment } from '../tests/support/child.ts';
import { DEFAULT_PROGRAM } from '../tests/support/cluster.ts';
import { tempFolder } from '../tests/support/temp-folder.ts';
import { median } from './support/pairs.ts';
import { type Figure, hostLine, printFigures } from './support/report.ts';

export const question = 'What does a second `ringload run` with the same --cache-dir cost?';

const TICKS_PER_SECOND = 100;

interface Cost {
  readonly cpuSeconds: number;
  readonly figures: readonly Figure[];
}

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      objects: { type: 'string', default: '20000' },
      rounds: { type: 'string', default: '3' },
      against: { type: 'string' },
      verbose: { type: 'boolean' },
    },
  });
  const objects = new ObjectSet();
  for (let n = 0; n < Number(values.objects); n++) objects.put(`data/${n % 100}/${n}`, 4096);
  await using store = await startSampleStore({ bucket: 'bench', objects });
  await using folder = await tempFolder('second-run');
  const tmp = join(folder.path, 'tmp');
  await mkdir(tmp);
  const programs = new Map([['this build', DEFAULT_PROGRAM]]);
  if (values.against) programs.set(values.against, join(resolve(values.against), 'cli/main.js'));

  const start = async (program: string, cache: number): Promise<Cost> => {
    const [beganMs, { requestCount }] = [performance.now(), store.totals()];
    const words = [
      ...['run', '--quiet', '--cache-dir', `cache-${cache}`, '--cache-size', '1GiB'],
      ...['--load', `s3://bench/data,endpoint=${store.endpoint},credentials=anonymous`],
      ...['--mount', 'data', '--', 'sh', '-c', 'echo; cat'],
    ];
    const child = spawn(process.execPath, [program, ...words], {
      cwd: folder.path,
      env: cleanEnvironment({ TMPDIR: tmp }),
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    const exited = once(child, 'exit');
    await Promise.race([once(child.stdout, 'data'), exited]);
    if (child.exitCode !== null) throw new Error(`run has ended with ${child.exitCode}`);
    const seconds = (performance.now() - beganMs) / 1000;
    const used = await cpuSecondsWith(`TMPDIR=${tmp}`);
    if (values.verbose) console.log(used);
    const cpu = [...used.values()].reduce((sum, each) => sum + each, 0);
    const requests = store.totals().requestCount - requestCount;
    child.stdin.end();
    await exited;
    const figures: Figure[] = [
      ['seconds', seconds, 2],
      ['CPU seconds', cpu, 2],
      ...[...used].map(([name, own]): Figure => [`of them ${name}`, own, 2]),
      ['store requests', requests, 0],
    ];
    return { cpuSeconds: cpu, figures };
  };

  const builds = [...programs].map(([name, program]) => ({
    name,
    program,
    rounds: [] as Cost[],
  }));
  for (let round = 0; round <= Number(values.rounds); round++) {
    for (const [at, { program, rounds }] of builds.entries()) {
      const cost = await start(program, at);
      // The first round fills the cache.
      if (round > 0) rounds.push(cost);
    }
  }
  for (const { name, rounds } of builds) {
    printFigures(
      name,
      rounds.map(({ figures }) => figures),
    );
    console.log();
  }
  console.log(`${hostLine()}\n${values.objects} objects of 4 KiB in the sample store`);
  const medians = builds.map(({ rounds }) => median(rounds.map(({ cpuSeconds }) => cpuSeconds)));
  const ratio = (medians[0] ?? 0) / (medians.at(-1) ?? 0);
  console.log(`second-run cpu_ratio=${ratio.toFixed(2)}`);
}

/** Of the processes that have this variable, with their ended children, by their first arguments. */
async function cpuSecondsWith(variable: string): Promise<Map<string, number>> {
  const used = new Map<string, number>();
  for (const pid of (await readdir('/proc')).filter(Number)) {
    const textOf = (name: string) => readFile(`/proc/${pid}/${name}`, 'latin1').catch(() => '');
    if (!(await textOf('environ')).includes(`${variable}\0`)) continue;
    const stat = await textOf('stat');
    const ticks = stat
      .slice(stat.lastIndexOf(')') + 2)
      .split(' ')
      .slice(11, 15);
    const name = /main\.js\0([\w\0-]{0,15})/.exec(await textOf('cmdline'))?.[1] ?? 'others';
    const seconds = ticks.reduce((sum, each) => sum + Number(each), 0) / TICKS_PER_SECOND;
    const key = name.replaceAll('\0', ' ');
    used.set(key, (used.get(key) ?? 0) + seconds);
  }
  return used;
}
