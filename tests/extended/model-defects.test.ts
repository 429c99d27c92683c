/** Checks the model: drawn seeds find each defect that is planted here. */
import test, { type ExecutionContext } from 'ava';
import { Bandwidth } from '../../src/load/fill/limits/bandwidth.ts';
import { PathCare } from '../../src/retention/kept/path-care.ts';
import { SnapshotWrites } from '../../src/write/changes/snapshot-writes.ts';
import { VersionGuard } from '../../src/write/hidden/version-guard.ts';
import { PLANTED_BUGS, replaced } from '../sim/cluster/planted-bugs.ts';
import { drawRun } from '../sim/model/draw.ts';
import { BUCKET, type Step } from '../sim/model/manual/steps.ts';
import { play, type Outcome } from '../sim/model/play.ts';

/** A search ends at the first seed that meets the fault. */
const SEED_MAX_COUNT = 1000;

interface Defect {
  /** The promises of which one has to break. */
  readonly breaks: RegExp;
  readonly plant: () => () => void;
}

const ofCluster = (name: string, breaks: RegExp): Record<string, Defect> => ({
  [name]: { breaks, plant: PLANTED_BUGS.find((bug) => bug.name === name)!.plant! },
});

const DEFECTS: Readonly<Record<string, Defect>> = {
  'a snapshot hides later writes': {
    breaks: /^1 /,
    plant: replaced(SnapshotWrites.prototype, 'has', () => () => false),
  },
  'every delete is admitted': {
    breaks: /^2 /,
    plant: replaced(VersionGuard.prototype, 'admitDelete', () => () => Promise.resolve(undefined)),
  },
  'every path is whole': {
    breaks: /^[45] /,
    plant: replaced(PathCare.prototype, 'count', () => () => Promise.resolve({})),
  },
  'nothing is restored': {
    breaks: /^[45] /,
    plant: replaced(PathCare.prototype, 'restore', () => () => Promise.resolve(undefined)),
  },
  ...ofCluster('nobody lets go of what is freed', /^[34] /),
  ...ofCluster('a free leaves the records', /^[145] /),
  ...ofCluster('no rule is in force at the caches', /^[35] /),
};

async function search(t: ExecutionContext, isFound: (outcome: Outcome) => boolean): Promise<void> {
  let seed = 1;
  for (; seed <= SEED_MAX_COUNT; seed++) {
    t.timeout(300_000);
    if (isFound(await play(drawRun(seed)))) break;
  }
  t.log(`seed ${seed}`);
  t.true(seed <= SEED_MAX_COUNT, 'no seed finds it');
}

for (const [name, { breaks, plant }] of Object.entries(DEFECTS)) {
  test.serial(`model: a seed finds that ${name}`, (t) => {
    t.teardown(plant());
    return search(t, ({ broken }) => breaks.test(broken?.promise ?? ''));
  });
}

const admin = { by: 'admin', at: 0, path: `${BUCKET}/d` } as const;
const loadWith = (options: object): Step => ({
  ...admin,
  kind: 'load',
  load: { path: admin.path, ...options },
  isDetached: false,
});
const withoutRules = DEFECTS['no rule is in force at the caches']!.plant;

/** By the promise that has to break: a defect, and the steps that show it. */
const LIMITS: Readonly<Record<string, readonly [Defect['plant'], ...Step[]]>> = {
  '3 a load keeps to its bandwidth': [
    replaced(Bandwidth.prototype, 'admit', () => () => Promise.resolve(undefined)),
    loadWith({ bandwidth: 800 }),
  ],
  '3 a file expires': [
    withoutRules,
    { ...admin, kind: 'rule', change: { ttl: '2s' } },
    loadWith({}),
  ],
  '3 a quota limits its path': [
    withoutRules,
    { ...admin, kind: 'rule', change: { quota: '8KiB' } },
    { ...admin, kind: 'read' },
  ],
};

for (const [promise, [plant, ...first]] of Object.entries(LIMITS)) {
  test.serial(`model: only a defect breaks promise ${promise}`, async (t) => {
    t.timeout(300_000);
    const steps: Step[] = [...first, { kind: 'rest', followsRemedies: false }];
    const run = { seed: 1, hostCount: 1, isVersioned: false, steps };
    t.is((await play(run)).broken, undefined);
    t.teardown(plant());
    t.like((await play(run)).broken, { promise });
  });
}
