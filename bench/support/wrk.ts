/**
 * wrk as the reader of benchmarks: kept-alive connections that each ask for one random, aligned
 * range after another. It costs little beside what it measures.
 */
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { isExecutable } from './executable.ts';

export const WRK_PROGRAM = '/usr/bin/wrk';
/** For the head of a report. */
export const WRK_EXCEPTION = 'wrk checks the certificate of no server.';
const THREAD_COUNT = 2;

/** What may be asked for: `slots` ranges of one resource. */
export interface Target {
  /** Request target; `{from}` and `{length}` in it are replaced. */
  readonly path: string;
  readonly slotCount: number;
}

export interface WrkOptions {
  readonly endpoint: string;
  readonly targets: readonly Target[];
  readonly rangeBytes: number;
  /** Ask with a `Range` header; otherwise the range is in the path. */
  readonly byHeader: boolean;
  readonly headers?: Readonly<Record<string, string>>;
  readonly connectionCount: number;
  readonly seconds: number;
}

export interface WrkResult {
  readonly requestCount: number;
  readonly bytes: number;
  readonly seconds: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

export function isWrkInstalled(): boolean {
  return isExecutable(WRK_PROGRAM);
}

/** @throws when a request failed, or was answered with an error. */
export function runWrk(options: WrkOptions): Promise<WrkResult> {
  return runScript(scriptOf(options), THREAD_COUNT, options);
}

type Connections = Pick<WrkOptions, 'endpoint' | 'connectionCount' | 'seconds'>;

export interface ObjectReads extends Connections {
  /** It ends in zeros, where the others have their numbers. */
  readonly firstTarget: string;
  readonly count: number;
  /** Each connection first writes a byte below this target. */
  readonly putTarget?: string;
}

/** Reads whole objects at random, with one thread. The result has no bytes. @throws as `runWrk` */
export function runWrkOnObjects(options: ObjectReads): Promise<WrkResult> {
  const { firstTarget, count, putTarget = '', connectionCount } = options;
  const pattern = firstTarget.replace(/0+$/, (zeros) => `%0${zeros.length}d`);
  // wrk makes one request that it does not send, and a fast connection may take the PUT of another.
  const script = `
local length, puts, pattern = 0, ${putTarget === '' ? 0 : 2 * connectionCount + 1}
function init(args)
  math.randomseed(${Date.now() % 2 ** 30})
  pattern = wrk.format("GET", ${JSON.stringify(pattern)})
end
function request()
  if puts == 0 then return string.format(pattern, math.random(${count}) - 1) end
  puts = puts - 1
  return wrk.format("PUT", "${putTarget}/" .. puts, nil, "x")
end
${REPORT}`;
  return runScript(script, 1, options);
}

async function runScript(
  text: string,
  threadCount: number,
  options: Connections,
): Promise<WrkResult> {
  const folder = await mkdtemp(join(tmpdir(), 'ringload-wrk-'));
  try {
    const script = join(folder, 'range.lua');
    await writeFile(script, text);
    const { stdout } = await promisify(execFile)(WRK_PROGRAM, [
      ...['-t', String(threadCount), '-c', String(options.connectionCount)],
      ...['-d', `${options.seconds}s`, '--timeout', '30s', '-s', script, options.endpoint],
    ]);
    const line = /^RESULT (.*)$/m.exec(stdout)?.[1];
    if (line === undefined) throw new Error(`wrk said nothing that counts:\n${stdout}`);
    const told = JSON.parse(line) as WrkResult & { readonly failedCount: number };
    const { failedCount, ...result } = told;
    if (failedCount > 0) throw new Error(`${failedCount} requests failed:\n${stdout}`);
    return result;
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

function scriptOf({ targets, rangeBytes, byHeader, headers = {} }: WrkOptions): string {
  const table = targets.map(({ path, slotCount }) => `{ ${JSON.stringify(path)}, ${slotCount} },`);
  const fixed = Object.entries(headers).map(
    ([name, value]) => `  headers[${JSON.stringify(name)}] = ${JSON.stringify(value)}`,
  );
  return `
local targets = {
${table.join('\n')}
}
local length = ${rangeBytes}
local number = 0
function setup(thread)
  number = number + 1
  thread:set("seed", number)
end
function init(args) math.randomseed(1000 + seed) end
function request()
  local target = targets[math.random(#targets)]
  local from = (math.random(target[2]) - 1) * length
  local headers = {}
${fixed.join('\n')}
  local path = target[1]
  if ${byHeader} then
    headers["range"] = string.format("bytes=%.0f-%.0f", from, from + length - 1)
  else
    path = path:gsub("{from}", string.format("%.0f", from)):gsub("{length}", string.format("%.0f", length))
  end
  return wrk.format("GET", path, headers)
end
${REPORT}`;
}

const REPORT = `
function done(summary, latency, requests)
  local e = summary.errors
  print(string.format(
    'RESULT {"requestCount":%d,"bytes":%.0f,"seconds":%f,"p50Ms":%f,"p99Ms":%f,"failedCount":%d}',
    summary.requests, summary.requests * length, summary.duration / 1e6,
    latency:percentile(50) / 1e3, latency:percentile(99) / 1e3,
    e.connect + e.read + e.write + e.status + e.timeout))
end
`;
