/** Brings the cluster to rest, holds it against the model, and follows the remedies of `doctor`. */
import { findingsOf, probedOf } from '../../../src/findings/findings.ts';
import { remedyOf } from './commands.ts';
import type { Happenings } from './happenings.ts';
import { checkAtRest, graceMsOf, isSameFinding, noteRest } from './manual/at-rest.ts';
import type { Model } from './manual/model.ts';
import type { AtRest } from './manual/reports.ts';
import { PIN_SLACK_MS } from './manual/rules.ts';
import { ABSENT, BULK, isWithin, MARKER } from './manual/steps.ts';
import type { Requests } from './requests.ts';
import { ADMIN, type Stage } from './stage.ts';

const RESTING_MAX_MS = 300_000;
const LOOK_AGAIN_MAX_MS = 60_000;
/** Longer than the wait for a replaced version to go, and than the interval of a schedule. */
const SWEEP_MS = 4000;
const QUIET_MS = 12_000;
/** Until a new leader counts. */
const COUNT_MS = 1000;
const LOOK_INTERVAL_MS = 1000;
/** A lost snapshot needs a load, and then a removal. */
const REMEDY_ROUND_COUNT = 3;
const MARKER_CONTENT = 99;

interface Parts {
  readonly stage: Stage;
  readonly model: Model;
  readonly happenings: Happenings;
  readonly requests: Requests;
}

export async function inspect(parts: Parts, followsRemedies: boolean): Promise<void> {
  const seen = await checkedRest(parts, followsRemedies);
  if (seen && followsRemedies) await followRemedies(parts, seen);
}

/** The states hold by themselves, and then also for a new leader, which counts all snapshots anew. */
async function checkedRest(parts: Parts, changesLeader: boolean): Promise<AtRest | undefined> {
  const seen = await judgedRest(parts);
  if (!changesLeader || !seen?.states.some(({ snapshot }) => snapshot)) return seen;
  await changeLeader(parts.stage);
  return judgedRest(parts, COUNT_MS);
}

/** Looks again only while the manual gives the cluster more time for all that is broken. */
async function judgedRest(parts: Parts, leastMs?: number): Promise<AtRest | undefined> {
  const { stage, model } = parts;
  let seen = await rest(parts, leastMs);
  for (const firstMs = stage.nowMs(); seen;) {
    const [count, waitedMs, looked] = [model.broken.length, stage.nowMs() - firstMs, seen];
    checkAtRest(model, seen);
    const broken = model.broken.slice(count);
    if (broken.length === 0) {
      noteRest(model, seen);
      return seen;
    }
    const overdue = broken.filter((it) => waitedMs >= graceMsOf(looked, it));
    model.broken.splice(count, Infinity, ...overdue);
    if (model.broken.length > count) return undefined;
    stage.world.say(`not yet: ${broken.map(({ promise }) => promise).join()}`);
    seen = await rest(parts, Math.min(LOOK_AGAIN_MAX_MS, Math.max(SWEEP_MS, waitedMs)));
  }
  return undefined;
}

async function changeLeader(stage: Stage): Promise<void> {
  const { members } = await stage.ask(ADMIN, 'GET /v1/cluster', {});
  const next = members.find(({ role, state }) => role === 'voter' && state === 'up');
  if (next) {
    await stage.ask(ADMIN, 'POST /v1/cluster/transfer', {}, { to: next.id });
    return;
  }
  const leader = stage.leader()!;
  await leader.stop();
  leader.start();
  await stage.waitFor(() => leader.services, RESTING_MAX_MS);
}

async function followRemedies(parts: Parts, first: AtRest): Promise<void> {
  const { stage, model, requests } = parts;
  // The bulk is short of room, and a later step frees it.
  let seen = first;
  let open = first.findings.filter((it) => remedyOf(it) && !isWithin(BULK, it.path ?? ''));
  for (let round = 0; round < REMEDY_ROUND_COUNT && open.length > 0; round++) {
    const followed: typeof open = [];
    for (const finding of open) {
      stage.world.say(`${finding.text}: ${finding.remedy}`);
      const [remedy, failedCount] = [remedyOf(finding)!, model.failedCount];
      // A job that holds a lost snapshot gets its removal refused, and the refusal names `--force`.
      const isHeld =
        remedy.kind === 'remove' && round > 0 && /is lost in part|is short/.test(finding.text);
      // The model judges a load that fails.
      if (
        (await requests.send(isHeld ? { ...remedy, force: true } : remedy)) &&
        model.failedCount === failedCount
      )
        followed.push(finding);
    }
    const next = await checkedRest(
      parts,
      followed.some(({ path }) => path),
    );
    if (!next) return;
    seen = next;
    open = seen.findings.filter(
      (it) => remedyOf(it) && followed.some((other) => isSameFinding(it, other)),
    );
  }
  for (const { path = '', text, remedy } of open)
    model.require(false, '4 a remedy ends its finding', path, `${text}: ${remedy}`);
}

async function rest(
  { stage, model, happenings }: Parts,
  leastMs?: number,
): Promise<AtRest | undefined> {
  const quietMs = stage.world.history.state.schedules.size > 0 ? QUIET_MS : SWEEP_MS;
  const quietFromMs = stage.nowMs() + (leastMs ?? quietMs);
  let [seen, obstacle]: [AtRest | undefined, string | undefined] = [undefined, undefined];
  const attempt = async (): Promise<boolean> => {
    for (const { spec } of model.passes.values())
      if (spec.when && model.bucket.has(`${spec.path}/${MARKER}`) === ABSENT)
        happenings.put(`${spec.path}/${MARKER}`, MARKER_CONTENT);
    const nowMs = stage.nowMs();
    const changedMs = model.touches.findLast(({ pass }) => !pass?.isScheduled)?.atMs ?? 0;
    const obstacles = {
      'a fault lasts':
        stage.away.size > 0 ||
        nowMs <
          Math.max(
            quietFromMs,
            model.hosts.unsettledUntilMs,
            model.bucket.awayUntilMs + 2 * QUIET_MS,
            changedMs + quietMs,
          ),
      'a pin ends': model.rules.pins.some(
        ({ untilMs }) => Math.abs(untilMs - nowMs) < PIN_SLACK_MS + SWEEP_MS,
      ),
      'a job is active': model.passes.size > 0,
    };
    [obstacle] = Object.entries(obstacles).find(([, isThere]) => isThere) ?? [];
    if (obstacle) return false;
    const touchCount = model.touches.length;
    const mayLackRoom = model.crowdedUntilMs > nowMs || model.rules.quotas.size > 0;
    if (await happenings.endStuckDrain(mayLackRoom)) return false;
    const looked = await look(stage, mayLackRoom);
    if (typeof looked === 'string') obstacle = looked;
    else if (model.touches.length === touchCount && model.passes.size === 0) seen = looked;
    return seen !== undefined;
  };
  await stage.waitFor(attempt, RESTING_MAX_MS, LOOK_INTERVAL_MS);
  model.require(
    seen !== undefined,
    '4 the cluster comes to rest',
    '',
    obstacle ?? 'jobs keep running',
  );
  stage.world.say(
    `at rest: ${JSON.stringify({ ...(seen as AtRest | undefined), cached: undefined, bulk: undefined, loadedNames: undefined })}`,
  );
  return seen;
}

/** Resolves with a text if the cluster says that it still works. */
async function look(stage: Stage, mayLackRoom: boolean): Promise<AtRest | string> {
  const view = await stage.ask(ADMIN, 'GET /v1/cluster', {});
  const { members, repair, epoch, keptPaths = [] } = view;
  const isLive = (id: string): boolean => stage.hosts.some((it) => it.id === id);
  if (
    view.stale ||
    members.some(({ id, state }) =>
      isLive(id) ? state !== 'up' : state !== 'down' && state !== 'left',
    )
  )
    return 'members change';
  // Repair keeps offering what its owner has no room for.
  const isStuck = (it: (typeof repair)[number]) => it.waitsForRoom ?? it.bytesPerSecond === 0;
  if (repair.some((it) => it.epoch !== epoch || !(it.idle || (mayLackRoom && isStuck(it)))))
    return `repair works: ${JSON.stringify(repair)}`;
  const busy = keptPaths.find(
    ({ pathState, reason = '' }) =>
      pathState === 'restoring' || /not been counted|store fails/.test(reason),
  );
  if (busy) return JSON.stringify(busy);
  const { loads } = await stage.ask(ADMIN, 'GET /v1/loads', {});
  const probed = probedOf(await stage.ask(ADMIN, 'POST /v1/doctor', {}));
  const ofLoads = loads.flatMap(({ paths, pathState, reason }) =>
    pathState ? { paths, pathState, reason } : [],
  );
  return {
    hostCount: stage.hosts.length,
    dead: members.filter(({ state }) => state === 'down').map(({ address }) => address),
    states: [...keptPaths.map((it) => ({ ...it, paths: [it.path] })), ...ofLoads],
    findings: findingsOf({ view, probed, loads }).filter(({ level }) => level !== 'ok'),
    schedules: (await stage.ask(ADMIN, 'GET /v1/schedules', {})).schedules,
    rules: (await stage.ask(ADMIN, 'GET /v1/cache/rules', {})).rules,
    ...(await stage.disks()),
  };
}
