/**
 * A serving thread sends a segment that the main thread has opened for it: one that was just filled, that
 * the shared index lacks, or whose first read has failed. The main thread drops a copy that is damaged.
 */
import { toRingloadError, type RingloadError } from '../../../base/errors.ts';
import type { PlacedSegment, SegmentKey } from '../../../cache/segment-cache.ts';
import type { CallName, ThreadCalls } from '../../../load/fill/io/store-thread/thread-calls.ts';
import { noChunks, type Piece } from '../../../load/fill/pieces.ts';
import { servedRange, type ServedRange } from '../../read-plan.ts';
import { RangeSender } from './threads/sending/range-sender.ts';
import type { SendEnd, SenderParts } from './threads/sending/sender.ts';

type WantedPlace = readonly [key: SegmentKey, from: number, length: number];

/** The event has the place. It stays valid until the reply, which says how the sending has ended. */
const PLACE: CallName<WantedPlace, void, ServedRange | undefined, SendEnd> = 'place';

/** The half of the main thread. */
export function handlePlaces(
  thread: ThreadCalls,
  open: (key: SegmentKey) => Promise<PlacedSegment | undefined>,
): void {
  thread.handle(PLACE, async ([key, from, length], { emit, reply }) => {
    const segment = await open(key);
    try {
      emit(segment && servedRange(segment, from, length));
      const end = segment && (await reply);
      if (end && end.kind !== 'sent') throw failureOf(segment, end);
    } finally {
      segment?.close();
    }
  });
}

/** The half of the serving thread. Undefined: the segment is not in this cache. */
export async function openPlaced(
  main: ThreadCalls,
  parts: SenderParts,
  wanted: WantedPlace,
): Promise<Piece | undefined> {
  const call = await main.open(PLACE, wanted);
  const range = call.event;
  if (!range) return undefined;
  let sender: RangeSender | undefined;
  let hasEnded = false;
  const sendTo: Piece['sendTo'] = (outlet) =>
    new Promise((resolve) => {
      sender = new RangeSender(outlet, { range }, parts, (end) => {
        const sentBytes = sender?.sentBytes ?? 0;
        hasEnded = true;
        call.reply(end);
        if (end.kind === 'sent') resolve({ sentBytes });
        else
          call.result.catch((thrown: unknown) =>
            resolve({ sentBytes, failure: toRingloadError(thrown) }),
          );
      });
      sender.start();
    });
  const close = (): void => {
    sender?.stop();
    if (!hasEnded) call.cancel();
  };
  return { length: range.length, chunks: noChunks, sendTo, close };
}

/** Drops or counts the copy. @returns the error to respond with */
export function failureOf(
  segment: PlacedSegment,
  end: Exclude<SendEnd, { kind: 'sent' }>,
): RingloadError {
  return end.kind === 'damaged' ? segment.damaged() : segment.unread(end.systemCode, end.message);
}
