import { execFile } from 'node:child_process';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { tempFolder } from '../support/temp-folder.ts';

interface Part {
  readonly name: string;
  /** A line of JavaScript. */
  readonly does: string;
  readonly seconds?: number;
  readonly isAlone?: boolean;
  readonly isBackground?: boolean;
  readonly takesRest?: boolean;
  readonly after?: readonly string[];
}

interface Run {
  readonly code: number;
  readonly stdout: string;
  readonly lastLine: string;
}

const says = (line: string): string => `console.log(${JSON.stringify(line)})`;

/** Runs parts as `.ci/run` and the campaign do. */
async function runParts(
  parts: readonly Part[],
  time: { limitS: number; elapsedS?: number; atOnceCount?: number; areAllNeeded?: boolean } = {
    limitS: 1000,
  },
): Promise<Run> {
  const asPart = ({ does, seconds = 1, ...rest }: Part): object => ({
    ...rest,
    command: [process.execPath, '-e', does, '--'],
    seconds,
  });
  const module = JSON.stringify(pathToFileURL('scripts/parts.mjs').href);
  const script = `import { runParts } from ${module};
await runParts(${JSON.stringify(parts.map(asPart))}, ${JSON.stringify(time)});`;
  return new Promise((resolve) => {
    execFile(process.execPath, ['--input-type=module', '--eval', script], (error, stdout) => {
      const lastLine = stdout.trimEnd().split('\n').at(-1) ?? '';
      resolve({ code: error ? Number(error.code) : 0, stdout, lastLine });
    });
  });
}

test('parts: one that runs alone has ended before any other begins', async (t) => {
  await using folder = await tempFolder('parts');
  const mark = JSON.stringify(`${folder.path}/mark`);
  const passes = says('1 passed, 0 failed');
  const run = await runParts(
    [
      { name: 'other', does: `fs.statSync(${mark}); ${passes}` },
      { name: 'alone', does: `setTimeout(fs.mkdirSync, 300, ${mark}); ${passes}`, isAlone: true },
    ],
    { limitS: 120, atOnceCount: 2 },
  );
  t.is(run.lastLine, '2 passed, 0 failed');
});

test('parts: others run beside a long one, and all closing lines are added up', async (t) => {
  await using folder = await tempFolder('parts');
  const mark = JSON.stringify(`${folder.path}/mark`);
  const run = await runParts(
    [
      { name: 'one', does: `${says('100 passed, 0 failed, 2 skipped')}; ${says('noise')}` },
      { name: 'two', does: `while (!fs.existsSync(${mark})); ${says('9 passed, 0 failed')}` },
      { name: 'three', does: says('1 passed, 0 failed') },
      { name: 'four', does: `fs.mkdirSync(${mark}); ${says('4 passed, 0 failed')}` },
    ],
    { limitS: 120, atOnceCount: 2 },
  );
  t.is(run.lastLine, '114 passed, 0 failed, 2 skipped');
  t.is(run.code, 0);
  t.regex(run.stdout, /=== three\n1 passed, 0 failed\n/);
});

test('parts: the background runs beside one that is alone, yields to it, and is waited for', async (t) => {
  await using folder = await tempFolder('parts');
  const [first, begun, last] = ['first', 'begun', 'last'].map((name) =>
    JSON.stringify(`${folder.path}/${name}`),
  );
  const passes = says('1 passed, 0 failed');
  const run = await runParts([
    { name: 'first', does: `setTimeout(fs.mkdirSync, 300, ${first}); ${passes}`, isAlone: true },
    {
      name: 'alone',
      does: `while (!fs.existsSync(${begun})); console.log('niceness', os.getPriority()); ${passes}`,
      isAlone: true,
    },
    {
      name: 'behind',
      does: `fs.renameSync(${first}, ${begun}); setTimeout(fs.mkdirSync, 500, ${last});
        console.log('niceness', os.getPriority()); ${passes}`,
      isBackground: true,
      after: ['first'],
    },
    { name: 'other', does: `fs.statSync(${last}); ${passes}`, after: ['first', 'behind'] },
  ]);
  t.is(run.lastLine, '4 passed, 0 failed');
  const [own = 0, lowered] = [...run.stdout.matchAll(/^niceness (.*)/gm)].map(([, n]) => Number(n));
  t.is(lowered, Math.min(19, own + 5));
});

test('parts: those that take the rest share it, and the others leave them their least', async (t) => {
  const does = `console.log(process.argv.join(' ')); ${says('1 passed, 0 failed')}`;
  const run = await runParts(
    [
      { name: 'soak', does, seconds: 900, takesRest: true },
      { name: 'history', does, seconds: 900, takesRest: true },
      { name: 'long', does, seconds: 1500 },
    ],
    { limitS: 3625 },
  );
  t.is(run.lastLine, '2 passed, 0 failed, 1 skipped');
  // The first has ended at once, so all is left for the second.
  t.deepEqual(run.stdout.match(/--minutes \d+/g), ['--minutes 28', '--minutes 58']);
});

test('parts: each has its own CPU time in the closing table, with that of its children', async (t) => {
  const passes = says('1 passed, 0 failed');
  const spins = 'while (process.cpuUsage().user + process.cpuUsage().system < 2e6);';
  const run = await runParts([
    {
      name: 'busy',
      does: `child_process.spawnSync(process.execPath, ['-e', '${spins}']); ${passes}`,
    },
    { name: 'idle', does: passes },
  ]);
  const rows = [...run.stdout.matchAll(/^ +\d+ s +(\d+) s +\d+ s +(?:busy|idle)$/gm)];
  const [busyS = NaN, idleS = NaN] = rows.map(([, cpuS]) => Number(cpuS));
  t.true(busyS >= 2 && idleS < busyS, run.stdout);
});

test('parts: a failure does not keep the next part from running, and is named', async (t) => {
  const run = await runParts([
    {
      name: 'one',
      does: `${says('  ✘ a title\n  ✘ file: 5 passed, 2 failed')}; ${says('5 passed, 2 failed')}; process.exitCode = 1`,
    },
    { name: 'two', does: says('9 passed, 0 failed') },
  ]);
  t.is(run.lastLine, '14 passed, 2 failed');
  t.is(run.code, 1);
  t.regex(run.stdout, /Failed:\n {2}✘ one: a title\n/);
});

test('parts: no closing line, or a bad end behind a good one, is a failure', async (t) => {
  const run = await runParts([
    { name: 'crash', does: 'process.abort()' },
    { name: 'bad end', does: `${says('9 passed, 0 failed')}; process.exitCode = 3` },
  ]);
  t.is(run.lastLine, '9 passed, 2 failed');
  t.regex(run.stdout, /✘ crash: no closing line, ended with SIGABRT\n/);
  t.regex(run.stdout, /✘ bad end: ended with 3\n/);
});

test('parts: where all are needed, none is left out, and a skipped test has failed', async (t) => {
  const run = await runParts(
    [
      { name: 'first', does: says('1 passed, 0 failed') },
      { name: 'long', does: says('2 passed, 0 failed'), seconds: 5000 },
      { name: 'no tool', does: says('4 passed, 0 failed, 3 skipped') },
    ],
    { limitS: 1000, areAllNeeded: true },
  );
  t.is(run.lastLine, '7 passed, 3 failed');
  t.is(run.code, 1);
  t.regex(run.stdout, /✘ not run: no tool: 3/);
});

test('parts: what does not fit into the time is left out by name, what fits still runs', async (t) => {
  const run = await runParts(
    [
      { name: 'long', does: says('1 passed, 0 failed'), seconds: 500 },
      { name: 'short', does: says('2 passed, 0 failed'), seconds: 1 },
    ],
    { limitS: 1000, elapsedS: 600 },
  );
  t.is(run.lastLine, '2 passed, 0 failed, 1 skipped');
  t.is(run.code, 0);
  t.regex(run.stdout, /Skipped:\n {2}- long: takes about 650 s here, 400 s are left\n/);
});

test('parts: a slow host is known by the parts that have ended', async (t) => {
  const run = await runParts(
    [
      {
        name: 'first',
        does: `setTimeout(() => ${says('1 passed, 0 failed')}, 500)`,
        seconds: 0.01,
      },
      { name: 'second', does: says('1 passed, 0 failed'), seconds: 10 },
    ],
    { limitS: 300 },
  );
  t.is(run.lastLine, '1 passed, 0 failed, 1 skipped');
  t.regex(run.stdout, /- second: takes about/);
});

test('parts: one that is under way when the time is over is named, and is no failure', async (t) => {
  const run = await runParts([{ name: 'late', does: 'setInterval(() => 0, 1000)', seconds: 1 }], {
    limitS: 1.5,
  });
  t.is(run.lastLine, '0 passed, 0 failed, 1 skipped');
  t.regex(run.stdout, /- late: the time was over after 2 s\n/);
});

test('parts: one that never ends is cut off, with what it has started', async (t) => {
  const run = await runParts(
    [
      {
        name: 'stuck',
        does: "require('node:child_process').spawn('sleep', ['600'], { stdio: 'inherit' })",
        seconds: 0.1,
      },
    ],
    { limitS: 2 },
  );
  t.is(run.lastLine, '0 passed, 1 failed');
  t.regex(run.stdout, /✘ stuck: no closing line, did not end within 2 s\n/);
});
