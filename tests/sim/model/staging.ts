/**
 * A staged version, from its load to its promotion or removal, with a tag that moves to it. It is one step, so no other
 * step meets a staged snapshot. `staging.test.ts` has those stories.
 */
import type { Chance } from '../raft/chance.ts';
import { publications } from './draw-tags.ts';
import type { Model } from './manual/model.ts';
import { LABEL, NAMES, type Load, type Step, type StepOf } from './manual/steps.ts';
import { ADMIN, type Stage } from './stage.ts';

const STAGED_SHARE = 0.35;
/** Above those of the other steps. */
const FIRST_CONTENT = 9000;
const [TAG, MOVED_TAG] = ['next', 'prod'];

/** The steps have a chance of their own, as tags do. */
export function withStaging(steps: readonly Step[], chance: Chance): Step[] {
  const [place, load] = chance.pick(publications(steps).filter(([, it]) => !it.load.every)) ?? [];
  if (!load || !chance.hit(STAGED_SHARE)) return [...steps];
  const { path, by } = load;
  const next = NAMES.slice(0, 3).map(
    (name, at) => [`${path}/${name}`, FIRST_CONTENT + at] as const,
  );
  return steps.toSpliced(
    place!,
    0,
    { kind: 'change', contents: Object.fromEntries(next) },
    { kind: 'stage', path, by, at: chance.whole(0, 4), isPromoted: chance.hit(0.6) },
  );
}

/** @param read checks what the readers of the directory get @returns false if the directory is not at rest */
export async function stageVersion(
  stage: Stage,
  model: Model,
  request: StepOf<'stage'>,
  read: () => Promise<unknown>,
): Promise<boolean> {
  const { path, by } = request;
  const currentId = () => model.snapshotsOf(path).find((it) => it.root === path && it.current)?.id;
  const before = currentId();
  const isAtRest = model.passes.size === 0 && model.isCalm(model.nowMs());
  if (!before || !isAtRest || model.asked.hasScheduledSnapshots([path])) return false;
  const load = (fields: Load) => loaded(stage, model, request, { path, snapshot: true, ...fields });
  const tag = (body: object) =>
    stage.ask(ADMIN, 'POST /v1/snapshots/tag', {}, { path, tag: MOVED_TAG, ...body });

  const staged = model.snapshots.get((await load({ tag: TAG, stage: true })).stagedId ?? '');
  if (!staged) return true;
  const { id, tags } = staged;
  try {
    await tag({ id: before, on: [LABEL] }).catch(() => tag({ id: before }));
    await tag({ id, move: true });
    tags.set(MOVED_TAG, ADMIN.by);
    const again = await load({});
    const isWithheld = again.state !== 'SUCCEEDED' || again.stagedId === id;
    model.require(isWithheld && currentId() === before, '3 a staged snapshot waits', path, id);
    await read();
    if (!request.isPromoted) return true;
    model.beginPublication(staged.pass.spec);
    await stage.ask(request, 'POST /v1/snapshots/promote', {}, { path, id: TAG });
    await stage.sleep(100);
    model.require(currentId() === id, '3 a promotion publishes', path, `${by}: ${id}`);
    await read();
    return true;
  } finally {
    if (currentId() !== id) staged.mayGo = 'unless held';
    tags.clear();
    for (const name of [MOVED_TAG, TAG])
      await stage.ask(ADMIN, 'POST /v1/snapshots/untag', {}, { path, tag: name }).catch(() => {});
    await stage.sleep(100);
  }
}

async function loaded(stage: Stage, model: Model, request: StepOf<'stage'>, load: Load) {
  const id = await model.asked.during(load, request.by, async () => {
    const { jobId } = await stage.ask(request, 'POST /v1/jobs', {}, load);
    model.asked.expect(jobId);
    return jobId;
  });
  await stage.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' });
  await stage.ask(ADMIN, 'POST /v1/jobs/:id/stop', { id });
  await stage.sleep(100);
  return stage.ask(ADMIN, 'GET /v1/jobs/:id', { id });
}
