import { execFile, spawnSync } from 'node:child_process';
import { mkdir, readlink, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { requires } from '../support/requires.ts';
import { testFolder } from '../support/temp-folder.ts';

interface Run {
  readonly code: number;
  readonly stdout: string;
  readonly lastLine: string;
}

/** Runs the runner in a project of its own with those test files. */
async function runFiles(
  t: ExecutionContext,
  files: Readonly<Record<string, string>>,
  { env = {}, timeout = '30s' }: { env?: NodeJS.ProcessEnv; timeout?: string } = {},
): Promise<Run> {
  const folder = await testFolder(t, 'runner');
  const root = process.cwd();
  await mkdir(join(folder.path, 't/deep'), { recursive: true });
  await symlink(join(root, 'node_modules'), join(folder.path, 'node_modules'));
  await writeFile(join(folder.path, 'package.json'), '{"type":"module"}');
  await writeFile(
    join(folder.path, 'ava.config.js'),
    `export default { files: ['t/**/*.test.js'], timeout: '${timeout}' };
    export const groupOf = (file) => (file.includes('joined') ? { name: 'group' } : undefined);`,
  );
  for (const [name, body] of Object.entries(files)) {
    await writeFile(join(folder.path, 't', name), `import test from 'ava';\n${body}`);
  }
  return new Promise((resolve) => {
    execFile(
      process.execPath,
      [join(root, 'scripts/run-tests.mjs'), 'ava.config.js'],
      { cwd: folder.path, env: { ...process.env, ...env } },
      (error, stdout) => {
        const lastLine = stdout.trimEnd().split('\n').at(-1) ?? '';
        resolve({ code: error ? Number(error.code) : 0, stdout, lastLine });
      },
    );
  });
}

const PASSING = "test('good', (t) => t.pass());";

test('runner: counts what passed and ends with the plain closing line', async (t) => {
  const run = await runFiles(t, {
    'a.test.js': PASSING,
    'deep/b.test.js': `${PASSING}\ntest('title # with hash', (t) => t.pass());`,
  });
  t.is(run.lastLine, '3 passed, 0 failed');
  t.is(run.code, 0);
  t.regex(run.stdout, /✔ t\/deep\/b: 2 passed/);
});

requires(spawnSync('unshare', ['--mount', 'true']).status === 0 ? undefined : 'mount namespaces')(
  'runner: a file has mounts of its own, which other files cannot copy',
  async (t) => {
    const body = `import { readlinkSync } from 'node:fs';
test('own', (t) => t.not(readlinkSync('/proc/self/ns/mnt'), '${await readlink('/proc/self/ns/mnt')}'));`;
    t.is((await runFiles(t, { 'a.test.js': body })).lastLine, '1 passed, 0 failed');
  },
);

test('runner: the files of a group share one process, and other files do not', async (t) => {
  const isNumber = (place: number): string =>
    `test.serial('${place}', (t) => t.is((globalThis.count = (globalThis.count ?? 0) + 1), ${place}));`;
  const run = await runFiles(t, {
    'joined-a.test.js': isNumber(1),
    'joined-b.test.js': isNumber(2),
    'other.test.js': isNumber(1),
  });
  t.is(run.lastLine, '3 passed, 0 failed');
  t.regex(run.stdout, /\/group: 2 passed/);
});

test('runner: shows a failure in full and exits with 1', async (t) => {
  const run = await runFiles(t, {
    'a.test.js': `${PASSING}\ntest('bad', (t) => { t.log('seed 42'); t.is(1, 2, 'because'); });`,
    'b.test.js': PASSING,
  });
  t.is(run.lastLine, '2 passed, 1 failed');
  t.is(run.code, 1);
  t.regex(run.stdout, /✘ t\/a › bad\n[^]*seed 42[^]*because[^]*a\.test\.js:\d+/);
  t.regex(run.stdout, /Failed:\n {2}✘ t\/a › bad\n/);
});

test('runner: names a test whose error has no frame, and runs the tests after it', async (t) => {
  const body = `import { rmdir } from 'node:fs';
test.serial('bad', () => new Promise((_, reject) => rmdir('absent', reject)));`;
  const run = await runFiles(t, { 'a.test.js': `${body}\n${PASSING}` });
  t.is(run.lastLine, '1 passed, 1 failed');
  t.regex(run.stdout, /✘ t\/a › bad\n[^]*ENOENT/);
});

test('runner: names what was skipped, and why', async (t) => {
  const run = await runFiles(t, {
    'a.test.js': `${PASSING}\ntest.skip('cut off [needs root]', (t) => t.fail());`,
  });
  t.is(run.lastLine, '1 passed, 0 failed, 1 skipped');
  t.is(run.code, 0);
  t.regex(run.stdout, /Skipped:\n {2}- .*cut off \[needs root\]/);
});

for (const [what, body, expected] of [
  [
    'an uncaught exception',
    "test('x', async () => { setTimeout(() => { throw new Error('late'); }); await new Promise((r) => setTimeout(r, 500)); });",
    /late/,
  ],
  ['a file that calls process.exit', "test('x', () => { process.exit(0); });", /process\.exit/],
  ['a file without tests', 'export {};', /No tests found/],
  [
    'a rejection that nobody handles',
    "test('x', (t) => { Promise.reject(new Error('lost')); t.pass(); });",
    /lost/,
  ],
] as const) {
  test(`runner: ${what} fails the run`, async (t) => {
    const files = { 'a.test.js': PASSING, 'b.test.js': body };
    const run = await runFiles(t, files);
    t.regex(run.lastLine, /^\d+ passed, [1-9]\d* failed$/);
    t.is(run.code, 1);
    t.regex(run.stdout, expected);
  });
}

test('runner: no test at all fails the run', async (t) => {
  const run = await runFiles(t, {});
  t.is(run.lastLine, '0 passed, 1 failed');
  t.is(run.code, 1);
});

test('runner: a file over its deadline is ended and fails the run', async (t) => {
  const run = await runFiles(
    t,
    {
      'a.test.js':
        "test('x', async (t) => { t.timeout(60_000); await new Promise((r) => setTimeout(r, 60_000)); t.pass(); });",
    },
    { env: { TEST_FILE_DEADLINE_MS: '2500' } },
  );
  t.is(run.lastLine, '0 passed, 1 failed');
  t.regex(run.stdout, /no end within 2500 ms/);
});

test('runner: a file that hangs ends no other file', async (t) => {
  const hangs =
    "test('x', async () => { setInterval(() => {}, 1000); await new Promise(() => {}); });";
  // Long enough for a busy machine to have come to the test by then.
  const run = await runFiles(t, { 'a.test.js': hangs, 'b.test.js': PASSING }, { timeout: '15s' });
  t.regex(run.stdout, /no new tests completed[^]*✘ t\/a: [^]*✔ t\/b: 1 passed/);
  t.is(run.code, 1);
});
