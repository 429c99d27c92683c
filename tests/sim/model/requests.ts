/** What people ask of the cluster. Each request goes to a peer, and its result to the model. */
import type { Happenings } from './happenings.ts';
import {
  beginWarnings,
  checkFreed,
  checkLoaded,
  checkOptions,
  checkRule,
  isForbidden,
} from './manual/effects.ts';
import {
  causesOf,
  isOfCluster,
  judged,
  snapshotNamed,
  type ClusterRequest,
} from './manual/refusals.ts';
import { checkSettings } from './manual/settings.ts';
import type { Model, Snapshot } from './manual/model.ts';
import { bytesBelow } from './manual/room.ts';
import { beforeStart } from './manual/starts.ts';
import { BUCKET, isWithin, LOAD_WAIT, rootsOf, type Request, type StepOf } from './manual/steps.ts';
import type { FileRequests } from './file-requests.ts';
import { ADMIN, Refusal, type Stage } from './stage.ts';
import { handOver } from './hand-over.ts';
import { endJob, forgetJob, rollingBack, startJob } from './named-jobs.ts';
import { importFiles, rebuild } from './import-requests.ts';
import { stageVersion } from './staging.ts';
import { tag, untag } from './tag-requests.ts';

export class Requests {
  readonly #stage: Stage;
  readonly #model: Model;
  readonly #happenings: Happenings;
  readonly #files: FileRequests;

  constructor(stage: Stage, model: Model, happenings: Happenings, files: FileRequests) {
    this.#stage = stage;
    this.#model = model;
    this.#happenings = happenings;
    this.#files = files;
  }

  /** Resolves with whether the request has succeeded. */
  async send(request: Request): Promise<boolean> {
    const model = this.#model;
    try {
      const result = isOfCluster(request)
        ? await judged(
            model,
            request,
            (ms) => causesOf(model, request, ms),
            () => this.#send(request),
          )
        : await this.#files.send(request);
      const isDone = result !== false;
      model.require(
        !isDone || !isForbidden(request),
        '3 a principal stays within its paths and its role',
        request.path,
        request.by,
      );
      return isDone;
    } catch (thrown) {
      if (!(thrown instanceof Refusal)) throw thrown;
      this.#stage.world.say(`refused: ${thrown.message}`);
      return false;
    } finally {
      model.weigh();
    }
  }

  /** Resolves with false if there is nothing to ask for. */
  #send(request: ClusterRequest): Promise<unknown> {
    const [stage, { rules }] = [this.#stage, this.#model];
    const { path } = request;
    switch (request.kind) {
      case 'load': {
        const load = this.#model.rejected.withId(request.load);
        return this.#model.asked.during(load, request.by, () => this.#load({ ...request, load }));
      }
      case 'stop':
      case 'retry':
      case 'verify':
        return this.#steer(request);
      case 'unschedule':
        return this.#unschedule(request);
      case 'rollback':
        return this.#rollBack(request);
      case 'remove':
        return this.#remove(request);
      case 'hold':
      case 'release':
        return this.#hold(request);
      case 'startJob':
        return startJob(stage, this.#model, request);
      case 'endJob':
        return endJob(stage, this.#model, request);
      case 'forgetJob':
        return forgetJob(stage, this.#model, request);
      case 'tag':
        return tag(stage, this.#model, request);
      case 'stage':
        return stageVersion(stage, this.#model, request, () =>
          this.send({ ...ADMIN, at: request.at, kind: 'read', path }),
        );
      case 'rebuild':
        return rebuild(stage, this.#model, request);
      case 'import':
        return importFiles(stage, this.#model, request);
      case 'untag':
        return untag(stage, this.#model, request);
      case 'handOver':
        return handOver(stage, this.#model, request);
      case 'free':
        return this.#free(request);
      case 'rule':
        return this.#setRule(request);
      case 'apply': {
        const setup = {
          mounts: [
            {
              path: BUCKET,
              writes: rules.writes,
              ...(rules.mountFreshness && { freshness: rules.mountFreshness }),
            },
          ],
          rules: [{ path, ...request.rule }],
          schedules: [request.load],
        };
        const ask = () =>
          stage.ask(request, 'POST /v1/cluster/setup', { prune: String(request.prune) }, setup);
        return this.#model.asked
          .during(request.load, request.by, ask)
          .then(() => rules.replace(path, request.rule, request.prune));
      }
      case 'transfer':
      case 'drain':
      case 'forget':
        return this.#changeMembers(request);
      case 'placement':
        this.#model.hosts.unsettle();
        return stage.ask(
          request,
          'POST /v1/cluster/placement',
          {},
          { placement: request.placement },
        );
      case 'mount':
        return stage
          .ask(request, 'PATCH /v1/mounts', {}, { path, freshness: request.freshness })
          .then(() => (rules.mountFreshness = request.freshness));
      case 'switch':
        return this.#switch(request);
      case 'remount':
        return this.#remount();
    }
  }

  async #load(request: StepOf<'load'>): Promise<void> {
    const [stage, model, { load, by }] = [this.#stage, this.#model, request];
    const sinceMs = stage.nowMs();
    if (load['ifMissing']) return this.#start(request);
    if (load.every) {
      const { schedule, jobId, followUpJobId } = await stage.ask(
        request,
        'POST /v1/schedules',
        {},
        load,
      );
      model.asked.expect(followUpJobId ?? jobId);
      checkOptions(model, load, schedule.spec);
      return;
    }
    const before = model.publishersOf(request.path);
    const checkWarnings = beginWarnings(model, load);
    const {
      jobId,
      followUpJobId,
      shortfall,
      outcome,
      warnings = [],
    } = await stage.ask(request, 'POST /v1/jobs', {}, load);
    const id = followUpJobId ?? jobId;
    if (followUpJobId ?? outcome !== 'already-running') model.asked.expect(id);
    checkWarnings(warnings);
    if (load.keep)
      for (const root of rootsOf(load)) model.rules.change(root, by, { keep: load.keep }, id);
    const accepted = await stage.ask(ADMIN, 'GET /v1/jobs/:id', { id });
    if (followUpJobId ?? !shortfall)
      checkOptions(
        model,
        load,
        accepted.spec,
        outcome === 'already-running' ? warnings : undefined,
      );
    if (followUpJobId && load['priority']) {
      const ahead = await stage.ask(ADMIN, 'GET /v1/jobs/:id', { id: jobId });
      checkOptions(model, { path: request.path, priority: load['priority'] }, ahead.spec, []);
    }
    const isSteady = JSON.stringify(before) === JSON.stringify(model.publishersOf(request.path));
    if (
      outcome !== 'already-running' &&
      isSteady &&
      model.isCalm(sinceMs) &&
      load.path === request.path
    )
      checkSettings(model, load, accepted.spec, before, warnings);
    if (request.isDetached) return;
    const job = await stage.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: LOAD_WAIT });
    await stage.sleep(100);
    const disks = await stage.disks();
    const isAlone = model.passes.size === 0 && model.isCalm(sinceMs);
    if (job.state === 'SUCCEEDED' && isAlone)
      checkLoaded(
        model,
        { ...job, isResumed: outcome === 'resumed' },
        sinceMs,
        job.counters,
        disks,
      );
  }

  async #start(request: StepOf<'load'>): Promise<void> {
    const [stage, model, { load, by }] = [this.#stage, this.#model, request];
    const { schedules } = await stage.ask(ADMIN, 'GET /v1/schedules', {});
    const judge = beforeStart(model, request, schedules);
    const answer = await stage.ask(request, 'POST /v1/jobs', {}, load).catch((thrown: unknown) => {
      if (thrown instanceof Refusal) judge(thrown.code);
      throw thrown;
    });
    const { jobId: id, outcome } = answer;
    if (outcome === 'present') {
      judge(answer);
      return;
    }
    if (outcome !== 'already-running') model.asked.expect(id);
    const { spec } = await stage.ask(ADMIN, 'GET /v1/jobs/:id', { id });
    const started = outcome === 'already-running' ? undefined : spec;
    judge({ ...answer, started });
    if (started) {
      const { ifMissing: _if, ...options } = load;
      const {
        snapshot: _snapshot,
        keepSnapshots: _count,
        when: _when,
        ignoreNew: _new,
        ...plain
      } = options;
      // It has taken the marker of an unfinished load, which excludes `ignoreNew`.
      const isMarked = answer.warnings?.some((it) => it.includes('waits for that marker too'));
      const { ignoreNew: _ignored, ...marked } = options;
      checkOptions(model, spec.snapshot ? (isMarked ? marked : options) : plain, spec);
      if (load.keep)
        for (const root of spec.paths ?? [spec.path])
          model.rules.change(root, by, { keep: load.keep });
    }
    if (!request.isDetached) await stage.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: LOAD_WAIT });
  }

  async #setRule(request: StepOf<'rule'>): Promise<void> {
    const [stage, model, { path, by, change }] = [this.#stage, this.#model, request];
    const { rule } = await stage.ask(request, 'POST /v1/cache/rules', {}, { path, ...change });
    model.rules.change(path, by, change);
    checkRule(model, path, change, rule);
    if (!change.quota) return;
    model.weigh();
    await stage.sleep(100);
    const mostBytes =
      1024 * Number.parseInt(change.quota, 10) + bytesBelow(await stage.disks(), path);
    model.rules.quotas.set(path, { mostBytes, sinceMs: stage.nowMs() });
  }

  async #steer(request: StepOf<'stop' | 'retry' | 'verify'>): Promise<void> {
    const [stage, model, { kind, path }] = [this.#stage, this.#model, request];
    const { id } = await stage.ask(request, 'POST /v1/jobs/lookup', {}, { path });
    if (kind === 'verify') {
      await stage.ask(request, 'POST /v1/jobs/:id/verify', { id, repair: 'true' });
      return;
    }
    model.retried = kind === 'retry' ? id : undefined;
    try {
      await stage.ask(request, `POST /v1/jobs/:id/${kind}`, { id });
      await stage.sleep(100);
    } finally {
      model.retried = undefined;
    }
    if (kind === 'stop') model.require(!model.passes.has(id), '3 a stop stops', path, id);
  }

  async #unschedule(request: Request): Promise<boolean> {
    const find = async () =>
      (await this.#stage.ask(request, 'GET /v1/schedules', {})).schedules.find(
        (it) => it.spec.path === request.path,
      );
    const { id } = (await find()) ?? {};
    if (!id) return false;
    await this.#stage.ask(request, 'DELETE /v1/schedules/:id', { id });
    this.#model.require((await find())?.id !== id, '3 a schedule ends', request.path, id);
    return true;
  }

  async #rollBack(request: StepOf<'rollback'>): Promise<void> {
    const [stage, model, { path, which }] = [this.#stage, this.#model, request];
    const id = which && snapshotNamed(this.#model, path, which)?.id;
    const shown = await rollingBack(model, path, () =>
      stage.ask(request, 'POST /v1/snapshots/rollback', {}, { path, id }),
    );
    await stage.sleep(100);
    const { schedules } = await stage.ask(ADMIN, 'GET /v1/schedules', {});
    const goesOn = schedules.some(
      ({ spec, paused }) => spec.path === path && spec.snapshot && !paused,
    );
    // A new snapshot of the same files may have pushed out the one that was meant.
    const showsSameFiles = async (): Promise<boolean> =>
      (await stage.ask(ADMIN, 'GET /v1/snapshots', {})).snapshots.some(
        (it) =>
          it.root === path &&
          it.current &&
          it.fileCount === shown.fileCount &&
          it.bytes === shown.bytes,
      );
    const isShown = model.snapshots.get(id ?? shown.id)?.current ?? (await showsSameFiles());
    model.require(isShown && !goesOn, '3 a rollback stays', path, `to ${shown.id}`);
    const saysLive = shown.warning?.includes('changes only which snapshot is current') === true;
    model.require(
      saysLive === model.rules.isLive,
      '3 a rollback says what it changes',
      path,
      shown.id,
    );
    model.require(!shown.written, '3 a rollback leaves no written file', path, shown.id);
  }

  /** Only its maker or an admin may remove a snapshot, and only with force if it is held or tagged. */
  async #removing<Result>(
    { by, path }: Request,
    meant: readonly Snapshot[],
    force: boolean,
    ask: () => Promise<Result>,
  ): Promise<Result> {
    const before = meant.map(({ mayGo }) => mayGo);
    // A request that fails may have been carried out.
    for (const { id, ids } of meant) ids.delete(id);
    const { keptParts, rules } = this.#model;
    if (meant.length > 0 && !rules.pins.some((it) => it.path === path)) keptParts.delete(path);
    for (const it of meant)
      if (by === 'admin' || by === it.by) it.mayGo = force ? 'now' : 'unless held';
    try {
      const result = await ask();
      await this.#stage.sleep(100);
      for (const { id, root } of meant) this.#model.removedIds.set(root, id);
      for (const { id } of meant)
        this.#model.require(
          !this.#model.snapshots.has(id),
          '3 a snapshot is removed',
          path,
          id,
          id,
        );
      return result;
    } finally {
      for (const [at, it] of meant.entries()) it.mayGo = before[at];
    }
  }

  #remove(request: StepOf<'remove'>): Promise<unknown> {
    const { path, which, force } = request;
    const meant =
      which === 'all'
        ? this.#model.snapshotsOf(path)
        : [snapshotNamed(this.#model, path, which) ?? []].flat();
    const body = {
      path,
      force,
      ...(which === 'all' ? { all: true } : { id: meant[0]?.id ?? 'current' }),
    };
    const { removingAll } = this.#model;
    if (which === 'all') removingAll.set(path, request.by);
    return this.#removing(request, meant, force, () =>
      this.#stage.ask(request, 'POST /v1/snapshots/remove', {}, body),
    ).finally(() => removingAll.delete(path));
  }

  async #hold(request: StepOf<'hold' | 'release'>): Promise<false> {
    const { kind, path, which, by } = request;
    const snapshot = snapshotNamed(this.#model, path, which);
    const body = {
      path,
      id: snapshot?.id ?? 'current',
      holder: 'job',
      ...(kind === 'hold' && { lease: '1d' }),
    };
    if (kind === 'release') snapshot?.holders.delete(by);
    await this.#stage.ask(request, `POST /v1/snapshots/${kind}`, {}, body);
    if (kind === 'hold') snapshot?.holders.add(by);
    // A team may hold a snapshot of which it may read a part.
    return false;
  }

  async #free(request: StepOf<'free'>): Promise<void> {
    const [stage, model, { path, evenPinned }] = [this.#stage, this.#model, request];
    const below = evenPinned
      ? [...model.snapshots.values()].filter(({ root }) => isWithin(path, root))
      : [];
    const sinceMs = stage.nowMs();
    const wasIdle = model.passes.size === 0;
    try {
      await this.#removing(request, below, true, () =>
        stage.ask(request, 'POST /v1/cache/free', {}, { path, evenPinned }),
      );
    } catch (thrown) {
      if ((thrown as Refusal).code !== 'forbidden') model.free(path, evenPinned, false);
      throw thrown;
    }
    const disks = await stage.disks();
    const isAlone = wasIdle && !model.touches.some(({ atMs, pass }) => pass && atMs >= sinceMs);
    model.free(path, evenPinned, isAlone);
    if (model.isCalm(sinceMs)) checkFreed(model, path, sinceMs, disks);
  }

  async #changeMembers({ kind, at }: StepOf<'transfer' | 'drain' | 'forget'>): Promise<unknown> {
    const [stage, { hosts }] = [this.#stage, this.#model];
    const host = await stage.hostAt(at + 1);
    const { members } = await stage.ask(ADMIN, 'GET /v1/cluster', {});
    if (kind === 'transfer')
      return (
        members.some(({ id, role }) => id === host.id && role !== 'learner') &&
        stage.ask(ADMIN, 'POST /v1/cluster/transfer', {}, { to: host.id })
      );
    const dead = members.find(
      ({ id, state }) => state !== 'left' && !stage.hosts.some((it) => it.id === id),
    );
    if (kind === 'forget')
      return (
        !!dead && stage.ask(ADMIN, 'DELETE /v1/cluster/members/:id', { id: dead.id, force: 'true' })
      );
    if (stage.away.size > 0 || !this.#happenings.canSpare([host])) return false;
    stage.away.add(host);
    try {
      hosts.unsettle();
      await stage.ask(ADMIN, 'DELETE /v1/cluster/members/:id', { id: host.id });
      hosts.drain(host.id);
      const isOver = async (): Promise<boolean> =>
        (host.isRetired && !host.isUp) || (await this.#happenings.stuckMembers()).length > 0;
      return await stage.waitFor(isOver, 120_000, 1000);
    } finally {
      stage.away.delete(host);
      hosts.unsettle();
    }
  }

  async #switch(request: StepOf<'switch'>): Promise<void> {
    const [stage, model, { path, writes, force }] = [this.#stage, this.#model, request];
    const { rules, snapshots } = model;
    const [isSwitch, ids] = [writes !== rules.writes, [...snapshots.keys()]];
    const { warning } = await stage.ask(
      request,
      'PATCH /v1/mounts',
      { force: String(force) },
      { path, writes },
    );
    rules.writes = writes;
    if (isSwitch && writes === 'refused') model.endLive();
    const needsForce = isSwitch && ids.some((id) => snapshots.has(id));
    model.require(force || !needsForce, '3 a switch spares snapshots without force', path, writes);
    model.require(!!warning === isSwitch, '3 a switch says what readers see', path, writes);
  }

  async #remount(): Promise<void> {
    const [stage, model] = [this.#stage, this.#model];
    await stage.ask(ADMIN, 'DELETE /v1/mounts', { path: BUCKET });
    await stage.sleep(100);
    model.free(BUCKET, true, true);
    model.rules.mountFreshness = null;
    const mount = { path: BUCKET, writes: model.rules.writes };
    await stage.ask(ADMIN, 'POST /v1/mounts', { force: 'true' }, mount);
  }
}
