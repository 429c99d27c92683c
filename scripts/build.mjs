/**
 * `npm run build` (src → dist) and `npm run build test` (src, tests, bench → build). What is younger
 * than all its sources is left as it is: nothing changes under what runs from there.
 *
 * The program is bundled, with what it depends on: a peer starts in half the processor time, since
 * reading hundreds of modules is most of it. Tests import single modules, so that their build is
 * translated file by file, with the program beside it in `build/program`. Types are not checked
 * here: `npm run check` does that. With `types` the declarations of the package are written, too.
 *
 * The console, the web page of every peer, is bundled from `web/` into `web` beside the program.
 *
 * Compiled files whose source is gone are removed first: a deleted test must not go on running.
 */
import { build as bundle, transform } from 'esbuild';
import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, relative } from 'node:path';

const NODE_MAJOR = /\d+/.exec(JSON.parse(readFileSync('package.json', 'utf8')).engines.node)[0];
const CONFIGURATION = [
  'package.json',
  'package-lock.json',
  'tsconfig.json',
  'tsconfig.build.json',
  'scripts/build.mjs',
];
const PROGRAM_SOURCES = ['src', 'web'];
/** As esbuild prints an import of a source, with the part before its ending. */
const RELATIVE_IMPORT = /((?:^(?:import|export|\})[^"'`\n]*|\bimport\(\s*)"\.[^"\n]*)\.ts"/gm;

/** Loaded as they are: they bring compiled code. */
const NATIVE_PACKAGES = ['classic-level', '@node-rs/crc32'];
/** They have exports that load further modules at their first use, such as the `WebSocket` of `http`. */
const LAZY_BUILTINS = ['http', 'fs', 'util', 'tls'].flatMap((name) => [name, `node:${name}`]);
/**
 * `require` loads both kinds. `import` would first search the source of a package for the names that it
 * exports (30 ms of CPU in each thread), and would evaluate every export of a module of Node (70 ms).
 */
const withRequire = {
  name: 'slow imports are required',
  setup(plugin) {
    const filter = new RegExp(`^(${[...NATIVE_PACKAGES, ...LAZY_BUILTINS].join('|')})$`);
    plugin.onResolve({ filter }, ({ path, kind }) =>
      kind === 'require-call' ? { path, external: true } : { path, namespace: 'required' },
    );
    plugin.onLoad({ filter, namespace: 'required' }, ({ path }) => ({
      contents: `module.exports = require(${JSON.stringify(path)});`,
    }));
  },
};
/** Commander needs it for commands that are programs of their own, which Ringload does not have. */
const withoutChildProcess = {
  name: 'commander starts no processes',
  setup(plugin) {
    plugin.onResolve({ filter: /^node:child_process$/ }, ({ path, importer }) =>
      importer.includes('/node_modules/commander/') ? { path, namespace: 'unused' } : undefined,
    );
    plugin.onLoad({ filter: /.*/, namespace: 'unused' }, () => ({ contents: '' }));
  },
};
/** What imports `require` of Node gets it: bundled packages that are CommonJS expect it. */
const BANNER =
  "import { createRequire as requireAt } from 'node:module';\nconst require = requireAt(import.meta.url);";
/** Sources are strict, and may ask for their own URL. */
const COMMON_JS_BANNER =
  "'use strict';\nconst importMetaUrl = require('node:url').pathToFileURL(__filename).href;";
const FOR_NODE = {
  bundle: true,
  format: 'esm',
  platform: 'node',
  target: `node${NODE_MAJOR}`,
  plugins: [withRequire, withoutChildProcess],
  banner: { js: BANNER },
  logLevel: 'warning',
};
/**
 * Unit tests start these threads by the hundred, so their build has each as a bundle. Its single module
 * lies beside it as `.mjs`, for `npm run trial planted`.
 */
const TEST_THREADS = [
  'src/transfer/io/lanes/lane-worker.ts',
  'src/peer/host/store-worker.ts',
  'src/peer/ports/data-thread.ts',
  'src/peer/ports/engine-thread.ts',
  'tests/support/client-thread.ts',
  'tests/support/data-thread.ts',
];
/** The program's first file. `src/peer/launch.ts` says why it is CommonJS. */
const ENTRY = `#!/usr/bin/env node
if (parseInt(process.versions.node) < ${NODE_MAJOR}) {
  console.error('ringload: it needs Node ${NODE_MAJOR} or newer, but ' + process.execPath + ' is ' + process.version);
  process.exit(78);
}
if (process.argv[2] === 'serve') require('./launch.js');
if (process.argv[2] === 'load') require('./load.js');
else import('../lib/main.js');
`;

const target = process.argv[2] === 'test' ? 'test' : 'build';
const withTypes = process.argv.includes('types');
const { outDir, sources, program } = {
  build: { outDir: 'dist', sources: PROGRAM_SOURCES, program: 'dist' },
  test: {
    outDir: 'build',
    sources: [...PROGRAM_SOURCES, 'tests', 'bench'],
    program: 'build/program',
  },
}[target];
const stamp = join(outDir, '.built');
const builtMs = statSync(stamp, { throwIfNoEntry: false })?.mtimeMs ?? -Infinity;
// What is moved keeps its `mtimeMs`, and gets a new `ctimeMs`. The files in a moved folder keep both.
const isYounger = (path) => statSync(path).ctimeMs >= builtMs;
const isAllStale = withTypes || CONFIGURATION.some(isYounger);
const hasChanged = (path) =>
  isAllStale || (path !== '.' && (isYounger(path) || hasChanged(dirname(path))));

if (sources.some(hasChangedBelow)) await build();

/** Folders count too: a deleted file changes only its folder. */
function hasChangedBelow(folder) {
  if (!existsSync(folder)) return false;
  const names = ['.', ...readdirSync(folder, { recursive: true })];
  return isAllStale || names.some((name) => isYounger(join(folder, name)));
}

async function build() {
  const began = new Date();
  const isProgramStale = PROGRAM_SOURCES.some(hasChangedBelow);
  rmSync(stamp, { force: true });
  if (isProgramStale) rmSync(program, { recursive: true, force: true });
  if (withTypes) writeDeclarations();
  if (target === 'test') await translateFiles();
  if (isProgramStale) await Promise.all([bundleProgram(), bundleConsole()]);
  if (process.exitCode) return;
  writeFileSync(stamp, '');
  // What was edited while it was translated is younger than this.
  utimesSync(stamp, began, began);
}

function writeDeclarations() {
  const tsc = spawnSync('node', ['node_modules/typescript/bin/tsc', '-p', 'tsconfig.build.json'], {
    stdio: 'inherit',
  });
  process.exitCode = tsc.status ?? 1;
}

/**
 * One output for each changed source; imports keep their paths and end in `.js`. As entry points of one
 * bundle, the files would cost time and memory by the square of their number.
 */
async function translateFiles() {
  prune(outDir);
  const tsconfigRaw = readFileSync('tsconfig.json', 'utf8');
  const translate = async (path) => {
    const output = join(outDir, path.replace(/ts$/, TEST_THREADS.includes(path) ? 'mjs' : 'js'));
    if (existsSync(output) && !hasChanged(path)) return;
    // ava reads the map of each module in each thread, which costs a tenth of its CPU time.
    const sourcemap = path.startsWith('tests/') && 'inline';
    const { code } = await transform(readFileSync(path), {
      loader: 'ts',
      format: 'esm',
      target: `node${NODE_MAJOR}`,
      tsconfigRaw,
      sourcefile: relative(dirname(output), path),
      sourcemap,
      sourcesContent: false,
      logLevel: 'warning',
    });
    mkdirSync(dirname(output), { recursive: true });
    writeFileSync(output, code.replace(RELATIVE_IMPORT, '$1.js"'));
  };
  const paths = sources.flatMap(filesBelow).filter((path) => path.endsWith('.ts'));
  await Promise.all(paths.map(translate));
  await bundle({ ...FOR_NODE, entryPoints: TEST_THREADS, outbase: '.', outdir: outDir });
  // The program looks for its version above itself, which is in `build/` for the tests.
  cpSync('package.json', join(outDir, 'package.json'));
}

/**
 * A thread is one file, beside the module that starts it: a dozen shared files would cost it 7 ms. The
 * command line is split, since each command needs a part of it, and shares no file with the others, so
 * that it reads few. So is the store thread, which needs the libraries of its mounts only. `load` is also a
 * file of its own, as CommonJS, which Node starts faster.
 */
async function bundleProgram() {
  const options = {
    ...FOR_NODE,
    outdir: program,
    chunkNames: 'lib/[name]-[hash]',
    sourcemap: true,
    minifyWhitespace: true,
    minifySyntax: true,
  };
  const { 'lib/store-worker': storeWorker, ...threads } = workers();
  await Promise.all([
    bundle({ ...options, entryPoints: { 'lib/main': 'src/cli/main.ts' }, splitting: true }),
    bundle({ ...options, entryPoints: { index: 'src/index.ts' }, splitting: true }),
    bundle({ ...options, entryPoints: { 'lib/store-worker': storeWorker }, splitting: true }),
    bundle({ ...options, entryPoints: threads }),
    bundle({
      ...options,
      entryPoints: { 'cli/launch': 'src/peer/launch.ts' },
      format: 'cjs',
      banner: {},
      define: { 'import.meta.url': '__filename' },
    }),
    bundle({
      ...options,
      entryPoints: { 'cli/load': 'src/cli/load-main.ts' },
      format: 'cjs',
      banner: { js: COMMON_JS_BANNER },
      define: { 'import.meta.url': 'importMetaUrl' },
    }),
  ]);
  writeFileSync(join(program, 'cli/package.json'), '{ "type": "commonjs" }\n');
  writeFileSync(join(program, 'cli/main.js'), ENTRY);
  chmodSync(join(program, 'cli/main.js'), 0o755);
}

/** Names of files have a hash, so that browsers keep them until their content changes. */
async function bundleConsole() {
  const folder = join(program, 'web');
  const { metafile } = await bundle({
    entryPoints: { console: 'web/main.tsx', style: 'web/style/all.css', icon: 'web/icon.svg' },
    outdir: folder,
    entryNames: '[name]-[hash]',
    assetNames: '[name]-[hash]',
    bundle: true,
    format: 'esm',
    target: ['es2024', 'chrome119', 'firefox121', 'safari17.4'],
    tsconfig: 'web/tsconfig.json',
    loader: { '.svg': 'copy', '.woff2': 'file' },
    sourcemap: true,
    sourcesContent: false,
    minify: true,
    metafile: true,
    logLevel: 'warning',
  });
  const names = Object.keys(metafile.outputs).map((path) => path.slice(folder.length + 1));
  const page = readFileSync('web/index.html', 'utf8').replace(
    /console\/(\w+)\.(\w+)/g,
    (_, stem, extension) =>
      `console/${names.find((name) => name.startsWith(`${stem}-`) && name.endsWith(`.${extension}`))}`,
  );
  writeFileSync(join(folder, 'index.html'), page);
}

/** By the places at which their starters look for them. */
function workers() {
  const entries = {};
  for (const path of filesBelow('src')) {
    const places = readFileSync(path, 'utf8').matchAll(/new URL\(`\.\/([^`]+)\.\$\{extension\}`/g);
    for (const [, place] of places) entries[`lib/${place}`] = join(dirname(path), `${place}.ts`);
  }
  return entries;
}

function prune(directory) {
  if (!existsSync(directory)) return;
  for (const output of filesBelow(directory)) {
    if (output.startsWith(`${program}/`)) continue;
    const stem = /^(.*)\.js$/.exec(output.slice(directory.length + 1))?.[1];
    if (stem !== undefined && !existsSync(`${stem}.ts`)) rmSync(output);
  }
}

function filesBelow(folder) {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
}
