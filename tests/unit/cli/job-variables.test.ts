import test, { type ExecutionContext } from 'ava';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { jobTokenOf, splitJobToken } from '../../../src/auth/job-credentials.ts';
import { HeaderMap } from '../../../src/base/http/header-map.ts';
import type { ClusterId } from '../../../src/base/ids.ts';
import { chosenPath } from '../../../src/base/model/snapshots/chosen-snapshots.ts';
import { snapshotIdOf, snapshotPathOf } from '../../../src/base/model/snapshots/snapshot-path.ts';
import { jobAccess } from '../../../src/cli/run/on-cluster/job-access.ts';
import { choicesFor, jobVariables } from '../../../src/cli/run/on-cluster/job-variables.ts';
import { leadsToPeer } from '../../../src/cli/run/on-cluster/peer-endpoints.ts';
import { presentedIn } from '../../../src/http/rest/access/presented.ts';
import { Authenticator, type S3Clients } from '../../../src/http/s3/authenticator.ts';
import { parseTarget } from '../../../src/http/s3/target.ts';
import { testFolder } from '../../support/temp-folder.ts';
import { signed } from '../http/s3/support.ts';

const [PEER, AWAY] = ['http://peer:1', 'http://away:1'];
const KEY = { AWS_ACCESS_KEY_ID: 'ANN', AWS_SECRET_ACCESS_KEY: 'of-ann' };
const ANN = { name: 'ann', role: 'read' } as const;
const ownOf = (root: string, number: number): string =>
  snapshotPathOf(root, snapshotIdOf(root, number, 'job'));
const CHOSEN = choicesFor([ownOf('s3://b/d', 1)]);

/** @param files by the variables that name them */
async function variablesOf(
  t: ExecutionContext,
  given: NodeJS.ProcessEnv,
  files: Record<string, string> = {},
  snapshots = CHOSEN,
) {
  const folder = await testFolder(t, 'job-variables');
  const env = { ...given };
  for (const name of ['AWS_SHARED_CREDENTIALS_FILE', 'AWS_CONFIG_FILE', 'HF_TOKEN_PATH'])
    await writeFile((env[name] = join(folder.path, name)), files[name] ?? '');
  const warnings: string[] = [];
  const cluster = {
    isAt: async (url: string) => (url === AWAY ? undefined : url.includes('peer:1')),
    hasKey: async (id: string) => id === 'ANN',
  };
  const warn = (text: string): void => void warnings.push(text);
  const made = await jobVariables({ snapshots, token: env['RINGLOAD_TOKEN'], env, cluster, warn });
  return { made, warnings };
}

function callerOf(clients: S3Clients, env: Record<string, string>) {
  const key = { keyId: env['AWS_ACCESS_KEY_ID'] ?? '', secret: env['AWS_SECRET_ACCESS_KEY'] ?? '' };
  const headers = new HeaderMap(
    Object.entries({
      host: 'peer',
      ...signed({ method: 'GET', target: '/b/k', host: 'peer', ...key }),
    }),
  );
  const request = { method: 'GET', target: parseTarget('/b/k'), headers };
  return new Authenticator({ ...clients, wallMs: Date.now }).authenticate(request).principal;
}

const KEYED: S3Clients = {
  accessKeys: new Map([['ANN', 'of-ann']]),
  owners: new Map([['ANN', ANN]]),
  unsigned: {},
};

test('job variables: a choice covers its snapshot directory, unless another path wants something else', (t) => {
  const [one, two] = [ownOf('s3://b/d', 1), ownOf('s3://b/d', 2)];
  const seen = (...paths: string[]) =>
    ['d/a/1', 'd/b/1', 'd/c', 'dd/a'].map((name) =>
      chosenPath(choicesFor(paths), `s3://b/${name}`),
    );
  t.deepEqual(seen(`${one}/a`), [`${one}/a/1`, `${one}/b/1`, `${one}/c`, 's3://b/dd/a']);
  t.deepEqual(seen(`${one}/a`, two), [`${one}/a/1`, `${two}/b/1`, `${two}/c`, 's3://b/dd/a']);
  t.deepEqual(seen(`${one}/a`, 's3://b/d/b'), [
    `${one}/a/1`,
    's3://b/d/b/1',
    's3://b/d/c',
    's3://b/dd/a',
  ]);
  t.is(chosenPath(CHOSEN, `${two}/c`), `${two}/c`);
  t.is(chosenPath('no choice', 's3://b/d/c'), 's3://b/d/c');
});

test('job variables: credentials for another endpoint stay as they are', async (t) => {
  const other = { AWS_ACCESS_KEY_ID: 'AT-THE-STORE', AWS_SECRET_ACCESS_KEY: 'secret' };
  for (const env of [
    other,
    { ...KEY, AWS_ENDPOINT_URL: PEER, AWS_ENDPOINT_URL_S3: 'http://store:1' },
    { HF_TOKEN: 'of-the-hub' },
    { HF_TOKEN: 'of-the-hub', HF_ENDPOINT: 'http://mirror:1' },
  ]) {
    const { made, warnings } = await variablesOf(t, env);
    t.deepEqual([Object.keys(made), warnings], [['RINGLOAD_TOKEN'], []]);
  }
  const { made, warnings } = await variablesOf(t, { ...other, AWS_ENDPOINT_URL: AWAY });
  t.deepEqual(Object.keys(made), ['RINGLOAD_TOKEN']);
  t.regex(warnings.join(), /RINGLOAD_SNAPSHOT_PATH/);
});

test('job variables: a key pair of the environment or of a profile keeps its rights', async (t) => {
  const files = {
    AWS_CONFIG_FILE: `[profile lab]\nservices = own\n[services own]\ns3 =\n  endpoint_url = ${PEER}`,
    AWS_SHARED_CREDENTIALS_FILE: '[lab]\naws_access_key_id = ANN\naws_secret_access_key = of-ann',
  };
  for (const { made } of [
    await variablesOf(t, KEY),
    await variablesOf(t, { AWS_PROFILE: 'lab' }, files),
    await variablesOf(t, { ...KEY, AWS_ENDPOINT_URL: AWAY }),
    await variablesOf(
      t,
      { AWS_ENDPOINT_URL: PEER },
      {
        AWS_CONFIG_FILE: `[default]\ncredential_process = echo '{"Version":1,"AccessKeyId":"ANN","SecretAccessKey":"of-ann"}'`,
      },
    ),
  ])
    t.deepEqual(callerOf(KEYED, made), { ...ANN, snapshots: CHOSEN });

  const { made: keyless } = await variablesOf(t, { AWS_ENDPOINT_URL: PEER });
  t.throws(() => callerOf(KEYED, keyless), { message: /Access Denied/ });
  for (const accessKeys of [new Map<string, string>(), KEYED.accessKeys])
    t.like(callerOf({ accessKeys, unsigned: { others: 'read' } }, keyless), {
      role: 'read',
      snapshots: CHOSEN,
    });
});

test("job variables: the hub's token is that of the environment, of a login, or of the URL", async (t) => {
  const away = await variablesOf(t, { HF_ENDPOINT: AWAY, HF_TOKEN: 'rl_ann' });
  t.is(splitJobToken(away.made['HF_TOKEN'])?.own, 'rl_ann');
  const ownIn = async (env: NodeJS.ProcessEnv) =>
    splitJobToken(
      (await variablesOf(t, { HF_ENDPOINT: PEER, ...env }, { HF_TOKEN_PATH: 'stored\n' })).made[
        'HF_TOKEN'
      ],
    )?.own;
  t.is(await ownIn({ HF_TOKEN: 'given' }), 'given');
  t.is(await ownIn({}), 'stored');
  t.is(await ownIn({ HF_HUB_DISABLE_IMPLICIT_TOKEN: '1' }), '');
  const { made } = await variablesOf(t, { HF_ENDPOINT: 'http://any:rl_ann@peer:1/hf' });
  t.deepEqual(splitJobToken(new URL(made['HF_ENDPOINT'] ?? '').password), {
    own: 'rl_ann',
    snapshots: CHOSEN,
  });

  const many = choicesFor(['a', 'b', 'c', 'd', 'e', 'f'].map((name) => ownOf(`s3://b/${name}`, 1)));
  const long = await variablesOf(
    t,
    { HF_ENDPOINT: PEER, HF_TOKEN: `rl_${'x'.repeat(43)}` },
    {},
    many,
  );
  t.regex(long.warnings.join(), /too long for llama.cpp/);
});

test('job variables: a job within a job has the snapshots of both, and one without a token stays so', async (t) => {
  const outer = await variablesOf(t, KEY);
  const inner = choicesFor([ownOf('s3://b/e', 2)]);
  const { made } = await variablesOf(t, outer.made, {}, inner);
  t.deepEqual(callerOf(KEYED, made), { ...ANN, snapshots: inner + CHOSEN });
  const headers = new HeaderMap([['authorization', `Bearer ${made['RINGLOAD_TOKEN']}`]]);
  t.like(presentedIn(headers), { isTokenless: true, snapshots: inner + CHOSEN });
  t.regex(outer.made['RINGLOAD_TOKEN'] ?? '', /^hf_[A-Za-z0-9]{34,253}$/);
});

test('job variables: another server is no peer, and gets no credentials', async (t) => {
  const seen: (string | undefined)[] = [];
  const server = createServer(({ headers }, response) => {
    seen.push(headers.authorization);
    response.writeHead(403).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://any:token@127.0.0.1:${(server.address() as AddressInfo).port}`;
  const cluster = { view: { clusterId: 'id' as ClusterId, members: [] }, peers: [], caFiles: [] };
  t.false(await leadsToPeer(url, cluster));
  await once(server.close(), 'close');
  t.is(await leadsToPeer(url, cluster), undefined);
  t.deepEqual(seen, [undefined]);
});

test('job variables: a run inside a job cannot follow the publications of its path', async (t) => {
  const plan = { token: jobTokenOf({ own: '', snapshots: CHOSEN }) };
  await t.throwsAsync(
    jobAccess(undefined as never, plan as never, ['s3://b/d'], undefined as never),
    {
      code: 'invalid_argument',
      message: /^s3:\/\/b\/d cannot follow its publications here/,
    },
  );
});
