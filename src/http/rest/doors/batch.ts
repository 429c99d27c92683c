/**
 * The body of a batch, which a serving thread makes. Many small files leave as few large chunks, because a
 * chunk for each file would cost more than its bytes. The memory of a sent chunk is used for the next ones.
 */
import { errorFor, type Principal } from '../../../read/rights/principal.ts';
import {
  fromWireError,
  RingloadError,
  toRingloadError,
  toWireError,
  type WireError,
} from '../../../base/errors.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import {
  rangeOf,
  type FileRequest,
  type FileResponse,
  type WantedPart,
} from '../../../read/engine/door.ts';
import { Gatherer, type GatheredRange, type ReadRange } from '../../../read/engine/gatherer.ts';
import type { FileRead, InnerRequest, ProducedBody } from '../../../read/read-plan.ts';
import type { BatchRequest } from '../../contract/batch-request.ts';
import { FRAMES, TAR, type EntryFormat } from '../../contract/batch-formats.ts';

export const FORMATS = { tar: TAR, frames: FRAMES } as const;

/** What the main thread sends to the serving thread that has the connection. Plain values. */
export interface BatchOrder extends BatchRequest {
  readonly principal: Principal;
}

/** One for all batches of a thread: it bounds their memory. */
const gatherer = new Gatherer();

/** The door of batches in a serving thread: each file is an inner request to the engine. */
export function threadBatchBody(
  { principal, format, items }: BatchOrder,
  readOf: (request: FileRequest) => FileRead,
  request: InnerRequest,
  recycle: (chunk: Uint8Array) => void,
): ProducedBody {
  const refuse = (thrown: unknown): FileResponse => {
    const error = errorFor(principal, toRingloadError(thrown));
    return { status: error.httpStatus, headers: [['error', JSON.stringify(toWireError(error))]] };
  };
  const read: ReadRange = async ({ path, range: part }) => {
    const last = part?.length === undefined ? {} : { last: part.offset + part.length - 1 };
    const range = part && ({ kind: 'from', first: part.offset, ...last } as const);
    const respond = (record: FileRecord): FileResponse => itemResponse(record, part);
    const found = { respondFound: respond, refuse };
    const { status, headers, chunks } = await request(() =>
      readOf({ path, principal, range, isHead: false, respond, found }),
    );
    const text = headers[1];
    if (text === undefined) throw new RingloadError('cancelled', 'the request has ended');
    if (status !== 200) throw fromWireError(JSON.parse(text) as WireError);
    const [length, version, mtimeMs] = JSON.parse(text) as [number, string, number];
    return { record: { version, mtimeMs }, length, chunks };
  };
  const wanted = items.map(({ wanted }) => ('code' in wanted ? fromWireError(wanted) : wanted));
  const names = items.map(({ name }) => name);
  const results = gatherer.gather(wanted, read);
  const blocks = packEntries(names, results, FORMATS[format], recycle);
  return { [Symbol.asyncIterator]: () => blocks, recycle: giveBackBlock };
}

/** The response to an inner request. Its one field has the facts of the entry. @throws as `rangeOf` */
function itemResponse(record: FileRecord, part: WantedPart | undefined): FileResponse {
  const range = rangeOf(record, part);
  const facts = JSON.stringify([range.length, record.version, record.mtimeMs]);
  return { status: 200, headers: [['entry', facts]], range };
}

const BLOCK_BYTES = 256 * 1024;
/** Kept for further responses: fresh memory costs a page fault for each page. */
const FREE_MAX_COUNT = 64;
const freeBlocks: Uint8Array[] = [];
const ZEROS = new Uint8Array(512);

/**
 * @param names the files as the client named them, in the order of `results`
 * @throws the error of a file that broke after its head was written
 */
async function* packEntries(
  names: readonly string[],
  results: AsyncIterator<GatheredRange | RingloadError>,
  format: EntryFormat,
  recycle: (chunk: Uint8Array) => void,
): AsyncGenerator<Uint8Array> {
  let block = takeBlock();
  let usedBytes = 0;
  /** Copies the bytes, and gives out each block that is full. */
  function* add(bytes: Uint8Array): Generator<Uint8Array> {
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + BLOCK_BYTES - usedBytes);
      block.set(part, usedBytes);
      usedBytes += part.length;
      at += part.length;
      if (usedBytes < BLOCK_BYTES) return;
      yield block;
      block = takeBlock();
      usedBytes = 0;
    }
  }
  try {
    for (const name of names) {
      const step = await results.next();
      if (step.done === true) throw new RingloadError('internal', `no result for '${name}'`);
      const result = step.value;
      if (result instanceof RingloadError) {
        yield* add(format.head({ name, length: 0, error: toWireError(result) }));
        continue;
      }
      const { length, record, chunks } = result;
      const { version, mtimeMs } = record;
      yield* add(format.head({ name, length, version, mtimeMs }));
      let leftBytes = length;
      for await (const chunk of chunks) {
        leftBytes -= chunk.length;
        if (leftBytes < 0) break;
        yield* add(chunk);
        recycle(chunk);
      }
      if (leftBytes !== 0) {
        const message = `'${name}' has another length than the ${length} bytes announced`;
        throw new RingloadError('internal', message);
      }
      yield* add(ZEROS.subarray(0, format.padding(length)));
    }
    yield* add(format.end);
    if (usedBytes > 0) yield block.subarray(0, usedBytes);
  } finally {
    await results.return?.();
  }
}

function giveBackBlock(chunk: Uint8Array): void {
  if (freeBlocks.length < FREE_MAX_COUNT) freeBlocks.push(new Uint8Array(chunk.buffer));
}

function takeBlock(): Uint8Array {
  return freeBlocks.pop() ?? Buffer.allocUnsafeSlow(BLOCK_BYTES);
}
