/** An admin hands a directory over. The steps have a chance of their own, as tags do. */
import type { Chance } from '../raft/chance.ts';
import { publications } from './draw-tags.ts';
import type { Model } from './manual/model.ts';
import { mayLoad, type Step, type StepOf } from './manual/steps.ts';
import { ADMIN, type Stage } from './stage.ts';

const HANDED_SHARE = 0.4;

/** After a publication, often a team gets the directory. Then both teams try to publish it. */
export function withHandOvers(steps: readonly Step[], chance: Chance): Step[] {
  const [place, load] = chance.pick(publications(steps)) ?? [];
  if (!load || !chance.hit(HANDED_SHARE)) return [...steps];
  const { path } = load;
  const teams = chance.shuffled(['vision', 'speech'] as const);
  const to = teams.find((it) => mayLoad(it, path) && it !== load.by) ?? teams[0]!;
  const by = chance.hit(0.9) ? 'admin' : to;
  const handed: Step = { kind: 'handOver', path, to, by, at: chance.whole(0, 4) };
  return steps.toSpliced(place!, 0, handed, ...teams.map((by) => ({ ...load, by })));
}

export async function handOver(
  stage: Stage,
  model: Model,
  request: StepOf<'handOver'>,
): Promise<void> {
  const { path, to } = request;
  model.asked.handOver(path, to);
  const { owner } = await stage.ask(request, 'POST /v1/snapshots/hand-over', {}, { path, to });
  model.handOver(path, to);
  const { schedules } = await stage.ask(ADMIN, 'GET /v1/schedules', {});
  const publishers = schedules.flatMap(({ spec }) =>
    spec.snapshot && spec.path === path ? [spec.owner] : [],
  );
  const isHanded = [owner, ...publishers].every((it) => it === to) && mayLoad(to, path);
  model.require(isHanded, '3 a directory is handed over with its schedule', path, to);
}
