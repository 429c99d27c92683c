/** Which members the leader knows to have left without taking a name along. */
import test from 'ava';
import { RingloadError } from '../../src/base/errors.ts';
import { peerCalls } from '../../src/peers/peer-calls.ts';
import { EndedDrains } from '../../src/retention/kept/ended-drains.ts';
import { FakeNetwork, idOf, memberOf, stateOf } from '../node/support/fakes.ts';

const LEAVER = idOf('b');

function drainsWith(lostUpTo: () => number): EndedDrains {
  const network = new FakeNetwork();
  network.answer = lostUpTo;
  const state = { current: stateOf([memberOf('a'), memberOf('b', { state: 'draining' })]) };
  return new EndedDrains({ calls: peerCalls(idOf('a'), network), state });
}

function fail(): never {
  throw new RingloadError('peer_unreachable', 'no response');
}

test('ended drains: a member has left all names as soon as its removal begins', async (t) => {
  const drains = drainsWith(() => 0);
  t.false(drains.hasLeftAll(LEAVER, 1));
  await drains.end(LEAVER, async () => void t.true(drains.hasLeftAll(LEAVER, 1)));
  t.true(drains.hasLeftAll(LEAVER, 1));
});

test('ended drains: a damaged catalogue has left only the names of later loads', async (t) => {
  const drains = drainsWith(() => 7);
  await drains.end(LEAVER, () => Promise.resolve());
  t.deepEqual([drains.hasLeftAll(LEAVER, 7), drains.hasLeftAll(LEAVER, 8)], [false, true]);
});

test('ended drains: a member that does not respond is removed, and proves nothing', async (t) => {
  t.plan(2);
  const drains = drainsWith(fail);
  await drains.end(LEAVER, async () => void t.pass());
  t.false(drains.hasLeftAll(LEAVER, 1000));
});

test('ended drains: a removal that fails proves nothing', async (t) => {
  const drains = drainsWith(() => 0);
  await t.throwsAsync(
    drains.end(LEAVER, async () => fail()),
    { code: 'peer_unreachable' },
  );
  t.false(drains.hasLeftAll(LEAVER, 1));
});
