/**
 * The tests of `unit.js`, as `npm cit` runs them. Loading ava and the modules costs a file most of a
 * second of processor time, more than the tests of most files take. So files are joined: a file that
 * imports them runs in their place. One has all tests on virtual time, which compute without a pause.
 * That would disturb the tests on real time, which are joined folder by folder, and wing by wing.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { matchesGlob, relative } from 'node:path';
import layers from '../../scripts/layers.cjs';
import { longestFirst } from '../../scripts/longest-first.mjs';
import { builtOf, SOURCES, withImporters } from './importers.js';
import unit from './unit.js';

const FOLDER = 'build/tests/joined';
const anyOf = (...patterns) => new RegExp(patterns.map(({ source }) => source).join('|'), 'm');
/** What holds for a whole file or thread, and tests that have deadlines of their own. */
const NEEDS_OWN_THREAD = anyOf(
  /'node:(?:v8|worker_threads)'|globalThis|failpoint|configureGlobal/,
  /process\.(?!execPath|pid|cwd|env\[)\w|process\.env\[.*\] = |delete process\./,
  /\bt\.timeout\(|(?:test|serial)\.(?:before|after)/,
  /^(?:const [^=]* = (?:[\w.]+\()*)?await /,
);
/** Timers, sockets and other processes. */
const USES_REAL_TIME = anyOf(
  /'node:(?:net|https?|tls|timers\/promises|child_process)'/,
  /\b(?:setTimeout|setInterval|fetch)\(|systemClock|performance\.|\bt\.timeout\(/,
);

const matching = (pattern) => [...SOURCES.keys()].filter((path) => pattern.test(SOURCES.get(path)));
const leftOut = unit.files.filter((glob) => glob.startsWith('!')).map((glob) => glob.slice(1));
const onRealTime = withImporters(matching(USES_REAL_TIME));
const joined = [...SOURCES.keys()].filter(
  (path) =>
    path.endsWith('.test.ts') &&
    !path.startsWith('tests/sim/') &&
    !NEEDS_OWN_THREAD.test(SOURCES.get(path)) &&
    !leftOut.some((glob) => matchesGlob(builtOf(path), glob)),
);

function wingOf(path) {
  const [, folder, wing] = path.split('/');
  return layers.WINGS[folder]?.includes(wing) ? `${folder}-${wing}` : folder;
}

const groups = new Map();
for (const path of joined) {
  const name = onRealTime.has(path) ? wingOf(path) : 'on-virtual-time';
  if (!groups.has(name)) groups.set(name, ['tests/support/few-at-once.ts']);
  groups.get(name).push(path);
}
rmSync(FOLDER, { recursive: true, force: true });
mkdirSync(FOLDER, { recursive: true });
for (const [name, paths] of groups) {
  const imports = paths.map((path) => `import '${relative(FOLDER, builtOf(path))}';\n`);
  writeFileSync(`${FOLDER}/${name}.mjs`, imports.join(''));
}

export default {
  ...unit,
  files: [`${FOLDER}/*.mjs`, ...unit.files, ...joined.map((path) => `!${builtOf(path)}`)],
  sortTestFiles: longestFirst(['on-virtual-time', 'stores', 'cli', 'sim/', 'joined/']),
};
