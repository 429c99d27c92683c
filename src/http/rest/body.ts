/**
 * Reads request bodies, with a limit on size and time. If a body is too large, the rest of it is read
 * and dropped up to a limit, because a client that is still sending would not read the refusal. After a
 * larger body the connection is closed.
 */
import { RefusedRequest } from './problem.ts';
import { invalidArgument, RingloadError } from '../../base/errors.ts';
import type { HttpContext, HttpDeps } from './context.ts';
import { refusal } from './request-limits.ts';
import { parseJsonObject, type JsonObject } from '../../contract/strict-json.ts';

/** Enough for a body of 1 MiB over a slow network. */
export const BODY_TIMEOUT_MS = 10_000;
/** How much of a too large body is read and dropped before the response, in multiples of the limit. */
const DISCARD_FACTOR = 8;

/**
 * Reads a JSON body that contains an object.
 * @throws invalid_argument (400, or 415 for another content type), payload_too_large,
 *   deadline_exceeded (408), cancelled
 */
export async function readJsonObject(ctx: HttpContext, deps: HttpDeps): Promise<JsonObject> {
  const type = ctx.get('Content-Type').split(';', 1)[0]?.trim().toLowerCase() ?? '';
  if (type !== 'application/json' && !/^application\/[\w.-]+\+json$/.test(type)) {
    throw unsupported(
      `content type ${type === '' ? 'is missing' : `'${type}'`}: send application/json`,
    );
  }
  const coding = ctx.get('Content-Encoding').trim().toLowerCase();
  if (coding !== '' && coding !== 'identity') {
    throw unsupported(`content encoding '${coding}': send the body as it is`);
  }
  const body = await readBody(ctx, deps);
  if (body.length === 0) throw invalidArgument('request body is missing');
  return parseJsonObject(body);
}

/** Reads a JSON object from a body of any content type. Undefined if the body is not a JSON object. */
export async function readOptionalJsonObject(
  ctx: HttpContext,
  deps: HttpDeps,
): Promise<JsonObject | undefined> {
  const body = await readBody(ctx, deps);
  try {
    return body.length === 0 ? undefined : parseJsonObject(body);
  } catch {
    return undefined;
  }
}

/** @throws payload_too_large (413), deadline_exceeded (408), overloaded (503), cancelled */
export function readBody(ctx: HttpContext, deps: HttpDeps): Promise<Buffer> {
  return (ctx.state.body ??= receiveBody(ctx, deps));
}

/** As {@link readBody}, for a route with limits of its own. */
export function receiveBody(
  ctx: HttpContext,
  deps: HttpDeps,
  { maxBytes = deps.services.limits.bodyMaxBytes, timeoutMs = BODY_TIMEOUT_MS } = {},
): Promise<Buffer> {
  const { req } = ctx;
  const { held } = deps.requestLimits;
  const hold = held.of(ctx);
  const chunks: Buffer[] = [];
  let receivedBytes = 0;
  /** Why the body is refused. From then on its bytes are only counted. */
  let fault: RingloadError | undefined;
  return new Promise((resolve, reject) => {
    const settle = (outcome: Buffer | RingloadError): void => {
      timer.cancel();
      req.off('data', onData).off('end', onEnd).off('error', onGone).off('close', onGone);
      if (Buffer.isBuffer(outcome)) {
        resolve(outcome);
        return;
      }
      // Otherwise the server would read the rest of the body as the next request.
      if (!req.complete) ctx.set('Connection', 'close');
      reject(outcome);
    };
    const onData = (chunk: Buffer): void => {
      receivedBytes += chunk.length;
      if (held.isFullFor(ctx.state.caller?.name)) fault ??= refusal();
      if (receivedBytes > maxBytes) fault ??= tooLarge(maxBytes);
      if (fault) chunks.length = 0;
      else {
        chunks.push(chunk);
        hold(chunk.length);
      }
      if (receivedBytes > maxBytes * DISCARD_FACTOR) settle(tooLarge(maxBytes));
    };
    const onEnd = (): void => {
      settle(fault ?? Buffer.concat(chunks));
    };
    const onGone = (): void => {
      settle(
        new RingloadError(
          'cancelled',
          'the client disconnected before the request body was complete',
        ),
      );
    };
    const timer = deps.clock.setTimer(timeoutMs, () => {
      settle(
        fault ??
          new RefusedRequest(
            408,
            'deadline_exceeded',
            `request body did not arrive within ${timeoutMs} ms`,
          ),
      );
    });
    if (req.destroyed) onGone();
    else req.on('data', onData).on('end', onEnd).on('error', onGone).on('close', onGone);
  });
}

function tooLarge(maxBytes: number): RingloadError {
  return new RingloadError(
    'payload_too_large',
    `request body is over its limit of ${maxBytes} bytes`,
  );
}

function unsupported(message: string): RefusedRequest {
  return new RefusedRequest(415, 'invalid_argument', message);
}
