/**
 * The requests with a body that this thread serves by itself: the body orders a response, which the thread
 * produces. One that is late, wrong or too many goes to the main thread with its body unread, so the
 * limits and the refusals are those of the route.
 */
import type { IncomingMessage } from 'node:http';
import type { PostedOrder, ProducedBody } from '../../../../read-plan.ts';
import { BodyWriter, type ClientResponse } from '../http/plain-response.ts';
import type { ExchangeParts, ForwardedRequest } from './forwarded-exchange.ts';

const RUNNING_MAX_COUNT = 32;
const BODY_WAIT_MS = 500;

type Parts = Pick<ExchangeParts, 'produce' | 'writeStallMs'>;

export class PostedOrders {
  count = 0;
  readonly #parts: Parts;
  readonly #onOver: () => void;

  constructor(parts: Parts, onOver: () => void) {
    this.#parts = parts;
    this.#onOver = onOver;
  }

  /** False: it is not taken. `forward` gives one that was taken to the main thread. */
  take(request: ForwardedRequest, posted: PostedOrder, forward: () => void): boolean {
    const { body, response, isAsked } = request;
    if (!body || isAsked === true || this.count >= RUNNING_MAX_COUNT) return false;
    this.count++;
    const client = { isGone: false };
    const gone = new Promise<false>((resolve) => {
      response.once('close', () => {
        client.isGone = true;
        resolve(false);
      });
    });
    const serve = async (): Promise<void> => {
      const parsed = await readWhole(body, posted);
      if (client.isGone) return;
      if (!parsed) {
        forward();
        return;
      }
      const writer = new BodyWriter(response, parsed, Infinity, this.#parts.writeStallMs);
      await this.#send(this.#parts.produce(parsed.order), writer, response, gone);
      posted.onDone();
    };
    void serve().finally(() => {
      this.count--;
      this.#onOver();
    });
    return true;
  }

  /** Never rejects. */
  async #send(
    body: ProducedBody,
    writer: BodyWriter,
    response: ClientResponse,
    gone: Promise<false>,
  ): Promise<void> {
    let onWritten: (isWritten: boolean) => void = () => undefined;
    let isGone = false;
    void gone.then(() => {
      isGone = true;
      onWritten(false);
    });
    const write = (chunk: Uint8Array): Promise<boolean> =>
      new Promise((resolve) => {
        onWritten = resolve;
        if (isGone) {
          resolve(false);
          return;
        }
        response.socket?.setTimeout(this.#parts.writeStallMs);
        writer.write(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length), (error) => {
          // The wait for the next chunk does not count against the client.
          response.socket?.setTimeout(0);
          resolve(!error);
        });
      });
    try {
      for await (const chunk of body) {
        if (!(await write(chunk))) return;
        body.recycle(chunk);
      }
      response.socket?.setTimeout(this.#parts.writeStallMs);
      response.end();
      await gone;
    } catch {
      response.destroy();
    }
  }
}

/** Undefined: the stream still has all of the body. */
function readWhole(
  body: IncomingMessage,
  { bodyBytes, parse }: PostedOrder,
): Promise<ReturnType<PostedOrder['parse']>> {
  return new Promise((resolve) => {
    const end = (parsed?: ReturnType<PostedOrder['parse']>): void => {
      clearTimeout(timer);
      body.off('readable', onReadable);
      if (parsed) {
        body.resume();
        resolve(parsed);
        // A stream takes a new reader only after the turn in which it lost one.
      } else setImmediate(resolve, undefined);
    };
    const onReadable = (): void => {
      const bytes = body.read(bodyBytes) as Buffer | null;
      if (!bytes) return;
      const parsed = parse(bytes);
      if (!parsed) body.unshift(bytes);
      end(parsed);
    };
    const timer = setTimeout(end, BODY_WAIT_MS);
    body.on('error', () => undefined).on('readable', onReadable);
  });
}
