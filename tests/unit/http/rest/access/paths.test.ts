/** A caller with paths of its own, over real sockets: refusals, and lists without the paths of others. */
import test from 'ava';
import { activityOf } from '../../../../support/activities.ts';
import { peerId } from '../../../../../src/base/ids.ts';
import type { WorkerServices } from '../../../../../src/http/alluxio/worker/directory.ts';
import { fileIdOf } from '../../../../../src/http/alluxio/worker/file-id.ts';
import { openApiDocument } from '../../../../../src/http/rest/api/openapi.ts';
import { fakeServices, TestServer } from '../fake-services.ts';
import { callersWith } from './callers.ts';

const OWN = 's3://b/own';
const callers = callersWith(
  { name: 'owner', role: 'admin', paths: [OWN, 's3://b/too/deep'] },
  { name: 'keeper', role: 'admin' },
  { name: 'loader', role: 'load' },
  { name: 'student', role: 'load', loadPaths: [OWN] },
);

interface Schema {
  readonly $ref?: string;
  readonly properties?: object;
}

interface ApiDocument {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

interface Operation {
  readonly parameters?: readonly { readonly name: string; readonly required?: boolean }[];
  readonly requestBody?: {
    readonly content: Readonly<Record<string, { readonly schema: Schema }>>;
  };
}

interface Answer {
  readonly status: number;
  readonly text: string;
}

class Client {
  readonly server: TestServer;
  readonly token: string;
  constructor(server: TestServer, token: string) {
    this.server = server;
    this.token = token;
  }

  async call(method: string, target: string, body?: object): Promise<Answer> {
    const response = await fetch(this.server.url + target, {
      method,
      headers: {
        authorization: `Bearer ${this.token}`,
        ...(body && { 'content-type': 'application/json' }),
      },
      ...(body && { body: JSON.stringify(body) }),
    });
    return { status: response.status, text: await response.text() };
  }
}

function servicesWithFiles(): ReturnType<typeof fakeServices> {
  const services = fakeServices();
  for (const key of ['a', 'own', 'own/1', 'own/2', 'own/3', 'owner/1', 'too/deep/1', 'too/short']) {
    services.files.files.set(`s3://b/${key}`, { bytes: Buffer.from(key) });
  }
  return services;
}

const encoded = encodeURIComponent;

test('paths: what names a path of others is refused, what names an own one is not', async (t) => {
  await using server = await TestServer.start({ callers }, servicesWithFiles());
  const owner = new Client(server, 'owner');
  const requests: readonly (readonly [
    string,
    (path: string) => string,
    ((path: string) => object)?,
  ])[] = [
    ['GET', (path) => `/v1/files?path=${path}`],
    ['GET', (path) => `/v1/files/content?path=${path}`],
    ['GET', (path) => `/v1/files/placement?path=${path}`],
    ['GET', (path) => `/v1/cache/check?path=${path}`],
    ['GET', (path) => `/v1/cache/rules?path=${path}`],
    ['POST', () => '/v1/cache/rules', (path) => ({ path, pinned: true })],
    ['POST', () => '/v1/cache/free', (path) => ({ path })],
    ['POST', () => '/v1/jobs', (path) => ({ path })],
    ['POST', () => '/v1/jobs', (path) => ({ paths: [`${OWN}/1`, path] })],
    ['POST', () => '/v1/jobs', (path) => ({ index: path })],
    ['GET', (path) => `/v1/loads/unfinished?path=${path}`],
    ['GET', (path) => `/v1/loads?path=${path}`],
    ['POST', () => '/v1/jobs/lookup', (path) => ({ path })],
    ['POST', (path) => `/v1/load?opType=submit&path=${path}`],
    ['POST', () => '/api/v1/load', (path) => ({ paths: [path] })],
    ['POST', () => '/api/v1/master/submit_job/load', (path) => ({ path })],
    ['POST', () => '/api/v1/master/submit_job/free', (path) => ({ path })],
    ['GET', (path) => `/api/v1/master/progress_job/free?path=${path}`],
    ['POST', (path) => `/api/v1/master/stop_job/free?path=${path}`],
  ];
  for (const [method, target, body] of requests) {
    for (const other of ['s3://b/owner/1', 's3://b', 's3://b/own/../a']) {
      const refused = await owner.call(method, target(encoded(other)), body?.(other));
      const name = `${method} ${target(other)} ${JSON.stringify(body?.(other))}`;
      t.is(refused.status, 403, `${name}: ${refused.text}`);
      t.regex(
        refused.text,
        /owner may not use '.*': its paths are s3:\/\/b\/own, s3:\/\/b\/too\/deep/,
      );
    }
    const own = await owner.call(method, target(encoded(`${OWN}/2`)), body?.(`${OWN}/2`));
    t.not(own.status, 403, own.text);
    t.not(own.status, 401, own.text);
  }
  t.is(requests.length, 19);
});

test('paths: every documented request that names a path refuses one of others', async (t) => {
  await using server = await TestServer.start({ callers }, servicesWithFiles());
  const [owner, keeper] = [new Client(server, 'owner'), new Client(server, 'keeper')];
  const other = { path: 's3://b/a' };
  t.is((await keeper.call('POST', '/v1/jobs', other)).status, 202);
  const { paths, components } = openApiDocument('test') as unknown as ApiDocument;
  const fieldsOf = ({ requestBody }: Operation): object => {
    const schema = requestBody?.content['application/json']?.schema;
    const name = schema?.$ref?.split('/').at(-1) ?? '';
    return (components.schemas[name] ?? schema)?.properties ?? {};
  };
  const responses: string[] = [];
  for (const [route, operations] of Object.entries(paths)) {
    for (const [method, operation] of Object.entries(operations)) {
      const names = operation.parameters?.map(({ name }) => name) ?? [];
      const named = names.find((name) => name === 'path' || name === 'root');
      const fields = fieldsOf(operation);
      if (named === undefined && !('path' in fields)) continue;
      const query = (operation.parameters ?? [])
        .filter(({ name, required }) => name === named || required === true)
        .map(({ name }) => `${name}=${other.path}`);
      const target = named === undefined ? route : `${route}?${query.join('&')}`;
      const body = {
        ...other,
        ...('pinned' in fields && { pinned: true }),
        ...('every' in fields && { every: '1m' }),
        ...('id' in fields && { id: 'current' }),
        ...('recent' in fields && {
          name: 'host:/mnt',
          recent: activityOf([]),
          total: activityOf([]),
        }),
        ...('holder' in fields && { holder: 'host' }),
        ...('choice' in fields && { name: 'train', choice: 'current', start: '1' }),
        ...('outcome' in fields && { outcome: 'failed' }),
        ...('tag' in fields && { tag: 'paper' }),
        ...('stage' in fields && { snapshot: true }),
        ...('to' in fields && { to: 'loader' }),
      };
      const append = { logId: 'id', version: '2', sizeBytes: 2, earlier: [] };
      const beside = 'etags' in fields ? { etags: [] } : 'logId' in fields ? append : undefined;
      const { status, text } = await owner.call(
        method.toUpperCase(),
        target,
        named === undefined ? body : beside,
      );
      responses.push(`${method} ${route} ${status === 403 ? 'refused' : text}`);
    }
  }
  t.true(responses.length > 15, String(responses.length));
  const accepted = responses.filter((response) => !response.endsWith(' refused'));
  t.deepEqual(accepted, ['get /v1/jobs {"jobs":[]}']);
});

test('paths: the role load holds only on the paths that have it', async (t) => {
  await using server = await TestServer.start({ callers }, servicesWithFiles());
  const [student, keeper] = [new Client(server, 'student'), new Client(server, 'keeper')];
  const statusesAt = async (path: string): Promise<Set<string>> => {
    const { text } = await keeper.call('POST', '/v1/jobs', { path });
    const { jobId } = JSON.parse(text) as { jobId: string };
    const statuses = new Set<string>();
    for (const [method, target, body] of [
      ['POST', '/v1/jobs', { path }],
      ['POST', '/v1/jobs', { paths: [`${OWN}/2`, path] }],
      ['POST', '/v1/jobs', { index: path }],
      ['POST', '/v1/plan', { path }],
      ['POST', '/v1/schedules', { path, every: '1h' }],
      ['POST', `/v1/jobs/${jobId}/verify`],
      ['POST', `/v1/jobs/${jobId}/retry`],
      ['POST', `/v1/jobs/${jobId}/stop`],
      ['POST', '/v1/cache/free', { path }],
      ['POST', '/v1/cache/rules', { path, keep: '1h' }],
      ['POST', '/v1/snapshots/tag', { path, tag: 'paper' }],
      ['POST', '/v1/snapshots/rollback', { path }],
      ['POST', '/v1/snapshots/promote', { path, id: 'paper' }],
      ['POST', '/v1/snapshots/remove', { path, all: true }],
      ['POST', `/v1/load?opType=submit&path=${path}`],
      ['POST', `/v1/load?opType=stop&path=${path}`],
      ['POST', '/api/v1/load', { paths: [path] }],
      ['DELETE', `/api/v1/load?id=${jobId}`],
      ['POST', '/api/v1/master/submit_job/free', { path }],
      ['POST', `/api/v1/master/stop_job/free?path=${path}`],
    ] as const) {
      const answer = await student.call(method, target, body);
      const isRefused = answer.status === 403 && /student has the role read on '/.test(answer.text);
      statuses.add(`${isRefused ? 'refused' : 'let in'} ${method} ${target}`);
    }
    t.is((await student.call('GET', `/v1/files/content?path=${path}`)).status, 200);
    t.is((await student.call('GET', `/v1/jobs/${jobId}`)).status, 200);
    return statuses;
  };
  const beginning = async (word: string, path: string): Promise<string[]> =>
    [...(await statusesAt(path))].filter((each) => each.startsWith(word));
  t.deepEqual(await beginning('let in', 's3://b/a'), []);
  t.deepEqual(await beginning('refused', `${OWN}/1`), []);
  t.deepEqual(JSON.parse((await student.call('GET', '/v1/whoami')).text), {
    name: 'student',
    hasToken: true,
    role: 'load',
    loadPaths: [OWN],
  });
});

test('paths: what concerns all paths is refused, also to an admin', async (t) => {
  await using server = await TestServer.start({ callers });
  const [owner, keeper] = [new Client(server, 'owner'), new Client(server, 'keeper')];
  for (const [method, target, body] of [
    ['POST', `/v1/bench?path=${OWN}`],
    ['GET', '/v1/bench/use'],
    ['GET', '/v1/support'],
    ['GET', '/v1/cluster/setup'],
    ['POST', '/v1/cluster/setup', {}],
  ] as const) {
    t.is((await owner.call(method, target, body)).status, 403, target);
    t.is((await keeper.call(method, target, body)).status, 200, target);
  }
});

test('paths: lists show only what lies below the own ones', async (t) => {
  await using server = await TestServer.start({ callers }, servicesWithFiles());
  const [owner, keeper] = [new Client(server, 'owner'), new Client(server, 'keeper')];
  for (const path of [`${OWN}/1`, 's3://b/a', 's3://b']) {
    t.is((await keeper.call('POST', '/v1/jobs', { path })).status, 202);
    t.is((await keeper.call('POST', '/v1/cache/rules', { path, pinned: true })).status, 200);
  }
  t.is((await keeper.call('POST', '/v1/jobs', { paths: [`${OWN}/1`, 's3://b/a'] })).status, 202);
  const pathsIn = ({ text }: Answer): string[] =>
    [...text.matchAll(/"path":"([^"]+)"/g)].map(([, path = '']) => path);
  t.is(pathsIn(await keeper.call('GET', '/v1/jobs')).length, 4);
  t.deepEqual(pathsIn(await owner.call('GET', '/v1/jobs')), [`${OWN}/1`]);
  t.regex((await owner.call('GET', '/api/v1/master/list_job')).text, /^[^]*own\/1[^]*$/);
  t.notRegex((await owner.call('GET', '/api/v1/load')).text, /s3:\/\/b\/a"/);
  t.deepEqual(pathsIn(await owner.call('GET', '/v1/cache/rules')), [`${OWN}/1`]);

  const files: string[] = [];
  let after = '';
  for (let pages = 0; pages < 10; pages++) {
    const page = await owner.call(
      'GET',
      `/v1/files/list?root=s3://b&limit=2&after=${encoded(after)}`,
    );
    files.push(...pathsIn(page));
    const { next } = JSON.parse(page.text) as { next?: string };
    if (next === undefined) break;
    after = next;
  }
  const below = ['own', 'own/1', 'own/2', 'own/3', 'too/deep/1'].map((key) => `s3://b/${key}`);
  t.deepEqual(files, below);
  t.is((await owner.call('GET', '/v1/files/list?root=s3://b/owner')).status, 403);

  const childrenOf = async (path: string): Promise<unknown> =>
    JSON.parse((await owner.call('GET', `/v1/files/children?path=${path}`)).text);
  t.deepEqual(await childrenOf('s3://b'), { directories: [OWN, 's3://b/too'], files: [] });
  t.deepEqual(await childrenOf('s3://b/too'), { directories: ['s3://b/too/deep'], files: [] });
  t.like(await childrenOf(OWN), { directories: [], files: { length: 3 } });
  t.is((await owner.call('GET', '/v1/files/children?path=s3://b/owner')).status, 403);
  t.is((await owner.call('GET', '/v1/files/children?path=s3://b&recursive=true')).status, 403);
});

test('paths: a job of others does not exist, by whatever name', async (t) => {
  await using server = await TestServer.start({ callers }, servicesWithFiles());
  const [owner, keeper] = [new Client(server, 'owner'), new Client(server, 'keeper')];
  const { text } = await keeper.call('POST', '/v1/jobs', { path: 's3://b/a', alias: 'nightly' });
  const { jobId } = JSON.parse(text) as { jobId: string };
  for (const [method, target] of [
    ['GET', `/v1/jobs/${jobId}`],
    ['POST', `/v1/jobs/${jobId}/stop`],
    ['POST', `/v1/jobs/${jobId}/retry`],
    ['POST', `/v1/jobs/${jobId}/verify`],
    ['GET', '/api/v1/load?alias=nightly'],
    ['DELETE', '/api/v1/load?alias=nightly'],
  ] as const) {
    t.is((await owner.call(method, target)).status, 404, `${method} ${target}`);
  }
  t.is(server.services.jobs.jobs[0]?.state, 'RUNNING');
  t.is((await keeper.call('POST', `/v1/jobs/${jobId}/stop`)).text, '{"stopped":true}');
});

test('paths: on the worker port, directories lead to the own paths', async (t) => {
  const services = servicesWithFiles();
  const worker: WorkerServices = {
    mounts: () => ['s3://b', 's3://c'],
    alluxioPathOf: () => undefined,
    pathOf: () => undefined,
    ufsInfo: () =>
      Promise.resolve(
        new Map(
          ['s3://b', 's3://c'].map((path) => [
            path,
            { alluxioPath: path, endpoint: '', accessKey: 'KEY', secretKey: 'hush' },
          ]),
        ),
      ),
    pageSizeBytes: 1024,
    missingStatus: 404,
    port: () => 1,
  };
  await using server = await TestServer.start({ callers, port: 'worker', worker }, services);
  const [owner, keeper] = [new Client(server, 'owner'), new Client(server, 'keeper')];
  const namesIn = ({ text }: Answer): unknown[] =>
    (JSON.parse(text) as { mName: string }[]).map(({ mName }) => mName);
  t.deepEqual(namesIn(await owner.call('GET', '/v1/files?path=s3://b')), ['own', 'too', 'own']);
  t.deepEqual(namesIn(await owner.call('GET', '/v1/files?path=s3://b/too')), ['deep']);
  t.is((await owner.call('GET', '/v1/info?path=s3://b/too')).status, 200);
  for (const path of ['s3://c', 's3://b/owner', 's3://b/a']) {
    t.is((await owner.call('GET', `/v1/files?path=${path}`)).status, 403, path);
    t.is((await owner.call('GET', `/v1/info?path=${path}`)).status, 403, path);
    const byId = await owner.call('GET', `/v1/chunk/${fileIdOf(path)}?ufsFullPath=${path}`);
    t.is(byId.status, 403, path);
    t.regex(byId.text, /"message":/);
  }
  t.true((await keeper.call('GET', '/v1/ufsInfo')).text.includes('hush'));
  const info = await owner.call('GET', '/v1/ufsInfo');
  t.is(info.status, 200);
  t.false(info.text.includes('hush'));
  t.false(info.text.includes('s3://c'));
});

test('pins: the role load frees what a load has pinned, and nothing that an admin has', async (t) => {
  const services = servicesWithFiles();
  services.cache.rules = () => [
    { path: 's3://b/own', pinned: true },
    { path: 's3://b/own/1', pinned: true, keepUntilMs: 1 },
    { path: 's3://b/own/2', pinned: false },
    { path: 's3://b/too', pinned: true, keepUntilMs: 1 },
  ];
  await using server = await TestServer.start({ callers }, services);
  const post = (token: string, target: string, path: string, evenPinned = true) =>
    new Client(server, token).call('POST', target, { path: `s3://b${path}`, evenPinned });
  for (const path of ['', '/own', '/own/1', '/own/3']) {
    const { status, text } = await post('loader', '/v1/cache/free', path);
    t.is(status, 403, path);
    t.regex(text, /needs the role admin/);
    t.is((await post('loader', '/v1/cache/free', path, false)).status, 200);
    t.is((await post('keeper', '/v1/cache/free', path)).status, 200);
  }
  for (const path of ['/too', '/own/2'])
    t.is((await post('loader', '/v1/cache/free', path)).status, 200);
});

test('audit: names who changed what, and only what changed', async (t) => {
  await using server = await TestServer.start({ callers }, servicesWithFiles());
  const owner = new Client(server, 'owner');
  const path = `${OWN}/1`;
  const { text } = await owner.call('POST', '/v1/jobs', { path });
  const { jobId } = JSON.parse(text) as { jobId: string };
  await owner.call('POST', '/v1/jobs', { path });
  await owner.call('POST', '/v1/jobs', { path: 's3://b/a' });
  await owner.call('POST', `/v1/jobs/${jobId}/stop`);
  await owner.call('POST', `/v1/jobs/${jobId}/stop`);
  await owner.call('POST', '/v1/cache/free', { path });
  await owner.call('POST', '/v1/cache/rules', { path, pinned: true });
  await owner.call('DELETE', `/v1/cluster/members/${jobId}?force=true`);
  const response = await owner.call('GET', '/v1/cluster/audit');
  const { entries } = JSON.parse(response.text) as { entries: Record<string, string>[] };
  t.deepEqual(
    entries.map(({ action, subject, details }) => [action, subject, details]),
    [
      ['submit', path, jobId],
      ['stop', `id '${jobId}'`, undefined],
      ['free', path, undefined],
      ['rule', path, '{"pinned":true}'],
      ['remove', jobId, 'force'],
    ],
  );
  t.true(entries.every(({ who, from }) => who === 'owner' && from === '127.0.0.1'));
});

test('paths: the reason why a shared mount fails names no file of others', async (t) => {
  const services = fakeServices();
  const reason = 'cannot read s3://b/other/x: ECONNRESET';
  const peers = [
    {
      id: peerId('aaaaaaaa-0000-4000-8000-000000000000'),
      source: 'cluster',
      reachable: false,
      reason,
    },
  ] as const;
  const mounts = [{ path: 's3://b', source: 'cluster', peers }] as const;
  services.mounts.list = () => Promise.resolve({ mounts, unanswered: [] });
  await using server = await TestServer.start({ callers }, services);
  t.true((await new Client(server, 'keeper').call('GET', '/v1/mounts')).text.includes(reason));
  t.regex((await new Client(server, 'owner').call('GET', '/v1/mounts')).text, /"cannot read … /);
});

test('paths: a fault of the store around them is told without its details', async (t) => {
  const reader = (name: string, path: string) => ({ name, role: 'read', paths: [path] }) as const;
  await using own = await TestServer.start({
    callers: callersWith(reader('inside', 's3://b/team'), reader('outside', 's3://c')),
  });
  const fault = { level: 'wrong', subject: 'store', path: 's3://b', text: 's3://b/secret fails' };
  Object.assign(own.services.doctor, { faults: () => Promise.resolve([fault]) });
  const faultsOf = async (name: string) =>
    (
      await fetch(`${own.url}/v1/doctor/faults`, { headers: { authorization: `Bearer ${name}` } })
    ).json();
  t.like(await faultsOf('inside'), { faults: [{ text: 'the check "store" has found a fault' }] });
  t.deepEqual(await faultsOf('outside'), { faults: [] });
});
