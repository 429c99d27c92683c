import test from 'ava';
import * as fc from 'fast-check';
import { KIB, MIB } from '../../../../src/base/units.ts';
import { statePageOf } from '../../../../src/cache/evidence/state-page.ts';
import { StoreStates, type PageUse } from '../../../../src/cache/evidence/store-states.ts';
import { seedOf } from '../../../support/seed.ts';

const BOUND_MS = 60_000;
const ROOT = 's3://b';
const fileOf = (version: number, name = 'a') => ({
  path: `${ROOT}/${name}`,
  version: `v${version}`,
  sizeBytes: 1,
  mtimeMs: 0,
});

function open(bytes = MIB) {
  const time = { nowMs: 1 };
  const states = new StoreStates(bytes, () => time.nowMs);
  states.bounds.set([
    { path: 's3://', boundMs: BOUND_MS, store: 0 },
    { path: `${ROOT}/kept`, store: 0 },
  ]);
  states.longestBoundMs = BOUND_MS;
  return { time, states, thread: new StoreStates(states.memory, () => time.nowMs) };
}

test('store states: another thread sees what is left of the bound, and asks for a renewal after half', (t) => {
  const { time, states, thread } = open();
  states.notePage(statePageOf([fileOf(1)]), time.nowMs, 'wanted', ROOT);
  time.nowMs += 20_000;
  t.deepEqual([thread.validMs(fileOf(1)), states.due.take()], [40_000, []]);
  const others = [fileOf(2), { ...fileOf(1), sizeBytes: 2 }, fileOf(1, 'b')];
  t.deepEqual(
    others.map((file) => thread.validMs(file)),
    [0, 0, 0],
  );
  t.is(thread.validMs(fileOf(1, 'kept/a')), Infinity);
  time.nowMs += 20_000;
  t.deepEqual([thread.validMs(fileOf(1)), states.due.take()], [20_000, [fileOf(1).path]]);
  t.is(thread.validMs(fileOf(1), 1 / 2), 0);
  time.nowMs += 20_000;
  t.is(thread.validMs(fileOf(1)), 0);
});

test('store states: an outage lets threads serve all but the files that differ', (t) => {
  const { time, states, thread } = open();
  states.noteLookup(fileOf(2), states.stamp(), 0);
  states.bounds.setOutUntil(states.bounds.borderOf(ROOT), time.nowMs + 1000);
  t.deepEqual([thread.validMs(fileOf(1)), thread.validMs(fileOf(1, 'b'))], [0, 1000]);
});

test('store states: a full table gives up its oldest names, and takes no page from their time', (t) => {
  const { time, states } = open(256 * KIB);
  const pageOf = (at: number) => Array.from({ length: 1000 }, (_, it) => fileOf(1, `${at}/${it}`));
  const askedMs = states.stamp();
  for (let at = 0; at < 20; at++) {
    time.nowMs++;
    states.notePage(statePageOf(pageOf(at)), states.stamp(), 'wanted', ROOT);
  }
  states.notePage(statePageOf(pageOf(0)), askedMs, 'wanted', ROOT);
  const countOf = (at: number) => pageOf(at).filter((file) => states.validMs(file) > 0).length;
  t.deepEqual([0, 18, 19].map(countOf), [0, 1000, 1000]);
});

const USES = ['lookup', 'shown', 'wanted', 'renewal'] as const;
const step = fc.oneof(
  fc.record({ kind: fc.constant('write' as const), version: fc.nat(2) }),
  fc.record({ kind: fc.constant('ask' as const), use: fc.constantFrom(...USES) }),
  fc.record({ kind: fc.constantFrom('answer' as const, 'arrive' as const), which: fc.nat(3) }),
  fc.record({ kind: fc.constant('wait' as const), ms: fc.constantFrom(1, 25_000, 61_000) }),
  fc.record({ kind: fc.constantFrom('read' as const, 'clear' as const) }),
);

test('store states: in any order of answers, what is confirmed is recent, and not older than what was shown', (t) => {
  const property = fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
    const { time, states } = open(64 * KIB);
    /** The states of the store. A version may come again, as when the same bytes are written. */
    const history = [{ version: 0, untilMs: Infinity }];
    const asked: { use: PageUse | 'lookup'; askedMs: number; seen?: number }[] = [];
    let shown = 0;
    for (const each of steps) {
      const request = 'which' in each ? asked[each.which] : undefined;
      if (each.kind === 'write') {
        history.at(-1)!.untilMs = time.nowMs;
        history.push({ version: each.version, untilMs: Infinity });
      } else if (each.kind === 'ask') asked.push({ use: each.use, askedMs: states.stamp() });
      else if (each.kind === 'wait') time.nowMs += each.ms;
      else if (each.kind === 'clear') states.clear();
      else if (request) request.seen ??= history.length - 1;
      if (each.kind === 'arrive' && request?.seen !== undefined) {
        const { use, askedMs, seen } = request;
        const file = fileOf(history[seen]!.version);
        asked.splice(each.which, 1);
        if (use === 'lookup') states.noteLookup(file, askedMs, 0);
        else states.notePage(statePageOf([file]), askedMs, use, ROOT);
        if (use === 'lookup' || use === 'shown') shown = Math.max(shown, seen);
      }
      const version = [0, 1, 2].find((it) => states.validMs(fileOf(it)) > 0);
      if (version === undefined) continue;
      const fitting = history.findIndex(
        (it, at) => at >= shown && it.version === version && it.untilMs > time.nowMs - BOUND_MS - 1,
      );
      if (fitting < 0) return false;
      if (each.kind === 'read') shown = fitting;
    }
    return true;
  });
  t.notThrows(() => fc.assert(property, { seed: seedOf(t), numRuns: 3000 }));
});
