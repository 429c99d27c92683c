import test from 'ava';
import type { Bottleneck } from '../../../../../../src/base/model/reports/bottleneck.ts';
import { peerId, type PeerId } from '../../../../../../src/base/ids.ts';
import type { PeerTally } from '../../../../../../src/cluster/state/records/job-record.ts';
import { BottleneckWatch } from '../../../../../../src/load/job/leader/progress/bottleneck-watch.ts';

/** By owner: its outstanding tasks, and what it says. null: it sends no frame. */
type Owners = Record<string, readonly [outCount: number, says: Bottleneck | undefined | null]>;

function open() {
  const watch = new BottleneckWatch();
  let nowMs = 0;
  /** @returns the verdicts of that time, each once */
  const pass = (ms: number, owners: Owners, awaitsStore = false): (Bottleneck | undefined)[] => {
    const run = {
      tallies: new Map(Object.keys(owners).map((name) => [peerId(name), {} as PeerTally])),
      outCountOf: (peer: PeerId) => owners[peer]?.[0] ?? 0,
    };
    const verdicts = new Set<Bottleneck | undefined>();
    for (const endMs = nowMs + ms; nowMs < endMs; nowMs += 100) {
      for (const [name, [, says]] of Object.entries(owners)) {
        if (says !== null) watch.hear(peerId(name), says, nowMs);
      }
      watch.update(run, awaitsStore, nowMs);
      verdicts.add(watch.ofJob);
    }
    return [...verdicts];
  };
  return { watch, pass };
}

test('bottleneck: the owner that has the outstanding work decides', (t) => {
  const { watch, pass } = open();
  pass(3000, { a: [2, 'store'], b: [2, 'store'], c: [60, 'disk'], d: [0, 'line'] });
  t.is(watch.ofJob, 'disk');
  t.deepEqual(
    ['a', 'c', 'd'].map((name) => watch.ofOwner(peerId(name))),
    ['store', 'disk', undefined],
  );
});

test('bottleneck: reports that alternate change nothing, and a lasting change is followed', (t) => {
  const { pass } = open();
  pass(3000, { a: [8, 'store'] });
  for (let turn = 0; turn < 20; turn += 1) {
    t.deepEqual(
      [...pass(300, { a: [8, 'line'] }), ...pass(300, { a: [8, 'store'] })],
      ['store', 'store'],
    );
  }
  t.deepEqual(pass(3000, { a: [8, 'line'] }), ['store', 'line']);
});

test('bottleneck: a report lasts until the next sign of life is overdue', (t) => {
  const { pass } = open();
  pass(1000, { a: [2, 'setting'] });
  t.deepEqual(pass(10_000, { a: [2, null] }), ['setting']);
  t.deepEqual(pass(10_000, { a: [2, null] }), ['setting', undefined]);
});

test('bottleneck: nothing is said while most work is at owners that do not tell', (t) => {
  t.deepEqual(open().pass(10_000, { old: [90, undefined], a: [10, 'line'] }), [undefined]);
});

test('bottleneck: a listing is the limit only while the owners have nothing to do', (t) => {
  t.deepEqual(open().pass(3000, { a: [0, 'processor'] }, true), [undefined, 'store']);
  t.deepEqual(open().pass(3000, { a: [9, 'processor'] }, true), [undefined, 'processor']);
  t.deepEqual(open().pass(3000, { a: [0, 'processor'] }), [undefined]);
});

test('bottleneck: a setting is named while it limits its owner', (t) => {
  const { watch, pass } = open();
  watch.hear(peerId('a'), 'setting', 0, 'load.concurrency');
  watch.hear(peerId('b'), 'setting', 0, '--bandwidth');
  pass(5000, { a: [9, 'setting'], b: [1, 'disk'], old: [9, 'setting'] });
  t.deepEqual(watch.settings, ['load.concurrency']);
});
