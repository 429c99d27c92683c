/** The labels that a form offers as places. */
import { sortedSet } from '../../src/base/model/copies.ts';
import { useCell } from './cell.ts';
import { cluster } from './polled.ts';

/** Those of all members and guests. @param chosen it is offered even if no peer has it */
export function useLabels(chosen = ''): string[] {
  const { members = [], guests = [] } = useCell(cluster).value ?? {};
  const known = [...members, ...guests].flatMap((peer) => peer.labels ?? []);
  return sortedSet([...known, chosen]).filter(Boolean);
}
