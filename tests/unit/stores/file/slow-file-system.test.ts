/** Listings of a file system whose every directory takes long, on a manual clock. */
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import test from 'ava';
import { FileUnderStore } from '../../../../src/stores/file/file-under-store.ts';
import { UFS_DEFAULT_LIMITS } from '../../../../src/stores/mounts.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { testFolder } from '../../../support/temp-folder.ts';
import { ufsDependencies } from '../../../support/ufs-dependencies.ts';

const { listTimeoutMs } = UFS_DEFAULT_LIMITS;
const never = new AbortController().signal;
const { opendir } = fs;

for (const kind of ['list', 'browse'] as const) {
  test.serial(`slow file system: ${kind} fails only when nothing answers`, async (t) => {
    const folder = await testFolder(t, 'slow');
    for (let count = 0; count < 10; count++) await fs.mkdir(join(folder.path, `empty-${count}`));
    await fs.writeFile(join(folder.path, 'last'), '');
    const clock = new ManualClock();
    let takesMs = listTimeoutMs / 2;
    fs.opendir = (path, options) => {
      if (String(path).startsWith(`${folder.path}/`)) clock.advance(takesMs);
      return opendir(path, options);
    };
    syncBuiltinESMExports();
    t.teardown(() => {
      fs.opendir = opendir;
      syncBuiltinESMExports();
    });
    const root = `file://${folder.path}`;
    const store = new FileUnderStore({ path: root }, ufsDependencies({}, clock));
    const request = { root, prefix: `${root}/`, delimiter: '' as const, limit: 1_000 };

    const { objects } = await store[kind](request, never);
    t.deepEqual(
      objects.map(({ path }) => path),
      [`${root}/last`],
    );
    takesMs = listTimeoutMs + 1;
    await t.throwsAsync(store[kind](request, never), { code: 'ufs_unavailable' });
  });
}
