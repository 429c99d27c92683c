/** Every port and every route of real peers, asked by each kind of caller, against `callers/table.ts`. */
import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { peerId } from '../../../src/base/ids.ts';
import { type PlaceOffer, socketPathOf } from '../../../src/base/net/places.ts';
import {
  PEER_PATH,
  SUBPROTOCOL,
  upgradeRequestHeaders,
} from '../../../src/cluster/links/handshake/headers.ts';
import type { WorkerServices } from '../../../src/http/alluxio/worker/directory.ts';
import { formatSegmentRequest } from '../../../src/transfer/peers/segment-request.ts';
import { routesOf } from '../../unit/http/rest/route-table.ts';
import { inCampaignWith } from '../../support/campaign.ts';
import { CertificateFiles, LOOPBACK_NAMES } from '../../support/certificate-files.ts';
import { Cluster } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { asUser, NO_OTHER_USER, relayAs } from '../../support/other-user.ts';
import { requires } from '../../support/requires.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { TestHub } from '../../support/test-hub.ts';
import { type Asked, Caller } from './callers/requests.ts';
import { type Need, PEERS, type Rights, ROUTES, type Setup, USERS } from './callers/table.ts';
import { principalOf, SEGMENT_BYTES } from './doors.ts';

const test = requires(NO_OTHER_USER);
const ORDER: readonly Need[] = ['nothing', 'read', 'load', 'admin', 'never'];
const CONTENT = 'the salaries';
const NAME = 'private-name';

/** The routes of each port. The hub has each of its own with and without an organization. */
const SERVED = {
  rest: routesOf(),
  worker: routesOf({ port: 'worker', worker: { port: () => 1 } as WorkerServices }),
};
const rowOf = (route: string): string =>
  route.replace(/^HEAD/, 'GET').replace('/:org/:name', '/:name');
const needOf = (route: string): Need | undefined =>
  ORDER.find((need) => ROUTES[need].includes(rowOf(route)));

requires(undefined)('callers: the table has a row for each route, and no other', (t) => {
  const rows = new Set(Object.values(SERVED).flat().map(rowOf));
  t.deepEqual(Object.values(ROUTES).flat().sort(), [...rows].sort());
});

/** Requests that succeed with the role, and the text that their response has. Serving threads take most of them. */
function usesOf(root: string): (Asked & { need: Need; shows: string })[] {
  const file = `${root}/${NAME}`;
  const id = createHash('sha256').update(file).digest('hex');
  const json = { 'content-type': 'application/json' };
  const batch = JSON.stringify({ format: 'frames', files: [{ path: file }] });
  const read = (port: Asked['port'], line: string, shows: string, more = {}) =>
    ({ port, line, need: 'read', shows, ...more }) as const;
  const write = (port: Asked['port'], line: string, body = '') =>
    ({ port, line, need: 'load', shows: '', body }) as const;
  return [
    read('rest', `GET /v1/files/content?path=${file}`, CONTENT),
    read('rest', `GET /v1/files?path=${file}`, 'sizeBytes'),
    read('rest', `GET /v1/files/list?root=${root}`, 'liveStores'),
    read('rest', `GET /v1/files/children?path=${root}`, NAME),
    read('rest', 'POST /v1/files/batch', CONTENT, { headers: json, body: batch }),
    read('rest', 'GET /hf/org/model/resolve/main/config.json', CONTENT),
    read('rest', 'GET /hf/api/models/org/model/tree/main', 'config.json'),
    read('worker', `GET /v1/file/${id}/page/0?ufsFullPath=${file}`, CONTENT),
    read('worker', `GET /v1/files?path=${root}`, NAME),
    read('s3', `GET /data/${NAME}`, CONTENT),
    read('s3', 'GET /data?list-type=2', NAME),
    read('s3', 'GET /data?location=', 'LocationConstraint'),
    read('s3', `GET /data/${NAME}?tagging=`, 'TagSet'),
    read('s3', 'GET /', '<Name>data</Name>'),
    write('s3', 'PUT /data/written', 'bytes'),
    write('s3', 'DELETE /data/written'),
    write('s3', 'POST /data/written?uploads='),
    write('rest', `PUT /v1/writes?path=${root}/written`, 'bytes'),
    write('rest', `DELETE /v1/writes?path=${root}/written`),
  ];
}

const isRefusal = (status = 0): boolean => status === 401 || status === 403;
const has = (role: Need, need: Need): boolean => ORDER.indexOf(role) >= ORDER.indexOf(need);

/** No route takes this parameter, so an admitted request changes nothing. @returns what differs from the table */
async function wrongRoutes(caller: Caller, { role }: Rights): Promise<string[]> {
  const wrong = [];
  for (const port of ['rest', 'worker'] as const) {
    for (const route of SERVED[port]) {
      const line = `${route.replace(/:kind/, 'models').replace(/[:*]\w+/g, '1')}?unknown=1`;
      const response = await caller.ask({ port, line }, 'new');
      response.destroy();
      if (isRefusal(response.statusCode) === has(role, needOf(route) ?? 'nothing'))
        wrong.push(`${port}: ${route} gets ${response.statusCode}`);
    }
  }
  return wrong;
}

async function wrongUses(caller: Caller, rights: Rights, root: string): Promise<string[]> {
  const wrong = [];
  for (const way of ['kept', 'new', 'tls'] as const) {
    for (const use of usesOf(root)) {
      const role = (use.port === 's3' ? rights.s3 : undefined) ?? rights.onFiles ?? rights.role;
      const { status, body } = await caller.read(use, way);
      const isServed = status < 300 && body.includes(use.shows);
      // A list leaves out what a principal with paths may not see.
      const isRight = rights.hasOtherPaths
        ? !isServed && status < 500
        : has(role, use.need)
          ? isServed
          : isRefusal(status);
      if (!isRight) wrong.push(`${use.port}, ${way}: ${use.line} gets ${status} ${body}`);
    }
  }
  return wrong;
}

/** What other peers and mounts use. The caller knows no secret. */
async function wrongSockets(caller: Caller, rights: Rights, segment: string): Promise<string[]> {
  const hello = {
    ...{
      id: peerId('a-caller'),
      generation: 1,
      instance: 'i'.repeat(22),
      purpose: 'call' as const,
    },
    ...{ dialNumber: 1, clusterId: undefined, targetId: undefined },
  } as const;
  const headers = {
    ...upgradeRequestHeaders({ hello, nonce: 'n'.repeat(32), challengeResponse: undefined }),
    ...{ connection: 'upgrade', upgrade: 'websocket', 'sec-websocket-protocol': SUBPROTOCOL },
    ...{ 'sec-websocket-version': '13', 'sec-websocket-key': `${'A'.repeat(22)}==` },
  };
  const link = await caller.ask({ port: 'rest', line: `GET ${PEER_PATH}`, headers }, 'new');
  const { body } = await caller.read({ port: 'data', line: `GET ${segment}` }, 'new');
  const { isPeer = false, user } = rights;
  return [
    (link.resume().statusCode === 101) !== isPeer && `a link gets ${link.statusCode}`,
    (body === CONTENT) !== isPeer && `the data port says ${body}`,
    (await caller.isGreeted()) === (user === 'second') && 'the local socket',
  ].filter((text) => text !== false);
}

async function compare(t: ExecutionContext, setup: Setup): Promise<void> {
  await using folder = await tempFolder('callers');
  await using store = await tempFolder('callers-store');
  await using hub = await TestHub.start();
  hub.commit('org/model', { 'config.json': Buffer.from(CONTENT) });
  await writeFile(join(store.path, NAME), CONTENT);
  const root = `file://${store.path}`;
  const accessFile = join(folder.path, 'access.yaml');
  const principals = [
    ...['read', 'load', 'admin'].map((role) => principalOf(role, role)),
    principalOf('limited', 'load', ['hf://org/elsewhere']),
    { ...principalOf('mixed', 'read'), load: ['hf://org/elsewhere'] },
  ];
  await writeFile(accessFile, JSON.stringify(principals), { mode: 0o600 });
  const certificate = await CertificateFiles.write(folder.path, { names: LOOPBACK_NAMES });
  const workerPort = await freePort();
  await using cluster = await Cluster.start({
    ...{ peers: 1, token: 'admin', cacheCapacity: '64MiB' },
    places: [{ host: '127.0.0.1', prefix: asUser(USERS.own) }],
    mounts: [
      `${root},writes=live,bucket=data`,
      `hf://org,endpoint=${hub.url},credentials=anonymous`,
    ],
    env: {
      ...certificate.env,
      RINGLOAD_TLS_REQUIRED: false,
      RINGLOAD_ACCESS_FILE: setup.hasAccessFile ? accessFile : '',
      RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: SEGMENT_BYTES,
      RINGLOAD_WORKER_ENABLED: true,
      RINGLOAD_WORKER_PORT: workerPort,
      ...setup.env,
    },
  });
  const { api, restPort, dataPort, s3Url } = cluster.peers[0]!;
  const path = `${root}/${NAME}`;
  const { version } = await api.json<{ version: string }>('GET', `/v1/files?path=${path}`);
  const segment = formatSegmentRequest({
    key: { path, version, segmentSizeBytes: SEGMENT_BYTES, index: 0 },
    offset: 0,
    fill: { lengthBytes: CONTENT.length, fileSizeBytes: CONTENT.length },
  });
  const offer = await api.json<PlaceOffer>('GET', '/v1/files/places');
  const at = (port: number) => ({ host: '127.0.0.1', port });
  const targets = {
    ...{ rest: at(restPort), worker: at(workerPort), data: at(dataPort) },
    ...{ s3: at(Number(new URL(s3Url).port)), socket: { path: socketPathOf(offer.socket) } },
  };
  const wrong: string[] = [];
  for (const [user, rows] of Map.groupBy(setup.callers, (row) => row.user)) {
    await using relay = await relayAs(USERS[user], targets);
    for (const rights of rows) {
      using caller = new Caller(relay.ports, rights.token);
      const found = [
        ...(await wrongUses(caller, rights, root)),
        ...(rights.hasOtherPaths ? [] : await wrongRoutes(caller, rights)),
        ...(await wrongSockets(caller, rights, segment)),
      ];
      wrong.push(...found.map((text) => `${user}, token ${rights.token ?? 'none'}: ${text}`));
    }
  }
  t.deepEqual(wrong, []);
}

for (const [title, setup] of Object.entries(PEERS)) {
  (setup.isInCampaign ? inCampaignWith(NO_OTHER_USER) : test)(`callers: a peer ${title}`, (t) =>
    compare(t, setup),
  );
}

test('callers: without a secret, peers of different users form no cluster', async (t) => {
  const places = [USERS.own, USERS.own, USERS.second, USERS.root].map((user) => ({
    host: '127.0.0.1',
    prefix: asUser(user),
  }));
  await using cluster = await Cluster.start({
    peers: 2,
    mounts: [],
    places,
    cacheCapacity: '64MiB',
  });
  // The members refuse the second user's peer. Root's peer refuses them.
  for (const index of [2, 3]) {
    const adding = t.throwsAsync(cluster.addPeer());
    const isRefused = () => cluster.peers[index]?.logs().includes('run as different users');
    await cluster.waitFor(isRefused, `the refusal at peer ${index}`);
    await cluster.peers[index]!.stop();
    await adding;
  }
  t.is((await cluster.peers[0]!.api.cluster()).members.length, 2);
});
