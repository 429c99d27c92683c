/** What an access file changes in who is let in. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { hashOf } from '../../../src/auth/access-list.ts';
import { allowsAnonymousS3, isRestOpen, mayOpenS3 } from '../../../src/admin/config/trust.ts';
import { load, refused, temporaryFolder } from './support.ts';

const SECRET = 'canary-9f8e7d6c5b4a';

test('config: an access file closes REST and S3 to strangers', async (t) => {
  const file = join(await temporaryFolder(t), 'access.yaml');
  const text = `- name: ops\r\n  role: admin\r\n  tokens: sha256:${hashOf('ops')}\r\n  keys: ABC:${SECRET}\r\n`;
  await writeFile(file, text, { mode: 0o600 });
  const env = { RINGLOAD_CLUSTER_SECRET: `of-the-cluster-${SECRET}` };
  for (const [host, isReached] of [
    ['127.0.0.1', false],
    ['10.0.0.1', true],
  ] as const) {
    const open = await load(t, { flags: { host }, env });
    t.is(isRestOpen(open.config, open.secrets), isReached);
    t.is(mayOpenS3(open.config, open.secrets), !isReached);
    t.is(allowsAnonymousS3(open.config, open.secrets), !isReached);
    const closed = await load(t, { flags: { host, accessFile: file }, env });
    t.is(closed.secrets.access?.ofToken('ops')?.role, 'admin');
    t.true(closed.secrets.values().includes(SECRET));
    t.false(isRestOpen(closed.config, closed.secrets));
    t.true(mayOpenS3(closed.config, closed.secrets));
    t.false(allowsAnonymousS3(closed.config, closed.secrets));
  }
  const flags = { accessFile: file, s3Anonymous: 'allow' };
  const { config, secrets } = await load(t, { flags });
  t.true(allowsAnonymousS3(config, secrets));
});

test('config: an access file that is missing or broken keeps a peer from starting', async (t) => {
  const file = join(await temporaryFolder(t), 'access.yaml');
  t.regex(await refused(t, { flags: { accessFile: file } }), /access\.file: open .*ENOENT/);
  await writeFile(file, '- name: ops\n  role: boss\n', { mode: 0o600 });
  t.regex(await refused(t, { flags: { accessFile: file } }), /access\.yaml line 2: role "boss"/);
});
