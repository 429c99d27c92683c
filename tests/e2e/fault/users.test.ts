/** Users that live in the cluster: real peers and a guest with only a secret, which changes. */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import type { Peer } from '../../support/peer-process.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { runInside } from '../../unit/cli/support/run-inside.ts';
import { signed } from '../../unit/http/s3/support.ts';
import { Stage } from './stage.ts';

const [OLD, NEW] = ['the-old-secret-of-this-cluster', 'the-new-secret-of-this-cluster'];

test('users: tokens and key pairs hold at every peer and guest, across restarts and a new secret', async (t) => {
  await using folder = await tempFolder('users');
  const [secretFile, previousFile] = ['secret', 'previous'].map((name) =>
    join(folder.path, name),
  ) as [string, string];
  const setSecrets = async (secret: string, previous: string): Promise<void> => {
    await writeFile(secretFile, secret, { mode: 0o600 });
    await writeFile(previousFile, previous, { mode: 0o600 });
  };
  await setSecrets(OLD, 'a-secret-from-long-ago-in-here');
  const env = {
    RINGLOAD_CLUSTER_SECRET_FILE: secretFile,
    RINGLOAD_CLUSTER_PREVIOUS_SECRET_FILE: previousFile,
    RINGLOAD_ACCESS_FILE: '',
    RINGLOAD_ACCESS_ANONYMOUS_ROLE: 'none',
  };
  await using stage = await Stage.open({ peers: 2, env });
  const { cluster } = stage;
  stage.origin.objects.put('train/file', 10);
  const all = [...cluster.peers, await cluster.addGuest()];
  const access = (...args: string[]) =>
    runInside(['access', ...args, '--secret-file', secretFile], {
      env: { RINGLOAD_PEER: all[1]!.restUrl },
    });
  const made = async (...args: string[]) => {
    const { stdout, stderr, exitCode } = await access(...args, '--json');
    t.is(exitCode, 0, stderr);
    return JSON.parse(stdout) as { id: string; token: string; secretAccessKey: string };
  };
  const byToken = (token: string) => async (peer: Peer) => {
    const headers = { authorization: `Bearer ${token}` };
    return (
      await fetch(`${peer.restUrl}/v1/files/content?path=s3://origin/train/file`, { headers })
    ).status;
  };
  const byKey = (key: { id: string; secretAccessKey: string }) => async (peer: Peer) => {
    const [target, { host }] = ['/origin/train/file', new URL(peer.s3Url)];
    const headers = signed({
      method: 'GET',
      target,
      host,
      keyId: key.id,
      secret: key.secretAccessKey,
    });
    return (await fetch(peer.s3Url + target, { headers })).status;
  };
  const gets = (status: number, ask: (peer: Peer) => Promise<number>, peers = all) =>
    cluster.waitFor(
      async () => (await Promise.all(peers.map(ask))).every((it) => it === status),
      `status ${status}`,
    );

  const token = await made('token', 'ann', '--read', 's3://origin/train', '--label', 'laptop');
  t.deepEqual(await Promise.all(cluster.peers.map(byToken(token.token))), [200, 200]);
  const key = await made('key', 'ann');
  const brief = await made('token', 'ann', '--expires', '1s');
  await gets(200, byToken(token.token));
  await gets(200, byKey(key));
  await gets(401, byToken(brief.token));
  t.regex((await access('token', 'ann', '--role', 'admin')).stderr, /ann has the role read on/);
  const { stdout: listed } = await access('list');
  t.regex(listed, new RegExp(`ann +${token.id} +token .* never +laptop`));

  const asOwnUser = async (...words: string[]) =>
    (await runInside(words, { env: { RINGLOAD_PEER: all[1]!.restUrl } })).stdout;
  t.regex(await asOwnUser('doctor', '--json'), /S3 is open to this machine only, with a key pair/);
  t.regex(await asOwnUser('cluster', 'audit'), /new token \w+, with the role read on s3/);

  await made('set', 'ann', '--read', 's3://origin/other', '--max-jobs', '2');
  await gets(403, byToken(token.token));
  await gets(403, byKey(key));
  await made('set', 'ann', '--role', 'read', '--all-paths');

  for (const previous of [OLD, 'a-secret-that-nobody-has-used']) {
    await setSecrets(NEW, previous);
    for (const peer of all) {
      await peer.restart('stop');
      await peer.waitReady();
      await gets(200, byKey(key));
    }
  }
  await writeFile(secretFile, OLD);
  t.regex((await access('list')).stderr, /this peer has another secret/);
  await writeFile(secretFile, NEW);

  for (const peer of all) {
    const names = await readdir(peer.dataDir, { recursive: true, withFileTypes: true });
    const small = names.filter((it) => it.isFile() && !it.parentPath.includes('cache'));
    const texts = await Promise.all(
      small.map((it) => readFile(join(it.parentPath, it.name), 'latin1').catch(() => '')),
    );
    const text = [...texts, peer.logs(), listed].join();
    t.deepEqual(
      [key.id, key.secretAccessKey, token.token].map((it) => text.includes(it)),
      [true, false, false],
    );
  }

  // Without any key pair, this test's own user would be served.
  await made('key', 'bob', '--role', 'read');
  await made('revoke', 'ann', key.id);
  await gets(403, byKey(key));
  await Promise.all(all.map((peer) => peer.kill()));
  await Promise.all(all.slice(1).map((peer) => peer.start()));
  await gets(200, byToken(token.token), all.slice(1));
  t.deepEqual(await Promise.all(all.slice(1).map(byKey(key))), [403, 403], 'without a leader');
  await cluster.peers[0]!.start();
  await Promise.all(all.map((peer) => peer.waitReady()));
  await made('revoke', 'ann', '--all');
  await gets(401, byToken(token.token));

  const page = await readFile('docs/access.md', 'utf8');
  for (const [, line = ''] of page.matchAll(/ringload access ((?:token|list).*?)\)?$/gm))
    if (!line.includes('`')) await made(...line.replace(' --secret-file secret', '').split(' '));
  t.regex((await access('list')).stdout, /ops +cluster[^]*ann +cluster/);
});
