/** The licences of packages, as one text. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Each text once, below the packages that it is for. */
export function licencesOf(folders) {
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
