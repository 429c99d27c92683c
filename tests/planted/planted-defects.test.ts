import { existsSync, readFileSync } from 'node:fs';
import { matchesGlob } from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { PLANTED_DEFECTS } from './planted-defects.ts';

test('planted defects: each names one place of the source, and tests that exist', (t) => {
  t.true(PLANTED_DEFECTS.length > 0);
  for (const { name, file, find, tests } of PLANTED_DEFECTS) {
    const places = readFileSync(`src/${file}`, 'utf8').split(find).length - 1;
    t.is(places, 1, `${name}: ${file} has ${places} such places`);
    for (const path of tests) {
      const source = `tests/${path.replace(/\.js$/, '.ts')}`;
      t.true(existsSync(source), `${name}: there is no ${source}`);
    }
  }
});

test('planted defects: their tests are among those of npm cit', async (t) => {
  const config = pathToFileURL('tests/configs/unit.js').href;
  const { files } = ((await import(config)) as { default: { files: string[] } }).default;
  const leftOut = files.filter((glob) => glob.startsWith('!')).map((glob) => glob.slice(1));
  const isLeftOut = (path: string): boolean =>
    leftOut.some((glob) => matchesGlob(`build/tests/${path}`, glob));
  t.true(isLeftOut('fault/leader.test.js'));
  t.deepEqual(PLANTED_DEFECTS.flatMap(({ tests }) => tests).filter(isLeftOut), []);
});
