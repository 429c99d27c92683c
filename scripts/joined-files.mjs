/**
 * Joins test files: a file that imports them runs in their place. So they share one start of ava, and
 * all that their modules open, such as a cluster.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { basename, relative } from 'node:path';

/**
 * @typedef {object} Group
 * @property {string} name
 * @property {readonly string[]} [imports] modules that are loaded before its files
 */

/**
 * @param {readonly string[]} files
 * @param {(file: string) => Group | undefined} groupOf
 * @param {string} config the path of their suite's config
 * @returns {string[]} the files without a group, and one file for each group
 */
export function joinFiles(files, groupOf, config) {
  const folder = `build/joined/${basename(config, '.js')}`;
  const single = [];
  const joined = new Map();
  for (const file of files) {
    const group = groupOf(file);
    if (group === undefined) single.push(file);
    else {
      const path = `${folder}/${group.name}.mjs`;
      joined.set(path, [...(joined.get(path) ?? group.imports ?? []), file]);
    }
  }
  for (const [path, modules] of joined) {
    mkdirSync(folder, { recursive: true });
    writeFileSync(path, modules.map((it) => `import '${relative(folder, it)}';\n`).join(''));
  }
  return [...single, ...joined.keys()];
}
