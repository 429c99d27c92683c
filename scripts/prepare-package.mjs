/**
 * npm runs this as `prepare` on two occasions. Before it packs this folder (`npm pack`,
 * `npm publish`, an install from a git URL), `dist` has to be built, since git does not have it.
 * After `npm ci` in a checkout there is nothing to do: a build would cost developers seconds at each
 * install, and `npm run build` does it when it is needed.
 *
 * npm sets `npm_package_resolved` on the first occasion only.
 */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const FONT = 'node_modules/@fontsource-variable/geist';

if (process.env.npm_package_resolved !== undefined) {
  process.argv[2] = 'types';
  await import('./build.mjs');
  writeFileSync('dist/LICENSES.txt', licencesOf(bundledPackages()));
}

/** Folders of the packages whose code is in `dist`, as its source maps name them, and of the font. */
function bundledPackages() {
  const maps = readdirSync('dist', { recursive: true }).filter((name) => name.endsWith('.map'));
  const sources = maps.flatMap((name) => JSON.parse(readFileSync(join('dist', name))).sources);
  const folders = sources.map((path) =>
    /node_modules\/(?:@[^/]+\/)?[^/]+(?!.*node_modules)/.exec(path),
  );
  return [
    ...new Set([...folders.flatMap((found) => (found ? packagesAt(found[0]) : [])), FONT]),
  ].sort();
}

/** The map of a package may name sources beside its folder: then all packages of its scope count. */
function packagesAt(folder) {
  if (existsSync(join(folder, 'package.json'))) return [folder];
  const scope = dirname(folder);
  if (!scope.includes('@')) throw new Error(`${folder} is bundled, and is no package`);
  return readdirSync(scope).map((name) => join(scope, name));
}

/** Each text once, below the packages that it is for. */
function licencesOf(folders) {
  const packagesByText = new Map();
  for (const folder of folders) {
    const { name, version, license } = JSON.parse(readFileSync(join(folder, 'package.json')));
    const files = readdirSync(folder).filter((file) => /^(?:licen[cs]e|notice)/i.test(file));
    const texts = files.map((file) => readFileSync(join(folder, file), 'utf8').trim());
    for (const text of texts.length > 0 ? texts : [`Licence: ${license}`]) {
      packagesByText.set(text, [...(packagesByText.get(text) ?? []), `${name} ${version}`]);
    }
  }
  const entries = [...packagesByText].map(([text, names]) => `${names.join('\n')}\n\n${text}\n`);
  return `This program contains code of these packages.\n\n${entries.join(`\n${'-'.repeat(80)}\n\n`)}`;
}
