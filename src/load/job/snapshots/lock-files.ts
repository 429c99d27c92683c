/** Reads the lock file of an import, wherever it lies: with the peers, to which a client has sent it, or in a store. */
import { sleep, withTimeout, type Clock } from '../../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { KIB, MIB } from '../../../base/units.ts';
import { DigestSum, recordDigestText } from '../../../cache/digest.ts';
import type { LockSource } from '../../../cluster/state/records/job-record.ts';
import type { UnderStores } from '../../../stores/under-store.ts';
import { SENT_LOCK_LIMITS, sentLockOf, type LockEntry } from './lock-file.ts';
import { LockReader, type LockHeader } from './lock-reader.ts';
import type { JobSpec } from '../spec/spec.ts';
import type { SentLocks } from './sent-locks.ts';

export interface LockFilesOptions {
  readonly sent: Pick<SentLocks, 'put' | 'read'>;
  readonly stores: UnderStores;
  readonly clock: Clock;
  /** Removes gzip, if there is any. */
  readonly unpack: (chunks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;
}

/** Makes a request to a store or to peers, and may repeat it. */
export type Ask = <T>(request: (signal: AbortSignal) => Promise<T>) => Promise<T>;

type Pinned = Pick<LockSource, 'file' | 'version' | 'sizeBytes'>;

const FIRST_RANGE_BYTES = 64 * KIB;
const RANGE_MAX_BYTES = 4 * MIB;
const PIN_TIMEOUT_MS = 5000;
const SENT_NAME = 'the lock file';

export class LockFiles {
  readonly #options: LockFilesOptions;
  readonly #askOnce: Ask = (request) => withTimeout(this.#options.clock, PIN_TIMEOUT_MS, request);

  constructor(options: LockFilesOptions) {
    this.#options = options;
  }

  /**
   * Checks the file of a client, and has members keep it.
   * @returns what a load names as `from` @throws invalid_argument, payload_too_large, and as `SentLocks.put`
   */
  async receive(bytes: Uint8Array, isOfReader: boolean): Promise<string> {
    const chunks = async function* (): AsyncGenerator<Uint8Array> {
      yield bytes;
    };
    for await (const _entries of this.#read(new LockReader(SENT_NAME, true), chunks()));
    return this.#options.sent.put(bytes, isOfReader);
  }

  /**
   * The version of the file that every leader of the job reads, and what its header says.
   * @throws ufs_*, not_found, invalid_argument
   */
  async pin(file: string): Promise<Pinned & { readonly header: LockHeader | undefined }> {
    const { stores } = this.#options;
    const ask = this.#askOnce;
    const sent = sentLockOf(file);
    const { version, sizeBytes } = sent
      ? { version: sent.id, sizeBytes: sent.sizeBytes }
      : await ask((signal) => stores.storeOf(file).stat(file, signal));
    const pinned = { file, version, sizeBytes };
    const reader = new LockReader(nameOf(file));
    for await (const _entries of this.#read(reader, this.#bytes(pinned, ask)))
      if (reader.header) break;
    return { ...pinned, header: reader.header };
  }

  /**
   * The digest that the snapshot of this import will have. Undefined if the file is too large to be read within a
   * request, or has a fault, which its job reports.
   */
  async digest(spec: JobSpec, source: Pinned): Promise<string | undefined> {
    if (source.sizeBytes > SENT_LOCK_LIMITS.maxBytes) return undefined;
    const { path: root, segmentSizeBytes, segmented } = spec;
    const sum = new DigestSum();
    const reader = new LockReader(nameOf(source.file), true);
    try {
      for await (const entries of this.#read(reader, this.#bytes(source, this.#askOnce)))
        for (const { suffix, version, sizeBytes } of entries) {
          const path = root + suffix;
          sum.add(recordDigestText({ path, version, sizeBytes, segmentSizeBytes, segmented }));
        }
    } catch {
      return undefined;
    }
    return sum.toString();
  }

  /** As `LockReader.read`. */
  entries(source: Pinned, ask: Ask): AsyncGenerator<readonly LockEntry[], undefined> {
    return this.#read(new LockReader(nameOf(source.file)), this.#bytes(source, ask));
  }

  /** Other work runs between two groups. */
  async *#read(
    reader: LockReader,
    bytes: AsyncIterable<Uint8Array>,
  ): AsyncGenerator<readonly LockEntry[], undefined> {
    for await (const entries of reader.read(this.#options.unpack(bytes))) {
      yield entries;
      await sleep(this.#options.clock, 0);
    }
  }

  /** A load may take hours, so no connection waits for it. */
  async *#bytes(source: Pinned, ask: Ask): AsyncGenerator<Uint8Array> {
    const { file, sizeBytes } = source;
    for (let offset = 0; offset < sizeBytes;) {
      const length = Math.min(sizeBytes - offset, RANGE_MAX_BYTES, FIRST_RANGE_BYTES + offset);
      const range = { offset, length };
      const bytes = await ask((signal) =>
        sentLockOf(file)
          ? this.#options.sent.read(file, range.offset)
          : this.#range(source, range, signal),
      );
      if (bytes.length === 0) return;
      offset += bytes.length;
      yield bytes;
    }
  }

  async #range(
    { file: path, version, sizeBytes }: Pinned,
    range: { readonly offset: number; readonly length: number },
    signal: AbortSignal,
  ): Promise<Uint8Array> {
    const request = { path, version, sizeBytes, ...range };
    const chunks: Uint8Array[] = [];
    try {
      for await (const chunk of this.#options.stores.storeOf(path).readRange(request, signal))
        chunks.push(Buffer.from(chunk));
    } catch (thrown) {
      if (toRingloadError(thrown).code !== 'ufs_changed') throw thrown;
      const message = `${nameOf(path)} has changed since the load was submitted: submit it again`;
      throw new RingloadError('ufs_changed', message, { cause: thrown });
    }
    return Buffer.concat(chunks);
  }
}

function nameOf(file: string): string {
  return sentLockOf(file) ? SENT_NAME : `the lock file ${file}`;
}
