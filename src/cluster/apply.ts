/**
 * `apply(state, command)` gives the next state. It handles every kind of command, and the same command
 * on the same state gives the same bytes on every peer.
 */
import { invariant, unreachable } from '../base/invariant.ts';
import { free, freed, withOvertakenFrees, withoutGoneMembers } from './apply-free.ts';
import { checkpoint, finish, prune, retry, stop, submit } from './apply-job.ts';
import {
  admitJoiner,
  announce,
  changeState,
  createCluster,
  judge,
  place,
  pruneMembers,
  useFormat,
} from './apply-member.ts';
import { addMount, removeMount, setMount } from './apply-mount.ts';
import { keepPath, setRule } from './apply-rule.ts';
import { removeSchedule, runSchedule, setSchedule, withEndedRuns } from './apply-schedule.ts';
import type { ClusterState, Applied } from './cluster-state.ts';
import type { Command } from './commands.ts';

export function apply(state: ClusterState, command: Command): Applied {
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
    case 'member.drain':
      return changeState(state, command.id, 'draining', command.atMs);
    case 'member.remove':
      return followedBy(withoutGoneMembers, changeState(state, command.id, 'left', command.atMs));
    case 'member.prune':
      return pruneMembers(state, command);
    case 'job.submit':
      return followedBy(withOvertakenFrees, submit(state, command));
    case 'job.retry':
      return followedBy(withOvertakenFrees, retry(state, command));
    case 'job.stop':
      return followedBy(withEndedRuns, stop(state, command));
    case 'job.checkpoint':
      return checkpoint(state, command);
    case 'job.finish':
      return followedBy(withEndedRuns, finish(state, command));
    case 'job.prune':
      return prune(state, command);
    case 'schedule.set':
      return followedBy(withOvertakenFrees, setSchedule(state, command));
    case 'schedule.run':
      return followedBy(withOvertakenFrees, runSchedule(state, command));
    case 'schedule.remove':
      return removeSchedule(state, command);
    case 'rule.set':
      return setRule(state, command);
    case 'rule.keep':
      return keepPath(state, command);
    case 'mount.add':
      return addMount(state, command);
    case 'mount.set':
      return setMount(state, command);
    case 'mount.remove':
      return followedBy(withEndedRuns, removeMount(state, command));
    case 'cache.free':
      return free(state, command);
    case 'cache.freed':
      return freed(state, command);
    default:
      return unreachable(command);
  }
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
