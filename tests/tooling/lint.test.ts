import { execFile } from 'node:child_process';
import { join } from 'node:path';
import test from 'ava';
import { projectCopy } from './project-copy.ts';

interface Diagnostic {
  readonly filename: string;
  /** As `plugin(rule)`. */
  readonly code: string;
  readonly labels: readonly { readonly span: { readonly line: number } }[];
}

/** Each line of a core file, and the rule that has to object to it. */
const IN_THE_CORE: readonly (readonly [line: string, rule: string | undefined])[] = [
  ["import { createHash, randomUUID } from 'node:crypto';", 'no-restricted-imports'],
  ['export const hash = createHash;', undefined],
  ['export const id = randomUUID;', undefined],
  ['export const now = Date.now();', 'no-restricted-globals'],
  ['export const day = new Date(0);', 'no-restricted-globals'],
  ['export const timer = (): unknown => setTimeout(() => 1, 1);', 'no-restricted-globals'],
  [
    'export const hidden = (): unknown => globalThis.setTimeout(() => 1, 1);',
    'no-restricted-globals',
  ],
  ['export const env = (): unknown => process.env;', 'no-restricted-globals'],
  ['export const get = (): unknown => fetch;', 'no-restricted-globals'],
  ['export const monotonic = (): number => performance.now();', 'no-restricted-globals'],
  ['export const uuid = (): string => crypto.randomUUID();', 'no-restricted-globals'],
  ['export const dice = (): number => Math.random();', 'no-restricted-properties'],
  ['export const floor = Math.floor(1.5);', undefined],
];

const ANYWHERE: readonly (readonly [line: string, rule: string | undefined])[] = [
  ['const work = async (): Promise<number> => 1;', undefined],
  ['work();', 'no-floating-promises'],
  ['[1].forEach(async () => { await work(); });', 'no-misused-promises'],
  ['export const loose: any = 1;', 'no-explicit-any'],
  ['export const now = Date.now();', undefined],
  ["console.log('x');", 'no-console'],
  [
    'export const advice = (path: string): string => `run: ringload load ${path}`;',
    'quoted-advice',
  ],
  ['export const slow = { ...{ a: 1 }, b: 2 };', 'no-spread-literal'],
  [
    'export const known = (name: string): boolean => name !== undefined;',
    'no-unnecessary-condition',
  ],
];

const IN_A_TEST: readonly (readonly [line: string, rule: string | undefined])[] = [
  ["import test from 'ava';", undefined],
  ["import * as fc from 'fast-check';", undefined],
  [
    "test('unchecked', (t) => { fc.assert(fc.property(fc.nat(), () => false)); t.pass(); });",
    'no-floating-promises',
  ],
  ["import { tempFolder } from './support/temp-folder.ts';", undefined],
  [
    "test('early', async (t) => { await using it = await tempFolder(); t.teardown(() => {}); t.truthy(it); });",
    'folder-outlives-teardown',
  ],
  ["test.only('alone', (t) => { t.pass(); });", 'no-only-test'],
  ["test('loose', (t) => { t.is(JSON.parse('{}').a, [1][0]!); });", undefined],
];

test('lint: the core may not reach clock, randomness, process or network, and io files may', async (t) => {
  t.timeout(300_000);
  const core = IN_THE_CORE.map(([line]) => line).join('\n');
  const files = {
    'src/cache/planted.ts': core,
    'src/cache/io/planted.ts': core,
    'src/peer/planted.ts': ANYWHERE.map(([line]) => line).join('\n'),
    'tests/planted.test.ts': IN_A_TEST.map(([line]) => line).join('\n'),
  };
  await using folder = await projectCopy(files);
  const oxlint = join(process.cwd(), 'node_modules/oxlint/bin/oxlint');
  const stdout = await new Promise<string>((resolve) => {
    execFile(
      process.execPath,
      [oxlint, '--config', 'oxlint.config.js', '--format', 'json', ...Object.keys(files)],
      { cwd: folder.path, maxBuffer: 64 * 1024 * 1024 },
      // Errors found mean exit code 1.
      (_error, output) => resolve(output),
    );
  });
  const { diagnostics } = JSON.parse(stdout) as { diagnostics: readonly Diagnostic[] };
  const rulesOf = (path: string, line: number): (string | undefined)[] =>
    diagnostics
      .filter(({ filename, labels }) => filename === path && labels[0]?.span.line === line)
      .map(({ code }) => /\((.*)\)/.exec(code)?.[1]);

  const expectations = [
    { path: 'src/cache/planted.ts', lines: IN_THE_CORE },
    { path: 'src/cache/io/planted.ts', lines: IN_THE_CORE.map(([line]) => [line, undefined]) },
    { path: 'src/peer/planted.ts', lines: ANYWHERE },
    { path: 'tests/planted.test.ts', lines: IN_A_TEST },
  ] as const;
  for (const { path, lines } of expectations) {
    for (const [index, [line, rule]] of lines.entries()) {
      t.deepEqual(rulesOf(path, index + 1), rule === undefined ? [] : [rule], `${path}: ${line}`);
    }
  }
});
