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
import { licencesOf } from './licences.mjs';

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
  // A package may hold copies of others in its own folders, as in `koa/lib/node_modules`. They are its code.
  const folders = sources.map((path) => /(?:node_modules\/(?:@[^/]+\/)?[^/]+\/)+/.exec(path));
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
