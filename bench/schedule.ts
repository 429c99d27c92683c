/**
 * How fast a leader schedules: a million objects that exist only as formulas, listed page by page
 * into the real scheduler, with owners that answer at once. Memory is looked at on the way: it must
 * not grow with what was listed.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { KIB } from '../src/base/units.ts';
import { numberOf } from './support/flags.ts';
import { median } from './support/pairs.ts';
import { hostLine, printTable, spread } from './support/report.ts';
import type { MemorySample, ScheduleLoad, ScheduleRound } from './support/schedule-process.ts';

export const question = 'How many segments a second does a leader schedule, in how much memory?';

const TARGET_PER_SECOND = 100_000;

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      count: { type: 'string', default: '1000000' },
      'segments-per-file': { type: 'string', default: '1' },
      'segment-kib': { type: 'string', default: '64' },
      peers: { type: 'string', default: '10' },
      replicas: { type: 'string', default: '1' },
      rounds: { type: 'string', default: '3' },
      json: { type: 'boolean', default: false },
    },
  });
  const count = Number(values.count);
  const segmentsPerFile = Number(values['segments-per-file']);
  const segmentSizeBytes = Number(values['segment-kib']) * KIB;
  const peerCount = Number(values.peers);
  const replicaCount = Number(values.replicas);
  const options = { count, segmentsPerFile, segmentSizeBytes, peerCount, replicaCount };
  const roundCount = numberOf('rounds', values.rounds);
  const rounds: ScheduleRound[] = [];
  while (rounds.length < roundCount) rounds.push(await runRound(options));
  const segmentCount = count * segmentsPerFile;
  const perSecond = median(rounds.map(({ seconds }) => segmentCount / seconds));
  const perCpuSecond = median(rounds.map(({ cpuSeconds }) => segmentCount / cpuSeconds));
  const peak = median(rounds.map((round) => round.peak));
  const closing = [
    `schedule ratio=${(perSecond / TARGET_PER_SECOND).toFixed(3)}`,
    `cpu_ratio=${(perCpuSecond / TARGET_PER_SECOND).toFixed(3)}`,
    `limit=none segments_per_second=${perSecond.toFixed(0)} peak_mb=${(peak / 1e6).toFixed(0)}`,
  ].join(' ');
  if (values.json) {
    const report = { name: 'schedule', host: hostLine(), ...options, rounds };
    console.log(JSON.stringify(report, undefined, 2));
    console.log(closing);
    return;
  }
  printMemory(rounds, count);
  console.log('');
  const cell = (digits: number, figure: (round: ScheduleRound) => number): string =>
    spread(rounds.map(figure), digits);
  printTable([
    ['', 'segments/s', 'tasks/s', 'CPU us/segment', 'tasks/batch', 'peak MB'],
    [
      'leader',
      cell(0, ({ seconds }) => segmentCount / seconds),
      cell(0, ({ taskCount, seconds }) => taskCount / seconds),
      cell(2, ({ cpuSeconds }) => (1e6 * cpuSeconds) / segmentCount),
      cell(1, ({ taskCount, batchCount }) => taskCount / batchCount),
      cell(0, (round) => round.peak / 1e6),
    ],
  ]);
  const commitBytes = Math.max(...rounds.map((round) => round.checkpointMaxBytes));
  console.log(`\n${hostLine()}`);
  console.log(
    `${count} objects of ${segmentsPerFile} × ${values['segment-kib']} KiB, ${peerCount} peers, ${replicaCount} replicas; ${cell(0, (round) => round.checkpointCount)} commits of at most ${commitBytes} bytes`,
  );
  console.log(
    'one process a round: objects, leader and null owners; ratio is segments a second to 100,000, cpu_ratio segments a CPU second to the same',
  );
  console.log(closing);
}

async function runRound(load: ScheduleLoad): Promise<ScheduleRound> {
  const script = join(import.meta.dirname, 'support/schedule-process.js');
  const words = [...process.execArgv, script, JSON.stringify(load)];
  const { stdout } = await promisify(execFile)(process.execPath, words);
  return JSON.parse(stdout) as ScheduleRound;
}

function printMemory(rounds: readonly ScheduleRound[], count: number): void {
  const lines = (rounds[0]?.samples ?? []).map((first, at) => {
    const samples = rounds.flatMap((round) => round.samples[at] ?? []);
    const cell = (digits: number, figure: (sample: MemorySample) => number): string =>
      spread(samples.map(figure), digits);
    return [
      `${((100 * first.listedCount) / count).toFixed(0)} %`,
      cell(2, ({ seconds }) => seconds),
      cell(0, ({ listedCount, seconds }) => listedCount / seconds),
      cell(1, ({ liveBytes }) => liveBytes / 1e6),
      cell(0, ({ residentBytes }) => residentBytes / 1e6),
    ];
  });
  printTable([['listed', 'seconds', 'objects/s', 'live heap MB', 'resident MB'], ...lines]);
}
