/** Promises 4 and 5: what a cluster at rest holds, and what it says about that. */
import { copiesOn } from './effects.ts';
import { only, passes, takesAll, type File, type Held, type Model, type Pass } from './model.ts';
import type { AtRest, Broken, Finding, PathState, Schedule } from './reports.ts';
import { checkRoom, protectedBulk } from './room.ts';
import { ABSENT, BULK, filesIn, INDEXES, overlaps, PEOPLE } from './steps.ts';

/** Further copies of a snapshot may stay protected for about 15 s after the owners are back. */
const FURTHER_COPIES_MS = 20_000;
/** The "some seconds" and the "about ten minutes" of the manual. */
const RECOUNT_MS = 3000;
const ROUTINE_MS = 630_000;

/**
 * How long the manual lets a promise be broken after the cluster has said that it has nothing left to do. It gives
 * ten minutes to drop a spare copy, or to try again with a path that is reported as `short`.
 */
export function graceMsOf({ states }: AtRest, { promise, path }: Broken): number {
  if (promise === '4 a finding of snapshot is true') return RECOUNT_MS;
  const isRetried = states.some(
    (it) =>
      it.snapshot && it.pathState === 'short' && it.paths.some((root) => overlaps(root, path)),
  );
  const isRoutine =
    /protect no more/.test(promise) || (isRetried && /comes back|is short only/.test(promise));
  return isRoutine ? ROUTINE_MS : 0;
}

export function checkAtRest(model: Model, seen: AtRest): void {
  for (const file of model.files.values()) checkFile(model, seen, file);
  checkSnapshots(model, seen);
  for (const state of seen.states) checkAlarm(model, seen, state);
  checkProtection(model, seen);
  checkRoom(model, seen);
  checkFindings(model, seen);
  checkSchedules(model, seen);
}

/** What is whole on the disks is no longer at risk. */
export function noteRest(model: Model, seen: AtRest): void {
  model.hosts.rest();
  const inSnapshots = [...model.snapshots.values()].flatMap(({ files }) => [...files]);
  for (const [path, held] of [...model.files, ...inSnapshots]) {
    const file = model.files.get(path)!;
    const isKept = held !== file || (isPinned(model, file) && seen.loadedNames.includes(path));
    const isSafe =
      isKept && isWhole(seen, path, held) && !held.mayBeLost && isIdentifiable(model, held);
    if (isSafe && !model.broken.some((it) => overlaps(it.path, path)))
      Object.assign(held, { risk: undefined, deathCount: 0, isCompared: false });
    else if (lacksRoom(model, held) && !isWhole(seen, path, held)) held.risk = 'name';
  }
  model.weigh();
}

/** Whether a finding is the one that a remedy should have ended. */
export function isSameFinding(a: Finding, b: Finding): boolean {
  return a.level === b.level && a.subject === b.subject && a.path === b.path;
}

function leastCopies({ hostCount }: AtRest, { pass }: Held): number {
  return Math.min(
    hostCount,
    pass?.spec.on?.includes('*') ? hostCount : (pass?.spec.replicaCount ?? 1),
  );
}

function isWhole(seen: AtRest, path: string, held: Held): boolean {
  return copiesOn(seen, path, only(held)) >= leastCopies(seen, held);
}

function isAsked(held: Held): boolean {
  return only(held) !== ABSENT && held.pass !== undefined;
}

/** Below the pin of a team with `maxKept`, only its own files are pinned. */
function isPinned(model: Model, { path, pass }: File): boolean {
  return model.rules.pinsOf(path).some(({ by }) => !PEOPLE[by].maxKept || by === pass?.spec.owner);
}

/**
 * After all copies of a snapshot's metadata are lost, the leader has to list the path. That helps only if nothing
 * has changed.
 */
function isIdentifiable(model: Model, held: Held): boolean {
  const { pass, deathCount } = held;
  if (!pass || 'path' in held || deathCount < pass.spec.replicaCount) return true;
  const isLater = (it: Model['touches'][number]): boolean =>
    it.atMs >= pass.sinceMs &&
    it.pass?.spec !== pass.spec &&
    pass.roots.some((root) => overlaps(root, it.path));
  return !model.touches.some(isLater);
}

/** Where the bulk has the room, a kept file stays, but need not come back or move. */
function lacksRoom(model: Model, { risk, pass }: Held): boolean {
  const mayHaveLost =
    risk !== undefined || model.hosts.unsettledUntilMs >= (pass?.sinceMs ?? Infinity);
  return mayHaveLost && model.crowdedUntilMs > model.nowMs();
}

function isOwed(model: Model, path: string, held: Held): boolean {
  const isRefused = model.rules.of(path, 'quota') ?? model.rules.of(path, 'freshness') === 'skip';
  if (lacksRoom(model, held)) return false;
  return isAsked(held) && !held.mayBeLost && !isRefused && isIdentifiable(model, held);
}

/** The state of a load of several paths has the first one's name. */
function concerns({ paths }: PathState, { roots }: File): boolean {
  return paths.some((path) => [...roots].some((root) => overlaps(path, root)));
}

/** Whether the store has changed the file since its load began, so that it may be loaded no longer. */
function mayHaveFollowed(model: Model, path: string, { pass }: Held): boolean {
  return model.bucket.since(path, pass?.sinceMs ?? -Infinity).length > 1;
}

/** A pin only prevents eviction. Peers repair what has further copies, and nothing comes from the store. */
function staysPinned(model: Model, file: File): boolean {
  const { path, risk } = file;
  return (
    isPinned(model, file) &&
    !risk &&
    isOwed(model, path, file) &&
    !mayHaveFollowed(model, path, file)
  );
}

function checkFile(model: Model, seen: AtRest, file: File): void {
  const { path } = file;
  // In a snapshot directory, readers get the snapshots.
  if (!isAsked(file) || model.snapshotsOf(path).length > 0) return;
  const states = seen.states.filter((it) => !it.snapshot && concerns(it, file));
  const text = `v${only(file)} has ${copiesOn(seen, path, only(file))} of ${leastCopies(seen, file)} copies`;
  const isCached = isWhole(seen, path, file);
  if (staysPinned(model, file)) model.require(isCached, '5 a pinned file stays', path, text);
  if (file.pass?.spec.index || model.bucket.has(path) === ABSENT) return;
  const isCalledWhole = states.length > 0 && states.every((it) => it.pathState === 'whole');
  model.require(isCached || !isCalledWhole, '4 a whole path lacks nothing', path, text);
}

function checkSnapshots(model: Model, seen: AtRest): void {
  for (const { id, root, files } of model.snapshots.values()) {
    const state = seen.states.find((it) => it.snapshot === id);
    model.require(state !== undefined, '4 a snapshot has a state', root, id, id);
    for (const [path, held] of files) {
      if (!isAsked(held)) continue;
      const count = copiesOn(seen, path, only(held));
      const text = `v${only(held)} of ${id} has ${count} of ${leastCopies(seen, held)} copies`;
      if (isOwed(model, path, held))
        model.require(isWhole(seen, path, held), '5 a snapshot comes back', path, text, id);
      model.require(
        count > 0 || state?.pathState !== 'whole',
        '4 a whole path lacks nothing',
        path,
        text,
        id,
      );
    }
  }
}

/** A state other than `whole` needs its reason. */
function checkAlarm(model: Model, seen: AtRest, state: PathState): void {
  const {
    paths: [root = ''],
    snapshot,
    pathState,
    reason,
  } = state;
  if (pathState === 'whole' || filesIn(root).length === 0) return;
  const files =
    snapshot === undefined
      ? [...model.files].filter(([, file]) => concerns(state, file))
      : [...model.snapshots.get(snapshot)!.files];
  const mostOf = (path: string, held: Held): number =>
    snapshot
      ? Math.max(held.pass!.spec.replicaCount, leastCopies(seen, held))
      : model.files.get(path)!.mostCopies;
  // A file whose metadata is lost is not loaded, although a read or a former owner may have left its bytes.
  const isNameLost = (path: string, held: Held): boolean =>
    !snapshot && held.risk === 'name' && !seen.loadedNames.includes(path);
  const mayLack = ([path, held]: readonly [string, Held]): boolean =>
    [...held.versions].some(
      (it) =>
        it !== ABSENT &&
        (held.mayBeLost ||
          isNameLost(path, held) ||
          !isIdentifiable(model, held) ||
          copiesOn(seen, path, it) < mostOf(path, held)),
    );
  const isReplaced = ([path, held]: readonly [string, Held]): boolean =>
    !snapshot && mayHaveFollowed(model, path, held);
  const isTrue =
    pathState === 'unproved'
      ? !snapshot && isUnprovedFor(model, state)
      : pathState === 'short' && (files.some(mayLack) || files.some(isReplaced));
  model.require(isTrue, `4 a path is ${pathState} only for a reason`, root, reason ?? '', snapshot);
}

/** Whether the case holds that the reason names. A plain load of all files of the path ends each. */
function isUnprovedFor(model: Model, { paths, reason = '' }: PathState): boolean {
  const isUnfinished = reason.includes('its load is');
  return paths.some((path) => {
    const touches = model.touches.filter((it) => overlaps(it.path, path));
    const isOfAll = ({ spec }: Pass): boolean =>
      takesAll(spec) && !spec.snapshot && !spec.metadataOnly;
    const full = touches.findLast(
      (it) => it.state === 'SUCCEEDED' && it.path === path && isOfAll(it.pass!),
    );
    const since = touches.slice(full ? touches.indexOf(full) + 1 : 0);
    if (isUnfinished) return since.some((it) => it.pass && it.state !== 'SUCCEEDED');
    if (reason.includes('members have gone'))
      return model.hosts.unsettledUntilMs >= (full?.pass!.sinceMs ?? -Infinity);
    if (reason.includes('snapshots were removed'))
      return model
        .filesIn(path)
        .some(({ plainMs }) => plainMs !== undefined && plainMs >= (full?.pass!.sinceMs ?? 0));
    // The snapshots of the path are removed, or a free has taken another path of its load.
    return (
      reason.includes('cannot be counted') && (since.length > 0 || full?.pass!.roots.length !== 1)
    );
  });
}

function checkProtection(model: Model, seen: AtRest): void {
  const snapshots = [...model.snapshots.values()];
  const bulk = protectedBulk(model, seen);
  const bounds = {
    pins: { least: 0, most: bulk.pins },
    snapshots: { least: 0, most: bulk.snapshots },
  };
  let belowPinsBytes = bulk.pins;
  const hasFurther =
    model.nowMs() < model.hosts.unsettledUntilMs + FURTHER_COPIES_MS || seen.dead.length > 0;
  for (const { path, content, segments } of seen.cached) {
    const file = model.files.get(path);
    if (!file) continue;
    const upTo = (most: number): number =>
      segments.reduce((sum, it) => sum + it.bytes * Math.min(it.copies, most), 0);
    const inSnapshots = snapshots
      .flatMap(({ files }) => files.get(path) ?? [])
      .filter((it) => it.versions.has(content));
    const isOnly =
      seen.cached.filter((it) => it.path === path && it.content === content).length === 1;
    // A copy that a snapshot protects counts as pinned too.
    const mostBytes = upTo(inSnapshots.length > 0 && hasFurther ? Infinity : file.mostCopies);
    if (model.rules.mayBePinned(path)) bounds.pins.most += mostBytes;
    if (model.rules.mayBePinned(path)) belowPinsBytes += upTo(Infinity);
    if (inSnapshots.length > 0) bounds.snapshots.most += mostBytes;
    if (
      isOnly &&
      isAsked(file) &&
      only(file) === content &&
      staysPinned(model, file) &&
      inSnapshots.length === 0
    )
      bounds.pins.least += upTo(leastCopies(seen, file));
    const sure = inSnapshots.filter(
      (it) => isAsked(it) && isIdentifiable(model, it) && !it.mayBeLost,
    );
    if (isOnly)
      bounds.snapshots.least += upTo(Math.max(0, ...sure.map((it) => leastCopies(seen, it))));
  }
  model.require(
    seen.pinnedBytes <= belowPinsBytes,
    '5 pins protect only their paths',
    '',
    `${seen.pinnedBytes} of ${belowPinsBytes} bytes`,
  );
  for (const [what, count] of [
    ['pins', seen.pinnedBytes],
    ['snapshots', seen.leasedBytes],
  ] as const) {
    const { least, most } = bounds[what];
    const text = `${count} bytes, not ${least} to ${most}`;
    model.require(count >= least, `5 ${what} protect all that was asked for`, '', text);
    model.require(count <= most, `5 ${what} protect no more than was asked for`, '', text);
  }
  for (const path of new Set([...model.rules.pins, ...seen.rules].map((it) => it.path))) {
    const isListed = seen.rules.some((it) => it.path === path && it.pinned);
    const isWanted = model.rules.pinsOf(path).some((it) => it.path === path);
    // A pin that has grown beyond `maxKept` protects less, or nothing.
    const mayBeSuspended =
      overlaps(BULK, path) && model.rules.pinsOf(path).some(({ by }) => PEOPLE[by].maxKept);
    model.require(
      isListed === isWanted || (isWanted && mayBeSuspended),
      '3 the pins are those that were asked for',
      path,
      `it is ${isListed ? '' : 'not '}pinned`,
    );
  }
}

function isFrozen(model: Model, { spec }: Schedule): boolean {
  const paths = spec.paths ?? [spec.path];
  if (spec.snapshot || spec.index || model.rules.isLive) return false;
  return paths.every((it) => model.snapshotsOf(it).length > 0);
}

function checkFindings(model: Model, seen: AtRest): void {
  const alarms = seen.findings.filter(({ level }) => level === 'wrong');
  for (const {
    paths: [path = ''],
    snapshot,
    pathState,
  } of seen.states)
    if (snapshot && pathState === 'short')
      model.require(
        alarms.some((it) => it.path === path),
        '4 a short snapshot is a finding',
        path,
        'it is none',
      );
  for (const { spec } of seen.schedules.filter((it) => isFrozen(model, it)))
    model.require(
      alarms.some(({ subject, path }) => subject === 'schedule' && path === spec.path),
      '4 a schedule that does not reach readers is a finding',
      spec.path,
      'it is none',
    );
  for (const address of seen.dead)
    model.require(
      seen.findings.some(({ text }) => text.includes(address) && / down/.test(text)),
      '4 a dead host is a finding',
      '',
      address,
    );
  for (const { subject, path = '', text } of alarms) {
    const isTrue =
      subject === 'cluster'
        ? seen.dead.some((it) => text.includes(it))
        : subject === 'schedule'
          ? seen.schedules.some(
              (it) => it.spec.path === path && (it.failure ?? it.spec.when ?? isFrozen(model, it)),
            )
          : seen.states.some((it) => it.paths[0] === path && it.pathState === 'short');
    model.require(isTrue, `4 a finding of ${subject} is true`, path, text);
  }
}

function checkSchedules(model: Model, { schedules }: AtRest): void {
  for (const { spec } of schedules.filter((it) => !it.paused && !it.failure)) {
    const current = model.snapshotsOf(spec.path).find((it) => it.current);
    for (const path of filesIn(...(spec.paths ?? INDEXES[spec.path] ?? [spec.path]))) {
      const newest = model.bucket.newest(path);
      const held = spec.snapshot ? current?.files.get(path) : model.files.get(path);
      if (spec.fit || !passes(spec, path, newest)) continue;
      model.require(
        held?.versions.has(newest.content) === true,
        '4 a current schedule has loaded the store',
        path,
        `v${newest.content} is not loaded`,
      );
    }
  }
}
