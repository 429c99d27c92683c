/** What a request presents at the REST port and at the worker port: a token, and the snapshots that it reads. */
import { tokenOf } from '../../../auth/access-list.ts';
import { splitJobToken } from '../../../auth/job-credentials.ts';
import { SNAPSHOTS_HEADER } from '../../../base/http/snapshots-header.ts';

const SNAPSHOTS = SNAPSHOTS_HEADER.toLowerCase();

export interface Presented {
  /** It has no token, or that of a job whose user has none. */
  readonly isTokenless: boolean;
  /** Of the user. Undefined: there is none, or the header is malformed. */
  readonly token: string | undefined;
  /** Empty: it has chosen none. Those of a job come first, and so count. */
  readonly snapshots: string;
}

/** @param headers by lower-case name; empty if absent */
export function presentedIn(headers: { get(name: string): string }): Presented {
  const header = headers.get('authorization');
  const snapshots = headers.get(SNAPSHOTS);
  if (header === '') return { isTokenless: true, token: undefined, snapshots };
  const token = tokenOf(header);
  const job = splitJobToken(token);
  if (!job) return { isTokenless: false, token, snapshots };
  return { isTokenless: job.own === '', token: job.own, snapshots: job.snapshots + snapshots };
}
