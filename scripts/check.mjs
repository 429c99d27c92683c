/**
 * `npm run check`: types, lint, format, layers, dead code; each counts as one test. With `lint` it
 * is lint and format alone: what a text looks like takes longest to find out and breaks nothing.
 *
 * Two lanes, because lint alone takes longer than the rest together. Caches lie in
 * `.cache`; eslint's knows a file's own content only, so a change of a type elsewhere
 * shows in a fresh clone (as in CI) and not always here.
 */
import { readdirSync } from 'node:fs';
import { isMain } from './is-main.mjs';
import { addTally, close, emptyTally, FRUGAL_V8, runSteps } from './steps.mjs';

const CACHE = '.cache/checks';
const bin = (name, options = []) => ['node', ...FRUGAL_V8, ...options, `node_modules/${name}`];
/**
 * Lint keeps about 2 GB of types, which is Node's limit on a host with 8 GB. A heap that is large from
 * the start saves a sixth of its time.
 */
const LARGE_HEAP = [
  '--max-old-space-size=4096',
  '--initial-old-space-size=2000',
  '--min-semi-space-size=64',
  '--max-semi-space-size=64',
];

/** By the native compiler, a fifth of the time; the linter needs the JavaScript one beside it. */
export const TYPECHECK = {
  name: 'check: types',
  command: [
    ...bin('typescript-7/bin/tsc'),
    ...['-p', 'tsconfig.json', '--incremental', '--tsBuildInfoFile', `${CACHE}/tsc/.tsbuildinfo`],
  ],
};

const LINT = {
  name: 'check: lint',
  command: [
    ...bin('eslint/bin/eslint.js', LARGE_HEAP),
    ...['.', '--max-warnings', '0', '--cache', '--cache-strategy', 'content'],
    ...['--cache-location', `${CACHE}/eslint/`],
  ],
};

/** Not `.`: the formatter would walk through every file that the installers have put into `.cache`. */
const FORMATTED = readdirSync('.').filter(
  (name) => !['.cache', '.git', 'node_modules'].includes(name),
);

const FORMAT = {
  name: 'check: format',
  command: [
    ...bin('prettier/bin/prettier.cjs'),
    ...['--check', ...FORMATTED, '--ignore-unknown', '--cache', '--cache-strategy', 'content'],
    ...['--cache-location', `${CACHE}/prettier/.cache`],
  ],
};

const STRUCTURE_CHECKS = [
  ...['web', 'tests/console'].map((folder) => ({
    name: `check: types in ${folder}`,
    command: [...bin('typescript-7/bin/tsc'), '-p', `${folder}/tsconfig.json`],
  })),
  {
    name: 'check: layers',
    command: [
      ...bin('dependency-cruiser/bin/dependency-cruise.mjs'),
      ...['--config', '.dependency-cruiser.cjs', '--output-type', 'err-long', 'src'],
    ],
  },
  { name: 'check: dead code', command: [...bin('knip/bin/knip.js'), '--no-progress'] },
];

if (isMain(import.meta.url)) {
  const tally = emptyTally();
  const others = process.argv[2] === 'lint' ? [] : [TYPECHECK, ...STRUCTURE_CHECKS];
  const lanes = [runSteps([LINT]), runSteps([...others, FORMAT])];
  for (const lane of await Promise.all(lanes)) addTally(tally, lane);
  close(tally);
}
