/**
 * The faults that the product is known to have. A broken promise is excused only if it is the fault's own, and the
 * history of its path has all that the fault needs. Whoever fixes a fault deletes its entry.
 */
import { only, passes, type Model, type Pass } from './manual/model.ts';
import type { Broken } from './manual/reports.ts';
import { ABSENT, filesIn, overlaps, PEOPLE, type Person, type Step } from './manual/steps.ts';

interface Case extends Broken {
  readonly model: Model;
  /** The steps so far. */
  readonly played: readonly Step[];
}

export const EXCUSED: Readonly<Record<string, (it: Case) => boolean>> = {
  'a snapshot that follows a deletion raises a false loss': (it) =>
    /^4 a path is short|^4 a remedy/.test(it.promise) &&
    /files are lost/.test(it.text) &&
    loadsAt(it).some(
      (pass) =>
        pass.spec.snapshot && filesIn(...pass.roots).some((path) => wasDeleted(it.model, path)),
    ),

  'one other change stops the restoring of replaced versions': ({ promise, path, model }) => {
    const file = model.files.get(path);
    if (promise !== '5 a pinned file comes back' || !file?.pass || file.deathCount === 0)
      return false;
    const { roots, sinceMs, spec } = file.pass;
    const isOtherChange = (it: Model['touches'][number]): boolean =>
      it.isByPeer &&
      it.atMs >= sinceMs &&
      it.pass?.spec !== spec &&
      roots.some((root) => overlaps(root, it.path));
    return model.bucket.has(path) !== only(file) && model.touches.some(isOtherChange);
  },

  'a path stays unproved after a lost member, because of an older load that the new one does not replace':
    (it) =>
      it.promise === '4 a remedy ends its finding' &&
      /is unproved: members have gone/.test(it.text) &&
      loadsAt(it).some(
        ({ spec }) => spec.path !== it.path || spec.paths || PEOPLE[spec.owner as Person].maxKept,
      ),

  'the remedy for a pinned path that lacks deleted files goes in a circle': ({
    promise,
    path,
    text,
    model,
  }) =>
    promise === '4 a remedy ends its finding' &&
    /is short|the caches lack a part/.test(text) &&
    filesIn(path).some(
      (it) =>
        wasDeleted(model, it) && model.rules.pinsOf(it).some(({ untilMs }) => untilMs === Infinity),
    ),

  'a pinned path has no state and does not heal after its snapshots are removed': ({
    promise,
    path,
    model,
  }) =>
    /^4 a pinned path has a state|^5 a pinned file comes back|^4 a whole path lacks/.test(
      promise,
    ) &&
    model.snapshotsOf(path).length === 0 &&
    model.touches.some(
      (it) =>
        it.pass?.spec.snapshot &&
        overlaps(it.path, path) &&
        it.atMs >= (model.files.get(path)?.pass?.sinceMs ?? Infinity),
    ),

  'a snapshot whose filter left out a file is not restored after a double loss': ({
    promise,
    path,
    snapshot = '',
    model,
  }) => {
    const { root = '', pass, files } = model.snapshots.get(snapshot) ?? {};
    if (
      promise !== '5 a snapshot comes back' ||
      files!.get(path)!.deathCount < pass!.spec.replicaCount
    )
      return false;
    return filesIn(root).some(
      (it) => model.bucket.has(it) !== ABSENT && !passes(pass!.spec, it, model.bucket.newest(it)),
    );
  },
};

export function excuseOf(
  broken: Broken,
  model: Model,
  played: readonly Step[],
): string | undefined {
  return Object.keys(EXCUSED).find((kind) => EXCUSED[kind]!({ ...broken, model, played }));
}

function loadsAt({ model, path }: Case): Pass[] {
  return model.touches.flatMap((it) => (it.pass && overlaps(it.path, path) ? it.pass : []));
}

function wasDeleted({ bucket }: Model, path: string): boolean {
  return bucket
    .since(path, -Infinity)
    .slice(1)
    .some(({ content }) => content === ABSENT);
}
