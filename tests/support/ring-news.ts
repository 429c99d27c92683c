/** Rings for serving threads, whose points are given and not computed. */
import { peerId, type Epoch } from '../../src/base/ids.ts';
import type { RingNews } from '../../src/cluster/membership/ring-view.ts';

export const SELF = peerId('me');

/**
 * @param owners of every key, in this order
 * @param endpoints of the other members, by their names
 */
export function ringNews(
  owners: readonly string[],
  endpoints: Record<string, string> = {},
): RingNews {
  const members = [SELF, ...Object.keys(endpoints).map(peerId)].map((id) => ({ id, state: 'up' }));
  return {
    self: SELF,
    ring: {
      epoch: 1 as Epoch,
      members: owners.map((name) => ({ id: peerId(name), weight: 1, zone: '' })),
      table: { values: Uint32Array.from(owners.keys()), owners: Uint16Array.from(owners.keys()) },
    },
    members: new Map(
      members.map((member) => [member.id, member]),
    ) as unknown as RingNews['members'],
    reloadMarks: [],
    endpoints: new Map(Object.entries(endpoints).map(([name, url]) => [peerId(name), url])),
  };
}
