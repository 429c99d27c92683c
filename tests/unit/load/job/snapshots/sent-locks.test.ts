import test from 'ava';
import { peerId } from '../../../../../src/base/ids.ts';
import { MIB } from '../../../../../src/base/units.ts';
import { EMPTY_STATE } from '../../../../../src/cluster/state/cluster-state.ts';
import {
  type LockPiece,
  SentLocks,
  type SentLocksOptions,
} from '../../../../../src/load/job/snapshots/sent-locks.ts';
import { ManualClock } from '../../../../support/memory/manual-clock.ts';

/** A lone member, whose disk has so many pieces of a MiB at its start. */
function shelfWith(foundCount: number) {
  const self = peerId('p1');
  const found = new Map(Array.from({ length: foundCount }, (_, at) => [`found.${at}`, MIB]));
  const names = new Set(found.keys());
  let keep: (piece: LockPiece) => Promise<void>;
  const placement = { members: [self], ownersOf: () => [self], isReachable: () => true };
  const locks = new SentLocks({
    self,
    clock: new ManualClock(),
    state: () => EMPTY_STATE,
    ring: { readPlacement: () => placement },
    shelf: {
      found,
      write: async (name: string) => void names.add(name),
      remove: async (name: string) => void names.delete(name),
    },
    calls: {
      lockPut: {
        handle: (handler: typeof keep) => (keep = handler),
        ask: (_to: unknown, piece: LockPiece) => keep(piece),
      },
      lockGet: { handle: () => undefined },
    },
  } as unknown as SentLocksOptions);
  const countOf = (prefix: string): number =>
    [...names].filter((it) => it.startsWith(prefix)).length;
  return { locks, names, countOf };
}

test('sent locks: the files of the role read take a small share, and push out no other file', async (t) => {
  const empty = shelfWith(0);
  for (let at = 0; at < 1100; at++) await empty.locks.put(Buffer.from(String(at)), true);
  t.is(empty.names.size, 1024, '64 MiB, of which a piece takes at least 64 KiB');

  const { locks, countOf, names } = shelfWith(511);
  const raised = Buffer.from('sent by both roles');
  await locks.put(raised, true);
  const [name = ''] = [...names].slice(-1);
  await locks.put(raised, false);
  for (let at = 0; at < 40; at++) await locks.put(Buffer.from(String(at)), true);
  t.deepEqual([countOf('found'), names.has(name)], [511, true]);
  await locks.put(Buffer.alloc(MIB / 2), false);
  t.is(countOf('found'), 511, 'those of readers make room first');
});
