import test from 'ava';
import { silentLogger } from '../../../../src/base/logger.ts';
import { CatalogueDatabase } from '../../../../src/cache/io/catalogue/catalogue-database.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { tempFolder } from '../../../support/temp-folder.ts';

test('catalogue: a walk that deletes leaves no markers for later scans to step over', async (t) => {
  await using folder = await tempFolder();
  const database = await CatalogueDatabase.open(folder.path, silentLogger);
  const write = async (type: 'put' | 'del') => {
    for (let page = 10; page < 42; page++) {
      const keys = Array.from({ length: 1000 }, (_, at) => `fr/${page}/${1000 + at}`);
      const operations = keys.map((key) => ({ type, key, value: key }));
      await database.write(operations, type === 'put' ? 1000 : -1000, false);
    }
  };
  const bytes = () => database.level.approximateSize('fr/', 'fr0');
  await write('put');
  await database.level.compactRange('f', 'g');
  t.true((await bytes()) > 100_000);
  await write('del');
  await waitFor(async () => (await bytes()) === 0, { what: 'an empty range' });
  await database.close();
});
