/** Commands about the owners of pins, and what they mean for the rules of the paths: see `pin-record.ts`. */
import type { JobId } from '../../../base/ids.ts';
import { submit } from './apply-submit.ts';
import { keepPath, setRule, withKeptRule } from './apply-rule.ts';
import { done, refuse, type Applied, type ClusterState } from '../cluster-state.ts';
import { TEAMS_FORMAT } from '../cluster-format.ts';
import type { CommandOf, SubmitResult } from '../commands.ts';
import { isActiveState, rootsOf } from '../records/job-record.ts';
import { snapshotItems, sumOfBytes } from '../kept-bytes.ts';
import type { PinRecord } from '../records/pin-record.ts';

/** A submit that is refused pins nothing. */
export function submitAndKeep(state: ClusterState, command: CommandOf<'job.submit'>): Applied {
  const { keepUntilMs: untilMs, spec, atMs } = command;
  const submitted = submit(state, command);
  if (untilMs === undefined || !submitted.result.ok) return submitted;
  const result = submitted.result.value as SubmitResult;
  const jobId = result.followUpJobId ?? result.jobId;
  let next = submitted.state;
  for (const path of rootsOf(spec)) {
    const kept = keep(next, { kind: 'rule.keep', path, untilMs, atMs }, spec.owner, jobId);
    if (!kept.result.ok) return { ...kept, state };
    next = kept.state;
  }
  return { ...submitted, state: next };
}

/** Pins a path for a time, or ends the pins whose time is over. Each owner has a time of its own. */
export function keep(
  state: ClusterState,
  command: CommandOf<'rule.keep'>,
  owner = '',
  jobId?: JobId,
): Applied {
  const { path, untilMs, atMs } = command;
  const rule = state.rules.get(path);
  const known = state.pins.filter((pin) => pin.path === path);
  const applied = keepPath(state, command, owner);
  const isForEver = rule?.pinned === true && rule.keepUntilMs === undefined;
  if (!applied.result.ok || isForEver || (known.length === 0 && owner === '')) return applied;
  if (untilMs === null) {
    const isOver = (pin: PinRecord): boolean => pin.path === path && (pin.untilMs ?? 0) <= atMs;
    return { ...applied, state: without(applied.state, isOver) };
  }
  const own = known.find((pin) => pin.owner === owner);
  const pins = state.pins.map((pin) =>
    pin === own ? { ...pin, untilMs: Math.max(pin.untilMs ?? 0, untilMs) } : pin,
  );
  if (known.length === 0 && rule?.keepUntilMs !== undefined) {
    pins.push({ path, owner: '', untilMs: rule.keepUntilMs, bytes: 0 });
  }
  if (!own) pins.push({ path, owner, untilMs, bytes: 0, ...(jobId !== undefined && { jobId }) });
  return { ...applied, state: withRulesOf({ ...applied.state, pins }, [path]) };
}

/** An admin who pins or unpins a path replaces all its pins. */
export function setOwnedRule(state: ClusterState, command: CommandOf<'rule.set'>): Applied {
  const { path, changes, owner } = command;
  const applied = setRule(state, command);
  if (!applied.result.ok || changes.pinned === undefined) return applied;
  const pins = state.pins.filter((pin) => pin.path !== path);
  if (changes.pinned === true && owner !== undefined) pins.push({ path, owner, bytes: 0 });
  return { ...applied, state: { ...applied.state, pins } };
}

/** Ends the pin that a load of the owner has set. */
export function endPin(state: ClusterState, { path, owner }: CommandOf<'pin.end'>): Applied {
  const isMeant = (pin: PinRecord): boolean =>
    pin.path === path && pin.owner === owner && pin.untilMs !== undefined;
  const next = without(state, isMeant);
  return done(next, { rule: next.rules.get(path) ?? null });
}

export function claim(state: ClusterState, command: CommandOf<'job.claim'>): Applied {
  const { jobId, run } = command;
  const job = state.jobs.get(jobId);
  if (job?.run !== run || !isActiveState(job.state)) {
    return refuse(state, 'stale_term', `job ${jobId}: run ${String(run)} is over`);
  }
  const known = state.claims.find((each) => each.jobId === jobId);
  const { newBytes, shared } = state.format >= TEAMS_FORMAT ? command : {};
  const bytes = shared ? command.bytes : Math.max(command.bytes, known?.bytes ?? 0);
  const sharing = { ...(newBytes && { newBytes }), ...(shared && { shared }) };
  const others = state.claims.filter((each) => each !== known);
  const claims = [...others, { jobId, owner: job.spec.owner ?? '', bytes, ...sharing }];
  return done({ ...state, claims }, null);
}

/** Follows the verdict of a job. */
export function withoutRefusedPins(state: ClusterState, jobId: JobId): ClusterState {
  if (state.jobs.get(jobId)?.failure?.code !== 'limit_exceeded') return state;
  return without(state, (pin) => pin.jobId === jobId);
}

/**
 * Takes the sizes of an owner's pins. Oldest first, those that fit into the limit protect their paths. The
 * owner's data comes first, and then what others have added.
 */
export function measurePins(state: ClusterState, command: CommandOf<'pin.measure'>): Applied {
  const { owner, settled, maxKept = Infinity } = command;
  const [sizes, ownSizes] = [new Map(command.sizes), new Map(command.ownSizes)];
  const bytesOf = ({ path, bytes }: PinRecord): number => sizes.get(path) ?? bytes;
  const own = state.pins.filter((pin) => pin.owner === owner);
  let roomBytes = maxKept - sumOfBytes(snapshotItems(state, owner));
  for (const pin of own) if (pin.untilMs === undefined) roomBytes -= bytesOf(pin);
  const fits = (bytes: number): boolean => {
    if (bytes > Math.max(0, roomBytes)) return false;
    roomBytes -= bytes;
    return true;
  };
  const narrow = state.pins.map((pin): PinRecord => {
    if (pin.owner !== owner) return pin;
    const { isLifted: _, isNarrowed: _was, ...rest } = pin;
    if (pin.untilMs === undefined) return { ...rest, bytes: bytesOf(pin) };
    const bytes = ownSizes.get(pin.path) ?? bytesOf(pin);
    return { ...rest, bytes, ...(!fits(bytes) && { isLifted: true }) };
  });
  const pins = narrow.map((pin): PinRecord => {
    if (pin.owner !== owner || pin.isLifted) return pin;
    return fits(bytesOf(pin) - pin.bytes)
      ? { ...pin, bytes: bytesOf(pin) }
      : { ...pin, isNarrowed: true };
  });
  const claims = state.claims.filter(({ jobId }) => {
    const job = state.jobs.get(jobId);
    return job !== undefined && (isActiveState(job.state) || !settled.includes(jobId));
  });
  const paths = own.filter(({ untilMs }) => untilMs !== undefined).map(({ path }) => path);
  return done(withRulesOf({ ...state, pins, claims }, paths), null);
}

function without(state: ClusterState, isMeant: (pin: PinRecord) => boolean): ClusterState {
  const paths = state.pins.filter(isMeant).map(({ path }) => path);
  if (paths.length === 0) return state;
  return withRulesOf({ ...state, pins: state.pins.filter((pin) => !isMeant(pin)) }, paths);
}

/** A path is pinned until the latest time of its pins, unless all of them are lifted. */
function withRulesOf(state: ClusterState, paths: readonly string[]): ClusterState {
  return paths.reduce((next, path) => {
    const pins = state.pins.filter((pin) => pin.path === path);
    const times = pins.flatMap(({ untilMs }) => untilMs ?? []);
    const untilMs = times.length > 0 ? Math.max(...times) : undefined;
    const isPinned = pins.some(({ isLifted }) => !isLifted);
    return withKeptRule(next, path, isPinned, untilMs);
  }, state);
}
