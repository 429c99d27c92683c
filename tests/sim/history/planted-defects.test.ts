/** The checker of histories has to find each of these defects. */
import test from 'ava';
import { ChangeQueue } from '../../../src/upkeep/changes/writes/change-queue.ts';
import { ChangesInForce } from '../../../src/cluster/state/changes-in-force.ts';
import { Currency } from '../../../src/read/engine/records/currency.ts';
import { LaterWrites } from '../../../src/read/snapshots/later-writes.ts';
import { StepLease } from '../../../src/read/snapshots/snapshot-steps.ts';
import type { PeerFault } from '../../history/rounds.ts';
import { replaced } from '../cluster/planted-bugs.ts';
import { runHistory } from './run-history.ts';

const SEARCHED_COUNT = 30;

interface Defect {
  readonly name: string;
  readonly fault: PeerFault;
  /** A seed that met it. */
  readonly firstSeed?: number;
  readonly plant: () => () => void;
}

const DEFECTS: readonly Defect[] = [
  {
    name: 'a peer without a lease takes itself for current',
    fault: 'cut',
    plant: replaced(Currency.prototype, 'isCurrent', () => () => true),
  },
  {
    name: 'a write is acknowledged before it is ordered',
    fault: 'cut',
    plant: replaced(ChangeQueue.prototype, 'add', (original) => {
      return function (this: ChangeQueue, steps) {
        void original.call(this, steps);
        return Promise.resolve(true);
      };
    }),
  },
  {
    name: 'the store is touched without an intent',
    fault: 'kill',
    firstSeed: 69,
    plant: replaced(ChangeQueue.prototype, 'add', (original) => {
      return function (this: ChangeQueue, steps) {
        return steps[0]?.kind === 'begun' ? Promise.resolve(true) : original.call(this, steps);
      };
    }),
  },
  {
    name: 'writes without a quorum are never ordered',
    fault: 'cut',
    firstSeed: 21,
    plant: replaced(ChangeQueue.prototype, 'addPatiently', () => () => Promise.resolve()),
  },
  {
    name: 'no record is doubted',
    fault: 'cut',
    plant: replaced(ChangesInForce.prototype, 'doubts', () => () => false),
  },
  {
    name: 'a peer serves a root without catching up',
    fault: 'pause',
    plant: replaced(StepLease.prototype, 'ensure', () => () => Promise.resolve()),
  },
  {
    name: 'a snapshot hides later writes',
    fault: 'cut',
    plant: replaced(LaterWrites.prototype, 'has', () => () => Promise.resolve(false)),
  },
];

for (const { name, fault, firstSeed = 1, plant } of DEFECTS) {
  test.serial(`histories: the checker finds that ${name}`, async (t) => {
    t.timeout(600_000);
    t.teardown(plant());
    for (let seed = firstSeed; seed < firstSeed + SEARCHED_COUNT; seed++) {
      const [failure] = (
        await runHistory(seed, { round: { faults: [[fault, 'follower']], forMs: 6_000 } })
      ).failures;
      if (failure === undefined) continue;
      t.log(`seed ${seed}: ${failure}`);
      t.regex(failure, /^(?:no older state|all agree|one step)/);
      return;
    }
    t.fail(`not found in ${SEARCHED_COUNT} seeds`);
  });
}

test.serial(
  'a write without a quorum outlives a snapshot that its peer learns of later',
  async (t) => {
    t.timeout(120_000);
    t.deepEqual((await runHistory(88)).failures, []);
  },
);
