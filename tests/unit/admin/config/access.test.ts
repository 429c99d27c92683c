/** Whom the settings let in. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { hashOf } from '../../../../src/auth/access-list.ts';
import {
  checkExposure,
  isRestOpen,
  linksOnlyOwnUser,
  tokenlessOf,
  unsignedOf,
} from '../../../../src/admin/config/trust.ts';
import { load, refused } from './support.ts';
import { testFolder } from '../../../support/temp-folder.ts';

const SECRET = 'canary-9f8e7d6c5b4a';

const env = { RINGLOAD_CLUSTER_SECRET: `of-the-cluster-${SECRET}` };

async function accessFileOf(t: ExecutionContext, more = ''): Promise<string> {
  const file = join((await testFolder(t)).path, 'access.yaml');
  const text = `- name: ops\r\n  role: admin\r\n  tokens: sha256:${hashOf('ops')}\r\n${more}`;
  await writeFile(file, text, { mode: 0o600 });
  return file;
}

test('config: who is served without a token, and without a signature', async (t) => {
  const accessFile = await accessFileOf(t);
  const withKey = await accessFileOf(t, `  keys: ABC:${SECRET}\r\n`);
  const allow = { s3Anonymous: 'allow' };
  // The roles of the peer's own user and of others: at REST, and at the S3 port.
  for (const [flags, expected] of [
    [{}, 'admin - admin -'],
    [{ insecure: true }, 'admin admin admin admin'],
    [{ accessAnonymousRole: 'load' }, 'admin load admin load'],
    [{ accessAnonymousRole: 'read', insecure: true }, 'admin read admin read'],
    [{ s3Anonymous: 'refuse' }, 'admin - - -'],
    [allow, 'admin - admin read'],
    [{ host: '10.0.0.1' }, '- - - -'],
    [{ host: '10.0.0.1', accessAnonymousRole: 'read' }, 'admin read admin read'],
    [{ accessFile }, '- - - -'],
    [{ accessFile, insecure: true }, '- - - -'],
    [{ accessFile, ...allow }, '- - read read'],
    [{ accessFile, accessAnonymousRole: 'load' }, 'load load load load'],
    [{ accessFile: withKey, accessAnonymousRole: 'load' }, 'load load - -'],
    [{ accessFile: withKey, accessAnonymousRole: 'load', ...allow }, 'load load read read'],
  ] as const) {
    const loaded = await load(t, { flags, env });
    const roles = [tokenlessOf(loaded), unsignedOf(loaded)].flatMap((it) => [
      it.ownUser,
      it.others,
    ]);
    t.is(roles.map((role) => role ?? '-').join(' '), expected, JSON.stringify(flags));
  }
  const { secrets } = await load(t, { flags: { accessFile: withKey } });
  t.is(secrets.access?.ofToken('ops')?.role, 'admin');
  t.true(secrets.values().includes(SECRET));
});

test('config: REST counts as open if callers on other hosts are admins without a token', async (t) => {
  const isOpen = async (host: string, accessAnonymousRole: string) =>
    isRestOpen(await load(t, { flags: { host, accessAnonymousRole }, env }));
  t.true(await isOpen('10.0.0.1', 'admin'));
  t.false(await isOpen('10.0.0.1', 'read'));
  t.false(await isOpen('127.0.0.1', 'admin'));
});

test('config: peers of other users may join only with the secret, or an explicit insecure', async (t) => {
  t.true(linksOnlyOwnUser(await load(t, {})));
  t.true(linksOnlyOwnUser(await load(t, { flags: { accessAnonymousRole: 'admin' } })));
  t.true(linksOnlyOwnUser(await load(t, { flags: { clusterSecretOptional: true }, env })));
  t.false(linksOnlyOwnUser(await load(t, { env })));
  t.false(linksOnlyOwnUser(await load(t, { flags: { insecure: true } })));
});

test('config: where the kernel names no caller, loopback needs what a network needs', async (t) => {
  const check = async (given: Parameters<typeof load>[1]) =>
    checkExposure(await load(t, given), () => false);
  await t.throwsAsync(check({}), { message: /which user.*openssl rand.*--insecure/ });
  await t.notThrowsAsync(check({ flags: { insecure: true } }));
  await t.notThrowsAsync(check({ flags: { accessFile: await accessFileOf(t) }, env }));
});

test('config: an access file that is missing or broken keeps a peer from starting', async (t) => {
  const file = join((await testFolder(t)).path, 'access.yaml');
  t.regex(await refused(t, { flags: { accessFile: file } }), /access\.file: open .*ENOENT/);
  await writeFile(file, '- name: ops\n  role: boss\n', { mode: 0o600 });
  t.regex(await refused(t, { flags: { accessFile: file } }), /access\.yaml line 2: role "boss"/);
});
