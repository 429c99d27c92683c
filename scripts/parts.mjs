/**
 * Runs long commands within a time: `.ci/run` and `npm run campaign` are lists of parts, the most
 * important first.
 *
 * Each part says how long it takes on two quiet cores. What the finished parts took tells how much
 * slower this host is; a part that would not end in time is left out by name. Where all parts are
 * needed, none is left out, and one that skips a test or is cut off has failed. A part that ends badly
 * does not keep the next from running.
 *
 * First come the parts that run alone, then the others side by side, then those that take the rest of
 * the time. Beside them, the parts of the background run one after the other, on the CPU time that is
 * left. The run ends with the time that each part took.
 */
import { writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { startGroup } from './process-group.mjs';
import { addTally, close, emptyTally } from './steps.mjs';

/**
 * @typedef {object} Part
 * @property {string} name
 * @property {string[]} [command] ends with the plain closing line `N passed, N failed`
 * @property {import('./run-tests.mjs').Suite} [suite] in place of a command
 * @property {number} [seconds] on two quiet cores, beside the parts that run with it. Not where all
 *   parts are needed.
 * @property {boolean} [isAlone] has no part beside it but those of the background
 * @property {boolean} [isBackground] has no deadlines, and gets the CPU time that others leave
 * @property {boolean} [takesRest] gets `--minutes`: its share of the time that the others have left.
 *   They leave it its `seconds` at least.
 * @property {readonly string[]} [after] names of the parts that have to end before this one begins
 */

const CLOSING_LINE = /^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$/gm;
/** Lines of failed tests, without those that count the tests of a file. */
const FAILED_TEST = /^ {2}✘ (?!.*: \d+ passed).*$/gm;
/** A part has to fit even where it takes this much longer than the host has shown so far. */
const RESERVE = 1.3;
/** A part that takes this much longer than expected is stuck, and has failed. */
const STUCK_FACTOR = 3;
/** What a part needs beyond its `--minutes`, to begin and to end. */
const OVERTIME_S = 90;
/** A third of what another part gets. With much less it would be left to run alone at the end. */
const BACKGROUND_NICENESS = '5';

/**
 * @param {readonly Part[]} parts
 * @param {object} options
 * @param {number} options.limitS seconds for all parts together
 * @param {number} [options.elapsedS] how many of them have passed
 * @param {number} [options.atOnceCount] parts that run at a time, after those that run alone.
 *   Default 1.
 * @param {boolean} [options.areAllNeeded]
 */
export async function runParts(
  parts,
  { limitS, elapsedS = 0, atOnceCount = 1, areAllNeeded = false },
) {
  const startMs = performance.now() - elapsedS * 1000;
  const passedS = () => (performance.now() - startMs) / 1000;
  const tally = emptyTally();
  const lines = [];
  const ends = new Map(parts.map(({ name }) => [name, newEnd()]));
  const takingRest = parts.filter(({ takesRest }) => takesRest);
  const backgroundOutputs = [];
  const startCpuS = hostCpuS();
  let statedS = 0;
  let takenS = 0;

  const run = async (part, { deadlineS, neededS, isShown }) => {
    if (neededS > deadlineS && !areAllNeeded) {
      tally.skipped++;
      tally.skips.push(
        `${part.name}: takes about ${neededS.toFixed(0)} s here, ${deadlineS.toFixed(0)} s are left`,
      );
      return;
    }
    const untilMs = performance.now() + deadlineS * 1000;
    const result = await (part.suite
      ? runSuitePart(part, untilMs)
      : runCommand(part, { untilMs, neededS, isShown }));
    if (part.isBackground) backgroundOutputs.push(result.output);
    else {
      if (!isShown && result.output) console.log(result.output);
      statedS += part.seconds ?? 0;
      takenS += result.seconds;
    }
    addTally(tally, areAllNeeded ? withoutSkips(result.tally) : result.tally);
    const where = part.isBackground ? ', in the background' : '';
    lines.push(timeLine([result.seconds, result.cpuS, passedS()], part.name + where));
  };
  const runInTurns = (list, laneCount) => {
    const waiting = list.values();
    const lane = async () => {
      for (const part of waiting) {
        for (const name of part.after ?? []) await ends.get(name).promise;
        const keptS = part.isBackground ? 0 : sum(takingRest.map(({ seconds }) => seconds));
        const slowness = Math.max(1, statedS > 0 ? takenS / statedS : 1);
        await run(part, {
          deadlineS: Math.max(0, limitS - passedS() - keptS),
          neededS: (part.seconds ?? 0) * slowness * RESERVE,
          isShown: laneCount === 1 && !part.isBackground,
        });
        ends.get(part.name).resolve();
      }
    };
    return Promise.all(Array.from({ length: Math.min(laneCount, list.length) }, lane));
  };
  const runForeground = async () => {
    const fixed = parts.filter(({ isBackground, takesRest }) => !isBackground && !takesRest);
    const alone = fixed.filter(({ isAlone }) => isAlone);
    const others = fixed.filter(({ isAlone }) => !isAlone);
    await runInTurns(alone, 1);
    await runInTurns(others, atOnceCount);
    for (const [position, part] of takingRest.entries()) {
      const leftS = Math.max(0, limitS - passedS());
      const shareS = leftS / (takingRest.length - position);
      const minutes = Math.max(1, Math.floor((shareS - OVERTIME_S) / 60));
      const command = [...part.command, '--minutes', String(minutes)];
      await run(
        { ...part, name: `${part.name} of ${minutes} minutes`, command },
        { deadlineS: leftS, neededS: 60 * minutes + OVERTIME_S, isShown: true },
      );
    }
  };

  const background = parts.filter(({ isBackground }) => isBackground);
  await Promise.all([runForeground(), runInTurns(background, 1)]);
  for (const output of backgroundOutputs) console.log(output);
  console.log(['\n    took     CPU   ended    part', ...lines].join('\n'));
  const [minutes, cpuS] = [(passedS() / 60).toFixed(1), (hostCpuS() - startCpuS).toFixed(0)];
  console.log(`The run took ${minutes} minutes, in which the host used ${cpuS} s of CPU.`);
  close(tally);
}

const timeLine = (times, name) =>
  `${times.map((seconds) => `${seconds.toFixed(0)} s`.padStart(8)).join('')}    ${name}`;

/** Unlike the time of a part, this includes daemons, which nobody waits for. */
const hostCpuS = () => sum(cpus().map(({ times }) => times.user + times.nice + times.sys)) / 1000;

const sum = (numbers) => numbers.reduce((total, each) => total + each, 0);

function newEnd() {
  const end = {};
  end.promise = new Promise((resolve) => (end.resolve = resolve));
  return end;
}

/** The tally of a needed part: what has not run has failed. */
function withoutSkips({ passed, failed, skipped, failures, skips }) {
  const notRun = skips.map((skip) => `not run: ${skip}`);
  return { ...emptyTally(), passed, failed: failed + skipped, failures: [...failures, ...notRun] };
}

async function runSuitePart({ suite }, untilMs) {
  const startMs = performance.now();
  // Not earlier: the first part of `.ci/run` installs the packages that the runner needs.
  const { runSuite } = await import('./run-tests.mjs');
  const { tally, cpuS } = await runSuite(suite, untilMs);
  return { tally, cpuS, seconds: (performance.now() - startMs) / 1000 };
}

/** @param {{ isShown: boolean }} options whether the output is printed as it comes */
async function runCommand({ name, command, isBackground }, { untilMs, neededS, isShown }) {
  const startMs = performance.now();
  const deadlineS = Math.max(0, untilMs - startMs) / 1000;
  const title = `\n=== ${name}\n`;
  if (isShown) console.log(title.trimEnd());
  const words = isBackground ? ['nice', '-n', BACKGROUND_NICENESS, ...command] : command;
  const { child, ended } = startGroup(words, { deadlineMs: deadlineS * 1000 });
  if (isBackground) lowerSession(child.pid);
  let output = '';
  const take = (chunk) => {
    output += chunk;
    if (isShown) process.stdout.write(chunk);
  };
  child.stdout.setEncoding('utf8').on('data', take);
  child.stderr.setEncoding('utf8').on('data', take);
  const { end, isCutOff, cpuS } = await ended;
  const seconds = (performance.now() - startMs) / 1000;
  const ran = { seconds, cpuS, output: title + output.trimEnd() };
  if (isCutOff && seconds < STUCK_FACTOR * neededS) {
    const tally = emptyTally();
    tally.skipped++;
    tally.skips.push(`${name}: the time was over after ${seconds.toFixed(0)} s`);
    return { ...ran, tally };
  }
  const how = isCutOff ? `did not end within ${deadlineS.toFixed(0)} s` : `ended with ${end}`;
  return { ...ran, tally: tallyOf(name, output, end === 0 ? undefined : how) };
}

/** Linux may share the cores among sessions first, and look at `nice` only within each of them. */
function lowerSession(pid) {
  try {
    writeFileSync(`/proc/${pid}/autogroup`, BACKGROUND_NICENESS);
  } catch {
    // This system does not.
  }
}

/** @param {string | undefined} badEnd how the part ended, unless well */
function tallyOf(name, output, badEnd) {
  const tally = emptyTally();
  const closing = [...output.matchAll(CLOSING_LINE)].at(-1);
  if (closing === undefined) {
    tally.failed++;
    tally.failures.push(`${name}: no closing line, ${badEnd ?? 'ended with 0'}`);
    return tally;
  }
  const [passed, failed, skipped] = closing.slice(1).map((count) => Number(count ?? 0));
  Object.assign(tally, { passed, failed, skipped });
  const tests = new Set([...output.matchAll(FAILED_TEST)].map(([line]) => line.slice(4)));
  if (failed > 0) tally.failures.push(`${name}: ${[...tests].join('; ') || `${failed} failed`}`);
  // No failure was counted, and it still ended badly: something else has failed.
  else if (badEnd !== undefined) {
    tally.failed++;
    tally.failures.push(`${name}: ${badEnd}`);
  }
  if (skipped > 0) tally.skips.push(`${name}: ${skipped}, named above`);
  return tally;
}
