/** A request that falls behind goes on from its byte on another connection: real lanes, a real store. */
import test, { type ExecutionContext } from 'ava';
import { KIB, MIB } from '../../../../../src/base/units.ts';
import type { FaultAction, FaultRule } from '../../../../support/faulty-origin.ts';
import { failureOf, S3Fixture } from '../../../../support/s3-fixture.ts';

/** At the rate of `drip` it takes minutes. */
const SLOW_BYTES = 24 * MIB + 12_345;
const NEVER = new Promise<void>(() => undefined);
const DRIP: FaultAction = { kind: 'drip', until: NEVER, set: {} };

/** The store has sent some objects quickly, and then follows the rules. */
async function fixtureOf(t: ExecutionContext, ...rules: FaultRule[]): Promise<S3Fixture> {
  // No retry is allowed, since a replacement is none.
  const limits = { retryMaxCount: 0, requestTimeoutMs: 600_000, throughputWindowMs: 600_000 };
  const sizes = { quick: 2 * MIB, slow: SLOW_BYTES };
  const fixture = await S3Fixture.open(sizes, { limits }, { way: 'lanes' });
  t.teardown(() => fixture[Symbol.asyncDispose]());
  const quick = await fixture.stat('quick');
  for (let count = 0; count < 8; count++) await fixture.read(quick);
  fixture.lanes!.receivedBytes = 0;
  fixture.origin.script(...rules);
  return fixture;
}

const once = (action: FaultAction): FaultRule => ({ operation: 'get', times: 1, action });

for (const [what, action] of [
  ['a body that trickles', DRIP],
  ['a body that stands still', { kind: 'stall', at: 100 * KIB + 7 }],
  ['a response that does not begin', { kind: 'hold', until: NEVER }],
] as const) {
  test(`slow connections: ${what} is replaced, and no byte is received twice`, async (t) => {
    const fixture = await fixtureOf(t, once(action));
    const bytes = await fixture.read(await fixture.stat('slow'));
    t.true(bytes.equals(fixture.origin.expectedBytes('slow')));
    t.is(fixture.origin.countOf('get', 'slow'), 2);
    t.is(fixture.lanes!.receivedBytes, SLOW_BYTES);
    t.is(fixture.lanes!.fallbackCount, 0);
  });
}

for (const algorithm of ['crc32c', 'crc32'] as const) {
  test(`slow connections: the ${algorithm} of the first response is compared with all bytes`, async (t) => {
    const fixture = await fixtureOf(t, once({ kind: 'stall', at: 100 * KIB + 7 }));
    fixture.origin.checksums = { algorithm, spoilt: 'slow' };
    const object = await fixture.stat('slow');
    t.is((await failureOf(fixture.read(object))).code, 'ufs_corrupt');

    fixture.origin.checksums = { algorithm };
    fixture.origin.script(once({ kind: 'stall', at: 100 * KIB + 7 }));
    t.true((await fixture.read(object)).equals(fixture.origin.expectedBytes('slow')));
  });
}

test('slow connections: the rest of an object that has changed meanwhile is refused', async (t) => {
  const change = { kind: 'change', ignoreConditions: true } as const;
  const fixture = await fixtureOf(t, once(DRIP), once(change));
  t.is((await failureOf(fixture.read(await fixture.stat('slow')))).code, 'ufs_changed');
});

test('slow connections: a server that shows no ranges keeps its connection', async (t) => {
  const { promise: until, resolve: end } = Promise.withResolvers<void>();
  const fixture = await fixtureOf(
    t,
    once({ kind: 'drip', until, set: { 'accept-ranges': 'none' } }),
    once(DRIP),
  );
  const object = await fixture.stat('slow');
  const kept = fixture.read(object);
  // A later request, which is as slow, shows that the time for a replacement has come.
  while (fixture.origin.countOf('get', 'slow') === 0) await fixture.stat('quick');
  await fixture.read(object);
  end();
  t.true((await kept).equals(fixture.origin.expectedBytes('slow')));
  t.is(fixture.origin.countOf('get', 'slow'), 3);
});
