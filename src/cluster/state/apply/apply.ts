/**
 * `apply(state, command)` gives the next state. It handles every kind of command, and the same command
 * on the same state gives the same bytes on every peer.
 */
import { addCredential, reseal, revoke, setUser } from './apply-user.ts';
import { planRestarts } from '../planned-restarts.ts';
import { invariant, unreachable } from '../../../base/invariant.ts';
import { withChanges } from './apply-change.ts';
import { free, freed, withOvertakenFrees, withoutGoneMembers } from './apply-free.ts';
import { checkpoint, finish, markMissed, numberPass, prune, stop, yieldRoom } from './apply-job.ts';
import { holdForJob, leaveJob } from '../snapshots/apply-job-hold.ts';
import {
  expireNamedJob,
  forgetNamedJob,
  reportNamedJob,
  startNamedJob,
  withRolledBackJobs,
} from '../snapshots/apply-named-job.ts';
import { retry } from './apply-submit.ts';
import {
  admitJoiner,
  announce,
  changeState,
  createCluster,
  dropMember,
  judge,
  markSlow,
  place,
  pruneMembers,
  useFormat,
} from './apply-member.ts';
import { withLoadedPaths, type LoadNotes } from './apply-loaded.ts';
import { addMount, removeMount, setMount, timeMount } from './apply-mount.ts';
import {
  claim,
  endPin,
  keep,
  measurePins,
  setOwnedRule,
  submitAndKeep,
  withoutRefusedPins,
} from './apply-pin.ts';
import { checked, withoutGoneInMarks } from './apply-load-mark.ts';
import { removeSchedule, runSchedule, setSchedule, withEndedRuns } from './apply-schedule.ts';
import { done, refuse, type ClusterState, type Applied } from '../cluster-state.ts';
import type { Command, CommandOf } from '../commands.ts';
import { applyOnce } from './apply-request.ts';
import { renamesAfter } from '../records/renames.ts';
import {
  announceStep,
  asStep,
  withdrawStep,
  handOver,
  hold,
  measureShares,
  release,
  removeSnapshot,
  rollBack,
  withoutRoots,
} from '../snapshots/apply-snapshot.ts';
import { tag, untag, withPinTags } from '../snapshots/apply-tag.ts';
import { promote } from '../snapshots/apply-stage.ts';
import { withinLimits } from './owner-limits.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import {
  expectGuests,
  withoutFreedSelections,
  withPromotedSelection,
  withSelections,
} from './apply-guest.ts';
import { whyNotOwner } from '../snapshots/directory-owners.ts';
import { withLaterJobs } from '../narrow-pins.ts';

export function apply(state: ClusterState, command: Command, notes?: LoadNotes): Applied {
  return applyOnce(state, command, (before, given) => applyNew(before, given, notes));
}

function applyNew(state: ClusterState, command: Command, notes?: LoadNotes): Applied {
  const refusal = whyForbidden(state, command);
  if (refusal !== undefined) return refuse(state, 'forbidden', refusal);
  const unlimited = followedBy((next) => withPinTags(state, next), applyKind(state, command));
  const applied = followedBy(
    (next) => withLaterJobs(state, withLoadedPaths(state, next, notes)),
    withinLimits(state, command, unlimited),
  );
  if (!state.guests) return applied;
  return followedBy((next) => withoutFreedSelections(state, withSelections(state, next)), applied);
}

/** The log decides, so that of two first publishers only one gets the directory. */
function whyForbidden(state: ClusterState, command: Command): string | undefined {
  if (!('asOwner' in command) || command.kind === 'snapshot.promote') return undefined;
  if (command.kind === 'job.submit') return whyNotOwner(state, command.spec);
  if (command.kind === 'schedule.set') return whyNotOwner(state, command.settings.spec);
  const job = state.jobs.get(command.jobId);
  return job && whyNotOwner(state, job.spec);
}

function applyKind(state: ClusterState, command: Command): Applied {
  switch (command.kind) {
    case 'cluster.create':
      return createCluster(state, command);
    case 'cluster.useFormat':
      return useFormat(state, command);
    case 'cluster.place':
      return place(state, command);
    case 'member.admit':
      return admitJoiner(state, command);
    case 'member.announce':
      return announce(state, command);
    case 'member.judge':
      return judge(state, command);
    case 'member.slow':
      return markSlow(state, command);
    case 'user.add':
      return addCredential(state, command);
    case 'user.set':
      return setUser(state, command);
    case 'user.revoke':
      return revoke(state, command);
    case 'user.seal':
      return reseal(state, command);
    case 'member.plan':
      return planRestarts(state, command);
    case 'member.drain':
      return changeState(state, command.id, 'draining', command.atMs);
    case 'member.remove':
      return followedBy(withoutGone, changeState(state, command.id, 'left', command.atMs));
    case 'member.drop':
      return followedBy(withoutGone, dropMember(state, command));
    case 'member.prune':
      return pruneMembers(state, command);
    case 'job.submit':
      return followedBy(withOvertakenFrees, submitAndKeep(state, command));
    case 'job.claim':
      return claim(state, command);
    case 'job.retry':
      return followedBy(withOvertakenFrees, retry(state, command));
    case 'job.stop':
      return followedBy(withEndedRuns, stop(state, command));
    case 'job.yield':
      return yieldRoom(state, command);
    case 'job.pass':
      return numberPass(state, command);
    case 'job.missed':
      return markMissed(state, command);
    case 'job.checkpoint':
      return checkpoint(state, command);
    case 'job.finish':
      return followedBy(
        (next) => withoutRefusedPins(withEndedRuns(next), command.jobId),
        asStep(state, command, finish),
      );
    case 'job.prune':
      return prune(state, command);
    case 'schedule.set':
      return followedBy(withOvertakenFrees, setSchedule(state, command));
    case 'schedule.run':
      return followedBy(withOvertakenFrees, runSchedule(state, command));
    case 'schedule.remove':
      return removeSchedule(state, command);
    case 'snapshot.announce':
      return announceStep(state, command);
    case 'snapshot.withdraw':
      return withdrawStep(state, command);
    case 'snapshot.rollback':
      return followedBy(
        (next) => withRolledBackJobs(state, withEndedRuns(next), command.root),
        asStep(state, command, rollBack),
      );
    case 'snapshot.promote':
      return asStep(state, command, promoteForGuests);
    case 'snapshot.handOver':
      return followedBy(withEndedRuns, handOver(state, command));
    case 'snapshot.measure':
      return measureShares(state, command);
    case 'snapshot.remove':
      return asStep(state, command, removeSnapshot);
    case 'snapshot.hold':
      return command.job ? holdForJob(state, command, command.job) : hold(state, command);
    case 'snapshot.release':
      return command.start === undefined
        ? release(state, command)
        : leaveJob(state, command, command.start);
    case 'namedJob.start':
      return startNamedJob(state, command);
    case 'namedJob.report':
      return reportNamedJob(state, command);
    case 'namedJob.expire':
      return expireNamedJob(state, command);
    case 'namedJob.forget':
      return forgetNamedJob(state, command);
    case 'snapshot.tag':
      return asStep(state, command, tag);
    case 'snapshot.untag':
      return untag(state, command);
    case 'rule.set':
      return setOwnedRule(state, command);
    case 'rule.keep':
      return keep(state, command, command.owner);
    case 'pin.end':
      return endPin(state, command);
    case 'pin.measure':
      return measurePins(state, command);
    case 'mount.add':
      return addMount(state, command);
    case 'mount.set':
      return setMount(state, command);
    case 'mount.time':
      return timeMount(state, command);
    case 'mount.remove':
      return followedBy(withEndedRuns, removeMount(state, command));
    case 'changes.add':
      return done(withChanges(state, command.changes), {});
    case 'guests.expect':
      return expectGuests(state, command);
    case 'changes.removed':
      return checked(state, command);
    case 'rename.begin':
    case 'rename.claim':
    case 'rename.copied':
    case 'rename.end': {
      const renames = renamesAfter(state.renames, command, state.format);
      return { state: renames ? { ...state, renames } : state, result: { ok: true, value: {} } };
    }
    case 'cache.free':
      return freeWithSnapshots(state, command);
    case 'cache.freed':
      return freed(state, command);
    default:
      return unreachable(command);
  }
}

function promoteForGuests(state: ClusterState, command: CommandOf<'snapshot.promote'>): Applied {
  const applied = promote(state, command);
  if (applied.state === state) return applied;
  return followedBy((next) => withPromotedSelection(next, command.root), applied);
}

/** A free of pinned files also removes the snapshots at and below its path. */
function freeWithSnapshots(state: ClusterState, command: CommandOf<'cache.free'>): Applied {
  const isMeant = (root: string): boolean => command.evenPinned && isAtOrBelow(command.path, root);
  const applied = free(withoutRoots(state, command.path, isMeant, undefined), command);
  return applied.result.ok ? applied : { ...applied, state };
}

function withoutGone(state: ClusterState): ClusterState {
  return withoutGoneInMarks(withoutGoneMembers(state));
}

function followedBy(
  change: (state: ClusterState) => ClusterState,
  { state, result }: Applied,
): Applied {
  return { state: change(state), result };
}

/** @throws InvariantError for text that is not a command of any version */
export function parseCommand(text: string): Command {
  const command = JSON.parse(text) as Command;
  invariant(typeof command.kind === 'string', `a log entry without a kind: ${text.slice(0, 80)}`);
  return command;
}
