/**
 * The checker of histories has to find each of these defects, in a round that is directed at it and with
 * every seed: no change of timing makes it miss one.
 */
import test from 'ava';
import { GuestHost } from '../../../src/cluster/membership/guests/guest-host.ts';
import { ChangeQueue } from '../../../src/versions/change-queue.ts';
import { RulesInForce } from '../../../src/cluster/state/rule-book.ts';
import { Currency } from '../../../src/versions/leases/currency.ts';
import { sampled, sampleOf } from '../../support/depth.ts';
import { seeds } from '../../support/seed.ts';
import { replaced } from '../cluster/planted-bugs.ts';
import { DIRECTED_ROUNDS, runHistory, type Directed, runRename, runStory } from './run-history.ts';
import { ServedCurrency } from '../../../src/read/engine/records/served-currency.ts';
import { RenameGate } from '../../../src/write/renames/rename-gate.ts';

const SEEDS = seeds(sampleOf(4));

interface Defect {
  readonly name: string;
  readonly directed: Directed;
  readonly plant: () => () => void;
}

/** The steps with which the main thread keeps the serving threads current. */
const SERVED = ServedCurrency.prototype as unknown as Record<
  'followChanges' | 'shareCurrency',
  () => void
>;

const DEFECTS: readonly Defect[] = [
  {
    name: 'the serving threads serve without a lease',
    directed: 'a follower is cut off, and the leader writes',
    plant: replaced(SERVED, 'shareCurrency', () => () => undefined),
  },
  {
    name: 'a peer without a lease takes itself for current',
    directed: 'a follower is cut off, and the leader writes',
    plant: replaced(Currency.prototype, 'catchUp', () => () => undefined),
  },
  {
    name: 'a live store is not asked',
    directed: 'a follower is cut off, and writes',
    plant: replaced(RulesInForce.prototype, 'explicitFreshnessOf', () => () => 'immutable'),
  },
  {
    name: 'a step does not wait for the holders of leases',
    directed: 'a follower is cut off, and writes',
    plant: replaced(ChangeQueue.prototype, 'barrier', () => () => Promise.resolve(true)),
  },
  {
    name: 'a peer serves a root without catching up',
    directed: 'a follower is cut off, and the leader writes',
    plant: replaced(Currency.prototype, 'catchUp', (original) => {
      return function (this: Currency, isCovered) {
        return isCovered ? undefined : original.call(this);
      };
    }),
  },
  {
    name: 'a free does not wait for guests',
    directed: 'a guest is cut off, and files are freed',
    plant: replaced(GuestHost.prototype, 'untilHoldersKnow', () => () => Promise.resolve()),
  },
];

for (const directed of Object.keys(DIRECTED_ROUNDS) as Directed[]) {
  test.serial(`histories: all promises hold when ${directed}`, async (t) => {
    t.timeout(600_000);
    for (const seed of SEEDS)
      t.deepEqual((await runHistory(seed, { directed })).failures, [], `seed ${seed}`);
  });
}

for (const { name, directed, plant } of sampled(DEFECTS.slice(0, 1), DEFECTS.slice(1))) {
  test.serial(`histories: the checker finds that ${name}`, async (t) => {
    t.timeout(600_000);
    t.teardown(plant());
    for (const seed of SEEDS) {
      const [failure = 'nothing'] = (await runHistory(seed, { directed })).failures;
      t.regex(failure, /^(?:no older state|all agree|one step)/, `seed ${seed}`);
    }
  });
}

test.serial(
  'histories: the checker finds that the serving threads hear of no change',
  async (t) => {
    t.timeout(600_000);
    t.teardown(replaced(SERVED, 'followChanges', () => () => undefined)());
    for (const seed of SEEDS) {
      const { failures } = await runStory(
        seed,
        'a load and a rollback are repeated at another peer',
      );
      t.regex(failures[0] ?? 'nothing', /^a change happens once/, `seed ${seed}`);
    }
  },
);

test.serial('histories: nobody sees half a rename of a directory', async (t) => {
  t.timeout(600_000);
  for (const seed of SEEDS) t.deepEqual((await runRename(seed)).failures, [], `seed ${seed}`);
});

for (const [way, what] of [
  ['browse', 'listings'],
  ['find', 'reads'],
] as const) {
  test.serial(`histories: the checker finds that ${what} pass the gate of renames`, async (t) => {
    t.timeout(600_000);
    const pass = <T>(_asked: unknown, work: () => Promise<T>): Promise<T> => work();
    t.teardown(replaced(RenameGate.prototype, way, () => pass)());
    for (const seed of SEEDS) {
      const [failure = 'nothing'] = (await runRename(seed)).failures;
      t.regex(failure, /^no half rename/, `seed ${seed}`);
    }
  });
}
