import test from 'ava';
import { jobId, term } from '../../../../../src/base/ids.ts';
import {
  LOADED_MAX_BYTES,
  LOADED_MAX_COUNT,
} from '../../../../../src/cluster/state/apply/apply-loaded.ts';
import {
  RECENT_MAX_COUNT,
  withChanges,
} from '../../../../../src/cluster/state/apply/apply-change.ts';
import { CHECKS_FORMAT, startsOf } from '../../../../../src/cluster/state/cluster-format.ts';
import { parseState, serializeState } from '../../../../../src/cluster/state/cluster-state.ts';
import {
  isWrittenAfter,
  LOADS_FORMAT,
  type ChangeKind,
} from '../../../../../src/cluster/state/records/changes.ts';
import type {
  JobCheckpoint,
  RecordedSpec,
} from '../../../../../src/cluster/state/records/job-record.ts';
import {
  loadedPathsOf,
  provedLoadOf,
  recordsAround,
  selectionsOf,
  unfinishedLoadOf,
} from '../../../../../src/cluster/state/records/loaded-paths.ts';
import { CHECKPOINT, World } from '../support.ts';
import { checkLeave } from '../../../../../src/cluster/membership/leaving.ts';
import { FakeConsensus } from '../../../peer/support/fakes.ts';
import { isSpared, sparedWithin } from '../../../../../src/cluster/state/spared-pins.ts';

const SET = 's3://b/set';

class Loads extends World {
  constructor(format = LOADS_FORMAT) {
    super();
    this.found('p1', 'p2').use(format);
  }

  use(format: number): void {
    this.value({ kind: 'cluster.useFormat', format, starts: startsOf(this.state), advice: '' });
  }

  /** Ten files. With records in the state, the job leaves the list at once. */
  load(
    fields: Partial<RecordedSpec> = {},
    end: Partial<JobCheckpoint> = {},
    state: 'SUCCEEDED' | 'FAILED' = 'SUCCEEDED',
  ): void {
    const atMs = ++this.atMs;
    const run = { jobId: jobId(`j${atMs}`), run: 1, term: term(1), atMs };
    const spec = { path: SET, replicaCount: 1, ...fields };
    const checkpoint = { ...CHECKPOINT, ...end, counters: { listedFiles: 10, ...end.counters } };
    this.value({ kind: 'job.submit', ...run, spec, activeMaxCount: 9 });
    if (this.state.loadedPaths) this.value({ kind: 'job.pass', ...run });
    this.value({ kind: 'job.finish', ...run, state, checkpoint });
    if (this.state.loadedPaths) this.prune();
  }

  prune(): void {
    this.value({ kind: 'job.prune', jobIds: [...this.state.jobs.keys()] });
  }

  change(kind: ChangeKind, count = 1): void {
    this.state = withChanges(
      this.state,
      Array.from({ length: count }, () => ({ kind, path: `${SET}/f` })),
    );
  }

  get paths(): string[] {
    return loadedPathsOf(this.state).map(({ paths }) => paths.join());
  }

  get proved() {
    return provedLoadOf(this.state, SET);
  }

  get isWritten(): boolean {
    const { recent, marks } = this.state.changes;
    return [...recent, ...marks].some((mark) => isWrittenAfter(mark, this.proved!.proof));
  }
}

test('loaded paths: a proof outlives its job and a failed load, until the load succeeds again', (t) => {
  const w = new Loads();
  w.load({ replicaCount: 2 });
  for (let count = 0; count < 2; count++) w.load({}, { counters: { listedFiles: 0 } }, 'FAILED');
  t.deepEqual(w.paths, [SET, SET]);
  t.like(w.proved, { fileCount: 10, proof: { addedCount: 0 } });
  t.is(unfinishedLoadOf(w.state, `${SET}/a`)?.state, 'FAILED');
  t.deepEqual(parseState(serializeState(w.state)), w.state);
  w.load({}, { counters: { listedFiles: 12, skippedFiles: 10 } });
  t.deepEqual([w.paths, unfinishedLoadOf(w.state, SET)], [[SET], undefined]);
  t.like(w.proved, { fileCount: 12, replicaCount: 2 });
  w.load({ path: `${SET}/a` }, { counters: { loadedFiles: 2, removedFiles: 1 } });
  w.load({ path: `${SET}-b` }, { counters: { loadedFiles: 5, removedFiles: 5 } });
  t.like(w.proved?.proof, { addedCount: 2, removedCount: 1 });
});

test('loaded paths: a free ends a record only if it spares nothing of it', (t) => {
  const w = new Loads();
  w.load();
  w.load({ path: 's3://b/x', paths: ['s3://b/x', 's3://c/y'] });
  w.load({ path: 's3://c/list', index: {} }, { indexWithin: ['s3://b/listed'] });
  w.value({ kind: 'rule.set', path: SET, changes: { pinned: true } });
  w.value(w.free('s3://b'));
  t.deepEqual([w.paths, w.proved?.proof.lastFree], [[SET, 's3://c/y'], 0]);
  t.is(provedLoadOf(w.state, 's3://c/y'), undefined);
  w.value({ kind: 'rule.set', path: `${SET}/a`, changes: { pinned: false } });
  w.value(w.free('s3://b'));
  t.is(w.proved?.proof.lastFree, w.state.lastFree);
  w.value({ kind: 'mount.add', mount: { path: 's3://b' } });
  w.value(w.submit('running', 's3://b/more'));
  w.value({ kind: 'mount.remove', path: 's3://b', kept: [], atMs: w.atMs });
  t.deepEqual(w.paths, ['s3://c/y']);
});

test('loaded paths: numbers order writes and loads, whatever the clocks say', (t) => {
  const w = new Loads();
  w.atMs = 1000;
  w.load();
  w.change('write');
  t.true(w.isWritten);
  w.load({}, { hasInherited: true });
  t.true(w.isWritten, 'the check of the schedule may have come before the write');
  w.atMs = 10;
  w.load();
  w.change('removal', RECENT_MAX_COUNT);
  t.false(w.isWritten);
  w.change('write');
  w.change('removal', RECENT_MAX_COUNT);
  t.true(w.isWritten);
});

test('loaded paths: the jobs of the earlier format stand in for records, and become records', (t) => {
  const w = new Loads(LOADS_FORMAT - 1);
  w.load();
  w.change('write');
  t.true(w.isWritten);
  w.load({}, { counters: { filteredFiles: 3 } });
  for (const path of [`${SET}/a`, 's3://b', `${SET}-b`]) w.load({ path }, {}, 'FAILED');
  t.deepEqual([w.paths.length, w.proved?.proof.addedCount], [4, 20]);
  t.notRegex(serializeState(w.state), /loadedPaths|lastWrite/);
  const before = loadedPathsOf(w.state);
  w.use(LOADS_FORMAT);
  w.prune();
  t.deepEqual(w.state.loadedPaths, before);
  t.deepEqual([w.proved?.fileCount, w.proved?.proof.leftOut, w.isWritten], [7, undefined, false]);
  w.change('write');
  t.true(w.isWritten);
});

test('loaded paths: small loads are merged, and push out neither a large one nor that of another principal', (t) => {
  const w = new Loads();
  w.value({ kind: 'guests.expect', selectors: ['pool=a'] });
  const one = { counters: { listedFiles: 1, listedBytes: 1e12 } };
  w.load({ owner: 'ann', on: ['pool=a'] });
  w.load({ owner: 'bob', path: 's3://b/note' }, one);
  w.load({ owner: 'ann', path: 's3://b/out/first', replicaCount: 2 }, one);
  const small = loadedPathsOf(w.state).at(-1)!;
  const more = Array.from({ length: LOADED_MAX_COUNT }, (_, at) => ({
    ...small,
    paths: [`s3://b/out/${at}`],
    replicaCount: 1,
  }));
  const selections = more.map(({ paths }) => ({ paths, on: ['pool=a'] }));
  w.state = {
    ...w.state,
    loadedPaths: [...loadedPathsOf(w.state), ...more],
    guests: { selections, selectors: [] },
  };
  for (let at = 0; at < 5; at++) {
    const paths = Array.from({ length: 1000 }, (_, n) => `s3://b/out/${at}/${'x'.repeat(40)}${n}`);
    w.load({ owner: 'ann', path: paths[0]!, paths }, { counters: { listedFiles: 1000 } });
  }
  t.true(w.paths.length < LOADED_MAX_COUNT);
  t.true(JSON.stringify(w.state.loadedPaths).length <= LOADED_MAX_BYTES);
  t.deepEqual([w.proved?.fileCount, provedLoadOf(w.state, 's3://b/note')?.fileCount], [10, 1]);
  t.deepEqual(selectionsOf(w.state)[0], { paths: [SET], on: ['pool=a'], follows: {} });
  t.like(recordsAround(w.state, 's3://b/out/first'), [{ isScattered: true, replicaCount: 2 }]);
  w.value(w.free('s3://b/out'));
  t.deepEqual(w.paths, [SET, 's3://b/note']);
});

test('loaded paths: a drain leaves enough peers for their copies, until they are freed', (t) => {
  const w = new Loads();
  w.load({ replicaCount: 2 });
  const [member] = w.state.members.values();
  const drain = () => checkLeave(member!, w.state, new FakeConsensus().current, false);
  t.throws(drain, { message: /up to 2 copies.*s3:\/\/b\/set/ });
  w.value(w.free(SET));
  t.notThrows(drain);
});

test('loaded paths: checks spare what was pinned before their format, until its next load', (t) => {
  const w = new Loads(CHECKS_FORMAT - 1);
  const pin = (path: string) => w.value({ kind: 'rule.set', path, changes: { pinned: true } });
  const spared = () => ['a/f', 'a/sub/f', 'b/f'].map((name) => isSpared(w.state, `${SET}/${name}`));
  w.load();
  pin(`${SET}/a`);
  w.use(CHECKS_FORMAT);
  pin(`${SET}/b`);
  w.state = parseState(serializeState(w.state));
  t.deepEqual([spared(), sparedWithin(w.state, SET)], [[true, true, false], [`${SET}/a`]]);
  w.load({}, {}, 'FAILED');
  w.load({ path: `${SET}/a/sub` });
  t.deepEqual(spared(), [true, false, false]);
  w.load();
  t.deepEqual([spared(), sparedWithin(w.state, SET)], [[false, false, false], []]);
});
