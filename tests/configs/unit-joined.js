/**
 * The tests of `unit.js`, as `npm cit` runs them. Starting a file costs ava half a second of processor
 * time, more than the tests of most files take. So files of one folder that cannot disturb each other
 * run as one file, which imports them all.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { matchesGlob, relative } from 'node:path';
import { builtOf, SOURCES, withImporters } from './importers.js';
import unit from './unit.js';

const FOLDER = 'build/tests/joined';
/** Real time, sockets, other threads and processes, and what holds for a whole file or thread. */
const NEEDS_OWN_THREAD = new RegExp(
  [
    /'node:(?:net|https?|tls|timers\/promises|child_process|worker_threads|v8)'/,
    /\b(?:setTimeout|setInterval|fetch)\(|systemClock|performance\.|globalThis|process\.(?!env\[)\w/,
    /\bt\.timeout\(|(?:test|serial)\.(?:before|after)|failpoint|configureGlobal/,
  ]
    .map(({ source }) => source)
    .join('|'),
);

const leftOut = unit.files.filter((glob) => glob.startsWith('!')).map((glob) => glob.slice(1));
const alone = withImporters(
  [...SOURCES.keys()].filter((path) => NEEDS_OWN_THREAD.test(SOURCES.get(path))),
);
const joined = [...SOURCES.keys()]
  .filter((path) => path.endsWith('.test.ts') && !alone.has(path))
  .map(builtOf)
  .filter((path) => !leftOut.some((glob) => matchesGlob(path, glob)));

rmSync(FOLDER, { recursive: true, force: true });
mkdirSync(FOLDER, { recursive: true });
for (const path of joined) {
  const folder = path.split('/')[2];
  writeFileSync(`${FOLDER}/${folder}.mjs`, `import '${relative(FOLDER, path)}';\n`, { flag: 'a' });
}

export default {
  ...unit,
  files: [`${FOLDER}/*.mjs`, ...unit.files, ...joined.map((path) => `!${path}`)],
  // The tests of a file take turns, so the first of many long ones ends late.
  timeout: '5m',
};
