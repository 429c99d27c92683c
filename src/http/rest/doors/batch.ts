/** The body of a batch, which a serving thread makes. */
import { errorFor, type Principal } from '../../../read/rights/principal.ts';
import { fromWireError, RingloadError, toWireError } from '../../../base/errors.ts';
import { Gatherer, type GatheredRange } from '../../../read/engine/gatherer.ts';
import type { BatchRequest } from '../../../contract/batch-request.ts';
import { FRAMES, TAR, type EntryFormat } from '../../../contract/batch-formats.ts';
import { BlockPacker } from './blocks.ts';
import { BatchSnapshots } from './batch-snapshots.ts';
import type { InnerEngine } from './inner-read.ts';

export const FORMATS = { tar: TAR, frames: FRAMES } as const;

/** What the main thread sends to the serving thread that has the connection. Plain values. */
export interface BatchOrder extends BatchRequest {
  readonly principal: Principal;
}

/** One for all batches of a thread: it bounds their memory. */
const gatherer = new Gatherer();

/** The door of batches in a serving thread: each file is an inner request to the engine. */
export function batchBlocks(
  { principal, format, items }: BatchOrder,
  engine: InnerEngine,
): AsyncGenerator<Uint8Array> {
  const wanted = items.map(({ wanted }) => ('code' in wanted ? fromWireError(wanted) : wanted));
  const names = items.map(({ name }) => name);
  const results = gatherer.gather(wanted, new BatchSnapshots(engine, principal).read);
  return packEntries(names, results, FORMATS[format], principal, engine.recycle);
}

const ZEROS = new Uint8Array(512);

/**
 * @param names the files as the client named them, in the order of `results`
 * @throws the error of a file that broke after its head was written, or that the format cannot refuse
 */
async function* packEntries(
  names: readonly string[],
  results: AsyncIterator<GatheredRange | RingloadError>,
  format: EntryFormat,
  principal: Principal,
  recycle: (chunk: Uint8Array) => void,
): AsyncGenerator<Uint8Array> {
  const packer = new BlockPacker();
  try {
    for (const name of names) {
      const step = await results.next();
      if (step.done === true) throw new RingloadError('internal', `no result for '${name}'`);
      const result = step.value;
      if (result instanceof RingloadError) {
        const error = toWireError(errorFor(principal, result));
        yield* packer.add(format.head({ name, length: 0, error }));
        if (format.endsAtRefusal) throw result;
        continue;
      }
      const { length, record, chunks } = result;
      const { version, mtimeMs } = record;
      yield* packer.add(format.head({ name, length, version, mtimeMs }));
      let leftBytes = length;
      for await (const chunk of chunks) {
        leftBytes -= chunk.length;
        if (leftBytes < 0) break;
        yield* packer.add(chunk);
        recycle(chunk);
      }
      if (leftBytes !== 0) {
        const message = `'${name}' has another length than the ${length} bytes announced`;
        throw new RingloadError('internal', message);
      }
      yield* packer.add(ZEROS.subarray(0, format.padding(length)));
    }
    yield* packer.add(format.end);
    yield* packer.end();
  } catch (thrown) {
    // A client that gets no byte takes the peer for dead. After some, it asks again and learns the reason.
    yield* packer.end();
    throw thrown;
  } finally {
    await results.return?.();
  }
}
