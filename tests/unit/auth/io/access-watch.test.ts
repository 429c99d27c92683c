/** The principals in force while the access file is saved, broken, removed. */
import { chmod, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { hashOf } from '../../../../src/auth/access-list.ts';
import { readAccess } from '../../../../src/admin/config/secrets.ts';
import { AccessWatch } from '../../../../src/auth/io/access-watch.ts';
import { systemClock } from '../../../../src/peer/system.ts';
import { testFolder } from '../../../support/temp-folder.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { RecordingLogger } from '../../peer/support/fakes.ts';

function principal(name: string): string {
  return `- name: ${name}\n  role: read\n  tokens: [sha256:${hashOf(name)}]\n`;
}

test('access watch: the last good file is in force', async (t) => {
  const folder = await testFolder(t, 'access-watch');
  const file = join(folder.path, 'access.yaml');
  await writeFile(file, principal('anna'), { mode: 0o600 });
  const logger = new RecordingLogger();
  const watch = new AccessWatch({
    read: readAccess,
    file,
    list: await readAccess(file),
    clock: systemClock,
    logger,
  });
  t.teardown(() => {
    watch.close();
  });
  let changeCount = 0;
  watch.onChange(() => changeCount++);
  const until = (what: string, isTrue: () => boolean): Promise<unknown> =>
    waitFor(isTrue, { what, deadlineMs: 20_000 });
  t.is(watch.list?.ofToken('anna')?.name, 'anna');
  t.is(watch.list?.ofToken('bert'), undefined);

  await writeFile(file, principal('bert'));
  await until('bert to be known', () => watch.list?.ofToken('bert') !== undefined);
  t.is(watch.list?.ofToken('anna'), undefined);

  for (const [breakIt, reason] of [
    [
      () => writeFile(file, '- name: bert\n  role: boss\n'),
      /is: line 2 has an error, which the log names$/,
    ],
    [() => writeFile(file, ''), /has no principal/],
    [() => rm(file), /ENOENT/],
    [() => writeFile(file, principal('carl'), { mode: 0o644 }), /mode 0644/],
  ] as const) {
    await breakIt();
    await until(String(reason), () => reason.test(watch.trouble ?? ''));
    t.is(watch.list?.ofToken('bert')?.name, 'bert');
  }
  t.is(changeCount, 1);
  await chmod(file, 0o600);
  await until('carl to be known', () => watch.list?.ofToken('carl') !== undefined);
  t.is(watch.trouble, undefined);
  t.is(changeCount, 2);
  t.is(logger.lines.filter(({ level }) => level === 'error').length, 4);
});
