/** The state of a pinned path after loads with `fit` or `metadataOnly`, played against the model. */
import test from 'ava';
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
async function statesAfter(steps: readonly Step[]) {
  const lines: string[] = [];
  const all: Step[] = [...steps, { kind: 'rest', followsRemedies: true }];
  const run = { seed: 1, hostCount: 3, isVersioned: false, steps: all };
  const { broken } = await play(run, { log: (line) => lines.push(line) });
  const [, text = '{}'] = lines.find((it) => it.includes('at rest: '))?.split('at rest: ') ?? [];
  const { states = [] } = JSON.parse(text) as Partial<AtRest>;
  return { broken, states: states.filter((it) => it.isKept).map((it) => it.pathState) };
}

for (const [kind, fields] of Object.entries({ fit: { fit: 1 }, metadata: { metadataOnly: true } }))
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

test.serial(
  'model: a load by time between two of metadata is not whole after a loss',
  async (t) => {
    const { states } = await statesAfter([ofNames, byTime, ofNames, die]);
    t.deepEqual(states, ['unproved']);
  },
);

test.serial("model: a team's pinned path is short if it lacks a load of its parent", async (t) => {
  const lost: Step = { kind: 'wipe', at: 1, seconds: 1 };
  const steps = [load(keep, 'speech'), change(files, 102), load({ path: parent }), lost];
  t.deepEqual(await statesAfter(steps), { broken: undefined, states: ['short'] });
});
