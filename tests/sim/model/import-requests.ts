/**
 * An import, from its export to its removal. The model is not told of its job and its snapshot, so all other promises
 * have to hold as if there had been none.
 */
import type { Model } from './manual/model.ts';
import type { StepOf } from './manual/steps.ts';
import { contentOfEtag } from './shared-bucket.ts';
import { ADMIN, type Stage } from './stage.ts';

/** The first lock file of each directory. Later imports take it again, when its snapshot may be gone. */
const LOCKS = new WeakMap<Model, Map<string, string>>();

export async function importFiles(stage: Stage, model: Model, request: StepOf<'import'>) {
  const { path, by } = request;
  const locks = LOCKS.get(model) ?? new Map<string, string>();
  LOCKS.set(model, locks);
  // An export may fail while names are lost.
  const lock = locks.get(path) ?? (await stage.export(ADMIN, path).catch(() => ''));
  if (!lock.includes('"digest"')) return false;
  locks.set(path, lock);
  const files = lock
    .split('\n')
    .slice(1, -2)
    .map((line) => JSON.parse(line) as { name: string; version: string })
    .map(({ name, version }) => ({ name, content: contentOfEtag(version) }));
  const isSupplied = files.every(({ name, content }) => {
    const file = `${path}/${name}`;
    return by === 'admin'
      ? model.supplies(file, content, true)
      : model.bucket.has(file) === content;
  });

  const { jobId, followUpJobId: id = jobId } = await stage.import(request, lock, { path });
  const job = await stage.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '80s' });
  const isGone = job.failedFiles.some(({ code }) => /^(ufs_changed|ufs_not_found)$/.test(code));
  model.require(!isGone || !isSupplied, '3 an import takes what the store has', path, job.state);
  if (job.snapshotId === undefined) {
    await stage.ask(ADMIN, 'POST /v1/jobs/:id/stop', { id });
    return true;
  }
  for (const { name, content } of files) {
    const got = await stage.read(request.at, `${path}/.snapshot/${job.snapshotId}/${name}`);
    const isExact = typeof got === 'string' || got.value === content;
    model.require(isExact, '1 an import has the versions of its lock file', path, name);
  }
  await stage.ask(request, 'POST /v1/snapshots/remove', {}, { path, id: job.snapshotId });
  return true;
}
