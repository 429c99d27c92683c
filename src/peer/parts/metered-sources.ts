/** Notes for how long a serving thread waits for each of its sources, and writers for the store. */
import type { Wait, WaitMeter } from '../../base/waits/wait-meter.ts';
import type { SegmentRequest } from '../../transfer/peers/segment-request.ts';
import type { Piece } from '../../transfer/pieces.ts';
import type { MainThreadFiles, NameSource } from '../../read/engine/door.ts';
import { LISTING } from '../../base/waits/activity.ts';
import type { Writes } from '../../write/objects/writes.ts';
import { toRingloadError } from '../../base/errors.ts';

/** With so short a page, a client only asks whether a directory exists. */
const PROBE_MAX_COUNT = 3;

export function meteredFiles<Files extends MainThreadFiles & NameSource>(
  files: Files,
  waits: WaitMeter,
): Files {
  const find: Files['find'] = (path, ...how) =>
    waits.during('lookup', path, files.find(path, ...how));
  const browse: Files['browse'] = (request) =>
    metered(
      waits,
      'read',
      request.prefix,
      waits.during(
        'lookup',
        request.prefix,
        files.browse(request),
        request.limit > PROBE_MAX_COUNT ? LISTING : '',
      ),
    );
  return { ...files, find, browse };
}

export function meteredWrites(writes: Writes, waits: WaitMeter): Writes {
  const timed =
    <Rest extends unknown[], T>(work: (path: string, ...rest: Rest) => Promise<T>) =>
    (path: string, ...rest: Rest) =>
      metered(waits, 'write', path, work(path, ...rest));
  return {
    ...writes,
    check: (path, principal) => {
      try {
        writes.check(path, principal);
      } catch (thrown) {
        waits.fail(path, thrown);
        throw thrown;
      }
    },
    write: timed(writes.write.bind(writes)),
    copy: timed(writes.copy.bind(writes)),
    delete: timed(writes.delete.bind(writes)),
    beginUpload: timed(writes.beginUpload.bind(writes)),
    completeUpload: timed(writes.completeUpload.bind(writes)),
  };
}

function metered<T>(waits: WaitMeter, kind: 'read' | 'write', path: string, work: Promise<T>) {
  work.catch((thrown: unknown) => {
    // A writer that sets a condition expects to lose at times.
    if (toRingloadError(thrown).code !== 'ufs_changed') waits.fail(path, thrown);
  });
  return waits.during(kind, path, work);
}

/** An owner that has to fill the segment responds when the store has sent it. */
export async function meteredSegment(
  opening: Promise<Piece>,
  { endpoint, request }: { readonly endpoint: string; readonly request: SegmentRequest },
  waits: WaitMeter,
  signal: AbortSignal,
): Promise<Piece> {
  const { key, fill } = request;
  if (fill) await waits.fetching({ key, ...fill }, opening);
  return meteredPiece(opening, waits.begin('peer', key.path, endpoint), signal);
}

/** The wait lasts until the piece is closed, or its reader has left. */
export async function meteredPiece(
  opening: Promise<Piece>,
  wait: Wait,
  signal: AbortSignal,
): Promise<Piece> {
  const end = (): void => {
    signal.removeEventListener('abort', end);
    wait.end();
  };
  signal.addEventListener('abort', end);
  const piece = await opening.catch((thrown: unknown) => {
    end();
    throw thrown;
  });
  wait.amount = piece.length;
  const close = (): void => {
    end();
    piece.close();
  };
  return { ...piece, close };
}
