/**
 * A client tells its release as its `User-Agent`. A peer serves a client of any age, but adds a warning to the
 * response if the client is too old to be supported. The client shows that text once.
 */
import { VERSION } from '../version.ts';

export const USER_AGENT = `ringload/${VERSION}`;
export const WARNING_HEADER = 'x-ringload-warning';

/** Undefined: it is another program. */
export function releaseOfAgent(userAgent: string): string | undefined {
  return /^ringload\/(\d{1,4}\.\d{1,4}\.\d{1,4})(?![\d.])/.exec(userAgent)?.[1];
}
