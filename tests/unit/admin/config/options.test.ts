import { mkdir, rm, rmdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { nearest, editDistance } from '../../../../src/admin/config/nearest.ts';
import { CONFIG_OPTIONS, OPTION_BY_KEY } from '../../../../src/admin/config/schema/schema.ts';
import { PRESETS } from '../../../../src/admin/config/schema/presets.ts';
import { readEnv, readMountEnv } from '../../../../src/admin/config/sources/text-sources.ts';
import { JOB_DEFAULTS, JOB_LIMITS } from '../../../../src/load/job/spec/spec.ts';
import { load, refused } from './support.ts';
import { STORE_KINDS } from '../../../../src/stores/table.ts';
import { testFolder } from '../../../support/temp-folder.ts';

test('options: names are unique, well-formed and follow from section and key', (t) => {
  const flags = CONFIG_OPTIONS.flatMap(({ flagName }) => flagName ?? []);
  t.is(new Set(flags).size, flags.length);
  t.is(new Set(CONFIG_OPTIONS.map(({ envName }) => envName)).size, CONFIG_OPTIONS.length);
  t.true(flags.every((flag) => /^--[a-z][a-z0-9-]*[a-z]$/.test(flag)));
  const option = OPTION_BY_KEY.get('load.segmentSizeBytes');
  t.like(option, {
    flagName: '--load-segment-size-bytes',
    envName: 'RINGLOAD_LOAD_SEGMENT_SIZE_BYTES',
    shownDefault: '8MiB',
    range: '64KiB to 1GiB',
    repeatable: false,
  });
  t.like(OPTION_BY_KEY.get('ufs.mounts'), { flagName: '--mount', repeatable: true });
});

test('options: all are described in whole sentences and show a default', (t) => {
  for (const { key, description, shownDefault } of CONFIG_OPTIONS) {
    t.regex(description, /^[A-Z].*[.]$/, `description of ${key}`);
    t.not(shownDefault, '', `default of ${key}`);
  }
});

test('options: secrets come from the environment alone', (t) => {
  const secrets = CONFIG_OPTIONS.filter(({ secret }) => secret);
  t.deepEqual(
    secrets.map(({ key }) => key),
    ['cluster.secret', 'cluster.previousSecret', 's3.accessKeys'],
  );
  for (const option of secrets) {
    t.deepEqual(option.sources, ['env']);
    t.is(option.flagName, undefined);
  }
});

test('options: presets name known options', (t) => {
  for (const preset of Object.values(PRESETS)) {
    for (const key of Object.keys(preset)) t.true(OPTION_BY_KEY.has(key), `option ${key}`);
  }
});

test('options: defaults and bounds of a load agree with those of the job spec', async (t) => {
  const { config } = await load(t);
  t.is(config.load.segmentSizeBytes, JOB_DEFAULTS.segmentSizeBytes);
  t.is(config.load.batchSize, JOB_DEFAULTS.batchSize);
  t.is(JOB_LIMITS.segmentSizeMinBytes, 64 * 1024);
  t.is(JOB_LIMITS.segmentSizeMaxBytes, 1024 ** 3);
  t.is(OPTION_BY_KEY.get('load.segmentSizeBytes')?.range, '64KiB to 1GiB');
  t.is(OPTION_BY_KEY.get('load.batchSize')?.range, `1 to ${JOB_LIMITS.batchMaxSize}`);
});

test('options: readEnv copies what the program looks at, nothing else', (t) => {
  process.env['RINGLOAD_PEER_ZONE'] = 'from-env';
  process.env['SOME_OTHER_SECRET'] = 'x';
  t.teardown(() => {
    delete process.env['RINGLOAD_PEER_ZONE'];
    delete process.env['SOME_OTHER_SECRET'];
  });
  const env = readEnv();
  t.is(env['RINGLOAD_PEER_ZONE'], 'from-env');
  t.true(Object.keys(env).every((name) => /^(RINGLOAD_|HOME$|XDG_CONFIG_HOME$)/.test(name)));
});

test('options: readMountEnv copies settings of the stores and of the network, what credentials name, and nothing else', (t) => {
  const values = {
    AWS_REGION: 'r',
    DATA_ID: 'id',
    DATA_SECRET: 's',
    SOME_OTHER_SECRET: 'x',
    https_proxy: 'p',
  };
  Object.assign(process.env, values);
  t.teardown(() => {
    for (const name of Object.keys(values)) Reflect.deleteProperty(process.env, name);
  });
  const names = { accessKeyIdName: 'DATA_ID', secretAccessKeyName: 'DATA_SECRET' };
  const env = readMountEnv([
    { path: 's3://a' },
    { path: 's3://b', credentials: { kind: 'anonymous' } },
    { path: 's3://c', credentials: { kind: 'env', ...names } },
  ]);
  t.like(env, { AWS_REGION: 'r', DATA_ID: 'id', DATA_SECRET: 's', https_proxy: 'p' });
  const ofStores = STORE_KINDS.flatMap(({ variables = [] }) => variables)
    .join('|')
    .replaceAll(/_(?=\||$)/g, '_.*');
  const known = new RegExp(
    `^(${ofStores}|DATA_ID|DATA_SECRET|SSL_CERT_FILE|(HTTPS?|NO)_PROXY)$`,
    'i',
  );
  t.deepEqual(
    Object.keys(env).filter((name) => !known.test(name)),
    [],
  );
});

test('nearest: finds the closest name and nothing when all are far', (t) => {
  const known = ['--host', '--data-dir', '--data-port'];
  t.is(nearest('--hots', known), '--host');
  t.is(nearest('--data-prot', known), '--data-port');
  t.is(nearest('--DATA-DIR', known), '--data-dir');
  t.is(nearest('--verbose', known), undefined);
  t.is(nearest('', known), undefined);
});

test('editDistance: counts insertions, deletions, replacements and swaps', (t) => {
  t.is(editDistance('abc', 'abc'), 0);
  t.is(editDistance('abc', 'acb'), 1);
  t.is(editDistance('abc', 'ab'), 1);
  t.is(editDistance('abc', 'abxc'), 1);
  t.is(editDistance('abc', 'axc'), 1);
  t.is(editDistance('', 'abc'), 3);
  t.is(editDistance('kitten', 'sitting'), 3);
});

test('options: the ARN of an access point is refused with what to mount in its place', async (t) => {
  const arn = 's3://arn:aws:s3:us-east-1:123456789012:accesspoint/mine';
  const message = await refused(t, { flags: { mount: arn } });
  t.regex(message, /ARN of an access point: write .* s3:\/\/mine-…-s3alias/);
});

test('options: ~/ is the home directory, unless a folder of that name has data', async (t) => {
  const { path: home } = await testFolder(t);
  const flags = { dataDir: '~/ringload', 'cache-dir': ['~/a=1GiB'] };
  const { config } = await load(t, { flags, env: { HOME: `${home}/` } });
  t.is(config.peer.dataDir, `${home}/ringload`);
  t.is(config.cache.directories[0]?.path, `${home}/a`);
  t.regex(await refused(t, { flags }), /^peer\.dataDir: '~\/ringload' needs HOME/);
  const name = `ringload-${process.pid}`;
  await mkdir(`./~/${name}`, { recursive: true });
  t.teardown(() => rm(`./~/${name}`, { recursive: true }).then(() => rmdir('./~')));
  t.regex(
    await refused(t, { flags: { dataDir: `~/${name}` }, env: { HOME: home } }),
    new RegExp(`mv './~/${name}' '${home}/${name}'`),
  );
});

test('options: a file of key pairs without one is refused', async (t) => {
  const path = join((await testFolder(t)).path, 'keys');
  await writeFile(path, '# none yet\n', { mode: 0o600 });
  const message = await refused(t, { flags: { 's3-access-keys-file': path } });
  t.is(message, `s3.accessKeysFile: ${path} has no key pair`);
});

test('options: a misspelt setting of a mount is named', async (t) => {
  const messageOf = (mount: string): Promise<string> => refused(t, { flags: { mount: [mount] } });
  t.regex(
    await messageOf('s3://b,freshnes=30s'),
    /unknown setting freshnes: did you mean freshness/,
  );
  t.regex(await messageOf('s3://b/p,regoin=x,region=y'), /did you mean region/);
  const { config } = await load(t, { flags: { mount: ['s3://b/a,part=5'] } });
  t.is(config.ufs.mounts[0]?.path, 's3://b/a,part=5');
});

test('options: sizes with blanks, yes and no, quoted numbers and lists of one are understood', async (t) => {
  const yaml = `peer:
  restPort: "7"
  join: 10.0.0.5:19999
cache:
  directories:
    path: /a
    capacityBytes: 10 GB
`;
  const { config } = await load(t, { yaml });
  t.is(config.peer.restPort, 7);
  t.deepEqual(config.peer.join, ['10.0.0.5:19999']);
  t.like(config.cache.directories, [{ path: '/a', capacityBytes: 10 * 1024 ** 3 }]);
  const asFlags = `cache: {directories: /a=10 GB}
ufs: {mounts: ["s3://a", "s3://b/p,region=x", {path: s3://c}]}
`;
  const same = (await load(t, { yaml: asFlags })).config;
  t.like(same.cache.directories, config.cache.directories);
  t.deepEqual(
    same.ufs.mounts.map(({ path, region }) => [path, region]),
    [
      ['s3://a', undefined],
      ['s3://b/p', 'x'],
      ['s3://c', undefined],
    ],
  );
  const env = { RINGLOAD_CACHE_DIRECTORIES: '/a=10 GB /b=1.5 TiB  /c2=5GiB /d=6g' };
  const listed = (await load(t, { env })).config.cache.directories;
  t.deepEqual(
    listed.map((directory) => [directory.path, directory.capacityBytes / 1024 ** 3]),
    [
      ['/a', 10],
      ['/b', 1536],
      ['/c2', 5],
      ['/d', 6],
    ],
  );
});
