/**
 * What a serving thread tells the main thread about reads from other sources than its first try: one
 * notification for each turn of its event loop, with the sums of that turn.
 */
import type { PeerId } from '../../base/ids.ts';
import type { CallName, ThreadCalls } from '../../transfer/io/store-thread/thread-calls.ts';
import type { RangeWatch } from '../../read/engine/range-reader.ts';
import type { EndpointWatch } from '../../read/engine/sources/read-link.ts';
import type { SourceWatch } from '../../read/engine/sources/segment-sources.ts';

/** What is told about reads. Who has read is not among it: each thread has a `ReadTally` for that. */
interface ThreadWatch extends SourceWatch, EndpointWatch, Omit<RangeWatch, 'onRead'> {
  /** The thread has opened the segment with this entry of the index, after its fill. */
  readonly onOpened: (entry: number) => void;
}

export interface ReadWatch extends ThreadWatch {
  /** In place of `onServed` for so many ranges from the store, and of `onPassedThrough`. */
  readonly onMissed: (count: number, bytes: number) => void;
}

interface Turn {
  missCount: number;
  missBytes: number;
  unreadableCount: number;
  /** From caches. Hot copies need each of them. */
  readonly served: Parameters<ReadWatch['onServed']>[];
  readonly troubles: Parameters<ReadWatch['onTrouble']>[0][];
  readonly opened: number[];
  readonly relayed: [PeerId, number][];
  readonly asked: PeerId[];
  readonly responded: string[];
}

const WATCH: CallName<Turn> = 'watch';

/** For the main thread. */
export function handleWatch(thread: ThreadCalls, watch: Partial<ReadWatch>): void {
  thread.on(WATCH, (turn) => {
    if (turn.missBytes > 0) watch.onMissed?.(turn.missCount, turn.missBytes);
    for (let count = 0; count < turn.unreadableCount; count++) watch.onUnreadable?.();
    for (const entry of turn.opened) watch.onOpened?.(entry);
    for (const served of turn.served) watch.onServed?.(...served);
    for (const trouble of turn.troubles) watch.onTrouble?.(trouble);
    for (const [peer, bytes] of turn.relayed) watch.onRelayed?.(peer, bytes);
    for (const peer of turn.asked) watch.onAsking?.(peer);
    for (const endpoint of turn.responded) watch.onResponse?.(endpoint);
  });
}

/** For a serving thread. */
export function watchOver(main: ThreadCalls): ThreadWatch {
  let current: Turn | undefined;
  const send = (ended: Turn): void => {
    current = undefined;
    main.notify(WATCH, ended);
  };
  const turn = (): Turn => {
    if (!current) setImmediate(send, (current = newTurn()));
    return current;
  };
  return {
    onServed: (...served) => {
      const [from, bytes, , count] = served;
      if (from !== 'ufs') return void turn().served.push(served);
      turn().missCount += count;
      turn().missBytes += bytes;
    },
    onOpened: (entry) => void turn().opened.push(entry),
    onPassedThrough: (bytes) => void (turn().missBytes += bytes),
    onUnreadable: () => void (turn().unreadableCount += 1),
    onTrouble: (trouble) => void turn().troubles.push(trouble),
    onRelayed: (peer, bytes) => {
      const known = turn().relayed.find(([other]) => other === peer);
      if (known) known[1] += bytes;
      else turn().relayed.push([peer, bytes]);
    },
    onAsking: (peer) => addOnce(turn().asked, peer),
    onResponse: (endpoint) => addOnce(turn().responded, endpoint),
  };
}

function newTurn(): Turn {
  return {
    missCount: 0,
    missBytes: 0,
    unreadableCount: 0,
    served: [],
    troubles: [],
    opened: [],
    relayed: [],
    asked: [],
    responded: [],
  };
}

function addOnce<Item>(items: Item[], item: Item): void {
  if (!items.includes(item)) items.push(item);
}
