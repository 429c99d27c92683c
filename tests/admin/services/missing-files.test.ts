/** The comparison of a path with the store, on files that a table names. */
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { MissingFiles, pathsOfOneJob } from '../../../src/admin/services/missing-files.ts';
import { sleep } from '../../../src/base/clock.ts';
import { errorText } from '../../../src/base/errors.ts';
import { EMPTY_STATE } from '../../../src/cluster/state/cluster-state.ts';
import { JOB_DEFAULTS } from '../../../src/load/job/spec/spec.ts';
import type { FileState } from '../../../src/retention/cache-report.ts';
import { LiveStores } from '../../../src/cluster/state/live-stores.ts';
import { ManualClock } from '../../support/memory/manual-clock.ts';

const ROOT = 's3://b/d';
const ASKED = { ...JOB_DEFAULTS, path: ROOT };

/** @param files in order: the name, its state in the store, and whether its loaded version is cached */
function open(files: readonly [string, FileState, boolean][], listingMs = 0) {
  const clock = new ManualClock();
  const checked: string[] = [];
  const missing = new MissingFiles({
    clock,
    state: () => EMPTY_STATE,
    rules: { live: new LiveStores([{ path: `${ROOT}/live`, writes: 'live' }]) },
    cache: {
      async *check({ path, asksStore }) {
        if (asksStore) checked.push(path);
        if (asksStore && listingMs > 0) await sleep(clock, listingMs);
        for (const [name, state, isCached] of files) {
          if (!asksStore && state === 'not-loaded') continue;
          const bytes = Number(isCached && !(asksStore && state === 'outdated'));
          const file = { path: `${path}/${name}`, sizeBytes: 1, state, replicaBytes: [bytes] };
          yield { file: { ...file, peerBytes: {} } };
        }
      },
    },
  });
  return { clock, checked, missing };
}

test('missing files: it names the largest directories without an endangered file', async (t) => {
  const { missing } = open([
    ['a/x/1', 'not-loaded', false],
    ['a/x/2', 'loaded', true],
    ['a/y/1', 'outdated', true],
    ['a/y/2', 'outdated', false],
    ['b', 'not-loaded', false],
    ['b/1', 'gone', true],
    ['c/d/1', 'loaded', false],
    ['e', 'gone', false],
  ]);
  t.deepEqual(await missing.compare(ASKED, ROOT), {
    endangeredCount: 2,
    missingCount: 4,
    paths: ['a/x', 'a/y/2', 'c'].map((name) => `${ROOT}/${name}`),
  });
});

test('missing files: a load names no more paths than a job may have', (t) => {
  const names = (length: number) =>
    Array.from({ length: 3000 }, (_, at) => `${ROOT}/${at}`.padEnd(length, 'x'));
  t.is(pathsOfOneJob(names(20)).length, 1000);
  t.is(pathsOfOneJob(names(512)).length, 128);
});

test('missing files: slow looks go on between requests, and each path is listed once', async (t) => {
  const paths = [`${ROOT}/one`, `${ROOT}/two`];
  const { clock, checked, missing } = open([['1', 'outdated', true]], 60_000);
  const ask = async (): Promise<string> => {
    const all = Promise.all(paths.map((path) => missing.compare({ ...ASKED, paths }, path)));
    const answer = all.then(() => 'known', errorText);
    await setImmediate();
    clock.advance(4000);
    return await answer;
  };
  t.regex(await ask(), /^pending: the cluster is finding out/);
  let count = 0;
  while (count < 100 && (await ask()) !== 'known') count++;
  t.deepEqual(checked, paths);
  t.true(count < 100);
  clock.advance(60_000);
  t.regex(await ask(), /^pending/, 'a later start looks again');
});

test('missing files: a changed file of a live store is missing, and not endangered', async (t) => {
  const { missing } = open([
    ['kept', 'loaded', true],
    ['live/changed', 'outdated', true],
    ['live/deleted', 'gone', true],
  ]);
  t.like(await missing.compare(ASKED, ROOT), { endangeredCount: 0, missingCount: 1 });
});
