/**
 * `npm run wheel [FOLDER]`: a wheel and a tarball that carry the program with a Node of its own, for
 * Linux hosts with the processor of this one. Both have the same tree:
 *
 *     bin/ringload   libexec/node   lib/node_modules/ringload   share/ringload   LICENSES.txt
 *
 * In the wheel it lies in the package `ringload_program`, beside the Python client. Only `share`, a
 * copy of `deploy`, goes to the top of the virtual environment, so that its path has no Python version.
 *
 * pip skips a wheel whose version is installed, so the wheel's version ends with the time of the build:
 * `0.4.0+20260131120000`. A commit would not do, since it says nothing of edits or newer dependencies.
 */
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { licencesOf } from './licences.mjs';
import { NODE_PACKAGE, NODE_VERSION } from './wheel-node.mjs';

const WHEEL_TOOL = 'wheel==0.45.1';
const PROCESSORS = { x64: 'x86_64', arm64: 'aarch64' };
const LAUNCHER = `#!/bin/sh
tree=$(dirname "$(dirname "$(readlink -f "$0")")")
exec "$tree/libexec/node" "$tree/lib/node_modules/ringload/dist/cli/main.js" "$@"
`;

const processor = PROCESSORS[process.arch];
if (!processor || !process.report.getReport().header.glibcVersionRuntime) {
  console.error('the wheel is built on Linux with glibc, on x64 or arm64');
  process.exit(1);
}
const output = resolve(process.argv[2] ?? '.');
const { version } = JSON.parse(fs.readFileSync('package.json'));
const wheelVersion = `${version}+${new Date().toISOString().replace(/\D/g, '').slice(0, 14)}`;
// What npm tells its scripts is about the checkout.
const env = Object.fromEntries(
  Object.entries(process.env).filter(
    ([name]) => !/^(?:npm_(?!config_)|npm_config_local_prefix|INIT_CWD)/.test(name),
  ),
);
const work = fs.mkdtempSync(join(tmpdir(), 'ringload-wheel-'));
try {
  fs.mkdirSync(output, { recursive: true });
  const name = `ringload-${version}-linux-${processor}`;
  const tree = join(work, name);
  fillTree(tree);
  const tarball = join(output, `${name}.tar.gz`);
  run('tar', ['--owner=0', '--group=0', '-czf', tarball, '-C', work, name]);
  console.log(`${tarball}\n${packWheel(tree)}`);
} finally {
  fs.rmSync(work, { recursive: true, force: true });
}

function run(command, words, cwd = '.') {
  const stdio = ['ignore', 'pipe', 'inherit'];
  return execFileSync(command, words, { cwd, env, stdio, encoding: 'utf8' }).trimEnd();
}

/** @returns the file */
function npmPack(...words) {
  const lines = run('npm', ['pack', '--silent', '--pack-destination', work, ...words]);
  return join(work, lines.split('\n').at(-1));
}

function fillTree(tree) {
  const [bin, libexec, lib] = ['bin', 'libexec', 'lib'].map((name) => join(tree, name));
  for (const folder of [bin, libexec, lib]) fs.mkdirSync(folder, { recursive: true });
  fs.writeFileSync(join(bin, 'ringload'), LAUNCHER, { mode: 0o755 });
  fs.cpSync('deploy', join(tree, 'share/ringload'), { recursive: true });

  run('tar', ['-xzf', npmPack(NODE_PACKAGE), '-C', work]);
  fs.renameSync(join(work, 'package/bin/node'), join(libexec, 'node'));

  const flags = ['--silent', '--prefer-offline', '--no-audit', '--no-fund', '--no-save'];
  run('npm', ['install', ...flags, '--no-bin-links', '--prefix', lib, npmPack()]);
  const modules = join(lib, 'node_modules');
  fs.rmSync(join(modules, '.package-lock.json'), { force: true });
  for (const path of filesBelow(modules).filter(isForOtherHosts)) fs.rmSync(path);

  const packages = filesBelow(modules)
    .map((path) => /^(.*\/node_modules\/(?:@[^/]+\/)?[^/]+)\/package\.json$/.exec(path)?.[1])
    .filter((folder) => folder !== undefined);
  const licences = [
    `Node.js ${NODE_VERSION}\n\n${fs.readFileSync(join(work, 'package/LICENSE'), 'utf8')}`,
    licencesOf(packages),
    // They are compiled into `classic-level`.
    ...filesBelow(join(modules, 'classic-level/deps')).map(
      (path) => `${path.slice(modules.length + 1)}\n\n${fs.readFileSync(path, 'utf8')}`,
    ),
    fs.readFileSync(join(modules, 'ringload/dist/LICENSES.txt'), 'utf8'),
  ];
  fs.writeFileSync(join(tree, 'LICENSES.txt'), licences.join(`\n${'='.repeat(80)}\n\n`));
}

/** Compiled code for another system, processor or C library, and the sources to compile it. */
function isForOtherHosts(path) {
  if (/\/node_modules\/(?:classic-level\/deps|koffi\/(?:doc|vendor))\//.test(path)) {
    return !/\/(?:LICENSE|COPYING)[^/]*$/.test(path);
  }
  const [, below = ''] = path.split('/lib/node_modules/');
  const isOwn = new RegExp(`linux[-_]${process.arch}(?:-gnu)?/[^/]*$`).test(below);
  return below.endsWith('.node') && (!isOwn || /musl[^/]*$/.test(below));
}

/** The platform of PEP 600, by the newest version of glibc that any compiled file names. */
function platformOf(tree) {
  const compiled = filesBelow(tree).filter((path) => /(?:\.node|\/libexec\/node)$/.test(path));
  const minors = compiled.flatMap((path) =>
    [...fs.readFileSync(path, 'latin1').matchAll(/\0GLIBC_2\.(\d+)/g)].map(([, minor]) => minor),
  );
  return `manylinux_2_${Math.max(...minors)}_${processor}`;
}

/** Adds the tree to the wheel of the Python package. @returns the file */
function packWheel(tree) {
  const python = (...words) => run(join(work, 'venv/bin/python'), ['-m', ...words], work);
  const pip = (...words) => python('pip', '--quiet', '--disable-pip-version-check', ...words);
  run('python3', ['-m', 'venv', join(work, 'venv')]);
  pip('install', WHEEL_TOOL);
  pip('wheel', '--no-deps', resolve('python'));
  python('wheel', 'unpack', `ringload-${version}-py3-none-any.whl`);

  const root = join(work, `ringload-${version}`);
  const info = join(root, `ringload-${wheelVersion}.dist-info`);
  fs.renameSync(join(root, `ringload-${version}.dist-info`), info);
  const tag = `py3-none-${platformOf(tree)}`;
  const edit = (name, change) =>
    fs.writeFileSync(join(info, name), change(fs.readFileSync(join(info, name), 'utf8')));
  edit('WHEEL', (text) =>
    text.replace(/^Tag: .*/m, `Tag: ${tag}`).replace('Purelib: true', 'Purelib: false'),
  );
  edit(
    'entry_points.txt',
    (text) => `${text}\n[console_scripts]\nringload=ringload_program:main\n`,
  );
  edit('METADATA', (text) => text.replace(/^Version: .*/m, `Version: ${wheelVersion}`));
  // The expression is that of the Python client alone.
  edit('METADATA', (text) =>
    text.replace(/^License-Expression: .*/m, 'License-File: LICENSES.txt'),
  );
  fs.cpSync(join(tree, 'LICENSES.txt'), join(info, 'licenses/LICENSES.txt'));
  const data = join(root, `ringload-${wheelVersion}.data/data`);
  fs.mkdirSync(data, { recursive: true });
  fs.renameSync(join(tree, 'share'), join(data, 'share'));
  fs.renameSync(tree, join(root, 'ringload_program'));
  fs.cpSync(
    'python/program/ringload_program/__init__.py',
    join(root, 'ringload_program/__init__.py'),
  );
  python('wheel', 'pack', '--dest-dir', output, root);
  const wheel = `ringload-${wheelVersion}-${tag}.whl`;
  // pip refuses `ringload-*.whl` if that matches two files.
  for (const name of fs.readdirSync(output)) {
    const isSameVersion = name.replace(/\+\d{14}-/, '-') === `ringload-${version}-${tag}.whl`;
    if (isSameVersion && name !== wheel) fs.rmSync(join(output, name));
  }
  return join(output, wheel);
}

function filesBelow(folder) {
  return fs
    .readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
}
