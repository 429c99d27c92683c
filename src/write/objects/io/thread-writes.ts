/**
 * Runs the writes in the pool of store threads. A body goes there straight from its serving thread, and only
 * the notices to the log pass the main thread. A small body that is here already is written by the main thread
 * itself, which costs less than the messages would.
 *
 * The parts of an upload go to any thread. The changes of one path share a thread while they overlap, because
 * a store's writer lets conditional writes take turns.
 */
import type { MessagePort } from 'node:worker_threads';
import { invariant } from '../../../base/invariant.ts';
import { storeQueueOf } from '../../../base/io/disk-queues.ts';
import { CALL_MAX_MS, IoQueue } from '../../../base/io/io-queue.ts';
import type { QueueMemory } from '../../../base/limits/queue-memory.ts';
import { BodyReceiver } from '../../../transfer/io/store-thread/body-blocks.ts';
import { RemoteChunks } from '../../../transfer/io/store-thread/chunk-port.ts';
import type {
  CallName,
  CallOptions,
  Spread,
  ThreadCalls,
} from '../../../transfer/io/store-thread/thread-calls.ts';
import type { WriteField } from '../../../stores/store-writer.ts';
import { ObjectWrites } from '../object-writes.ts';
import type { ObjectWritesOptions, WriteNotices } from '../object-writes.ts';
import type { Body, WriteOptions, Writes, Written } from '../writes.ts';
import { BorrowedBody } from './borrowed-body.ts';

/** The operations whose arguments can be cloned. */
type Plain = Exclude<keyof Writes, 'check' | 'collect' | 'write'>;

interface BodyWrite {
  readonly path: string;
  readonly body: Omit<Body, 'bytes'> & { readonly bytes: Uint8Array | MessagePort };
  readonly options: WriteOptions;
}

const WRITE: CallName<BodyWrite, Written> = 'write';
/** An event is a call of `onHead`. */
const OPERATION: CallName<
  { readonly name: Plain; readonly given: readonly unknown[] },
  unknown,
  readonly WriteField[]
> = 'write-operation';
const BEGIN: CallName<Parameters<WriteNotices['begin']>> = 'write-begin';
const END: CallName<Parameters<WriteNotices['end']>> = 'write-end';
const WANTED: CallName<Parameters<WriteNotices['requireWanted']>> = 'write-wanted';
const SPOOL_QUEUE: CallName<undefined, QueueMemory> = 'write-spool-queue';

/** Further ones go to the store threads: the main thread needs its connections for listings too. */
const OWN_MAX_COUNT = 16;

/** Runs in the main thread, and hands writes to the store threads. */
export function writesOver(thread: ThreadCalls, parts: ObjectWritesOptions): Writes {
  const own = new ObjectWrites(parts);
  let ownCount = 0;
  thread.handle(BEGIN, async (given) => parts.notices.begin(...given));
  thread.handle(END, async (given) => parts.notices.end(...given));
  thread.handle(WANTED, async (given) => parts.notices.requireWanted(...given));
  thread.handle(SPOOL_QUEUE, () => Promise.resolve(storeQueueOf('a spool').memory));
  const run = <Name extends Plain>(
    name: Name,
    given: readonly unknown[],
    how: CallOptions<readonly WriteField[]> = {},
  ) => thread.call(OPERATION, { name, given }, how).result as ReturnType<Writes[Name]>;
  return {
    check: own.check.bind(own),
    collect: own.collect.bind(own),
    write: async (path, body, options) => {
      if (!isSimple(body, options) || ownCount >= OWN_MAX_COUNT) {
        return writeIn(thread, path, body, options);
      }
      ownCount++;
      return own.write(path, body, options).finally(() => ownCount--);
    },
    findSource: (...given) => run('findSource', given),
    copy: (path, source, options) =>
      run('copy', [path, source, options], { spread: spreadOf(path, options) }),
    delete: (path, options) => run('delete', [path, options], { spread: spreadOf(path) }),
    deleteAll: (...given) => run('deleteAll', given),
    beginUpload: (...given) => run('beginUpload', given),
    completeUpload: (path, listed, options, onHead) =>
      run('completeUpload', [path, listed, options], {
        spread: spreadOf(path),
        onEvent: (fields) => onHead?.(fields),
      }),
    abortUpload: (...given) => run('abortUpload', given),
    listParts: (...given) => run('listParts', given),
  };
}

export function spreadOf(path: string, { part }: Pick<WriteOptions, 'part'> = {}): Spread {
  return part ? {} : { key: `write ${path}` };
}

/** What a store's writer knows of conditions and uploads is in its instances of the store threads. */
function isSimple({ bytes, loan }: Body, options: WriteOptions): boolean {
  const { part, keep, ifMatch, ifNoneMatch } = options;
  const isConditional = (ifMatch ?? ifNoneMatch) !== undefined;
  return (
    bytes instanceof Uint8Array && loan === undefined && !part && keep !== true && !isConditional
  );
}

async function writeIn(
  thread: ThreadCalls,
  path: string,
  body: Body,
  options: WriteOptions,
): Promise<Written> {
  const { bytes } = body;
  const spread = spreadOf(path, options);
  if (bytes instanceof Uint8Array) {
    return thread.call(WRITE, { path, body: { ...body, bytes }, options }, { spread }).result;
  }
  invariant(bytes instanceof RemoteChunks, 'a stream comes from a serving thread');
  const port = bytes.connect();
  const order = { path, body: { ...body, bytes: port }, options };
  return thread.call(WRITE, order, { spread, transfer: [port] }).result.catch((thrown: unknown) => {
    port.close();
    throw thrown;
  });
}

/**
 * Runs in a store thread, and carries out the writes that the main thread hands to it.
 * @param open gets the notices that the writes have to use
 */
export function handleWrites(
  main: ThreadCalls,
  open: (notices: WriteNotices) => Promise<Writes>,
): void {
  const notices: WriteNotices = {
    requireWanted: (...given) => main.call(WANTED, given).result,
    begin: (...given) => main.call(BEGIN, given).result,
    end: (...given) => main.call(END, given).result,
  };
  let spoolQueue: IoQueue | undefined;
  const bytesOf = async ({ bytes, sizeBytes, loan }: BodyWrite['body']) => {
    if (loan === undefined)
      return bytes instanceof Uint8Array ? bytes : new BodyReceiver(bytes, sizeBytes);
    spoolQueue ??= new IoQueue(await main.call(SPOOL_QUEUE, undefined).result, CALL_MAX_MS);
    return BorrowedBody.open(loan, sizeBytes, spoolQueue);
  };
  main.handle(WRITE, async ({ path, body, options }) => {
    const bytes = await bytesOf(body);
    let isStored = false;
    try {
      const written = await (await open(notices)).write(path, { ...body, bytes }, options);
      isStored = true;
      return written;
    } finally {
      if (!(bytes instanceof Uint8Array)) await bytes.close(isStored);
    }
  });
  main.handle(OPERATION, async ({ name, given }, { emit }) => {
    const writes: Record<Plain, (...given: never[]) => Promise<unknown>> = await open(notices);
    return writes[name](...([...given, emit] as never[]));
  });
}
