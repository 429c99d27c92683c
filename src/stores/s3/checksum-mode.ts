/**
 * Asks for an object's checksum together with the object, as long as the store takes that header.
 *
 * A request that is refused with the header is sent again without it. If the store has called the request
 * not implemented, and then takes it, no later request has the header. A denial may have any cause, so it
 * changes only the next request for that object, and nothing once the store has taken the header.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { percentDecoded } from '../kind.ts';
import { isDeclined } from '../kit/failures.ts';
import type { Headers, RefusedRequest } from '../kit/protocol.ts';
import type { Failure } from '../retry.ts';
import { isUnable } from '../write-outcome.ts';

const HEADER = 'x-amz-checksum-mode';
const ENABLED: Headers = { [HEADER]: 'ENABLED' };
const REFUSED_MAX_COUNT = 4096;

export class ChecksumMode {
  /** Undefined until the store has shown it. */
  #isTaken: boolean | undefined;
  readonly #refused = new BoundedMap<string, 'unimplemented' | 'denied'>(REFUSED_MAX_COUNT);

  headersFor(path: string): Headers {
    return this.#isTaken === false || this.#refused.has(path) ? {} : ENABLED;
  }

  /** The store has taken a request with {@link headersFor}. */
  taken(path: string): void {
    const refusal = this.#refused.get(path);
    this.#refused.delete(path);
    if (refusal === undefined) this.#isTaken ??= true;
    else if (refusal === 'unimplemented') this.#isTaken = false;
  }

  /** Sees each final refusal. @returns whether the next attempt may pass, because it lacks the header */
  cures({ request, body }: RefusedRequest, { error }: Failure): boolean {
    const path = request.origin + (percentDecoded(request.target.replace(/\?.*/, '')) ?? '');
    this.#refused.delete(path);
    if (request.headers?.[HEADER] === undefined || !isDeclined(error)) return false;
    const isUnimplemented = isUnable(error) || body.includes(HEADER);
    if (!isUnimplemented && this.#isTaken === true) return false;
    this.#refused.set(path, isUnimplemented ? 'unimplemented' : 'denied');
    return true;
  }
}
