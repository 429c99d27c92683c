/** Stories of loads and snapshots that lose data, played against the model. */
import test, { type ExecutionContext } from 'ava';
import { BETWEEN_FILES_MS } from './declared.ts';
import { BUCKET, BULK, filesIn, type Load, type Step } from './manual/steps.ts';
import { play } from './play.ts';

const path = `${BUCKET}/d/a`;
const admin = { by: 'admin', at: 0, path } as const;
const files = filesIn(path).filter((it) => /[0-2]\.bin$/.test(it));

const load = (fields: Load = {}): Step => ({
  ...admin,
  kind: 'load',
  load: fields.paths ? fields : { path, ...fields },
  isDetached: false,
});
const change = (paths: readonly string[], content: number): Step => ({
  kind: 'change',
  contents: Object.fromEntries(paths.map((it) => [it, content])),
});
const pin: Step = { ...admin, kind: 'rule', change: { pinned: true } };
const die = (count = 1): Step => ({ kind: 'die', at: 1, count });
const wipe: Step = { kind: 'wipe', at: 0, seconds: 1 };

const STORIES: Readonly<Record<string, { hostCount: number; steps: readonly Step[] }>> = {
  'a snapshot that follows a deletion loses nothing': {
    hostCount: 1,
    steps: [load({ keep: '3600s' }), change(files.slice(0, 2), 0), load({ snapshot: true })],
  },
  'a load ends the lack of pinned files that the store has deleted': {
    hostCount: 1,
    steps: [load(), pin, change(files.slice(0, 2), 0), wipe],
  },
  'a start keeps the doubted record of a file that was written before its load': {
    hostCount: 1,
    steps: [
      load(),
      { ...admin, kind: 'put', path: files[0]!, content: 101, inParts: false },
      load({ snapshot: true, keep: '3600s' }),
      { kind: 'outage', seconds: 4 },
      { ...admin, kind: 'remove', which: 'all', force: false },
      { kind: 'wipe', at: 0, seconds: 4 },
    ],
  },
  'a load of each path ends what an older load of both has lost': {
    hostCount: 3,
    steps: [
      load({ paths: [path, `${BUCKET}/d2`], keep: '3600s' }),
      change(
        filesIn(path, `${BUCKET}/d2`).filter((it) => /[01]\.bin$/.test(it)),
        0,
      ),
      die(),
    ],
  },
  'the finding of a load of two paths names the one that still lacks files': {
    hostCount: 2,
    steps: [load({ paths: [path, `${BUCKET}/d/b`] }), die()],
  },
  'a lost file gets all its copies again after a load of the directory above': {
    hostCount: 2,
    steps: [
      load({ replicas: 2 }),
      { ...wipe, seconds: 12 },
      { ...wipe, at: 1 },
      { kind: 'rest', followsRemedies: false },
      load({ path: `${BUCKET}/d` }),
    ],
  },
  'a removed snapshot that was restored protects nothing after a restart': {
    hostCount: 1,
    steps: [
      // A start reads the index of most regions late.
      load({ path: `${BULK}/all`, keep: '3600s', fit: 2 ** 30 }),
      load({ path: `${BUCKET}/d2` }),
      load({ path: `${path}/x` }),
      load({ path: `${path}/x`, snapshot: true }),
      wipe,
    ],
  },
  'a path is not whole while a selected peer has no room for its copies': {
    hostCount: 1,
    steps: [
      load({ replicas: 'all' }),
      { ...admin, kind: 'rule', change: { quota: '12KiB' } },
      { kind: 'join' },
    ],
  },
  'a path is whole if a load of metadata was followed by one of bytes': {
    hostCount: 1,
    steps: [
      load({ keep: '3600s' }),
      change([`${path}/x/4.bin`], 110),
      load({ metadataOnly: true }),
      load({ include: ['*.bin'] }),
    ],
  },
  'a start leaves a path plain whose last load has taken no file': {
    hostCount: 1,
    steps: [
      load({ modifiedBefore: BETWEEN_FILES_MS }),
      change(filesIn(path), 102),
      load({ modifiedBefore: BETWEEN_FILES_MS }),
      load({ snapshot: true, ifMissing: true }),
    ],
  },
  'a former owner drops what a read has left there, once a load has given it to the owners': {
    hostCount: 2,
    steps: [
      load({ snapshot: true, keep: '3600s' }),
      ...files
        .slice(0, 3)
        .map((it): Step => ({ ...admin, kind: 'put', path: it, content: 103, inParts: false })),
      { ...admin, kind: 'read' },
      { kind: 'join' },
      { kind: 'wait', seconds: 10 },
      load({ snapshot: true }),
    ],
  },
  'no load is advised for files that a rule further in lets expire': {
    hostCount: 1,
    steps: [load(), { ...admin, kind: 'rule', path: `${path}/x`, change: { ttl: '2s' } }],
  },
  'a load by size that misses a dead host hides none of its lost files': {
    hostCount: 3,
    steps: [
      load({ keep: '3600s' }),
      change(files, 104),
      change([`${path}/4.bin`], 103),
      die(),
      load({ minSize: 1000 }),
    ],
  },
  'a filtered load ends the lack of a deleted file that readers have given up': {
    hostCount: 1,
    steps: [
      load({ keep: '3600s' }),
      change(files.slice(0, 2), 0),
      { kind: 'rest', followsRemedies: false },
      { kind: 'join' },
      { kind: 'rest', followsRemedies: false },
      die(),
      { kind: 'rest', followsRemedies: false },
      { ...admin, kind: 'read' },
      load({ exclude: ['*.tmp'] }),
    ],
  },
  'a drain into caches that pins fill says so, and its remedy ends it': {
    hostCount: 3,
    steps: [
      load({ path: `${BULK}/all`, segmentSize: 65_536, keep: '3600s', fit: 2 ** 30 }),
      { ...admin, kind: 'drain' },
    ],
  },
  'a drain right after the last snapshot has gone leaves its path whole': {
    hostCount: 3,
    steps: [
      load({ snapshot: true }),
      { ...admin, kind: 'remove', which: 'all', force: false },
      { ...admin, kind: 'drain' },
    ],
  },
  'a drain right after a snapshot leaves the load of a lone member whole': {
    hostCount: 1,
    steps: [
      load(),
      { kind: 'join' },
      load({ path: `${BUCKET}/d`, snapshot: true }),
      { ...admin, kind: 'drain' },
    ],
  },
  'the first look after an outage finds the store in order': {
    hostCount: 1,
    steps: [
      { kind: 'outage', seconds: 2 },
      { ...admin, kind: 'delete', path: files[0]!, ifMatch: false },
    ],
  },
  'a filtered snapshot comes back after a double loss': {
    hostCount: 5,
    steps: [load({ snapshot: true, replicas: 2, exclude: ['*.tmp'] }), die(2)],
  },
};

test.serial(
  'model: a failed load is not short of a file that a later one has removed',
  async (t) => {
    t.timeout(300_000);
    const root = `${BUCKET}/d`;
    const rest: Step = { kind: 'rest', followsRemedies: true };
    const steps: Step[] = [
      load({ path: root, keep: '86400s' }),
      rest,
      change([`${path}/0.bin`], 0),
      { ...admin, kind: 'load', load: { index: `${BUCKET}/lists/inner` }, isDetached: false },
      { kind: 'die', at: 0, count: 1 },
      load({ path: root, snapshot: true }),
      rest,
    ];
    t.is((await play({ seed: 21_393, hostCount: 2, isVersioned: true, steps })).broken, undefined);
  },
);

test.serial('model: no single load is advised for a schedule that fails', async (t) => {
  const quota: Step = { ...admin, kind: 'rule', change: { quota: '8KiB' } };
  const remedies = await remediesAfter(t, 1, [quota, load({ every: '10s' })]);
  t.regex(remedies, /schedule/);
  t.notRegex(remedies, /the last load of/);
});

/** The findings whose remedies are followed at the end. */
async function remediesAfter(t: ExecutionContext, hostCount: number, steps: readonly Step[]) {
  t.timeout(300_000);
  const lines: string[] = [];
  const all: Step[] = [...steps, { kind: 'rest', followsRemedies: true }];
  const run = { seed: 1, hostCount, isVersioned: false, steps: all };
  t.is((await play(run, { log: (line) => lines.push(line) })).broken, undefined);
  return lines.filter((line) => !line.includes('at rest')).join('\n');
}

test.serial('model: the remedy for a short path has the filters of its load', async (t) => {
  const steps = [load({ keep: '3600s', include: ['*.bin'] }), change(files, 102), wipe];
  t.regex(await remediesAfter(t, 1, steps), /lack a part of .* load \S+ --include '\*\.bin'$/m);
});

test.serial('model: the remedy for a lack takes a file that has become too small', async (t) => {
  const bySize = load({ minSize: 1000, include: ['*.bin'] });
  const steps = [load(), change(files, 128), wipe, bySize];
  t.regex(await remediesAfter(t, 1, steps), /lack a part of .* load \S+ --include '\*\.bin'$/m);
});

for (const [name, { hostCount, steps }] of Object.entries(STORIES)) {
  test.serial(`model: ${name}`, async (t) => {
    t.timeout(300_000);
    const all: Step[] = [...steps, { kind: 'rest', followsRemedies: true }];
    t.is((await play({ seed: 1, hostCount, isVersioned: true, steps: all })).broken, undefined);
  });
}
