/** Wraps an under store and counts its requests by result and duration. */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { Clock } from '../../base/clock.ts';
import type { Metrics, UfsOperation } from '../obs/metrics.ts';
import { isOwnFile } from '../../stores/table.ts';
import type { StoreWriter, UploadWriter } from '../../stores/store-writer.ts';
import type { DirectReads } from '../../stores/range-reads.ts';
import type { UnderStore } from '../../stores/under-store.ts';
import { overriding } from '../../stores/wrap-stores.ts';
import { isAwayBy } from './mount-health.ts';

/** The reader of a body stopped early. */
const GIVEN_UP = new RingloadError('cancelled', 'the reader stopped');

export interface StoreMeter {
  readonly metrics: Pick<Metrics, 'ufsRequest'>;
  readonly clock: Clock;
  /** Called after each call that shows the store's health, with its error if it failed. */
  readonly note: (error?: RingloadError) => void;
}

export function meterStore(store: UnderStore, { metrics, clock, note }: StoreMeter): UnderStore {
  const begin = (op: UfsOperation): ((error?: RingloadError, isProof?: boolean) => void) => {
    const startedMs = clock.nowMs();
    return (error, isProof = true) => {
      const seconds = (clock.nowMs() - startedMs) / 1000;
      metrics.ufsRequest({ op, code: error?.code ?? 'ok', seconds });
      if (isProof) note(error);
    };
  };
  /** @param mayBeLocal only a failure for which the store is away comes from the store for certain */
  const time = async <T>(
    op: UfsOperation,
    call: () => Promise<T>,
    mayBeLocal = false,
  ): Promise<T> => {
    const end = begin(op);
    try {
      const value = await call();
      // A range that is left to `readRange` may have had no request.
      end(undefined, !mayBeLocal && value !== false);
      return value;
    } catch (thrown) {
      const error = toRingloadError(thrown);
      end(error, !mayBeLocal || isAwayBy(error));
      throw thrown;
    }
  };
  const meterReads = (reads: DirectReads): DirectReads => {
    const end = begin('read');
    return {
      ...reads,
      accept: (range, outcome, crc32c) => {
        const facts = reads.accept(range, outcome, crc32c);
        if (facts) end();
        return facts;
      },
      resume: (...given) => time('read', () => reads.resume(...given)),
    };
  };
  const { respondsFromMemory } = store;
  return overriding(store, (inner) => ({
    writer: store.writer && meterWriter(store.writer, time),
    list: (request, signal) => time('list', () => inner.list(request, signal), respondsFromMemory),
    browse: (request, signal) => time('list', () => inner.browse(request, signal)),
    part: (request, signal) => time('stat', () => inner.part(request, signal)),
    propertiesOf: (path, signal) => time('stat', () => inner.propertiesOf(path, signal)),
    probe: (signal) => time('stat', () => inner.probe(signal)),
    stat: (path, signal) => time('stat', () => inner.stat(path, signal), respondsFromMemory),
    readLatest: (...given) => time('read', () => inner.readLatest(...given)),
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
        end(failure, failure !== undefined || !isOwnFile(request.path));
      }
    },
    moveRange: (request, mover, signal) =>
      time('read', () => inner.moveRange(request, mover, signal)),
    directReads: (path) => inner.directReads(path).then((reads) => reads && meterReads(reads)),
    checksum: (object, signal) => time('stat', () => inner.checksum(object, signal)),
  }));
}

type Time = <T>(op: UfsOperation, call: () => Promise<T>) => Promise<T>;

function meterWriter(writer: StoreWriter, time: Time): StoreWriter {
  return overriding(writer, (inner) => ({
    copy: (request, signal) => time('write', () => inner.copy(request, signal)),
    put: (request, signal) => time('write', () => inner.put(request, signal)),
    delete: (...given) => time('delete', () => inner.delete(...given)),
    renameDirectory: (...given) => time('write', () => inner.renameDirectory(...given)),
    uploads: writer.uploads && meterUploads(writer.uploads, time),
  }));
}

function meterUploads(writer: UploadWriter, time: Time): UploadWriter {
  return overriding(writer, (uploads) => ({
    copyPart: (request, signal) => time('write', () => uploads.copyPart(request, signal)),
    create: (path, fields, signal) => time('write', () => uploads.create(path, fields, signal)),
    putPart: (request, signal) => time('write', () => uploads.putPart(request, signal)),
    complete: (request, signal) => time('write', () => uploads.complete(request, signal)),
    abort: (target, signal) => time('delete', () => uploads.abort(target, signal)),
    parts: (request, signal) => time('list', () => uploads.parts(request, signal)),
  }));
}
