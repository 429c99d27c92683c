import test from 'ava';
import { AddressBook } from '../../../src/stores/kit/sockets.ts';
import { ManualClock } from '../../support/memory/manual-clock.ts';

test('store addresses: requests that begin together share one look-up, also when it is renewed', async (t) => {
  const clock = new ManualClock();
  const found = ['127.0.0.1', '127.0.0.2'];
  let lookupCount = 0;
  const book = new AddressBook(clock, (_name, _options, callback) => {
    lookupCount++;
    setImmediate(
      callback,
      null,
      found.map((address) => ({ address, family: 4 })),
    );
  });
  for (const expectedCount of [1, 2]) {
    const addresses = await Promise.all([1, 2, 3, 4].map(() => book.lookup('store.test')));
    t.is(lookupCount, expectedCount);
    t.deepEqual(addresses, [...found, ...found]);
    clock.advance(20_000);
  }
});
