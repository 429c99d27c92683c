/**
 * Programs that people load with today, as contenders: each brings all objects of an origin into
 * files of a new folder, with its own defaults, and checks the store's certificate. The clock runs
 * until the files are synced: what is still in the page cache is not loaded.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { mkdir, readdir, rm, stat } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { cleanEnvironment } from '../../tests/support/child.ts';
import { clientEnv } from './conditions.ts';
import { isExecutable } from './executable.ts';
import { type Origin, ORIGIN_BUCKET } from './origin.ts';
import type { Contender, Work } from './pairs.ts';
import { peakBytes } from './usage.ts';

/** Where `bench/install-tools.sh` puts them. */
const HOME = join(process.cwd(), '.cache/bench-tools');
const PEAK_INTERVAL_MS = 50;

export interface Tool {
  readonly name: string;
  /** Prints its version on the first line. */
  readonly version: readonly [program: string, ...args: string[]];
  readonly command: (origin: ToolOrigin, target: string) => readonly [string, ...string[]];
}

type ToolOrigin = Pick<Origin, 'endpoint' | 'count' | 'sizeBytes'>;

/** A program was ended because it took too long. */
export class TimeIsUp extends Error {}

const CRT_COPY = join(process.cwd(), 'bench/support/crt-copy.py');

export const S5CMD: Tool = {
  name: 's5cmd',
  version: ['s5cmd', 'version'],
  command: ({ endpoint }, target) => [
    's5cmd',
    ...['--log', 'error', '--no-sign-request', '--endpoint-url', endpoint],
    ...['cp', `s3://${ORIGIN_BUCKET}/*`, `${target}/`],
  ],
};

export const TOOLS: readonly Tool[] = [
  S5CMD,
  {
    name: 'rclone',
    version: ['rclone', 'version'],
    command: ({ endpoint }, target) => [
      'rclone',
      ...['copy', '--config', '/dev/null', '--s3-provider', 'Other', '--s3-endpoint', endpoint],
      ...['--s3-region', 'us-east-1', `:s3:${ORIGIN_BUCKET}`, target],
    ],
  },
  {
    // AWS's client in C, called from Python.
    name: 'awscrt',
    version: ['python3', CRT_COPY, '--version'],
    command: ({ endpoint }, target) => ['python3', CRT_COPY, endpoint, ORIGIN_BUCKET, target],
  },
];

/** Undefined: it is not installed. */
export async function versionOf(tool: Tool): Promise<string | undefined> {
  const [program, ...args] = tool.version;
  const result = await runProgram(program, args).catch(() => undefined);
  const text = result?.stdout.split('\n')[0]?.trim();
  return text === undefined || text.startsWith(tool.name) ? text : `${tool.name} ${text}`;
}

/** The path of the program. @throws if it is not installed */
export function s5cmdProgram(): string {
  const path = pathOf(S5CMD.name);
  if (path !== undefined) return path;
  throw new Error('this benchmark needs s5cmd, which bench/install-tools.sh installs');
}

/**
 * The tool with all its defaults. Its files are counted after the clock has stopped.
 * Its `run` throws {@link TimeIsUp} after `limitMs`.
 */
export function plainContender(
  tool: Tool,
  origin: ToolOrigin,
  folder: string,
  limitMs: number,
): Contender {
  const target = join(folder, tool.name);
  const work = { bytes: origin.count * origin.sizeBytes, objects: origin.count };
  let isDone = false;
  return {
    name: tool.name,
    prepare: async () => {
      isDone = false;
      await mkdir(target);
    },
    run: async () => {
      const [program, ...args] = tool.command(origin, target);
      const { peakBytes: peak } = await runProgram(program, args, limitMs);
      await runProgram('sync', ['--file-system', target]);
      isDone = true;
      return { ...work, peakBytes: peak };
    },
    cleanUp: async () => {
      const { bytes } = isDone ? await workIn(await filesIn(target)) : work;
      await rm(target, { recursive: true });
      if (bytes !== work.bytes)
        throw new Error(`${tool.name} has left ${bytes} of ${work.bytes} bytes`);
    },
  };
}

/** What the disk takes at best: one writer that goes around the page cache. */
export function diskContender(bytes: number, folder: string): Contender {
  const target = join(folder, 'dd');
  return {
    name: 'dd oflag=direct',
    prepare: () => rm(target, { force: true }),
    run: async () => {
      const count = Math.ceil(bytes / 2 ** 20);
      const { peakBytes: peak } = await runProgram('dd', [
        ...['if=/dev/zero', `of=${target}`, 'bs=1M', `count=${count}`],
        ...['oflag=direct', 'conv=fdatasync', 'status=none'],
      ]);
      return { bytes: count * 2 ** 20, objects: 1, peakBytes: peak };
    },
    cleanUp: () => rm(target, { force: true }),
  };
}

/** What the disk takes from fio: four direct writes of 1 MiB at once. Undefined: it is not installed. */
export function fioContender(bytes: number, folder: string): Contender | undefined {
  if (pathOf('fio') === undefined) return undefined;
  const target = join(folder, 'fio');
  const count = Math.ceil(bytes / 2 ** 20);
  return {
    name: 'fio',
    run: async () => {
      const { peakBytes: peak } = await runProgram('fio', [
        ...['--name=write', `--filename=${target}`, `--size=${count}M`, '--rw=write', '--bs=1M'],
        ...['--direct=1', '--ioengine=libaio', '--iodepth=4', '--end_fsync=1'],
      ]);
      return { bytes: count * 2 ** 20, objects: 1, peakBytes: peak };
    },
    cleanUp: () => rm(target, { force: true }),
  };
}

async function filesIn(folder: string): Promise<string[]> {
  return (await readdir(folder, { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
}

async function workIn(files: readonly string[]): Promise<Work> {
  let bytes = 0;
  for (const file of files) bytes += (await stat(file)).size;
  return { bytes, objects: files.length };
}

/** The `s5cmd` that pip puts into `bin` is a script, which would add the start of Python to each run. */
function pathOf(program: string): string | undefined {
  const pythons = existsSync(join(HOME, 'lib')) ? readdirSync(join(HOME, 'lib')) : [];
  const folders = [
    ...pythons.map((python) => join(HOME, 'lib', python, 'site-packages/s5cmd/bin')),
    join(HOME, 'bin'),
    ...(process.env['PATH'] ?? '').split(delimiter),
  ];
  return folders.map((folder) => join(folder, program)).find(isExecutable);
}

/** Runs to the end. @throws when it fails, with what it said. */
async function runProgram(
  program: string,
  args: readonly string[],
  limitMs?: number,
): Promise<{ stdout: string; peakBytes: number }> {
  const child = spawn(pathOf(program) ?? program, args, {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: cleanEnvironment({ ...clientEnv(), AWS_REGION: 'us-east-1' }),
    ...(limitMs !== undefined && { timeout: limitMs, killSignal: 'SIGKILL' }),
  });
  let stdout = '';
  let stderr = '';
  child.stdout.on('data', (chunk: Buffer) => (stdout = (stdout + chunk.toString()).slice(-8_192)));
  child.stderr.on('data', (chunk: Buffer) => (stderr = (stderr + chunk.toString()).slice(-8_192)));
  let peak = 0;
  const watch = setInterval(() => {
    // It may have ended meanwhile: then the last figure stands.
    peakBytes([child.pid ?? 0]).then(
      (bytes) => (peak = Math.max(peak, bytes)),
      () => undefined,
    );
  }, PEAK_INTERVAL_MS);
  try {
    const [code] = (await once(child, 'close')) as [number | null];
    if (child.killed) throw new TimeIsUp(`${program} has not ended in time`);
    if (code !== 0) throw new Error(`${program} ended with ${code}: ${stderr}`);
    return { stdout, peakBytes: peak };
  } finally {
    clearInterval(watch);
  }
}
