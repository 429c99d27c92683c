/**
 * Copies files from their owners: small ones in batches, large ones in ranges, many at once. Each request
 * needs one of a few buffers, which bounds the memory. Only bytes of the listed version are taken. A file
 * that cannot be had in this way, mostly because it has changed, is downloaded alone from its start.
 */
import { toRingloadError } from '../../base/errors.ts';
import type { RingloadClient } from '../../client/client.ts';
import { downloadFile } from '../content.ts';
import type { PlacedFile } from '../../client/peer-choice.ts';
import type { Peers } from '../../client/peers.ts';
import { saveFile } from './target.ts';

export interface FileDownload {
  readonly node: PlacedFile;
  readonly file: string;
}

export interface FileDownloaderOptions {
  readonly client: RingloadClient;
  readonly peers: Pick<Peers, 'read' | 'readFiles'>;
  readonly signal: AbortSignal;
  /** Bytes have arrived. Negative: they were given up. */
  readonly onBytes: (count: number) => void;
  readonly onSaved: (sizeBytes: number) => void;
  readonly onFailed: (path: string, thrown: unknown) => Promise<void>;
}

const BUFFER_BYTES = 4 * 2 ** 20;
const BUFFER_COUNT = 16;
const SMALL_MAX_BYTES = 2 ** 20;
const BATCH_MAX_COUNT = 128;
/** Batches and large files under way. */
const TASK_MAX_COUNT = 8;
/** Files of one batch that wait for the disk at once. */
const SAVES_MAX_COUNT = 4;
const RANGE_DEADLINE_MS = 30_000;

export class FileDownloader {
  readonly #options: FileDownloaderOptions;
  readonly #free = Array.from({ length: BUFFER_COUNT }, (): Buffer =>
    Buffer.allocUnsafeSlow(BUFFER_BYTES),
  );
  readonly #waiting: ((buffer: Buffer) => void)[] = [];
  readonly #tasks = new Set<Promise<void>>();
  #batch: FileDownload[] = [];
  #batchBytes = 0;

  constructor(options: FileDownloaderOptions) {
    this.#options = options;
  }

  /** Resolves when there is room for the next file. */
  async add(copy: FileDownload): Promise<void> {
    const { sizeBytes } = copy.node;
    if (sizeBytes > SMALL_MAX_BYTES) this.#start(this.#copyLarge(copy));
    else {
      const isFull = this.#batch.length === BATCH_MAX_COUNT;
      if (isFull || this.#batchBytes + sizeBytes > BUFFER_BYTES) this.#startBatch();
      this.#batch.push(copy);
      this.#batchBytes += sizeBytes;
    }
    while (this.#tasks.size >= TASK_MAX_COUNT) await Promise.race(this.#tasks);
  }

  /** Resolves when every file is saved or has failed. */
  async finish(): Promise<void> {
    if (this.#batch.length > 0 && !this.#options.signal.aborted) this.#startBatch();
    await Promise.all(this.#tasks);
  }

  #start(work: Promise<void>): void {
    const task = work.finally(() => this.#tasks.delete(task));
    this.#tasks.add(task);
  }

  #startBatch(): void {
    const batch = this.#batch;
    [this.#batch, this.#batchBytes] = [[], 0];
    this.#start(this.#withBuffer((buffer) => this.#copySmall(batch, buffer)));
  }

  async #copySmall(batch: readonly FileDownload[], buffer: Buffer): Promise<void> {
    const { peers, signal, onBytes, onSaved, onFailed } = this.#options;
    let end = 0;
    const wanted = batch.map((copy) => {
      const bytes = buffer.subarray(end, (end += copy.node.sizeBytes));
      const { promise: arrival, resolve: done } = Promise.withResolvers<boolean>();
      return { ...copy, bytes, done, arrival };
    });
    peers.readFiles(wanted);
    const queue = wanted.values();
    await inParallel(SAVES_MAX_COUNT, async () => {
      for (const copy of queue) {
        const isFilled = await copy.arrival;
        if (signal.aborted) continue;
        try {
          if (isFilled) {
            await saveFile(copy.file, copy.node, copy.bytes);
            onBytes(copy.bytes.length);
            onSaved(copy.bytes.length);
          } else await this.#copyAlone(copy);
        } catch (thrown) {
          await onFailed(copy.node.path, thrown);
        }
      }
    });
  }

  async #copyLarge(copy: FileDownload): Promise<void> {
    const { peers, signal, onBytes, onSaved, onFailed } = this.#options;
    const { node } = copy;
    const ranges = rangesOf(node);
    let writtenBytes = 0;
    try {
      await saveFile(copy.file, node, (put) =>
        // A failure leaves the loop, and so ends the ranges for all.
        inParallel(BUFFER_COUNT, async () => {
          for (const [offset, length] of ranges) {
            await this.#withBuffer(async (buffer) => {
              signal.throwIfAborted();
              const bytes = buffer.subarray(0, length);
              await peers.read(node, offset, bytes, performance.now() + RANGE_DEADLINE_MS);
              await put(bytes, offset);
            });
            writtenBytes += length;
            onBytes(length);
          }
        }),
      );
      onSaved(node.sizeBytes);
    } catch (thrown) {
      onBytes(-writtenBytes);
      const isLocal = toRingloadError(thrown).code === 'conflict';
      if (isLocal || signal.aborted) await onFailed(node.path, thrown);
      else await this.#copyAlone(copy).catch((again: unknown) => onFailed(node.path, again));
    }
  }

  async #copyAlone({ node, file }: FileDownload): Promise<void> {
    const { client, onBytes, onSaved } = this.#options;
    const sizeBytes = await downloadFile(client, node.path, file, node);
    onBytes(sizeBytes);
    onSaved(sizeBytes);
  }

  async #withBuffer(use: (buffer: Buffer) => Promise<void>): Promise<void> {
    const buffer =
      this.#free.pop() ?? (await new Promise<Buffer>((resolve) => this.#waiting.push(resolve)));
    try {
      await use(buffer);
    } finally {
      const next = this.#waiting.shift();
      if (next) next(buffer);
      else this.#free.push(buffer);
    }
  }
}

/** No range crosses the end of a segment, so each has one owner. */
function* rangesOf({ sizeBytes, segmentSizeBytes }: PlacedFile): Generator<[number, number]> {
  for (let offset = 0, length; offset < sizeBytes; offset += length) {
    const inSegment =
      segmentSizeBytes > 0 ? segmentSizeBytes - (offset % segmentSizeBytes) : Infinity;
    length = Math.min(BUFFER_BYTES, inSegment, sizeBytes - offset);
    yield [offset, length];
  }
}

/** Waits for all, also after a failure: they use a descriptor that is closed afterwards. */
async function inParallel(count: number, work: () => Promise<void>): Promise<void> {
  for (const result of await Promise.allSettled(Array.from({ length: count }, work))) {
    if (result.status === 'rejected') throw result.reason;
  }
}
