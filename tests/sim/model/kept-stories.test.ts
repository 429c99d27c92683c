/** Stories of kept paths after other commands, played against the model. */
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
  'a pinned path heals after its snapshots are removed': {
    hostCount: 1,
    steps: [
      load({ snapshot: true }),
      { ...admin, kind: 'remove', which: 'all', force: false },
      pin,
      wipe,
    ],
  },
  'replaced versions come back after the snapshots of a pinned path are removed': {
    hostCount: 3,
    steps: [
      load({ snapshot: true, keep: '3600s' }),
      { kind: 'wait', seconds: 10 },
      { ...admin, kind: 'remove', which: 'all', force: false },
      { kind: 'rest', followsRemedies: false },
      change(files, 102),
      die(),
    ],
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
  'replaced versions come back after a reload and a write': {
    hostCount: 3,
    steps: [
      load({ keep: '3600s' }),
      load({ keep: '3600s' }),
      { ...admin, kind: 'put', path: `${path}/3.tmp`, content: 101, inParts: false },
      change(files, 102),
      die(),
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
  'pinned files come back whose host has died during a load of their metadata': {
    hostCount: 2,
    steps: [
      load({ keep: '3600s' }),
      { kind: 'rest', followsRemedies: false },
      { ...load({ metadataOnly: true }), isDetached: true } as Step,
      die(),
      { kind: 'rest', followsRemedies: false },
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
  'a load that leaves a name out keeps no replaced version of it from coming back': {
    hostCount: 2,
    steps: [
      load({ keep: '3600s' }),
      { kind: 'rest', followsRemedies: false },
      load(),
      change([...files, `${path}/3.tmp`], 102),
      die(),
      load({ include: ['*.tmp'] }),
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
  'model: a segment that was given up while its record was lost is protected again',
  async (t) => {
    t.timeout(300_000);
    const root = `${BUCKET}/d`;
    const file = `${root}/a/x/1.bin`;
    const others = Object.fromEntries(
      Object.entries({ 0: 114, 1: 0, 2: 116, 4: 119 }).map(([n, it]) => [`${root}/b/${n}.bin`, it]),
    );
    const rest: Step = { kind: 'rest', followsRemedies: false };
    const steps: Step[] = [
      { ...admin, path: root, by: 'vision', kind: 'load', load: { path: root }, isDetached: true },
      wipe,
      rest,
      { kind: 'change', contents: { [file]: 110, ...others } },
      { ...admin, path: root, kind: 'read' },
      {
        ...admin,
        path: root,
        at: 1,
        kind: 'load',
        load: { path: root, keep: '86400s' },
        isDetached: false,
      },
      change([file], 154),
      { kind: 'die', at: 2, count: 1 },
      rest,
    ];
    t.is((await play({ seed: 331, hostCount: 3, isVersioned: true, steps })).broken, undefined);
  },
);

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

test.serial('model: a stand-in drops its pinned copies of files that are restored', async (t) => {
  t.timeout(300_000);
  const steps: Step[] = [
    pin,
    { kind: 'wipe', at: 1, seconds: 12 },
    load(),
    { kind: 'die', at: 1, count: 1 },
    { kind: 'rest', followsRemedies: false },
  ];
  t.is((await play({ seed: 22_281, hostCount: 3, isVersioned: true, steps })).broken, undefined);
});

test.serial('model: no deleted file comes back that a load has passed over', async (t) => {
  t.timeout(300_000);
  const root = `${BUCKET}/d2`;
  const rest: Step = { kind: 'rest', followsRemedies: false };
  const part = { ...load({ path: root, fit: true, keep: '20s' }), at: 2, isDetached: true };
  const steps: Step[] = [
    { ...admin, kind: 'drain', path: BUCKET, at: 2 },
    { ...load({ path: root }), at: 1 } as Step,
    { kind: 'wipe', at: 1, seconds: 4 },
    rest,
    change([`${root}/0.bin`], 0),
    { ...part, by: 'speech' } as Step,
    { kind: 'crash', at: 1, seconds: 12 },
    rest,
  ];
  t.is((await play({ seed: 40_122, hostCount: 3, isVersioned: true, steps })).broken, undefined);
});

/** A host dies during loads of a pinned path, and a load with `fit` makes its records anew. */
async function renewInPart(t: ExecutionContext, ...between: Step[]) {
  t.timeout(300_000);
  const root = `${BUCKET}/d`;
  const detached = (at: string) => ({ ...load({ path: at }), at: 1, isDetached: true }) as Step;
  const steps: Step[] = [
    load({ path: root, keep: '86400s' }),
    ...between,
    { kind: 'join' },
    detached(path),
    detached(`${path}/x`),
    die(),
    load({ path: root, fit: 8000 }),
    { kind: 'rest', followsRemedies: false },
  ];
  const lines: string[] = [];
  const run = { seed: 27_349, hostCount: 2, isVersioned: false, steps };
  const { broken } = await play(run, { log: (line) => lines.push(line) });
  return { broken, log: lines.join('\n') };
}

test.serial('model: pinned files come back whose names a load of a part has renewed', async (t) => {
  t.is((await renewInPart(t)).broken, undefined);
});

test.serial('model: a path is not whole if a free hides which renewed names it had', async (t) => {
  const free: Step = { ...admin, kind: 'free', path: `${BUCKET}/d/b/4.bin`, evenPinned: true };
  const { log } = await renewInPart(t, free);
  t.notRegex(log, /BROKEN \{"promise":"4/);
  t.regex(log, /is short: files such as \S+ were last loaded without their bytes/);
});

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
  t.regex(await remediesAfter(t, 1, steps), /is short: .* load \S+ --include '\*\.bin'$/m);
});

test.serial('model: the remedy for a lack takes a file that has become too small', async (t) => {
  const bySize = load({ minSize: 1000, include: ['*.bin'] });
  const steps = [load(), change(files, 128), wipe, bySize];
  t.regex(await remediesAfter(t, 1, steps), /lack a part of .* load \S+ --include '\*\.bin'$/m);
});

test.serial('model: no remedy is for the whole one of the two paths of a load', async (t) => {
  const other = `${BUCKET}/d/b`;
  const steps = [load({ paths: [path, other], keep: '3600s' }), change(filesIn(other), 102), wipe];
  const remedies = await remediesAfter(t, 1, steps);
  t.regex(remedies, /d\/b is short/);
  t.notRegex(remedies, /lack a part of \S+d\/a/);
});

test.serial("model: a team's pinned path is short if it lacks an admin's reload", async (t) => {
  const own = { ...load({ keep: '3600s' }), by: 'speech' } as Step;
  const steps = [own, change(files, 102), load(), die()];
  t.regex(await remediesAfter(t, 3, steps), /is short: .* no file that another principal has/);
});

test.serial('model: a full load ends the doubt of a failed one at a pin below it', async (t) => {
  const quota = (size: string): Step => ({ ...admin, kind: 'rule', change: { quota: size } });
  const failed = [quota('8KiB'), load({ replicas: 'all' }), quota('1024KiB')];
  const steps = [...failed, load({ replicas: 1 }), load({ path: `${path}/x`, keep: '3600s' })];
  t.regex(await remediesAfter(t, 1, steps), /job\.finish \S+ FAILED/);
});

for (const [name, { hostCount, steps }] of Object.entries(STORIES)) {
  test.serial(`model: ${name}`, async (t) => {
    t.timeout(300_000);
    const all: Step[] = [...steps, { kind: 'rest', followsRemedies: true }];
    t.is((await play({ seed: 1, hostCount, isVersioned: true, steps: all })).broken, undefined);
  });
}
