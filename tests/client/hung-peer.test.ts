/** Lookups of a mount at a peer that does not respond. */
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setImmediate as soon } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { HungPeers } from '../../src/base/calls/hung-peers.ts';
import { discard } from '../../src/client/exchange.ts';
import { PeerCaller } from '../../src/client/peer-caller.ts';
import { ManualClock } from '../support/memory/manual-clock.ts';

async function serve(t: ExecutionContext, listener?: RequestListener) {
  const server = createServer(listener).listen(0, '127.0.0.1');
  t.teardown(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return { server, origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

test('hung peer: a lookup stays while probes are answered, and leaves when they are not', async (t) => {
  const [mute, other] = [await serve(t), await serve(t, (_request, response) => response.end())];
  const [clock, notices] = [new ManualClock(), [] as string[]];
  let answers = true;
  const probe = () => (answers ? Promise.resolve() : new Promise(() => undefined));
  const pass = async (ms: number): Promise<void> => {
    for (let leftMs = ms; leftMs > 0; leftMs -= 500) {
      clock.advance(500);
      await soon();
    }
  };
  const caller = new PeerCaller({
    peers: [mute.origin, other.origin],
    timeoutMs: 60_000,
    onNotice: (text) => notices.push(text),
  });
  t.teardown(() => caller.close());
  caller.hung = new HungPeers({ clock, probe });
  const opened = caller.openBody({ method: 'GET', target: '/' });
  await once(mute.server, 'request');
  await pass(10_000);
  t.is(notices.length, 0);
  answers = false;
  await pass(3000);
  const { origin, body } = await opened;
  discard(body);
  t.is(origin, other.origin);
  t.regex(notices.join(), /\d does not respond; asking another peer$/);
  answers = true;
  await pass(2000);
  t.false(caller.hung.isHung(mute.origin));
});
