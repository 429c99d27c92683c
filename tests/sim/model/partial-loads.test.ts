/** Pinned paths after loads with `fit` or `metadataOnly`, played against the model. */
import test from 'ava';
import type { AtRest } from './manual/reports.ts';
import { BUCKET, filesIn, type Load, type Step } from './manual/steps.ts';
import { play } from './play.ts';

const parent = `${BUCKET}/d`;
const path = `${parent}/a`;
const files = filesIn(path).filter((it) => it.endsWith('.bin'));

const load = (fields: Load, by = 'admin') =>
  ({ by, at: 0, path, kind: 'load', load: { path, ...fields }, isDetached: false }) as Step;
const change = (paths: readonly string[], content: number): Step => ({
  kind: 'change',
  contents: Object.fromEntries(paths.map((it) => [it, content])),
});
const keep = { keep: '3600s' };

const PARTIAL = { fit: { fit: 1 }, metadata: { metadataOnly: true } };

/** The states of the loads at the first rest, which no restart precedes. The remedies must work too. */
async function restAfter(steps: readonly Step[], hostCount = 3) {
  const lines: string[] = [];
  const all: Step[] = [...steps, { kind: 'rest', followsRemedies: true }];
  const run = { seed: 1, hostCount, isVersioned: false, steps: all };
  const { broken } = await play(run, { log: (line) => lines.push(line) });
  const [, text = '{}'] = lines.find((it) => it.includes('at rest: '))?.split('at rest: ') ?? [];
  const { states = [] } = JSON.parse(text) as Partial<AtRest>;
  return { broken, states: states.map((it) => it.pathState) };
}

for (const [kind, fields] of Object.entries(PARTIAL))
  test.serial(
    `model: a full load is short once one with ${kind} has replaced its files`,
    async (t) => {
      t.timeout(300_000);
      const { broken, states } = await restAfter([load(keep), change(files, 102), load(fields)]);
      t.deepEqual([broken, states.includes('short')], [undefined, true]);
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
      t.is((await restAfter(steps, 1)).broken, undefined);
    },
  );
