/** Drawn runs of a shared cluster keep every promise. `npm run sim:model` runs any number of seeds. */
import { readdirSync, readFileSync } from 'node:fs';
import test from 'ava';
import { sampleOf } from '../../support/depth.ts';
import { seeds } from '../../support/seed.ts';
import { commandsOf } from './commands.ts';
import { LOAD_VALUES, OPERATIONS, RULE_VALUES } from './declared.ts';
import { drawRun } from './draw.ts';
import { reportOf } from './failures.ts';
import { BUCKET, type Run, type Step } from './manual/steps.ts';
import { play } from './play.ts';
import { shrink } from './shrink.ts';

const [path, file, other] = ['d', 'd/0.bin', 'd/4.bin'].map((it) => `${BUCKET}/${it}`) as [
  string,
  string,
  string,
];
const admin = { by: 'admin', at: 0, path } as const;

for (const seed of seeds(sampleOf(80))) {
  test.serial(`model: all promises hold with seed ${seed}`, async (t) => {
    t.timeout(1_800_000);
    const run = drawRun(seed);
    const outcome = await play(run);
    t.is(outcome.broken && (await reportOf(run, outcome)), undefined);
  });
}

test.serial('model: each operation is called by its step, and a seed is one run', async (t) => {
  t.timeout(300_000);
  const steps: Step[] = [
    { ...admin, kind: 'remount' },
    { ...admin, kind: 'mount', path: BUCKET, freshness: 'immutable' },
    { ...admin, kind: 'load', load: { paths: [path, `${BUCKET}/d2`] }, isDetached: false },
    { kind: 'outage', seconds: 20 },
    { ...admin, kind: 'load', load: { path, reload: true }, isDetached: false },
    { ...admin, kind: 'retry' },
    { ...admin, kind: 'stop' },
    { kind: 'wait', seconds: 20 },
    { ...admin, kind: 'load', load: { path, snapshot: true }, isDetached: false },
    { ...admin, kind: 'verify' },
    { ...admin, kind: 'hold', which: 'newest' },
    { ...admin, kind: 'release', which: 'newest' },
    { ...admin, kind: 'rollback', which: 'oldest' },
    { ...admin, kind: 'remove', which: 'all', force: false },
    { ...admin, kind: 'put', path: file, content: 101, inParts: true },
    { ...admin, kind: 'copy', path: other, source: file },
    { ...admin, kind: 'delete', path: file, ifMatch: false },
    { ...admin, kind: 'rename', path: file, source: other },
    { ...admin, kind: 'free', evenPinned: false },
    { ...admin, kind: 'rule', change: { priority: 'high' } },
    {
      ...admin,
      kind: 'apply',
      rule: { priority: 'low' },
      load: { path, every: '10s' },
      prune: false,
    },
    { ...admin, kind: 'load', load: { path, every: '10s' }, isDetached: false },
    { ...admin, kind: 'unschedule' },
    { ...admin, kind: 'transfer' },
    { ...admin, kind: 'placement', placement: 'ring' },
    { ...admin, kind: 'drain' },
    { kind: 'rest', followsRemedies: false },
  ];
  const [first, second]: [string[], string[]] = [[], []];
  const run = { seed: 1, hostCount: 3, isVersioned: false, steps };
  const { broken, called } = await play(run, { log: (line) => first.push(line) });
  const drawn = Object.entries(OPERATIONS).filter(([, kind]) => typeof kind === 'string');
  t.is(broken, undefined);
  t.deepEqual(
    [...called].filter((name) => !name.startsWith('GET')).sort(),
    drawn.map(([name]) => name).sort(),
  );
  await play(run, { log: (line) => second.push(line) });
  t.deepEqual(second, first);
});

test('model: the seeds draw each operation, and each field of a load and of a rule', (t) => {
  const steps = Array.from({ length: 100 }, (_, seed) => drawRun(seed).steps).flat();
  const drawn = new Set(
    steps.flatMap((step) => [
      step.kind,
      ...Object.keys(step.kind === 'load' ? step.load : {}).map((field) => `load ${field}`),
      ...Object.keys(step.kind === 'rule' ? step.change : {}).map((field) => `rule ${field}`),
    ]),
  );
  const declared = [
    ...Object.values(OPERATIONS).filter((kind) => typeof kind === 'string'),
    ...Object.keys(LOAD_VALUES).map((field) => `load ${field}`),
    ...Object.keys(RULE_VALUES).map((field) => `rule ${field}`),
  ];
  t.deepEqual(
    declared.filter((it) => !drawn.has(it)),
    [],
  );
});

test('model: a run shrinks to the commands that its failure needs', async (t) => {
  const noise = drawRun(1).steps.filter(({ kind }) => kind !== 'load' && kind !== 'free');
  const steps: Step[] = [
    ...noise,
    {
      ...admin,
      kind: 'load',
      load: { path, verify: true, exclude: ['*.tmp'], replicas: 2 },
      isDetached: true,
    },
    ...noise,
    { ...admin, kind: 'free', evenPinned: true },
  ];
  const fails = async (run: Run): Promise<boolean> =>
    run.hostCount > 1 &&
    run.steps.some((it) => it.kind === 'load' && it.load['exclude']) &&
    run.steps.some((it) => it.kind === 'free');
  t.deepEqual(
    commandsOf(await shrink({ seed: 1, hostCount: 5, isVersioned: true, steps }, fails)),
    [
      '# 2 peers, and s3://b with versioning',
      "ringload load s3://b/d --exclude '*.tmp' --max-wait 8s   # as admin, at peer 0",
      'ringload cache free s3://b/d --even-pinned   # as admin, at peer 0',
    ],
  );
});

test('model: it imports nothing of the product', (t) => {
  const directory = 'tests/sim/model/manual';
  const sources = readdirSync(directory).map((name) =>
    readFileSync(`${directory}/${name}`, 'utf8'),
  );
  t.true(sources.length > 0);
  t.deepEqual(
    sources.flatMap((it) => it.match(/from '(?!\.\/[\w-]+\.ts').*/g) ?? []),
    [],
  );
});
