/** Lookups and reads of a mount at a peer that does not respond. */
import { once } from 'node:events';
import { setImmediate as soon } from 'node:timers/promises';
import test from 'ava';
import { SourceChoice } from '../../../src/base/calls/source-choice.ts';
import { discard } from '../../../src/client/exchange.ts';
import { PeerCaller } from '../../../src/client/peer-caller.ts';
import { ManualClock } from '../../support/memory/manual-clock.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { Peers } from '../../../src/client/peers.ts';
import { serve } from './serve.ts';

test('hung peer: a lookup stays while probes are answered, and leaves when they are not', async (t) => {
  const [mute, other] = [await serve(t), await serve(t, (_request, response) => response.end())];
  const clock = new ManualClock();
  let otherCount = 0;
  other.server.on('request', () => otherCount++);
  let answers = true;
  const probe = (at: string) =>
    answers || at === other.origin ? Promise.resolve() : new Promise(() => undefined);
  const pass = async (ms: number): Promise<void> => {
    for (let leftMs = ms; leftMs > 0; leftMs -= 100) {
      clock.advance(100);
      await soon();
    }
  };
  const caller = new PeerCaller({
    peers: [mute.origin, other.origin],
    timeoutMs: 60_000,
  });
  t.teardown(() => caller.close());
  caller.hung = new SourceChoice<string>({ clock, probe });
  const opened = caller.openBody({ method: 'GET', target: '/' });
  await once(mute.server, 'request');
  await pass(10_000);
  t.is(otherCount, 0);
  answers = false;
  await pass(800);
  const { origin, body } = await opened;
  discard(body);
  t.is(origin, other.origin);
  answers = true;
  await pass(2000);
  t.false(caller.hung.isLate(mute.origin));
});

test('hung peer: a read leaves it as a late one, and not by a timeout', async (t) => {
  const mute = await serve(t);
  const other = await serve(t, (_request, response) =>
    response.writeHead(206, { 'content-length': 1 }).end('7'),
  );
  const [end, warnings] = [new AbortController(), [] as string[]];
  t.teardown(() => end.abort());
  const peers = new Peers({
    settings: { peers: [mute.origin, other.origin], caFile: undefined },
    counters: { rangeRequests: 0, batchRequests: 0, fetchedBytes: 0 },
    logger: { ...silentLogger, warn: (text) => warnings.push(text) },
    token: () => undefined,
    ca: undefined,
    signal: end.signal,
  });
  peers.choice.setPatience(8000);
  const file = {
    path: 's3://b/f',
    version: 'v',
    sizeBytes: 1,
    mtimeMs: 0,
    segmentSizeBytes: 0,
    replicaCount: 0,
  };
  const byte = Buffer.alloc(1);
  for (let count = 0; count < 2; count++) await peers.read(file, 0, byte, Infinity);
  t.deepEqual([String(byte), warnings], ['7', ['a peer is late: others are asked']]);
});

test('hung peer: a call ends with its client, and goes to no other peer', async (t) => {
  const [mute, other] = [await serve(t), await serve(t, (_request, response) => response.end())];
  const caller = new PeerCaller({
    peers: [mute.origin, other.origin],
    timeoutMs: 60_000,
    onNotice: (text) => t.fail(text),
  });
  const sent = caller.openBody({ method: 'POST', target: '/' });
  await once(mute.server, 'request');
  caller.close();
  await t.throwsAsync(sent, { code: 'cancelled', message: 'the client was closed' });
});
