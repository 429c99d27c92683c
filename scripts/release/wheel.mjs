/**
 * Adds a tree of `tree.mjs` to the wheel of the Python client, as the package `ringload_program`. Only
 * `share` goes to the top of the virtual environment, so that its path has no Python version.
 */
import * as fs from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { filesBelow, run } from './tools.mjs';

/** Ringload's own, and then those of Node, its libraries, the packages and the console's font. */
const LICENCES = [
  'Apache-2.0',
  '0BSD',
  'BlueOak-1.0.0',
  'BSD-2-Clause',
  'BSD-3-Clause',
  'CC0-1.0',
  'GPL-3.0-or-later WITH GCC-exception-3.1',
  'ISC',
  'MIT',
  'OFL-1.1',
  'Unicode-3.0',
  'Zlib',
].join(' AND ');

/** @returns a function that moves a tree into a wheel, and returns the file */
export function wheelPacker({ work, source, timeS, tools }, versionSuffix) {
  const options = { cwd: join(source, 'python'), env: { SOURCE_DATE_EPOCH: String(timeS) } };
  const python = (...words) => run(join(tools, 'python'), ['-m', ...words], options);
  const clients = join(work, 'client');
  python('flit_core.wheel', '--outdir', clients);
  const [client] = fs.readdirSync(clients);
  // Python spells some versions in its own way, such as 1.0.0rc1.
  const [, number] = client.split('-');
  const version = number + versionSuffix;

  return (tree, processor) => {
    const folder = fs.mkdtempSync(join(work, 'wheel-'));
    python('wheel', 'unpack', '--dest', folder, join(clients, client));
    const root = join(folder, `ringload-${number}`);
    const info = join(root, `ringload-${version}.dist-info`);
    fs.renameSync(join(root, `ringload-${number}.dist-info`), info);
    const tag = `py3-none-manylinux_2_${glibcMinorOf(tree)}_${processor}`;
    editMetadata(info, { version, tag });
    fs.cpSync(join(tree, 'LICENSES.txt'), join(info, 'licenses/LICENSES.txt'));
    const data = join(root, `ringload-${version}.data/data`);
    fs.mkdirSync(data, { recursive: true });
    fs.renameSync(join(tree, 'share'), join(data, 'share'));
    fs.renameSync(tree, join(root, 'ringload_program'));
    const starter = 'ringload_program/__init__.py';
    fs.cpSync(join(source, 'python/program', starter), join(root, starter));
    python('wheel', 'pack', '--dest-dir', folder, root);
    return join(folder, `ringload-${version}-${tag}.whl`);
  };
}

/** Deletes the other builds of this version and CPU type: pip refuses a pattern that matches two. */
export function removeOtherBuilds(wheel) {
  const withoutTime = (name) => name.replace(/\+\d{14}-/, '-');
  const [folder, own] = [dirname(wheel), basename(wheel)];
  for (const name of fs.readdirSync(folder)) {
    if (name !== own && withoutTime(name) === withoutTime(own)) fs.rmSync(join(folder, name));
  }
}

function editMetadata(info, { version, tag }) {
  const edit = (name, pattern, text) => {
    const file = join(info, name);
    fs.writeFileSync(file, fs.readFileSync(file, 'utf8').replace(pattern, text));
  };
  edit('WHEEL', /^Tag: .*/m, `Tag: ${tag}`);
  edit('WHEEL', 'Purelib: true', 'Purelib: false');
  edit('entry_points.txt', /$/, '\n[console_scripts]\nringload=ringload_program:main\n');
  edit('METADATA', /^Version: .*/m, `Version: ${version}`);
  edit(
    'METADATA',
    /^License-Expression: .*/m,
    `License-Expression: ${LICENCES}\nLicense-File: LICENSES.txt`,
  );
}

/** The newest version of glibc that any compiled file names, for the platform tag of PEP 600. */
function glibcMinorOf(tree) {
  const compiled = filesBelow(tree).filter((path) => /(?:\.node|\/libexec\/[^/]+)$/.test(path));
  const minors = compiled.flatMap((path) =>
    [...fs.readFileSync(path, 'latin1').matchAll(/\0GLIBC_2\.(\d+)/g)].map(([, minor]) => minor),
  );
  return Math.max(...minors);
}
