/** `access token|key` with files as they lie on disks. */
import { chmod, readFile, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { readAccess } from '../../src/admin/config/secrets.ts';
import { tempFolder } from '../support/temp-folder.ts';
import { runInside } from './support/run-inside.ts';

test('access: makes a file that a peer takes, and adds to it', async (t) => {
  await using folder = await tempFolder('access-command');
  const file = join(folder.path, 'access.yaml');
  const first = await runInside(['access', 'token', 'ops', '--role', 'admin', '--file', file]);
  t.is(first.exitCode, 0, first.stderr);
  t.regex(first.stdout, /^rl_[\w-]{43}\n$/);
  t.is(first.stderr, `created ${file}\n`);
  t.is((await stat(file)).mode & 0o777, 0o600);
  t.false((await readFile(file, 'utf8')).includes(first.stdout.trim()));

  await chmod(file, 0o400);
  const link = join(folder.path, 'link.yaml');
  await symlink(file, link);
  const words = ['access', 'key', 'trainer', '--role', 'load', '--path', 's3://b/train/'];
  const second = await runInside([...words, '--json'], { env: { RINGLOAD_ACCESS_FILE: link } });
  t.is(second.exitCode, 0, second.stderr);
  const made = JSON.parse(second.stdout) as { accessKeyId: string; secretAccessKey: string };
  t.is((await stat(file)).mode & 0o777, 0o400);

  const list = await readAccess(file);
  t.deepEqual(list.ofToken(first.stdout.trim()), { name: 'ops', role: 'admin' });
  t.deepEqual(list.keys.get(made.accessKeyId), {
    secret: made.secretAccessKey,
    principal: { name: 'trainer', role: 'load', paths: ['s3://b/train'] },
  });
});

test('access: without a file, the entry is shown beside the token', async (t) => {
  const { stdout, stderr } = await runInside(['access', 'token', 'ops', '--role', 'read', '-q']);
  t.regex(stdout, /^rl_[\w-]{43}\n$/);
  t.regex(stderr, /^Add these lines.*\n- name: ops\n {2}role: read\n {2}tokens:\n {2}- sha256:/);
});

test('access: a file that others can read, or that is broken, stays as it is', async (t) => {
  await using folder = await tempFolder('access-command');
  const file = join(folder.path, 'access.yaml');
  for (const [text, mode, reason] of [
    ['- name: ops\n  role: admin\n', 0o644, /mode 0644/],
    ['- name: ops\n  role: boss\n', 0o600, /line 2: role "boss"/],
  ] as const) {
    await writeFile(file, text);
    await chmod(file, mode);
    const { exitCode, stderr } = await runInside(['access', 'token', 'ops', '--file', file]);
    t.is(exitCode, 78);
    t.regex(stderr, reason);
    t.is(await readFile(file, 'utf8'), text);
  }
});
