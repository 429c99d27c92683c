/** Whether the loss of one machine would take the quorum. */
import { quorumOf } from '../base/model/quorum.ts';
import type { CheckResult, ClusterView } from '../contract/values.ts';
import { note } from './check.ts';

/** @param machines by the address of each peer that has named its machine */
export function checkQuorum(
  { members }: ClusterView,
  machines: ReadonlyMap<string, string>,
): readonly CheckResult[] {
  const voters = members.filter(({ role }) => role !== 'learner').map(({ address }) => address);
  const spareCount = voters.length - quorumOf(voters.length);
  // Too few voters have a finding of their own.
  if (spareCount === 0) return [];
  return [...Map.groupBy(voters, (address) => machines.get(address) ?? '')].flatMap(
    ([machine, peers]) => {
      if (machine === '' || peers.length <= spareCount) return [];
      const text = `${peers.length} of ${voters.length} voters run on ${machine} (${peers.join(', ')}): without it there is no quorum`;
      const remedy =
        'give each peer a machine of its own (in the chart: onePeerPerNode), or correct peer.machine';
      return note('quorum', text, remedy);
    },
  );
}
