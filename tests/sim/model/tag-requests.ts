/** The requests about tags, and the comparison of a tagged snapshot with the current one. */
import type { Model, Snapshot } from './manual/model.ts';
import { snapshotNamed, taggedAs } from './manual/refusals.ts';
import { ABSENT, type StepOf } from './manual/steps.ts';
import { contentOfEtag } from './shared-bucket.ts';
import { ADMIN, type Stage } from './stage.ts';

export async function tag(stage: Stage, model: Model, request: StepOf<'tag'>): Promise<void> {
  const { path, name, which, by } = request;
  const known = taggedAs(model, path, name);
  const body = { path, tag: name, id: snapshotNamed(model, path, which)?.id ?? 'current' };
  const { id } = await stage.ask(request, 'POST /v1/snapshots/tag', {}, body);
  const stays = !known || (known.id === id && known.tags.get(name) === by);
  model.require(stays, '3 a tag never moves', path, `${name} names ${id}`);
  model.snapshots.get(id)?.tags.set(name, by);
}

/** Before the tag goes, it still has to name its snapshot. */
export async function untag(stage: Stage, model: Model, request: StepOf<'untag'>): Promise<void> {
  const { path, name, by } = request;
  const tagged = taggedAs(model, path, name);
  if (tagged) await checkDiff(stage, model, tagged, name);
  const maker = tagged?.tags.get(name);
  const mayRemove = by === 'admin' || by === maker;
  if (mayRemove) tagged?.tags.delete(name);
  await stage.ask(request, 'POST /v1/snapshots/untag', {}, { path, tag: name });
  model.require(mayRemove, '3 only its maker or an admin removes a tag', path, `${by}: ${name}`);
}

/** A diff may fail while names are lost. One that ends names exactly the files that differ. */
async function checkDiff(
  stage: Stage,
  model: Model,
  tagged: Snapshot,
  name: string,
): Promise<void> {
  const { root } = tagged;
  const lines = await stage.lines(ADMIN, 'GET /v1/snapshots/diff', { path: root, from: name });
  const report = lines.find((line) => 'report' in line)?.report;
  const later = report && model.snapshots.get(report.to);
  if (!later) return;
  model.require(report.from === tagged.id, '3 a tag never moves', root, `${name}: ${report.from}`);
  const changes = lines.flatMap((line) => ('changes' in line ? line.changes : []));
  for (const [path, { versions }] of tagged.files) {
    const after = later.files.get(path)!.versions;
    const change = changes.find((each) => each.path === path);
    const content = change ? contentOfEtag(change.version) : ABSENT;
    const earlier = change?.earlier ? contentOfEtag(change.earlier.version) : ABSENT;
    const [from, to] = change?.kind === 'removed' ? [content, ABSENT] : [earlier, content];
    const isTrue = change
      ? from !== to && versions.has(from) && after.has(to)
      : [...versions].some((it) => after.has(it));
    model.require(isTrue, '1 a diff names what differs', path, change?.kind ?? 'not named');
  }
}
