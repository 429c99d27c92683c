/**
 * An import, from its export to its removal. The model is not told of its job and its snapshot, so all other promises
 * have to hold as if there had been none.
 */
import { lockOf } from '../../support/lock-text.ts';
import type { Model } from './manual/model.ts';
import {
  ABSENT,
  FILES,
  isWithin,
  SEGMENT_BYTES,
  sizeOf,
  type Content,
  type Step,
  type StepOf,
} from './manual/steps.ts';
import { contentOfEtag, etagOf } from './shared-bucket.ts';
import { ADMIN, type Stage } from './stage.ts';

/** The first lock file of each directory. Later imports take it again, when its snapshot may be gone. */
const LOCKS = new WeakMap<Model, Map<string, string>>();

const KEPT = new WeakMap<Model, Imported[]>();

interface File {
  readonly name: string;
  readonly content: Content;
}

interface Imported {
  readonly request: StepOf<'import' | 'rebuild'>;
  readonly id: string;
  readonly files: readonly File[];
}

export async function importFiles(stage: Stage, model: Model, request: StepOf<'import'>) {
  const { path } = request;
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
  const made = await imported(stage, model, request, lock, files);
  if (made) await end(stage, model, made);
  return true;
}

/** Imports what the bucket has. The snapshot stays beside the next steps. */
export async function rebuild(stage: Stage, model: Model, request: StepOf<'rebuild'>) {
  const { path } = request;
  const files = FILES.filter((it) => isWithin(path, it))
    .map((it) => ({ name: it.slice(path.length + 1), content: model.bucket.has(it) }))
    .filter(({ content }) => content !== ABSENT);
  const kept = KEPT.getOrInsert(model, []);
  if (files.length === 0 || kept.some((it) => it.request.path === path)) return false;
  const entryOf = (file: string) => {
    const content = model.bucket.has(file);
    return { sizeBytes: sizeOf(content), version: etagOf(content) };
  };
  const lock = await lockOf(
    path,
    files.map(({ name }) => `/${name}`),
    entryOf,
    SEGMENT_BYTES,
  );
  const made = await imported(stage, model, request, lock, files);
  if (made) kept.push(made);
  return true;
}

/** These steps count or remove all snapshots of a directory, or are refused in other words where it has an import. */
export async function endImportsBefore(step: Step, stage: Stage, model: Model): Promise<void> {
  if (!['rest', 'free', 'remove', 'rollback', 'handOver', 'import', 'stage'].includes(step.kind))
    return;
  for (const made of KEPT.get(model)?.splice(0) ?? []) await end(stage, model, made);
}

async function imported(
  stage: Stage,
  model: Model,
  request: Imported['request'],
  lock: string,
  files: readonly File[],
): Promise<Imported | undefined> {
  const { path, by } = request;
  const isSupplied = files.every(({ name, content }) => {
    const file = `${path}/${name}`;
    return by === 'admin'
      ? model.supplies(file, content, true)
      : model.bucket.has(file) === content;
  });

  const { jobId, followUpJobId: id = jobId } = await stage.import(request, lock, {
    path,
    hold: 'job',
  });
  const job = await stage.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '80s' });
  const isGone = job.failedFiles.some(({ code }) => /^(ufs_changed|ufs_not_found)$/.test(code));
  model.require(!isGone || !isSupplied, '3 an import takes what the store has', path, job.state);
  if (job.snapshotId !== undefined) return { request, id: job.snapshotId, files };
  await stage.ask(ADMIN, 'POST /v1/jobs/:id/stop', { id });
  return undefined;
}

async function end(stage: Stage, model: Model, { request, id, files }: Imported): Promise<void> {
  const { path } = request;
  for (const { name, content } of files) {
    const got = await stage.read(request.at, `${path}/.snapshot/${id}/${name}`);
    const isExact = typeof got === 'string' || got.value === content;
    model.require(isExact, '1 an import has the versions of its lock file', path, name);
  }
  await stage.ask(request, 'POST /v1/snapshots/remove', {}, { path, id, force: true });
}
