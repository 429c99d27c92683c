/** Compares what the peers tell about their settings and mounts. */
import type { PeerId } from '../base/ids.ts';
import type { MountRecord } from '../cluster/mount-record.ts';
import type { DifferenceView } from '../http/services.ts';
import type { PeerFacts } from '../member/peer-calls.ts';

const NOT_MOUNTED = 'not mounted';

/** Each setting that has several values, with the peers that use each value. */
export function differencesOf(facts: ReadonlyMap<PeerId, PeerFacts>): readonly DifferenceView[] {
  const told = [...facts].map(([id, peer]) => ({ id, values: valuesOf(peer) }));
  const names = new Set(told.flatMap(({ values }) => [...values.keys()]));
  const differences: DifferenceView[] = [];
  for (const setting of [...names].sort()) {
    const peersOf = new Map<string, PeerId[]>();
    for (const { id, values } of told) {
      // A peer of another version may not have the option, but every peer can have every mount.
      const value = values.get(setting) ?? (setting.startsWith('mount ') ? NOT_MOUNTED : undefined);
      if (value !== undefined) peersOf.set(value, [...(peersOf.get(value) ?? []), id]);
    }
    if (peersOf.size < 2) continue;
    differences.push({
      setting,
      values: [...peersOf].map(([value, peers]) => ({ value, peers })),
    });
  }
  return differences;
}

function valuesOf({ settings, mounts }: PeerFacts): Map<string, string> {
  const values = new Map(Object.entries(settings));
  for (const { mount, endpoint } of mounts) {
    values.set(`mount ${mount.path}`, rulesOf(mount));
    if (endpoint !== undefined) values.set(`endpoint of ${mount.path}`, endpoint);
  }
  return values;
}

/** What decides which bytes clients get. How a peer reaches the store may differ. */
function rulesOf({ freshness, writes, responseChecksums, inodes }: MountRecord): string {
  const rules = Object.entries({ freshness, writes, responseChecksums, inodes }).flatMap(
    ([name, value]) => (typeof value === 'string' ? [`${name}=${value}`] : []),
  );
  return rules.length === 0 ? 'default settings' : rules.join(' ');
}
