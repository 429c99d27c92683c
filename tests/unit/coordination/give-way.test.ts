import test from 'ava';
import { peerId } from '../../../src/base/ids.ts';
import type { MessageHandler, CallTransport } from '../../../src/base/calls/peer-call.ts';
import { DemandCount } from '../../../src/transfer/limits/demand-count.ts';
import { peerCalls } from '../../../src/coordination/peer-calls.ts';
import { shareDemands } from '../../../src/coordination/shared-limits.ts';
import { World } from '../cluster/state/support.ts';
import { ManualClock } from '../../support/memory/manual-clock.ts';

test('demands: peers of the same host give way to a reader for a moment, others do not', (t) => {
  const world = new World().found('a', 'b', 'c');
  world.announce('b', { address: 'a:7', generation: 2 });
  const clock = new ManualClock();
  const handlers = new Map<string, MessageHandler>();
  const demands = ['a', 'b', 'c'].map((name) => {
    const [self, count] = [peerId(name), new DemandCount()];
    const network: Pick<CallTransport, 'send' | 'onMessage'> = {
      onMessage: (_type, handler) => void handlers.set(self, handler),
      send: (to, _type, payload) => {
        handlers.get(to)?.(self, payload);
        return true;
      },
    };
    const calls = peerCalls(self, network as CallTransport);
    shareDemands(count, clock, { self, state: { current: world.state }, calls });
    return count;
  });
  const values = (): number[] => demands.map(({ value }) => value);
  demands[0]?.begin();
  demands[0]?.begin();
  t.deepEqual(values(), [2, 1, 0], 'one message for both, and none comes back');
  clock.advance(100);
  t.deepEqual(values(), [2, 0, 0]);
  demands[0]?.begin();
  t.deepEqual(values(), [3, 1, 0]);
});
