/** The state of a pinned path after loads with `fit` or `metadataOnly`, played against the model. */
import test from 'ava';
import { BETWEEN_FILES_MS } from './declared.ts';
import type { AtRest } from './manual/reports.ts';
import { BUCKET, filesIn, type Load, type Step } from './manual/steps.ts';
import { play } from './play.ts';

const parent = `${BUCKET}/d`;
const path = `${parent}/a`;
const [first = '', ...others] = filesIn(path).filter((it) => it.endsWith('.bin'));
const files = [first, ...others];

const load = (fields: Load, by = 'admin') =>
  ({ by, at: 0, path, kind: 'load', load: { path, ...fields }, isDetached: false }) as Step;
const change = (paths: readonly string[], content: number): Step => ({
  kind: 'change',
  contents: Object.fromEntries(paths.map((it) => [it, content])),
});
const keep = { keep: '3600s' };
const byTime = load({ ...keep, modifiedAfter: 1 });
const pin: Step = { by: 'admin', at: 0, path, kind: 'rule', change: { pinned: true } };

const PARTIAL = { fit: { fit: 1 }, metadata: { metadataOnly: true } };

/** The steps before the partial load, who runs it, and the state that follows. */
const STORIES: Readonly<Record<string, readonly [readonly Step[], string, string]>> = {
  'replaces its files': [[load(keep), change(files, 102)], 'admin', 'short'],
  'replaces files of two copies': [
    [load({ ...keep, replicas: 2 }), change(files, 102)],
    'admin',
    'short',
  ],
  'has another segment size': [[load({ ...keep, segmentSize: 65_536 })], 'admin', 'whole'],
  'changes nothing': [[load(keep)], 'admin', 'whole'],
  'adds files': [[change(others, 0), load(keep), change(others, 102)], 'admin', 'whole'],
  'adds files and replaces one': [
    [change(others, 0), load(keep), change(files, 102)],
    'admin',
    'short',
  ],
  'replaces one file beside a deleted one that the pin keeps': [
    [load({}), pin, change([first], 0), load({}), change(others.slice(0, 1), 102)],
    'admin',
    'short',
  ],
  'replaces files that were chosen by their time': [[byTime, change(files, 102)], 'admin', 'short'],
  'replaces files by versions that its filter by size leaves out': [
    [change(files, 104), load({ ...keep, maxSize: 500 }), change(files, 107)],
    'admin',
    'short',
  ],
  "of a colleague replaces a team's files": [
    [load(keep, 'speech'), change(files, 102)],
    'vision',
    'short',
  ],
  "of a colleague adds files below a team's pin": [
    [change(others, 0), load(keep, 'speech'), change(others, 102)],
    'vision',
    'whole',
  ],
};

/** The states of the kept paths at the first rest, which no restart precedes. The remedies must work too. */
async function restAfter(steps: readonly Step[], hostCount = 3) {
  const lines: string[] = [];
  const all: Step[] = [...steps, { kind: 'rest', followsRemedies: true }];
  const run = { seed: 1, hostCount, isVersioned: false, steps: all };
  const { broken } = await play(run, { log: (line) => lines.push(line) });
  const [, text = '{}'] = lines.find((it) => it.includes('at rest: '))?.split('at rest: ') ?? [];
  const { states = [], pinnedBytes } = JSON.parse(text) as Partial<AtRest>;
  const pinned = states.filter((it) => it.isKept && !it.snapshot);
  return { broken, states: pinned.map((it) => it.pathState), pinnedBytes };
}

async function statesAfter(steps: readonly Step[]) {
  const { broken, states } = await restAfter(steps);
  return { broken, states };
}

for (const [kind, fields] of Object.entries(PARTIAL))
  for (const [name, [steps, by, state]] of Object.entries(STORIES))
    test.serial(
      `model: a pinned path is ${state} if a partial load ${name} (${kind})`,
      async (t) => {
        t.timeout(300_000);
        const seen = await statesAfter([...steps, load(fields, by)]);
        t.deepEqual(seen, { broken: undefined, states: [state] });
      },
    );

test.serial('model: a pinned part is short if a load of metadata replaces its files', async (t) => {
  const steps = [load({ ...keep, fit: 8000 }), change(files, 102), load({ metadataOnly: true })];
  t.deepEqual(await statesAfter(steps), { broken: undefined, states: ['short'] });
});

const ofNames = load({ metadataOnly: true });
const die: Step = { kind: 'die', at: 1, count: 1 };

test.serial(
  'model: files that a load by time has brought come back after one of metadata',
  async (t) => {
    const seen = await statesAfter([byTime, ofNames, die]);
    t.deepEqual(seen, { broken: undefined, states: ['whole'] });
  },
);

test.serial('model: a load by time between two of metadata is short after a loss', async (t) => {
  const seen = await statesAfter([ofNames, byTime, ofNames, die]);
  t.deepEqual(seen, { broken: undefined, states: ['short'] });
});

test.serial(
  'model: a load by time is not whole if a load of a part restores its names',
  async (t) => {
    const steps: Step[] = [byTime, load({ fit: 1 }), { kind: 'wipe', at: 0, seconds: 1 }];
    const { broken, states } = await restAfter(steps, 1);
    t.deepEqual([broken, states], [undefined, ['short']]);
  },
);

test.serial('model: a load of some files by time is unproved until it is repeated', async (t) => {
  const some = load({ ...keep, modifiedAfter: BETWEEN_FILES_MS });
  const steps = [ofNames, some, ofNames];
  t.deepEqual(await statesAfter(steps), { broken: undefined, states: ['unproved'] });
  t.deepEqual(await statesAfter([...steps, some]), { broken: undefined, states: ['whole'] });
});

test.serial("model: a team's pinned path is short if it lacks a load of its parent", async (t) => {
  const lost: Step = { kind: 'wipe', at: 1, seconds: 1 };
  const steps = [load(keep, 'speech'), change(files, 102), load({ path: parent }), lost];
  t.deepEqual(await statesAfter(steps), { broken: undefined, states: ['short'] });
});

test.serial('model: a pinned path is not short behind a later snapshot', async (t) => {
  const steps = [load(keep), load({ path: parent, snapshot: true }), change(files, 102), ofNames];
  t.deepEqual(await statesAfter(steps), { broken: undefined, states: ['unproved'] });
});

for (const [kind, fields] of Object.entries(PARTIAL))
  test.serial(
    `model: a load that has failed restores nothing that it lacked (${kind})`,
    async (t) => {
      const quota = (size: string | null): Step => ({ ...pin, change: { quota: size } });
      const before = [change(others, 0), load(keep), change(others, 102), load(fields)];
      const failing = [...before, quota('8KiB'), load({}), quota(null)];
      const { pinnedBytes } = await restAfter(failing);
      const seen = await restAfter([...failing, load(fields)]);
      t.deepEqual([seen.broken, seen.pinnedBytes], [undefined, pinnedBytes]);
      t.true(seen.states.includes('unproved'), 'the load has failed');
    },
  );

test.serial('model: bytes outside a later part are read from their former owner', async (t) => {
  const root = `${parent}/b`;
  const steps: Step[] = [
    load({ ...keep, path: root }),
    load({ path: parent, fit: 8000 }),
    change(filesIn(root), 0),
    { kind: 'join' },
    { by: 'admin', at: 1, path: root, kind: 'read' },
  ];
  t.is((await play({ seed: 43_469, hostCount: 2, isVersioned: false, steps })).broken, undefined);
});

const LOSSES: Readonly<Record<string, Step>> = {
  'is away': { kind: 'outage', seconds: 60 },
  'has replaced the files': change(files, 102),
};

for (const [name, loss] of Object.entries(LOSSES))
  test.serial(
    `model: a pinned path is read after a part and three joins if the store ${name}`,
    async (t) => {
      t.timeout(300_000);
      const join: Step = { kind: 'join' };
      const rest: Step = { kind: 'rest', followsRemedies: false };
      const read: Step = { by: 'admin', at: 1, path, kind: 'read' };
      const steps = [load(keep), load({ fit: 1 }), join, join, join, rest, loss, read];
      const { broken, states } = await restAfter(steps, 1);
      t.deepEqual([broken, states], [undefined, ['whole']]);
    },
  );
