/** Serving threads give listings and the metadata of files as the routes do, and without them. */
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import test from 'ava';
import type { Peer } from '../../../support/peer-process.ts';
import { SUITE_HEADERS } from '../../../support/suite-token.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { stage } from './cluster.ts';

let lastId = 0;

/** The tests only read these files, so the first one on a cluster loads them for all. */
async function loadOnce(): Promise<void> {
  if (stage.origin.objects.find('threads/a')) return;
  for (const name of ['a', 'b c', 'sub/d']) stage.origin.objects.put(`threads/${name}`, 100);
  const id = await stage.cluster.submit({ path: 's3://origin/threads', replicas: 1 });
  await stage.cluster.waitForState(id, 'SUCCEEDED');
}

/** @param hasBody no serving thread responds to a request with a body by itself */
function get({ restUrl }: Peer, target: string, hasBody = false) {
  const id = `request-${++lastId}-`;
  const headers = { ...SUITE_HEADERS, 'X-Request-Id': id, ...(hasBody && { 'Content-Length': 1 }) };
  return new Promise<{ id: string; response: object }>((resolve, reject) => {
    request(restUrl + target, { headers, agent: false }, (incoming) => {
      const { statusCode: status, headers: all } = incoming;
      text(incoming).then((body) => {
        const fields = ['content-type', 'x-content-type-options', 'retry-after'].map(
          (name) => all[name],
        );
        const timeless = body
          .replace(id, '')
          .replaceAll(/("(?:age|left)Ms":)\d+/g, (_, key: string) => `${key}0`);
        resolve({ id, response: { status, fields, body: JSON.parse(timeless) as unknown } });
      }, reject);
    })
      .on('error', reject)
      .end(hasBody ? ' ' : undefined);
  });
}

/** Only the routes of the main thread log a line for each response. */
async function compare(peer: Peer, target: string) {
  const inThread = await get(peer, target);
  const routed = await get(peer, target, true);
  await peer.waitForLog(new RegExp(routed.id));
  return {
    own: inThread.response,
    routed: routed.response,
    wasRouted: peer.logs().includes(inThread.id),
  };
}

for (const [target, status] of [
  ['/v1/files/list?root=s3://origin/threads', 200],
  ['/v1/files/list?root=s3://origin/threads/&limit=1&after=s3://origin/threads/a', 200],
  ['/v1/files/children?path=s3://origin/threads', 200],
  [
    '/v1/files/children?path=s3://origin/threads&recursive=true&limit=1&after=s3://origin/threads/a',
    200,
  ],
  ['/v1/files/children?path=s3://elsewhere', 400],
] as const) {
  test.serial(`thread listings: ${target} needs no route`, async (t) => {
    await loadOnce();
    const { own, routed, wasRouted } = await compare(stage.cluster.peers[0] as Peer, target);
    t.like(own, { status });
    t.deepEqual(own, routed);
    t.false(wasRouted);
  });
}

test.serial(
  'thread listings: a request that is not valid gets the error of its route',
  async (t) => {
    await loadOnce();
    for (const rest of [
      'limit=0',
      'limit=1001',
      'limit=x',
      'recursive=1',
      'other=1',
      'path=twice',
    ]) {
      const target = `/v1/files/children?path=s3://origin/threads&${rest}`;
      const { own, routed } = await compare(stage.cluster.peers[0] as Peer, target);
      t.like(own, { status: 400 }, rest);
      t.deepEqual(own, routed);
    }
  },
);

test.serial(
  'thread listings: a stat has the whole record, at its home and at other peers',
  async (t) => {
    await loadOnce();
    for (const peer of stage.cluster.peers) {
      await waitFor(
        async () => {
          // The threads of a home accept another peer once its main thread has served that peer bytes.
          await (
            await fetch(`${peer.restUrl}/v1/files/content?path=s3://origin/threads/a`)
          ).arrayBuffer();
          const { own, routed, wasRouted } = await compare(
            peer,
            '/v1/files?path=s3://origin/threads/a',
          );
          t.deepEqual(own, routed);
          t.regex(JSON.stringify(own), /"loadedBy"/);
          return !wasRouted;
        },
        { what: 'a stat without the main thread' },
      );
    }
  },
);

test.serial(
  'thread listings: a file that its route names is sent and counted by the thread, once',
  async (t) => {
    await loadOnce();
    const peer = stage.cluster.peers[0] as Peer;
    const counted = async (): Promise<number[]> => {
      const metrics = await peer.api.metrics();
      return [206, 416].map((status) => {
        const lines = metrics.matchAll(
          new RegExp(`requests_total.*/content.*status="${status}"} (\\d+)`, 'g'),
        );
        return [...lines].reduce((sum, [, count]) => sum + Number(count), 0);
      });
    };
    const before = await counted();
    const url = `${peer.restUrl}/v1/files/content/?path=s3://origin/threads/b%20c`;
    for (const [range, status, sent] of [
      ['bytes=1-9', 206, 'bytes 1-9/100'],
      ['bytes=100-', 416, 'bytes */100'],
    ] as const) {
      const response = await fetch(url, { headers: { range } });
      await response.arrayBuffer();
      t.deepEqual([response.status, response.headers.get('content-range')], [status, sent]);
    }
    const added = async (): Promise<number[]> =>
      (await counted()).map((count, at) => count - before[at]!);
    await waitFor(async () => !(await added()).includes(0), { what: 'both to be counted' });
    t.deepEqual(await added(), [1, 1]);
  },
);
