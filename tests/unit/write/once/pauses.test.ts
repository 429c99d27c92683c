import test from 'ava';
import { toRingloadError } from '../../../../src/base/errors.ts';
import { StallWatch } from '../../../../src/base/stall-watch.ts';
import { ANYONE as principal } from '../../../../src/read/rights/principal.ts';
import { MIB } from '../../../../src/base/units.ts';
import { LEASE_MS } from '../../../../src/versions/leases/read-lease.ts';
import { arrivedAt, refusingAbandoned } from '../../../../src/write/objects/arrived-writes.ts';
import { ObjectWrites } from '../../../../src/write/objects/object-writes.ts';
import { isAfterPause } from '../../../../src/write/objects/refusals.ts';
import { Pauses } from '../../../../src/write/once/pauses.ts';
import { PAYLOAD_TOOLS } from '../../http/s3/support.ts';
import { ReadWorld } from '../../read/engine/support.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';

function open() {
  const clock = new ManualClock();
  const stalls = new StallWatch(
    clock,
    () => undefined,
    () => undefined,
  );
  const pauses = new Pauses({ clock, stalls, onRefused: () => undefined });
  const outcomeOf = (arrivedMs = clock.nowMs()): Promise<string> =>
    pauses.requireNoneSince(arrivedMs).then(
      () => 'taken',
      (thrown: unknown) => toRingloadError(thrown).code,
    );
  /** The outcome of a request that has waited through such a stall. */
  const after = (stallMs: number, calmMs = 1000): Promise<string> => {
    clock.stall(stallMs);
    const outcome = outcomeOf();
    clock.advance(0);
    clock.advance(calmMs);
    return outcome;
  };
  return { clock, pauses, outcomeOf, after };
}

test('pauses: what has waited through more than a lease is refused, and its first retry is taken', async (t) => {
  const { clock, outcomeOf, after } = open();
  t.is(await after(LEASE_MS), 'taken');
  const begunMs = clock.nowMs();
  clock.stall(LEASE_MS + 1);
  const retried = outcomeOf().then(async (first) => [first, await outcomeOf()]);
  clock.advance(0);
  await new Promise(setImmediate);
  clock.advance(1000);
  t.deepEqual(await retried, ['peer_paused', 'taken']);
  clock.advance(60_000);
  t.is(await outcomeOf(begunMs), 'peer_paused');
});

test('pauses: a short stall right after a pause hides no request', async (t) => {
  const { after } = open();
  t.deepEqual(await Promise.all([after(9000, 0), after(2000)]), ['peer_paused', 'peer_paused']);
});

test('pauses: a busy host takes changes, but not after a much longer pause or a calm time', async (t) => {
  const { clock, after } = open();
  for (let count = 0; count < 200; count++)
    t.is(await after(4000), count < 3 ? 'peer_paused' : 'taken');
  t.is(await after(20_000), 'peer_paused');
  clock.advance(2000);
  t.is(await after(4000), 'peer_paused');
});

test('pauses: after a shorter stall, a write waits for the news that its client has left', async (t) => {
  const { clock, pauses } = open();
  const notices = refusingAbandoned(pauses, {
    begin: async () => undefined,
    end: async () => undefined,
  });
  const arrival = { atMs: clock.nowMs(), hasLeft: new Uint8Array(1) };
  clock.stall(LEASE_MS);
  const refused = t.throwsAsync(notices.requireWanted(arrival), { message: /has closed/ });
  clock.advance(0);
  await new Promise(setImmediate);
  arrival.hasLeft[0] = 1;
  clock.advance(1000);
  await refused;
});

const CASES = ['arrival', 'gate', 'body', 'deletes'].flatMap((moment) => [
  { moment, cause: 'a pause' },
  { moment, cause: 'its client has left' },
]);

for (const { moment, cause } of CASES) {
  test(`pauses: the store gets no more of a write after ${cause} at its ${moment}`, async (t) => {
    const { clock, pauses, after } = open();
    const client = new AbortController();
    const reach = (name: string): void => {
      if (name !== moment) return;
      if (cause === 'a pause') return void after(9000);
      client.abort();
    };
    const { under } = new ReadWorld();
    under.takeWrites();
    let callCount = 0;
    const notices = refusingAbandoned(pauses, {
      begin: async () => reach('gate'),
      end: async () => undefined,
    });
    const stores = { mounts: ['s3://b'], storeOf: () => under };
    const writes = arrivedAt(
      new ObjectWrites({ stores, notices, clock, ...PAYLOAD_TOOLS }),
      clock.nowMs(),
      client.signal,
    );
    async function* bytes(): AsyncGenerator<Uint8Array> {
      yield new Uint8Array(MIB);
      reach('body');
      yield new Uint8Array(MIB);
    }
    under.onCall = () => {
      if (++callCount === 1) reach('deletes');
    };
    reach('arrival');
    const paths = Array.from({ length: 100 }, (_, at) => `s3://b/${at}`);
    for (const path of paths) under.put(path, new Uint8Array(1));
    const writing =
      moment === 'deletes'
        ? writes.deleteAll(paths, { principal })
        : writes.write('s3://b/late', { bytes: bytes(), sizeBytes: 2 * MIB }, { principal });
    if (cause === 'a pause') t.true(isAfterPause(await t.throwsAsync(writing)));
    else await writing.catch(() => undefined);
    const { objects } = await under.list(
      { root: 's3://b', limit: 200 },
      new AbortController().signal,
    );
    t.deepEqual(
      objects.map(({ path }) => path),
      paths.toSorted(),
    );
  });
}
