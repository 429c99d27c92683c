/** Wraps an under store and counts its requests by result and duration. */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { Clock } from '../../base/clock.ts';
import type { Metrics, UfsOperation } from '../../obs/metrics.ts';
import type { StoreWriter, UploadWriter } from '../../ufs/store-writer.ts';
import type { UnderStore } from '../../ufs/under-store.ts';

/** The reader of a body stopped early. */
const GIVEN_UP = new RingloadError('cancelled', 'the reader stopped');

export interface StoreMeter {
  readonly metrics: Pick<Metrics, 'ufsRequest'>;
  readonly clock: Clock;
  /** Called after each call, with its error if it failed. */
  readonly note: (error?: RingloadError) => void;
}

export function meterStore(store: UnderStore, { metrics, clock, note }: StoreMeter): UnderStore {
  const begin = (op: UfsOperation): ((error?: RingloadError) => void) => {
    const startedMs = clock.nowMs();
    return (error) => {
      const seconds = (clock.nowMs() - startedMs) / 1000;
      metrics.ufsRequest({ op, code: error?.code ?? 'ok', seconds });
      note(error);
    };
  };
  const time = async <T>(op: UfsOperation, call: () => Promise<T>): Promise<T> => {
    const end = begin(op);
    try {
      const value = await call();
      end();
      return value;
    } catch (error) {
      end(toRingloadError(error));
      throw error;
    }
  };
  const browse = store.browse?.bind(store);
  const moveRange = store.moveRange?.bind(store);
  const part = store.part?.bind(store);
  return {
    ...(store.listsByKey === true && { listsByKey: true }),
    ...(store.hasAttributes === true && { hasAttributes: true }),
    ...(store.writer && { writer: meterWriter(store.writer, time) }),
    list: (request, signal) => time('list', () => store.list(request, signal)),
    ...(browse && { browse: (request, signal) => time('list', () => browse(request, signal)) }),
    ...(part && { part: (request, signal) => time('stat', () => part(request, signal)) }),
    ...(store.resolve && { resolve: store.resolve.bind(store) }),
    stat: (path, signal) => time('stat', () => store.stat(path, signal)),
    async *readRange(request, signal) {
      const end = begin('read');
      let failure: RingloadError | undefined = GIVEN_UP;
      try {
        yield* store.readRange(request, signal);
        failure = undefined;
      } catch (error) {
        failure = toRingloadError(error);
        throw error;
      } finally {
        end(failure);
      }
    },
    ...(moveRange && {
      moveRange: (request, mover, signal) => time('read', () => moveRange(request, mover, signal)),
    }),
    checksum: (object, signal) => time('stat', () => store.checksum(object, signal)),
    close: () => store.close(),
  };
}

type Time = <T>(op: UfsOperation, call: () => Promise<T>) => Promise<T>;

function meterWriter(writer: StoreWriter, time: Time): StoreWriter {
  const { uploads } = writer;
  const copy = writer.copy?.bind(writer);
  return {
    ...(copy && { copy: (request, signal) => time('write', () => copy(request, signal)) }),
    put: (request, signal) => time('write', () => writer.put(request, signal)),
    delete: (path, signal) => time('delete', () => writer.delete(path, signal)),
    ...(uploads && { uploads: meterUploads(uploads, time) }),
  };
}

function meterUploads(uploads: UploadWriter, time: Time): UploadWriter {
  const copyPart = uploads.copyPart?.bind(uploads);
  return {
    ...(copyPart && {
      copyPart: (request, signal) => time('write', () => copyPart(request, signal)),
    }),
    create: (path, fields, signal) => time('write', () => uploads.create(path, fields, signal)),
    putPart: (request, signal) => time('write', () => uploads.putPart(request, signal)),
    complete: (request, signal) => time('write', () => uploads.complete(request, signal)),
    abort: (target, signal) => time('delete', () => uploads.abort(target, signal)),
    parts: (request, signal) => time('list', () => uploads.parts(request, signal)),
  };
}
