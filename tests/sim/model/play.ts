/**
 * Plays a run on a simulated cluster and in the model. It ends at the first broken promise.
 *
 * In a run, an admin, two teams and a reader use every operation that changes something, through the REST
 * routes. Between their requests the bucket changes and goes away, caches fill, and hosts stall, restart, join
 * and die.
 *
 * The model is in `manual`, and imports nothing of the product. Where the manual leaves a choice, it allows
 * each outcome. It judges as soon as the cluster reports no more work, and repairs nothing first.
 * `manual/reports.ts` lists the promises.
 *
 * The model has no guests, pins of versioned paths, FUSE mounts or S3 port. Only large files take a team to
 * its `maxKept`. Requests come one after the other, while loads, schedules and faults go on beside them.
 * `sim/history` and `sim/cluster` have the concurrent clients, and the faults of links and disks.
 */
import { changesAfter } from '../../../src/cluster/state/records/change-search.ts';
import type { JobSpec } from '../../../src/load/job/spec/spec.ts';
import { commandOf } from './commands.ts';
import { LOAD_OPTIONS } from './declared.ts';
import { FileRequests } from './file-requests.ts';
import { Happenings } from './happenings.ts';
import { endImportsBefore } from './import-requests.ts';
import { inspect } from './inspection.ts';
import { checkEntered } from './manual/checks.ts';
import { checkEnd } from './manual/effects.ts';
import { Model } from './manual/model.ts';
import type { Broken } from './manual/reports.ts';
import { checkLimits } from './manual/room.ts';
import { BUCKET, type Run } from './manual/steps.ts';
import { Requests } from './requests.ts';
import { ADMIN, Stage } from './stage.ts';

export interface Outcome {
  readonly broken: Broken | undefined;
  /** Of the steps that have begun, with the peers that they went to. */
  readonly commands: readonly string[];
  readonly called: Stage['called'];
}

export interface Options {
  readonly log?: ((line: string) => void) | undefined;
}

export async function play(run: Run, { log }: Options = {}): Promise<Outcome> {
  const stage = new Stage(run, log);
  const { world } = stage;
  const model = new Model(() => stage.nowMs(), run.isVersioned, LOAD_OPTIONS);
  const commands: string[] = [];
  let isOver = false;
  await stage.formed();
  void playSteps(stage, model, run, commands)
    .catch((thrown: unknown) =>
      model.require(false, '4 the run goes on', '', String((thrown as Error).stack)),
    )
    .finally(() => (isOver = true));
  for (let seen = world.history.state, isLast = false; model.broken.length === 0 && !isLast;) {
    isLast = isOver;
    await world.time.step(world.time.nowMs + 1000);
    const { state } = world.history;
    if (state.members !== seen.members)
      for (const { id, state: it } of state.members.values()) if (it === 'down') model.loseHost(id);
    if (state.jobs !== seen.jobs || state.snapshots !== seen.snapshots) tell(model, state);
    for (const { kind, path } of changesAfter(state.changes, seen.changes.last))
      if (kind === 'write' || kind === 'delete') checkEntered(model, path);
    seen = state;
    if (world.violation)
      model.require(false, '4 the simulator finds nothing', '', world.violation.message);
  }
  for (const each of model.broken) world.say(`BROKEN ${JSON.stringify(each)}`);
  // Steps that are still under way find no host, and wait for a time that never comes.
  for (const peer of stage.peers) peer.crash(false);
  return { broken: model.broken[0], called: stage.called, commands };
}

/** The lists of jobs and snapshots, as soon as any peer could show them. */
function tell(model: Model, { jobs, snapshots }: Stage['world']['history']['state']): void {
  model.allJobs = [...jobs.values()].map((job) => ({ ...job, spec: job.spec as JobSpec }));
  const ended = model.follow(
    [...jobs.values()]
      .filter(({ spec }) => !spec.from)
      .map((job) => ({
        ...job,
        spec: job.spec as JobSpec,
        mostFetchedBytes: Math.max(
          0,
          ...Object.values(job.checkpoint?.tallies ?? {}).map(
            (it) => it.previous.ufsBytes + it.current.ufsBytes,
          ),
        ),
      })),
    [...snapshots.values()].flatMap(({ root, current, snapshots: all }) =>
      all
        .filter(({ imported }) => !imported)
        .map(({ id, jobId }) => ({ id, root, jobId, current: id === current })),
    ),
  );
  for (const [job, pass] of ended) {
    checkEnd(model, job, pass);
    checkLimits(model, job, pass);
  }
}

async function playSteps(stage: Stage, model: Model, run: Run, commands: string[]): Promise<void> {
  const happenings = new Happenings(stage, model);
  const files = new FileRequests(stage, model, happenings);
  const requests = new Requests(stage, model, happenings, files);
  await stage.ask(ADMIN, 'POST /v1/mounts', {}, { path: BUCKET });
  // A new cluster gets its voters one by one.
  const voterCount = () => stage.leader()?.services?.cluster.consensus.status().voters.length ?? 0;
  await stage.waitFor(() => voterCount() >= run.hostCount, 10_000);
  for (const step of run.steps) {
    const peers = stage.responding.map((it) => stage.peers.indexOf(it));
    commands.push(commandOf(step, peers));
    stage.world.say(`STEP ${commands.at(-1)}`);
    await endImportsBefore(step, stage, model);
    if (step.kind === 'rest')
      await inspect({ stage, model, happenings, requests }, step.followsRemedies);
    else if (!('by' in step)) await happenings.play(step);
    else await requests.send(step);
    happenings.following.played(step);
    await stage.sleep(20);
  }
}
