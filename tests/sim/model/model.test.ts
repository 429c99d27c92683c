/** Drawn runs of a shared cluster keep every promise. `npm run sim model` runs any number of seeds. */
import { readdirSync, readFileSync } from 'node:fs';
import test from 'ava';
import { tableOf } from '../../unit/http/rest/route-table.ts';
import { sampleOf } from '../../support/depth.ts';
import { seeds } from '../../support/seed.ts';
import { commandOf, groundOf } from './commands.ts';
import { FIELDS, FOREIGN_OPERATIONS, LOAD_OPTIONS, OPERATIONS, RULE_VALUES } from './declared.ts';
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

/** It ends with fewer peers than a snapshot wants copies. */
const RARE_SEED = 9068;

for (const seed of new Set([...seeds(sampleOf(80)), RARE_SEED])) {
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
    { ...admin, kind: 'startJob' },
    { ...admin, kind: 'endJob', hasSucceeded: false },
    { ...admin, kind: 'forgetJob' },
    { ...admin, kind: 'tag', name: 'paper', which: 'newest' },
    { ...admin, kind: 'rollback', which: 'oldest' },
    { kind: 'change', contents: { [file]: 102 } },
    { ...admin, kind: 'load', load: { path, snapshot: true }, isDetached: false },
    { ...admin, kind: 'untag', name: 'paper' },
    { kind: 'change', contents: { [file]: 103 } },
    { kind: 'wait', seconds: 20 },
    { ...admin, kind: 'stage', isPromoted: true },
    { ...admin, kind: 'import' },
    { ...admin, kind: 'handOver', to: 'vision' },
    { ...admin, kind: 'remove', which: 'oldest', force: false },
    { ...admin, kind: 'remove', which: 'all', force: false },
    { ...admin, kind: 'switch', path: BUCKET, writes: 'live', force: true },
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
    {
      ...admin,
      kind: 'load',
      load: { paths: [other, `${BUCKET}/d2`], every: '10s' },
      isDetached: false,
    },
    { ...admin, kind: 'transfer' },
    { ...admin, kind: 'placement', placement: 'ring' },
    { kind: 'die', at: 2, count: 1 },
    { kind: 'wait', seconds: 10 },
    { ...admin, kind: 'forget' },
    { ...admin, kind: 'drain' },
    { kind: 'rest', followsRemedies: false },
  ];
  const [first, second]: [string[], string[]] = [[], []];
  const run = { seed: 1, hostCount: 3, isVersioned: false, steps };
  const { broken, called } = await play(run, { log: (line) => first.push(line) });
  const drawn = Object.entries(OPERATIONS).filter(([, kind]) => typeof kind === 'string');
  t.is(broken, undefined);
  t.deepEqual(
    [...called.keys()].filter((name) => !name.startsWith('GET')).sort(),
    drawn.map(([name]) => name).sort(),
  );
  const unsent = Object.entries(FIELDS).flatMap(([name, fields]) =>
    Object.entries(fields)
      .filter(([field, use]) => use === 'sent' && !called.get(name)?.includes(field))
      .map(([field]) => `${name} ${field}`),
  );
  t.deepEqual(unsent, []);
  await play(run, { log: (line) => second.push(line) });
  t.deepEqual(second, first);
});

test('model: declared.ts has a row for each route of a port that may change something', (t) => {
  const routes = [...tableOf(), ...tableOf({ port: 'worker', worker: {} as never })];
  const names = routes.map(({ name }) => name).filter((name) => !name.startsWith('GET '));
  t.deepEqual(
    [...new Set(names)].sort(),
    Object.keys({ ...OPERATIONS, ...FOREIGN_OPERATIONS }).sort(),
  );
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
    ...['path', 'paths', ...Object.keys(LOAD_OPTIONS)].map((field) => `load ${field}`),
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
    { ...admin, kind: 'free', at: 3, evenPinned: true },
  ];
  const fails = async (run: Run): Promise<boolean> =>
    run.hostCount > 1 &&
    run.steps.some((it) => it.kind === 'load' && it.load['exclude']) &&
    run.steps.some((it) => it.kind === 'free');
  const small = await shrink({ seed: 1, hostCount: 5, isVersioned: true, steps }, fails);
  t.deepEqual(
    [groundOf(small), ...small.steps.map((it) => commandOf(it, [0, 1]))],
    [
      '# peers 0 to 1, and s3://b with versioning',
      "ringload load s3://b/d --exclude '*.tmp' --max-wait 8s   # as admin, at peer 0",
      'ringload cache free s3://b/d --even-pinned   # as admin, at peer 1',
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
