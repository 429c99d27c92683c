/**
 * A serving thread sends a segment of this cache as a piece. It finds one that was just filled in the shared
 * index, and the main thread opens the others for it. The main thread drops a copy that is damaged.
 */
import { toRingloadError, type RingloadError } from '../../../base/errors.ts';
import type { HeldSegment, PlacedSegment, SegmentKey } from '../../../cache/segment-cache.ts';
import {
  GROUPED,
  type CallName,
  type ThreadCalls,
} from '../../../transfer/io/store-thread/thread-calls.ts';
import { noChunks, type Piece } from '../../../transfer/pieces.ts';
import { heldRange, servedRange, type ServedRange } from '../../read-plan.ts';
import { RangeSender } from './threads/sending/range-sender.ts';
import type { SendEnd, SenderParts } from './threads/sending/sender.ts';

type WantedPlace = readonly [key: SegmentKey, from: number, length: number];

/** The event has the place. It stays valid until the reply, which says how the sending has ended. */
const PLACE: CallName<WantedPlace, void, ServedRange | undefined, SendEnd> = 'place';

/** Runs in the main thread, and opens the segments that a serving thread asks for. */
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

/** Runs in a serving thread, and has the main thread open a segment. Undefined: the segment is not in this cache. */
export async function openPlaced(
  main: ThreadCalls,
  parts: SenderParts,
  wanted: WantedPlace,
): Promise<Piece | undefined> {
  const call = await main.open(PLACE, wanted, GROUPED);
  const range = call.event;
  const report = (end: SendEnd): Promise<void> => {
    call.reply(end);
    return call.result;
  };
  return range && pieceOf(range, parts, report, (hasEnded) => hasEnded || call.cancel());
}

/** The same for a segment that the serving thread has found itself. Undefined: it lacks the range. */
export function openHeld(
  main: ThreadCalls,
  parts: SenderParts,
  wanted: WantedPlace,
  held: HeldSegment,
): Piece | undefined {
  const [, from, length] = wanted;
  const range = heldRange(held, from, length);
  const report = async (end: SendEnd): Promise<void> => {
    if (end.kind === 'sent') return;
    const call = await main.open(PLACE, wanted);
    call.reply(end);
    await call.result;
  };
  return range && pieceOf(range, parts, report, held.close);
}

/** @param report rejects with the error of a sending that has failed */
function pieceOf(
  range: ServedRange,
  parts: SenderParts,
  report: (end: SendEnd) => Promise<void>,
  release: (hasEnded: boolean) => unknown,
): Piece {
  let sender: RangeSender | undefined;
  let hasEnded = false;
  const sendTo: Piece['sendTo'] = (outlet) =>
    new Promise((resolve) => {
      sender = new RangeSender(outlet, { range }, parts, (end) => {
        const sentBytes = sender?.sentBytes ?? 0;
        hasEnded = true;
        if (end.kind === 'sent') resolve({ sentBytes });
        report(end).then(
          () => resolve({ sentBytes }),
          (thrown: unknown) => resolve({ sentBytes, failure: toRingloadError(thrown) }),
        );
      });
      sender.start();
    });
  const close = (): void => {
    sender?.stop();
    release(hasEnded);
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
