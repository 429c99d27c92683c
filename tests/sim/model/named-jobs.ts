/** Training jobs with a name: their steps, which have a chance of their own as tags do, and their requests. */
import type { Chance } from '../raft/chance.ts';
import { publications } from './draw-tags.ts';
import type { Model } from './manual/model.ts';
import { differ, holderOf, namedJobsOf, numberOf, succeededOn } from './manual/named-jobs.ts';
import { mayRead, NAMES, PEOPLE, type Person, type Step, type StepOf } from './manual/steps.ts';
import { ADMIN, Refusal, type Stage } from './stage.ts';

const NAME = 'train';
const JOB_SHARE = 0.4;
/** Above those of the other steps. */
const FIRST_CONTENT = 7000;

/** After a publication a job starts and is killed. Versions and often a rollback follow, and it starts again later. */
export function withNamedJobs(steps: readonly Step[], chance: Chance): Step[] {
  const [place, load] = chance.pick(publications(steps)) ?? [];
  if (!load || !chance.hit(JOB_SHARE)) return [...steps];
  const { path } = load;
  const by = chance.pick((Object.keys(PEOPLE) as Person[]).filter((it) => mayRead(it, path)))!;
  const own = () => ({ path, by, at: chance.whole(0, 4) });
  const start = (): Step => ({ ...own(), kind: 'startJob' });
  const version = (at: number): Step[] => [
    {
      kind: 'change',
      contents: { [`${path}/${chance.pick(NAMES.slice(0, 5))!}`]: FIRST_CONTENT + at },
    },
    load,
  ];
  const rollback: Step = { ...own(), by: 'admin', kind: 'rollback', which: undefined };
  const sometimes = (...some: Step[]): Step[] => (chance.hit(0.4) ? some : []);
  const early = [
    ...sometimes(...version(0)),
    start(),
    ...sometimes({ ...own(), kind: 'endJob', hasSucceeded: false }),
    ...Array.from({ length: chance.pick([0, 2, 2])! }, (_, at) => version(at + 1)).flat(),
    ...sometimes(rollback),
    start(),
  ];
  const last: Step = chance.hit(0.6)
    ? { ...own(), kind: 'endJob', hasSucceeded: true }
    : { ...own(), kind: 'forgetJob' };
  const late = [start(), last, start(), { ...own(), kind: 'forgetJob' } as const];
  const end = chance.whole(place!, steps.length);
  return steps.toSpliced(end, 0, ...late).toSpliced(place!, 0, ...early);
}

export async function startJob(
  stage: Stage,
  model: Model,
  request: StepOf<'startJob'>,
): Promise<false> {
  const { path, by } = request;
  const jobs = namedJobsOf(model);
  const job = jobs.get(by);
  const earlier = job && model.snapshots.get(job.id);
  const currents = new Set<string>();
  const note = (): void => {
    for (const it of model.snapshotsOf(path)) if (it.current) currents.add(it.id);
  };
  const start = String(stage.nowMs()).slice(0, 16);
  const body = { path, name: NAME, id: 'current', start };
  note();
  model.watchers.add(note);
  const {
    id,
    root,
    resumed,
    rolledBack,
    earlier: told,
  } = await stage
    .ask(request, 'POST /v1/snapshots/jobs/start', {}, body)
    .finally(() => model.watchers.delete(note));
  const got = model.snapshots.get(id);
  if (job && (job.rolledBack ? job.rolledBack === 'maybe' && resumed : true)) {
    const isSame = resumed && (earlier ? id === job.id : true);
    model.require(isSame, '1 a job that has not succeeded keeps its snapshot', path, id);
  } else {
    // The model may not have heard of a snapshot that is a moment old.
    const isCurrent = !resumed && (currents.has(id) || !got);
    model.require(isCurrent, '1 a new job gets the current snapshot', path, id);
    const isTold = !!rolledBack || !differ(earlier, got) || job?.isUnrun === true;
    model.require(isTold, '3 a start tells of the rollback of its snapshot', path, id);
  }
  const last = succeededOn(model).get(by);
  if (last?.root === root && differ(last, got))
    model.require(told === last.id, '3 a start tells of other files than its name had', path, id);
  jobs.set(by, { id, root, start, isUnrun: told !== undefined });
  got?.holders.add(holderOf(by));
  // A team may start a job on a snapshot of which it may read a part.
  return false;
}

export async function endJob(
  stage: Stage,
  model: Model,
  request: StepOf<'endJob'>,
): Promise<false> {
  const { by, hasSucceeded } = request;
  const job = namedJobsOf(model).get(by);
  if (!job) return false;
  const { root: path, id, start } = job;
  if (hasSucceeded) forget(model, by);
  const read = hasSucceeded ? model.snapshots.get(id) : undefined;
  succeededOn(model).set(by, read);
  job.isUnrun = false;
  const outcome = hasSucceeded ? 'succeeded' : 'failed';
  const body = { path, name: NAME, id, choice: 'current', start, outcome, hasRun: true };
  await stage.ask(request, 'POST /v1/snapshots/jobs/report', {}, body);
  return false;
}

export async function forgetJob(
  stage: Stage,
  model: Model,
  request: StepOf<'forgetJob'>,
): Promise<false> {
  const { by, path } = request;
  if (!forget(model, by)) return false;
  succeededOn(model).delete(by);
  await stage.ask(request, 'POST /v1/snapshots/jobs/forget', {}, { name: NAME });
  const { snapshots } = await stage.ask(ADMIN, 'GET /v1/snapshots', { path });
  const holders = snapshots.flatMap((it) => it.holders);
  const isHeld = holders.some((it) => it.by === by && it.name === `job ${NAME}`);
  model.require(!isHeld, '5 a forgotten job holds nothing', path, by);
  return false;
}

function forget(model: Model, by: Person): boolean {
  for (const { holders } of model.snapshots.values()) holders.delete(holderOf(by));
  return namedJobsOf(model).delete(by);
}

/** A rollback ends the jobs on the snapshot that it leaves, and none on the one that it chooses or an older one. */
export async function rollingBack<Shown extends { readonly id: string }>(
  model: Model,
  root: string,
  rollBack: () => Promise<Shown>,
): Promise<Shown> {
  const jobs = [...namedJobsOf(model)].filter(([, job]) => job.root === root);
  const left = model.snapshotsOf(root).find(({ current }) => current);
  const isQuiet = model.passes.size === 0;
  // A load may end while the request is under way.
  const note = (): void => model.rejected.beginRollback(model.snapshotsOf(root));
  const before = new Map(jobs.map(([by, job]) => [by, job.rolledBack]));
  for (const [by, job] of jobs) {
    job.rolledBack = 'maybe';
    model.snapshots.get(job.id)?.holders.delete(holderOf(by));
  }
  note();
  model.watchers.add(note);
  const shown = await rollBack()
    .finally(() => model.watchers.delete(note))
    .catch((thrown: unknown) => {
      const isRefused =
        thrown instanceof Refusal && ['conflict', 'forbidden', 'not_found'].includes(thrown.code);
      for (const [by, job] of isRefused ? jobs : []) {
        job.rolledBack = before.get(by);
        if (!job.rolledBack) model.snapshots.get(job.id)?.holders.add(holderOf(by));
      }
      throw thrown;
    });
  const { id } = shown;
  const chosen = model.snapshots.get(id);
  if (isQuiet) model.rejected.endRollback(left, chosen);
  for (const [by, job] of isQuiet && left ? jobs : []) {
    const own = model.snapshots.get(job.id);
    if (own === left && numberOf(id) < numberOf(job.id) && differ(own, chosen))
      job.rolledBack = 'yes';
    else if (!before.get(by) && numberOf(job.id) <= numberOf(id) && differ(own, left)) {
      job.rolledBack = undefined;
      own?.holders.add(holderOf(by));
    }
  }
  return shown;
}
