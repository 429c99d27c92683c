/** A drawn history of a read-only store that changes directly. */
import { INNER, OUTER, REWRITES, type Load, type Reloads, type Rewrite } from './reloads.ts';
import { readersOf } from './scene.ts';

const FAULTS = ['kill', 'pause', 'cut'] as const;
const STEP_COUNT = 14;
const IMMUTABLE_SHARE = 0.3;

const isChecked = (it: Reloads): boolean => !it.isImmutable && it.away.length === 0;

/** Drawn steps, and then the end of all faults. */
export async function playDrawnReloads(it: Reloads): Promise<void> {
  if (it.tally.random.next() < IMMUTABLE_SHARE) await it.turnChecksOff();
  await it.load({ copies: it.pick([1, 2]) });
  for (let count = 0; count < STEP_COUNT; count++) {
    await drawStep(it);
    const lot = it.tally.random.next();
    if (lot > 0.6 && lot < 0.8 && isChecked(it)) await it.checkByListing(it.pick([OUTER, INNER]));
    if (lot < 0.4 && it.isImmutable) await it.readInRanges();
    if (lot > 0.2 && lot < 0.6) await it.list();
    // Reads can mend what a step has left behind, so some steps have none.
    if (lot < 0.8) await it.readEverywhere();
  }
  await it.settle();
}

function drawStep(it: Reloads): Promise<unknown> {
  const { scene, away, hasQuorum } = it;
  const standing = readersOf(scene).filter((peer) => !away.includes(peer));
  const strike = () => it.strike(it.pick(FAULTS), it.pick(standing));
  const weighted: [weight: number, step: () => Promise<unknown>][] = [
    [hasQuorum ? 12 : 0, () => reload(it)],
    [hasQuorum ? (away.length === 0 ? 10 : 3) : 0, strike],
    [away.length === 0 ? 3 : 0, () => missLoad(it)],
    [5, () => rewrite(it)],
    [isChecked(it) ? 2 : 0, () => it.readLate()],
    [hasQuorum ? 3 : 0, () => it.damage(it.pick(['newest', 'compacted']), it.pick(standing))],
    [6 * away.length, () => it.bringBack(it.pick(away))],
    [3, () => scene.sleep(1_100).then(() => change(it))],
    [3, () => scene.sleep(10_000 * it.tally.random.next())],
    [2, () => it.withoutStore(() => it.readEverywhere().then(() => it.list()))],
    [away.length === 0 ? 3 : 0, () => it.evict()],
    [hasQuorum && away.length > 0 ? 1 : 0, () => it.expire()],
  ];
  return it.pick(weighted.flatMap(([length, step]) => Array.from({ length }, () => step)))();
}

function change(it: Reloads): void {
  if (it.tally.random.next() < 0.25) it.revert(it.pick([0.3, 1]));
  else it.change({ written: it.pick([0.2, 0.7]), deleted: it.pick([0, 0.1, 0.3]) });
}

function reload(it: Reloads): Promise<void> {
  const { scene, away, present } = it;
  const [directory, copies] = [it.pick([OUTER, OUTER, INNER]), it.pick([1, 2])];
  const events: (() => unknown)[] = [
    () => change(it),
    () => it.withoutStore(() => scene.sleep(500)),
    () => {
      change(it);
      return it.load({ directory: directory === OUTER ? INNER : OUTER, copies });
    },
  ];
  const strikeSpare = (fault = it.pick(FAULTS), peer = it.pick(it.present)) =>
    it.isNeeded(peer) || it.strike(fault, peer);
  if (2 * (present.length - 1) > scene.peerCount) events.push(strikeSpare);
  if (away.length > 0) events.push(() => it.bringBack(it.pick(away)));
  const meanwhile = async (): Promise<void> => {
    await scene.sleep(400 * it.tally.random.next());
    await it.pick(events)();
  };
  const fates: Load['fate'][] = ['stop', 'stop', 'fail', 'retry'];
  const fate = it.tally.random.next() < 0.35 ? it.pick(fates) : undefined;
  change(it);
  const inherits = copies === 1 && it.pick([true, false]);
  return it.load({ directory, copies, inherits, fate, meanwhile: it.pick([meanwhile, undefined]) });
}

/** A load of a table that has room for further files, and a rewrite of it. */
async function rewrite(it: Reloads): Promise<void> {
  if (it.hasQuorum && it.pick([true, true, false])) {
    it.change({ written: 0.5, deleted: 0.2 });
    await it.load({ copies: it.pick([1, 2]) });
  }
  await it.scene.sleep(1_100);
  it.rewrite(
    it.pick(['compaction', ...Object.keys(REWRITES)] as Rewrite[]),
    it.pick([OUTER, INNER]),
  );
  await (isChecked(it) ? it.checkByListing(it.pick([OUTER, INNER])) : it.list());
}

async function missLoad(it: Reloads): Promise<void> {
  const absent = await it.strike(it.pick(FAULTS));
  await reload(it);
  if (it.pick([true, false])) change(it);
  if (it.away.includes(absent)) await it.bringBack(absent);
}
