/**
 * Writes the interface of a release: `npm run build:test && node build/tests/released/interface-write.js`
 * in a checkout of it. Run it when a version is released; what the version added is kept from then on.
 *
 * It refuses to drop or to change what an earlier release had. Where that is meant (a range that got
 * wider), edit `interface.json` by hand and say why in the commit.
 */
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { format } from 'oxfmt';
import { exportedTypes } from './interface-types.ts';
import { currentInterface, differences, type Fact, type Facts } from './interface.ts';

const FOLDER = new URL('../../../tests/released/', import.meta.url);
const LIST = new URL('interface.json', FOLDER);

const current = await currentInterface();
const released = existsSync(LIST) ? (JSON.parse(await readFile(LIST, 'utf8')) as Facts) : {};
const broken = differences(released, current);
if (broken.length > 0) {
  console.error(`Not written, since earlier releases had:\n${broken.join('\n')}`);
  process.exit(1);
}
await write('interface.json', JSON.stringify(sorted(current)));
await write('interface-exports.ts', exportedTypes(fileURLToPath(new URL('../../', FOLDER))));

async function write(name: string, text: string): Promise<void> {
  const url = new URL(name, FOLDER);
  const options = { printWidth: 100, singleQuote: true };
  await writeFile(url, (await format(name, text, options)).code);
  console.log(`wrote tests/released/${name}`);
}

function sorted(fact: Fact): Fact {
  if (typeof fact === 'string') return fact;
  if (Array.isArray(fact)) return [...(fact as readonly string[])].sort();
  const entries = Object.entries(fact as Facts).sort(([one], [two]) => (one < two ? -1 : 1));
  return Object.fromEntries(entries.map(([name, inner]) => [name, sorted(inner)]));
}
