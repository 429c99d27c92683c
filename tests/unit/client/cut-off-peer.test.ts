/** Reads at a peer that says that it is cut off. */
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { CUT_OFF_FIELD } from '../../../src/base/http/cut-off.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { PeerCaller } from '../../../src/client/peer-caller.ts';
import { Peers } from '../../../src/client/peers.ts';
import { serve } from './serve.ts';

const PROBLEM = JSON.stringify({ code: 'ufs_changed', detail: 'another version' });

/** Its responses have its name, unless they are refusals. It answers each probe. */
async function peer(t: ExecutionContext, name: string, isCutOff: boolean, status = 200) {
  const asked: string[] = [];
  const { origin } = await serve(t, ({ url = '' }, response) => {
    asked.push(url);
    const isRefused = status >= 400 && url !== '/livez';
    if (isCutOff) response.setHeader(...CUT_OFF_FIELD);
    response.statusCode = isRefused ? status : 200;
    response.end(isRefused && status < 500 ? PROBLEM : JSON.stringify(name));
  });
  return { origin, asked };
}

function callerOf(t: ExecutionContext, ...peers: { origin: string }[]): PeerCaller {
  const caller = new PeerCaller({ peers: peers.map(({ origin }) => origin), timeoutMs: 60_000 });
  t.teardown(() => caller.close());
  return caller;
}

const READ = { method: 'GET', target: '/file' } as const;

test('cut-off peer: a read takes neither its bytes nor its refusal, and stays with the other peer', async (t) => {
  for (const status of [200, 409]) {
    const peers = [
      await peer(t, 'old', true, status),
      await peer(t, 'old', true),
      await peer(t, 'new', false),
    ];
    const caller = callerOf(t, ...peers);
    t.is(await text((await caller.openBody(READ)).body), '"new"');
    t.is(await caller.call(READ, {}), 'new');
    t.deepEqual(peers[0]!.asked, ['/file']);
    t.false(peers[1]!.asked.includes('/file'));
    t.is(await callerOf(t, ...peers).call(READ, {}), 'new');
  }
});

test('cut-off peer: it serves if the others hang, are cut off too, or have no leader', async (t) => {
  const others = [
    await serve(t),
    await peer(t, 'other', true),
    await peer(t, 'starting', false, 503),
  ];
  const [old, lone] = [await peer(t, 'old', true), await peer(t, 'lone', true)];
  const caller = callerOf(t, old, ...others.slice(1));
  t.regex(String(await caller.call(READ, {})), /old|other/);
  t.is(await text((await callerOf(t, lone, others[0]!).openBody(READ)).body), '"lone"');
});

test('cut-off peer: a change that it has carried out is not sent again', async (t) => {
  const peers = [await peer(t, 'old', true), await peer(t, 'new', false)];
  t.is(await callerOf(t, ...peers).call({ method: 'PUT', target: '/file' }, {}), 'old');
});

test('cut-off peer: a version that it does not know is read from another peer', async (t) => {
  const old = await peer(t, 'old', true, 409);
  const current = await serve(t, (_request, response) => {
    response
      .writeHead(206, { etag: '"v2"', 'content-range': 'bytes 0-2/3', 'content-length': 3 })
      .end('new');
  });
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  const peers = new Peers({
    settings: { peers: [old.origin, current.origin], caFile: undefined },
    token: () => undefined,
    ca: undefined,
    counters: { rangeRequests: 0, batchRequests: 0, fetchedBytes: 0 },
    logger: silentLogger,
    signal: stop.signal,
  });
  const file = {
    path: 's3://b/a',
    version: 'v2',
    sizeBytes: 3,
    mtimeMs: 0,
    segmentSizeBytes: 0,
    replicaCount: 0,
  };
  const target = Buffer.alloc(3);
  await peers.read(file, 0, target, performance.now() + 60_000);
  t.is(String(target), 'new');
  t.true(old.asked.some((url) => url.startsWith('/v1/files/content')));
});
