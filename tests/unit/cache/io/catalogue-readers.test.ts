import { join } from 'node:path';
import { setImmediate as pause } from 'node:timers/promises';
import test from 'ava';
import { LevelFileCatalog } from '../../../../src/cache/io/catalogue/level-file-catalog.ts';
import { recordOf } from '../file-catalog-suite.ts';
import { tempFolder } from '../../../support/temp-folder.ts';

test('catalogue: a reader sees every change that was acknowledged', async (t) => {
  await using folder = await tempFolder();
  const catalog = await LevelFileCatalog.open(join(folder.path, 'files'));
  let isOver = false;
  const readers = Array.from({ length: 4 }, async () => {
    // Why the pause: what is remembered is answered at once, and nothing else would have its turn.
    while (!isOver) {
      await catalog.get('a');
      await pause();
    }
  });
  for (let version = 0; version < 200; version++) {
    const record = { ...recordOf('a'), version: `v${version}` };
    await catalog.putAll([record]);
    t.is((await catalog.get('a'))?.version, record.version);
    if (version % 10 === 9) {
      await catalog.delete('a');
      t.is(await catalog.get('a'), undefined);
    }
  }
  isOver = true;
  await Promise.all(readers);
  await catalog.close();
});
