/** Applies the command of a request with an `Idempotency-Key` only once. */
import { done, refuse, type Applied, type ClusterState } from '../cluster-state.ts';
import type { Command } from '../commands.ts';
import { LOADS_FORMAT } from '../records/changes.ts';
import { findRequest, keyReused, withRequest } from '../records/requests.ts';

/** A command that is refused has changed nothing, so its request is not remembered. */
export function applyOnce(
  state: ClusterState,
  command: Command,
  apply: (state: ClusterState, command: Command) => Applied,
): Applied {
  const { request, kind } = command;
  if (!request || state.format < LOADS_FORMAT) return apply(state, command);
  const first = findRequest(state.requests, request);
  if (first) {
    const next = withoutOpenStep(state, command);
    if (first.digest === request.digest) return done(next, first.value);
    const { code, message } = keyReused(first);
    return refuse(next, code, message);
  }
  const { state: next, result } = apply(state, command);
  if (!result.ok) return { state: next, result };
  const requests = withRequest(next.requests, { ...request, kind, value: result.value });
  return { state: { ...next, requests }, result };
}

/** Each attempt announces a switch of snapshots of its own, and readers ask the leader while it is open. */
function withoutOpenStep(state: ClusterState, command: Command): ClusterState {
  if (!('step' in command)) return state;
  const snapshotSteps = state.snapshotSteps.filter((it) => !it.isOpen || it.name !== command.step);
  return { ...state, snapshotSteps };
}
