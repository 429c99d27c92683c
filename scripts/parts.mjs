/**
 * Runs long commands within a time: `.ci/run` and `npm run campaign` are lists of parts, the most
 * important first.
 *
 * Each part says how long it takes on two quiet cores. What the finished parts took tells how much
 * slower this host is; a part that would not end in time is left out by name. Where all parts are
 * needed, none is left out, and one that skips a test or is cut off has failed. A part that ends badly
 * does not keep the next from running.
 */
import { spawn } from 'node:child_process';
import { addTally, close, emptyTally } from './steps.mjs';

/**
 * @typedef {object} Part
 * @property {string} name
 * @property {string[]} command ends with the plain closing line `N passed, N failed`
 * @property {number} seconds on two quiet cores, beside the parts that run with it
 * @property {boolean} [isTimed] takes that long on every host
 * @property {boolean} [isAlone] runs before the others, with no part beside it
 * @property {boolean} [maySkip] where all parts are needed: a later part runs the tests that it skips
 */

const CLOSING_LINE = /^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$/gm;
/** Lines of failed tests, without those that count the tests of a file. */
const FAILED_TEST = /^ {2}✘ (?!.*: \d+ passed).*$/gm;
/** A part has to fit even where it takes this much longer than the host has shown so far. */
const RESERVE = 1.3;
/** A part that takes this much longer than expected is stuck, and has failed. */
const STUCK_FACTOR = 3;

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
  let statedS = 0;
  let takenS = 0;
  const runIfItFits = async (part, isShown) => {
    const slowness = part.isTimed ? 1 : Math.max(1, statedS > 0 ? takenS / statedS : 1);
    const neededS = part.seconds * slowness * RESERVE;
    const leftS = Math.max(0, limitS - passedS());
    if (neededS > leftS && !areAllNeeded) {
      tally.skipped++;
      tally.skips.push(
        `${part.name}: takes about ${neededS.toFixed(0)} s here, ${leftS.toFixed(0)} s are left`,
      );
      return;
    }
    const result = await runPart(part, { deadlineS: leftS, neededS, isShown });
    if (!part.isTimed) {
      statedS += part.seconds;
      takenS += result.seconds;
    }
    addTally(tally, areAllNeeded && !part.maySkip ? withoutSkips(result.tally) : result.tally);
    lines.push(`${result.seconds.toFixed(0).padStart(5)} s  ${part.name}`);
  };
  // An exit ends all parts that run.
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130));
  for (const part of parts.filter(({ isAlone }) => isAlone)) await runIfItFits(part, true);
  const waiting = parts.filter(({ isAlone }) => !isAlone);
  await Promise.all(
    Array.from({ length: atOnceCount }, async () => {
      while (waiting.length > 0) await runIfItFits(waiting.shift(), atOnceCount === 1);
    }),
  );
  console.log(`\nParts, ${(passedS() / 60).toFixed(1)} minutes together:`);
  for (const line of lines) console.log(`  ${line}`);
  close(tally);
}

/** The tally of a needed part: what has not run has failed. */
function withoutSkips({ passed, failed, skipped, failures, skips }) {
  const notRun = skips.map((skip) => `not run: ${skip}`);
  return { ...emptyTally(), passed, failed: failed + skipped, failures: [...failures, ...notRun] };
}

/** Shows the output of a part while it runs, or, beside another one, when it has ended. */
async function runPart({ name, command }, { deadlineS, neededS, isShown }) {
  const startMs = performance.now();
  const title = `\n=== ${name}\n`;
  if (isShown) console.log(title.trimEnd());
  const [program, ...args] = command;
  // A group of its own, so that nothing of a part that is cut off lives on.
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'], detached: true });
  let output = '';
  const take = (chunk) => {
    output += chunk;
    if (isShown) process.stdout.write(chunk);
  };
  child.stdout.setEncoding('utf8').on('data', take);
  child.stderr.setEncoding('utf8').on('data', take);
  let isCutOff = false;
  const endGroup = () => {
    try {
      process.kill(-child.pid, 'SIGKILL');
    } catch {
      // The group has ended.
    }
  };
  const deadline = setTimeout(() => {
    isCutOff = true;
    endGroup();
  }, deadlineS * 1000);
  process.once('exit', endGroup);
  const end = await new Promise((resolve) => {
    child.on('error', (error) => resolve(String(error)));
    child.on('close', (code, signal) => resolve(code ?? signal));
  });
  clearTimeout(deadline);
  process.off('exit', endGroup);
  if (!isShown) console.log(title + output.trimEnd());
  const seconds = (performance.now() - startMs) / 1000;
  if (isCutOff && seconds < STUCK_FACTOR * neededS) {
    const tally = emptyTally();
    tally.skipped++;
    tally.skips.push(`${name}: the time was over after ${seconds.toFixed(0)} s`);
    return { seconds, tally };
  }
  const how = isCutOff ? `did not end within ${deadlineS.toFixed(0)} s` : `ended with ${end}`;
  return { seconds, tally: tallyOf(name, output, end === 0 ? undefined : how) };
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
