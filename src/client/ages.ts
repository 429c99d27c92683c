/** A peer of 0.9.0 takes only dates as the time limits of a load, so it gets the date that an age means now. */
import { toRingloadError } from '../base/errors.ts';
import { parseDurationMs } from '../base/units.ts';

type Limits = Partial<Record<'modifiedAfter' | 'modifiedBefore', string | number | undefined>>;

const REFUSAL = /^modified\w+ '\d+[a-z]+' must be a time .* since 1970$/;

export async function sendWithAges<Request extends Limits, Response>(
  request: Request,
  send: (request: Request) => Promise<Response>,
): Promise<Response> {
  try {
    return await send(request);
  } catch (thrown) {
    if (!REFUSAL.test(toRingloadError(thrown).message)) throw thrown;
    const [modifiedAfter, modifiedBefore] = [request.modifiedAfter, request.modifiedBefore].map(
      (limit) =>
        typeof limit === 'string' && /^\d+[a-z]+$/.test(limit)
          ? Math.max(0, Date.now() - parseDurationMs(limit))
          : limit,
    );
    return send({ ...request, modifiedAfter, modifiedBefore });
  }
}
