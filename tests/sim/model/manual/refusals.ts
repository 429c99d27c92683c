/**
 * Promise 3: a refusal has a cause that the manual gives for its code, and that holds while the request is under way.
 * `originals.ts` has the causes for writes, `readers.ts` those for reads, and `starts.ts` narrows those for starts.
 */
import { isSamePaths, rootsOfSpec } from './asked.ts';
import { isForbidden } from './effects.ts';
import { isKept, type Model, type Snapshot } from './model.ts';
import { mayHaveLostSnapshot } from './named-jobs.ts';
import { changesFilters } from './settings.ts';
import { ABSENT, filesIn, isWithin, LABEL, mayLoad, overlaps, PEOPLE, rootsOf } from './steps.ts';
import { SEGMENT_BYTES } from './steps.ts';
import type { Load, Person, Request, StepOf, Which } from './steps.ts';

/** By the code of an error, whether one of its causes holds. */
export type Causes = Readonly<Record<string, unknown>>;

export type FileKind = 'read' | 'put' | 'delete' | 'copy' | 'move' | 'download' | 'rename';
type Kind = Exclude<Request['kind'], FileKind>;
export type ClusterRequest = StepOf<Kind>;

/**
 * Sends the request, and judges its refusal.
 * @param causesOf gets the time of sending. It is asked then, whenever the model changes, and at the end.
 */
export async function judged<Result>(
  model: Model,
  what: { readonly kind: string; readonly path: string },
  causesOf: (sinceMs: number) => Causes,
  ask: () => Promise<Result>,
): Promise<Result> {
  const sinceMs = model.nowMs();
  const codes = new Set<string>();
  const note = (): void => {
    for (const [code, holds] of Object.entries(causesOf(sinceMs))) if (holds) codes.add(code);
  };
  note();
  model.watchers.add(note);
  try {
    return await ask();
  } catch (thrown) {
    const { code, message } = thrown as { code?: string; message: string };
    note();
    const promise = `3 a refused ${what.kind} has a cause` as const;
    if (code !== undefined) model.require(codes.has(code), promise, what.path, message);
    throw thrown;
  } finally {
    model.watchers.delete(note);
  }
}

export function isOfCluster(request: Request): request is ClusterRequest {
  return request.kind in CAUSES;
}

export function causesOf(model: Model, request: ClusterRequest, sinceMs: number): Causes {
  const own = (CAUSES[request.kind] as Row<Kind>)(model, request, sinceMs);
  return { ...own, forbidden: isForbidden(request) || own['forbidden'] };
}

export function snapshotNamed(model: Model, path: string, which: Which): Snapshot | undefined {
  const all = model.snapshotsOf(path);
  return all.find(({ id }) => id === which) ?? all.at(which === 'oldest' ? 0 : -1);
}

export function taggedAs(model: Model, path: string, name: string): Snapshot | undefined {
  return ownSnapshots(model, path).find(({ tags }) => tags.has(name));
}

type Row<Of extends Kind> = (model: Model, request: StepOf<Of>, sinceMs: number) => Causes;

const CAUSES: { readonly [Of in Kind]: Row<Of> } = {
  load: (model, { load, by }, sinceMs) => {
    const causes = ofLoad(model, load, by, sinceMs);
    if (!load['ifMissing']) return causes;
    const hasSnapshot = rootsOf(load).some((it) => model.snapshotsOf(it).length > 0);
    const ofStart = { pending: true, snapshot_lost: hasSnapshot, not_found: hasSnapshot };
    return {
      ...causes,
      ...ofStart,
      forbidden: causes['forbidden'] || rootsOf(load).some((it) => !mayLoad(by, it)),
    };
  },
  apply: (model, { load, by }, sinceMs) => ofLoad(model, load, by, sinceMs),
  stop: (model, { path, by }) => {
    const job = lastJobOf(model, path);
    const isActive = job && model.passes.has(job.id);
    return { not_found: !job, forbidden: isActive && !mayEnd(model, by, job.spec.owner, [path]) };
  },
  retry: (model, { path, by }, sinceMs) => {
    const job = lastJobOf(model, path);
    if (!job) return { not_found: true };
    const { spec, state } = job;
    const load = { ...spec, segmentSize: spec.segmentSizeBytes, replicas: spec.replicaCount };
    const causes = ofLoad(
      model,
      { ...load, index: undefined, on: spec.on?.[0] } as never,
      by,
      sinceMs,
    );
    return {
      ...causes,
      forbidden: causes['forbidden'] || (spec.snapshot && !isOwnerOrAdmin(by, spec.owner)),
      conflict: state === 'SUCCEEDED' || causes['conflict'] || causes['invalid_argument'],
    };
  },
  verify: (model, { path }) => {
    const job = lastJobOf(model, path);
    return { not_found: !job, conflict: job?.state !== 'SUCCEEDED' };
  },
  unschedule: (model, { path, by }) => ({ forbidden: isScheduledByOthers(model, by, [path]) }),
  rollback: (model, { path, by, which }) => {
    const all = ownSnapshots(model, path);
    const owner = model.ownerOf(path);
    return {
      not_found: all.length === 0,
      forbidden: all.length > 0 && !isOwnerOrAdmin(by, owner),
      conflict: !which && !hasEarlierFiles(all),
    };
  },
  remove: (model, { path, by, which, force }) => {
    const all = ownSnapshots(model, path);
    const meant = all.filter((it) => which === 'all' || it === snapshotNamed(model, path, which));
    return {
      not_found: all.length === 0,
      forbidden:
        meant.some((it) => !isOwnerOrAdmin(by, it.by)) ||
        (which === 'all' && isOfOthers(model, path, by)),
      conflict: meant.some((it) => (isKept(it) && !force) || (it.current && which !== 'all')),
    };
  },
  hold: (model, { path, by }, sinceMs) => ({
    not_found: model.snapshotsOf(path).length === 0,
    limit_exceeded: mayExceedLimit(model, by, sinceMs),
  }),
  startJob: (model, { path, by }, sinceMs) => ({
    not_found: model.snapshotsOf(path).length === 0,
    snapshot_lost: mayHaveLostSnapshot(model, by),
    limit_exceeded: mayExceedLimit(model, by, sinceMs),
  }),
  endJob: () => ({}),
  forgetJob: () => ({}),
  release: (model, { path }) => ({ not_found: model.snapshotsOf(path).length === 0 }),
  tag: (model, { path, by, name, which }, sinceMs) => {
    const [known, meant] = [taggedAs(model, path, name), snapshotNamed(model, path, which)];
    return {
      not_found: ownSnapshots(model, path).length === 0,
      conflict: known && (known !== meant || known.tags.get(name) !== by),
      limit_exceeded: mayExceedLimit(model, by, sinceMs),
    };
  },
  stage: (model, { path, by }, sinceMs) => ({
    ...ofLoad(model, { path, snapshot: true }, by, sinceMs),
    files_rejected: model.rejected.possibleIn(path).length > 0,
  }),
  import: ofImport,
  rebuild: ofImport,
  untag: (model, { path, by, name }) => {
    const maker = taggedAs(model, path, name)?.tags.get(name);
    return { not_found: !maker, forbidden: maker && !isOwnerOrAdmin(by, maker) };
  },
  handOver: (model, { path, to }) => ({
    not_found: ownSnapshots(model, path).length === 0,
    invalid_argument: !mayLoad(to, path),
  }),
  free: (model, { path, by, evenPinned }, sinceMs) => {
    const below = [...model.snapshots.values()].filter(({ root }) => isWithin(path, root));
    const isOthers =
      below.some((it) => it.by !== by || isOfOthers(model, it.root, by)) ||
      model.rules.pins.some((it) => overlaps(it.path, path) && it.by !== by);
    return {
      forbidden: evenPinned && by !== 'admin' && isOthers,
      peer_unreachable: model.hosts.awayCount(sinceMs) > 0,
    };
  },
  rule: (model, { path, by, change }, sinceMs) => ({
    forbidden:
      by !== 'admin' &&
      !change.keep &&
      (change.pinned !== null ||
        model.rules.pins.some((it) => it.path === path && it.untilMs === Infinity) ||
        !model.rules.pinsOf(path).some((it) => it.path === path && it.by === by)),
    limit_exceeded: change.keep && mayExceedLimit(model, by, sinceMs),
  }),
  transfer: ({ hosts }, _, sinceMs) => ({ conflict: hosts.unsettledUntilMs >= sinceMs }),
  drain: (model) => ({
    conflict: model.jobs.some(({ spec }) => spec.replicaCount >= model.hosts.count),
  }),
  forget: () => ({}),
  placement: () => ({}),
  mount: () => ({}),
  switch: ({ rules, snapshots }, { writes, force }) => ({
    conflict: writes !== rules.writes && snapshots.size > 0 && !force,
  }),
  remount: (model) => ({ conflict: model.snapshots.size > 0 || model.passes.size > 0 }),
};

function ofLoad(model: Model, load: Load, by: Person, sinceMs: number): Causes {
  const { hosts, rules } = model;
  const roots = rootsOf(load);
  const isSnapshot = !!load['snapshot'];
  const active = [...model.passes.values()];
  const meetsOtherKind = active.some(
    ({ spec, roots: other }) =>
      isSamePaths(other, roots) &&
      ((isSnapshot && !spec.snapshot) || String(spec.fit) !== String(load['fit'])),
  );
  const meetsOtherLayout = active.some(
    ({ spec, roots: other }) =>
      (!!spec.index || !!load.index || other.some((a) => roots.some((b) => overlaps(a, b)))) &&
      (spec.segmentSizeBytes !== (load['segmentSize'] ?? SEGMENT_BYTES) ||
        spec.segmented !== (load['segmented'] !== false)),
  );
  const snapshotRoots = [
    ...[...model.snapshots.values()].map(({ root }) => root),
    ...active.flatMap(({ spec }) => (spec.snapshot ? spec.path : [])),
  ];
  const nests = snapshotRoots.some((it) => it !== roots[0] && overlaps(it, roots[0]!));
  const isInPublished = snapshotRoots.some((it) => roots.some((root) => isWithin(it, root)));
  const publishers = [
    ...model.publishersOf(roots[0]!).filter(({ current }) => current),
    ...active.filter(({ spec }) => spec.snapshot && spec.path === roots[0]),
  ];
  const isKept = isSnapshot || !!load.keep;
  const isEmpty = (root: string): boolean =>
    filesIn(root).length > 0 && filesIn(root).every((it) => model.bucket.has(it) === ABSENT);
  return {
    forbidden:
      (isSnapshot && isOfOthers(model, roots[0]!, by)) ||
      (load.every && isScheduledByOthers(model, by, roots)),
    conflict:
      meetsOtherKind ||
      meetsOtherLayout ||
      (isSnapshot && nests) ||
      (isSnapshot && !load['reset'] && publishers.some(({ spec }) => changesFilters(load, spec))) ||
      (!isSnapshot && !rules.isLive && isInPublished) ||
      (load.every && !isSnapshot && model.asked.hasScheduledSnapshots(roots)) ||
      (load['keepDeleted'] && roots.some((it) => rules.of(it, 'freshness') !== 'immutable')) ||
      roots.some((it) => rules.of(it, 'freshness') === 'skip'),
    invalid_argument:
      hosts.mayLack(Number(load['replicas']) || 1, load['on'] === LABEL, sinceMs) ||
      (load['ignoreNew'] && !load['reset'] && model.asked.hasHadMarker(roots)),
    ufs_not_found: roots.every(isEmpty),
    ufs_unavailable: model.isStoreAway(sinceMs),
    cache_full:
      load.keep &&
      (model.crowdedUntilMs >= sinceMs ||
        filesIn(...roots).length === 0 ||
        filesIn(...roots).some((it) => rules.of(it, 'quota'))),
    limit_exceeded: isKept && mayExceedLimit(model, by, sinceMs),
  };
}

/** Only the bulk takes a team to its limit. */
function mayExceedLimit(model: Model, by: Person, sinceMs: number): boolean {
  return PEOPLE[by].maxKept !== undefined && model.crowdedUntilMs >= sinceMs;
}

/** A directory without an owner belongs to whoever is about to publish it. */
function isOfOthers(model: Model, root: string, by: Person): boolean {
  const owner = model.ownerOf(root);
  const loading = model
    .passesOver(root)
    .flatMap(({ spec }) => (spec.snapshot && spec.path === root ? [spec.owner] : []));
  const owners = owner === undefined ? [...loading, ...model.asked.publishersOf(root)] : [owner];
  return owners.some((it) => !isOwnerOrAdmin(by, it));
}

function mayEnd(
  model: Model,
  by: Person,
  maker: string | undefined,
  roots: readonly string[],
): boolean {
  const isOwn = (path: string): boolean =>
    model.snapshotsOf(path).some(({ root }) => isWithin(root, path) && model.ownerOf(root) === by);
  return isOwnerOrAdmin(by, maker) || roots.every(isOwn);
}

function isScheduledByOthers(model: Model, by: Person, roots: readonly string[]): boolean {
  return model.asked.schedulersOf(roots).some((maker) => !mayEnd(model, by, maker, roots));
}

function isOwnerOrAdmin(by: Person, owner: string | undefined): boolean {
  return by === 'admin' || by === owner;
}

function ownSnapshots(model: Model, path: string): Snapshot[] {
  return model.snapshotsOf(path).filter(({ root }) => root === path);
}

/** Whether a snapshot before the current one surely has other files. */
function hasEarlierFiles(all: readonly Snapshot[]): boolean {
  const at = all.findIndex(({ current }) => current);
  const differs = ({ files }: Snapshot): boolean =>
    [...files].some(([path, { versions }]) =>
      [...versions].every((it) => !all[at]!.files.get(path)!.versions.has(it)),
    );
  return all.slice(0, at).some(differs);
}

/** An active one, or else the newest. */
function lastJobOf(model: Model, path: string): Model['allJobs'][number] | undefined {
  const all = model.allJobs.filter(
    ({ spec }) => !spec.index && isSamePaths(rootsOfSpec(spec), [path]),
  );
  return all.find(({ id }) => model.passes.has(id)) ?? all.at(-1);
}

function ofImport(
  model: Model,
  { path, by }: StepOf<'import' | 'rebuild'>,
  sinceMs: number,
): Causes {
  const conflict = model.rules.of(path, 'freshness') === 'skip';
  return { ...ofLoad(model, { path }, by, sinceMs), conflict };
}
