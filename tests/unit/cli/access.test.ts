/** `access token|key|set` with files as they lie on disks. */
import { chmod, readFile, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { readAccess } from '../../../src/admin/config/secrets.ts';
import { tempFolder } from '../../support/temp-folder.ts';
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

test('access: a role for each path is written, changed, and refused where it misleads', async (t) => {
  await using folder = await tempFolder('access-command');
  const env = { RINGLOAD_ACCESS_FILE: join(folder.path, 'access.yaml') };
  const access = (line: string) => runInside(['access', ...line.split(' ')], { env });
  const token = (await access('token ann --read s3://data --load s3://out/ann')).stdout.trim();
  const principal = async () => (await readAccess(env.RINGLOAD_ACCESS_FILE)).ofToken(token);
  const [data, out] = ['s3://data', 's3://out/ann'];
  const mixed = { role: 'load', paths: [data, out], loadPaths: [out] };
  t.deepEqual(await principal(), { name: 'ann', ...mixed });

  const { stdout } = await access('set ann --role read');
  t.is(
    stdout,
    `ann has the role read on ${data}, ${out} (before: read on ${data}; load on ${out})\n`,
  );
  const changes = {
    [`--role read --load ${out}`]: { role: 'load', loadPaths: [out] },
    [`--read s3://out --load ${out}`]: { role: 'load', paths: ['s3://out'], loadPaths: [out] },
    [`--load ${out}`]: { role: 'load', paths: [out] },
    [`--path ${data}`]: { role: 'load', paths: [data] },
    '--role admin --all-paths': { role: 'admin' },
    [`--role load --path ${out} --read ${data}`]: mixed,
    '--max-jobs 2': { ...mixed, limits: { maxJobs: 2 } },
  };
  for (const [flags, rights] of Object.entries(changes)) {
    t.like(await access(`set ann ${flags}`), { exitCode: 0 }, flags);
    t.deepEqual(await principal(), { name: 'ann', ...rights }, flags);
  }

  const before = await readFile(env.RINGLOAD_ACCESS_FILE, 'utf8');
  const refusals = {
    [`set ann --load s3://out --read ${out}`]: /cannot have a lower role than one around it/,
    [`set ann --role load --read ${data}`]: /the role load holds on all paths, also on s3:/,
    [`token bob --role read --read ${data}`]: /the role read holds on all paths/,
    [`token bob --role admin --path ${out} --read ${data}`]: /an admin has that role on all its/,
    [`set ann --path ${data}`]: /expected a role/,
    'set ann --load s3://out/*': /--load: path .* has a \*/,
    'set ann --all-paths': /--all-paths needs --role/,
    'set ann': /nothing to set/,
    'set bob --role read': /has no principal "bob"/,
  };
  for (const [line, reason] of Object.entries(refusals))
    t.regex((await access(line)).stderr, reason);
  t.is(await readFile(env.RINGLOAD_ACCESS_FILE, 'utf8'), before);
});
