/** Checks the model: drawn seeds find each defect that is planted here. */
import test from 'ava';
import { IfMissing } from '../../../src/services/if-missing.ts';
import { ReplicatedState } from '../../../src/cluster/membership/consensus/replicated-state.ts';
import { apply, parseCommand } from '../../../src/cluster/state/apply/apply.ts';
import { EMPTY_STATE, type ClusterState } from '../../../src/cluster/state/cluster-state.ts';
import type { CommandOf, SubmitResult } from '../../../src/cluster/state/commands.ts';
import { StoreStates } from '../../../src/cache/evidence/store-states.ts';
import { Bandwidth } from '../../../src/transfer/limits/bandwidth.ts';
import { Restorer } from '../../../src/retention/snapshots/restorer.ts';
import { SnapshotWrites } from '../../../src/compat/later-writes/snapshot-writes.ts';
import { PLANTED_BUGS, replaced } from '../../sim/cluster/planted-bugs.ts';
import { drawRun } from '../../sim/model/draw.ts';
import { BUCKET, overlaps, type Load, type Run, type Step } from '../../sim/model/manual/steps.ts';
import { play } from '../../sim/model/play.ts';
import { plantStaleThreads } from '../../sim/model/planted-defects.ts';

/** A search ends at the first seed that meets the fault. */
const SEED_MAX_COUNT = 1000;

/** Gets the step that has met the need before it. */
type Need = (step: Step, before: Step | undefined) => unknown;

interface Defect {
  /** The promises of which one has to break. */
  readonly breaks: RegExp;
  /** The seeds that draw such steps, in this order, are tried first. */
  readonly needs: readonly Need[];
  readonly plant: () => () => void;
}

const loadOf = (step: Step | undefined): Load => (step?.kind === 'load' ? step.load : {});
const pathOf = (step: Step | undefined): string => (step && 'path' in step ? step.path : BUCKET);
/** On the path of the step before, or on one that nests with it. */
const near =
  (...kinds: Step['kind'][]): Need =>
  (step, before) =>
    kinds.includes(step.kind) && overlaps(pathOf(step), pathOf(before));
const loadHas =
  (option: string): Need =>
  (step, before) =>
    loadOf(step)[option] && near('load')(step, before);
const LOST_SNAPSHOT = [loadHas('snapshot'), near('wipe', 'die')];

const ofCluster = (name: string, breaks: RegExp, ...needs: Need[]): Record<string, Defect> => ({
  [name]: { breaks, needs, plant: PLANTED_BUGS.find((bug) => bug.name === name)!.plant! },
});

/** Every peer applies another submit than the one in the log. */
const withSubmits = (change: (state: ClusterState, submit: CommandOf<'job.submit'>) => object) =>
  replaced(
    ReplicatedState.prototype,
    'apply',
    (original) =>
      function (this: ReplicatedState, text, index) {
        const command = parseCommand(text);
        if (command.kind !== 'job.submit') return original.call(this, text, index);
        const changed = { ...command, ...change(this.current, command) };
        return original.call(this, JSON.stringify(changed), index);
      },
  );

function plantNewestStart(): () => void {
  let state = EMPTY_STATE;
  const undos = [
    replaced(
      ReplicatedState.prototype,
      'apply',
      (original) =>
        function (this: ReplicatedState, text, index) {
          const result = original.call(this, text, index);
          state = this.current;
          return result;
        },
    )(),
    replaced(
      IfMissing.prototype,
      'submit',
      (original) =>
        async function (this: IfMissing, ...given) {
          const answer = await original.apply(this, given);
          const set = [...state.snapshots.values()].find((it) => it.current === answer.snapshot);
          return set ? { ...answer, snapshot: set.snapshots.at(-1)!.id } : answer;
        },
    )(),
  ];
  return () => {
    for (const undo of undos) undo();
  };
}

const DEFECTS: Readonly<Record<string, Defect>> = {
  'the word of a store holds for ever': {
    breaks: /^1 recent state/,
    needs: [(step) => step.kind === 'wait' && step.seconds > 60],
    plant: replaced(StoreStates.prototype, 'confirmedMs', () => () => Infinity),
  },
  'a start names the newest snapshot after a rollback': {
    breaks: /^3 a start names the current snapshot/,
    needs: [near('rollback'), loadHas('ifMissing')],
    plant: plantNewestStart,
  },
  'a load inherits the number of snapshots of another principal': {
    breaks: /^3 a load inherits/,
    needs: [
      (step) => loadOf(step)['keepSnapshots'] === 3,
      (step, before) =>
        step.kind === 'load' &&
        before?.kind === 'load' &&
        step.path === before.path &&
        step.by !== before.by &&
        step.load['snapshot'] &&
        !(step.load['keepSnapshots'] ?? step.load['ifMissing']),
    ],
    plant: withSubmits((state, { spec, omitsKeptCount }) => {
      const newest = state.snapshots.get(spec.path)?.snapshots.at(-1);
      const keepSnapshots = Math.max(2, newest?.settings?.keepSnapshots ?? 0);
      return omitsKeptCount ? { spec: { ...spec, keepSnapshots } } : {};
    }),
  },
  'a load that joins a queued job loses its pin': {
    breaks: /^[35] .*pin/,
    needs: [
      loadHas('bandwidth'),
      (step) =>
        step.kind === 'load' && step.isDetached && !step.load.keep && !step.load['bandwidth'],
      loadHas('keep'),
    ],
    plant: withSubmits((state, submit) => {
      const { result } = apply(state, submit);
      const { jobId, followUpJobId } = (result.ok ? result.value : {}) as SubmitResult;
      const isLost = !followUpJobId && state.jobs.get(jobId)?.state === 'WAITING';
      return isLost ? { keepUntilMs: undefined } : {};
    }),
  },
  'a tag keeps nothing': {
    breaks: /^5 a snapshot stays/,
    needs: [near('tag'), loadHas('snapshot'), loadHas('snapshot')],
    plant: replaced(
      ReplicatedState.prototype,
      'apply',
      (original) =>
        function (this: ReplicatedState, text, index) {
          const command = parseCommand(text);
          if (command.kind !== 'job.finish') return original.call(this, text, index);
          const sets = this.current.snapshots.values();
          for (const snapshot of sets.flatMap((set) => set.snapshots))
            Reflect.deleteProperty(snapshot, 'tags');
          return original.call(this, text, index);
        },
    ),
  },
  'a snapshot hides later writes': {
    breaks: /^1 /,
    needs: [loadHas('snapshot'), near('put'), near('read')],
    plant: replaced(SnapshotWrites.prototype, 'has', () => () => false),
  },
  'threads keep serving the previous snapshot': {
    breaks: /^1 /,
    needs: [loadHas('snapshot'), near('change'), loadHas('snapshot'), near('read')],
    plant: plantStaleThreads,
  },
  'every snapshot is whole': {
    breaks: /^[45] /,
    needs: LOST_SNAPSHOT,
    plant: replaced(Restorer.prototype, 'count', () => () => Promise.resolve({})),
  },
  'nothing is restored': {
    breaks: /^[45] /,
    needs: LOST_SNAPSHOT,
    plant: replaced(Restorer.prototype, 'restore', () => () => Promise.resolve(undefined)),
  },
  ...ofCluster('nobody lets go of what is freed', /^[34] /, near('load'), near('free')),
  ...ofCluster('a free leaves the records', /^[145] /, near('load'), near('free'), near('change')),
  ...ofCluster('no rule is in force at the caches', /^[35] /, loadHas('keep')),
};

/** The number of steps up to the last one that is needed. Infinity: one is not drawn. */
function lengthOf(steps: readonly Step[], [need, ...later]: readonly Need[], at = 0): number {
  if (!need) return at;
  const ends = steps.map((step, next) =>
    next >= at && need(step, steps[at - 1]) ? lengthOf(steps, later, next + 1) : Infinity,
  );
  return Math.min(...ends);
}

const RUNS = Array.from({ length: SEED_MAX_COUNT }, (_, at) => drawRun(at + 1));

/** The earlier a run has the needed steps, the fewer other steps hide the defect, and the sooner the run ends. */
function likeliestFirst(needs: readonly Need[]): Run[] {
  const rated = RUNS.map((run) => ({ run, length: lengthOf(run.steps, needs) }));
  return rated.sort((a, b) => a.length - b.length || 0).map(({ run }) => run);
}

for (const [name, { breaks, needs, plant }] of Object.entries(DEFECTS)) {
  test.serial(`model: a seed finds that ${name}`, async (t) => {
    for (const [at, run] of likeliestFirst(needs).entries()) {
      t.timeout(300_000);
      const undo = plant();
      const { broken } = await play(run).finally(undo);
      if (!broken || !breaks.test(broken.promise)) continue;
      t.log(`seed ${run.seed}, at attempt ${at + 1}: ${broken.promise}`);
      t.is((await play(run)).broken, undefined, 'the seed fails without the defect too');
      return;
    }
    t.fail('no seed finds it');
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
