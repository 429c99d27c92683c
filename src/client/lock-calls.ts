/** The client's calls about lock files. */
import { RingloadError, type ErrorCode } from '../base/errors.ts';
import { discard, linesOf } from './exchange.ts';
import type { PeerCaller } from './peer-caller.ts';
import { addressOf } from './peer-list.ts';
import { call, readReport, send, type Routes } from './route-calls.ts';
import { lockReceived } from '../contract/schemas/snapshots.ts';
import type { FailedFile } from '../load/job/report/job-status.ts';
import { lockPlanEvent, type LockPlan } from '../load/job/report/load-plan.ts';

/** The last line of a lock file. */
export interface ExportedLock {
  readonly count: number;
  readonly bytes: number;
  readonly digest: string;
  /** The snapshot has further files, which the caller may not list. */
  readonly partial?: true;
}

type LastLine = Partial<ExportedLock> & {
  readonly error?: { readonly code: ErrorCode; readonly detail: string };
};

const PIECE_MIN_LENGTH = 64 * 1024;
/** Time for a large file on a slow link. */
const SEND_MS = 60_000;

export const lockCalls = (caller: PeerCaller) => ({
  /**
   * Passes the lock file of a snapshot to `write`, piece by piece. After a failure the text lacks its last line,
   * so no load takes it.
   * @param id an id, its number, a tag or `current`. Default: `current`.
   */
  export: async (
    { path, id }: { readonly path: string; readonly id?: string | undefined },
    write: (text: string) => unknown,
  ): Promise<ExportedLock> => {
    const request = call('GET /v1/snapshots/export', {}, { path, id });
    const { body, origin } = await caller.openBody(request);
    const lines = async function* (): AsyncGenerator<string> {
      try {
        yield* linesOf(body);
      } catch (thrown) {
        throw caller.broken(origin, thrown);
      } finally {
        discard(body);
      }
    };
    let [piece, last] = ['', ''];
    for await (const line of lines()) {
      piece += last;
      last = `${line.trimStart()}\n`;
      if (piece.length < PIECE_MIN_LENGTH) continue;
      await write(piece);
      piece = '';
    }
    const { error, ...totals } = JSON.parse(last || '{}') as LastLine;
    if (error) throw new RingloadError(error.code, error.detail);
    if (totals.digest === undefined)
      throw new RingloadError('peer_unreachable', `${addressOf(origin)} has cut the lock file`);
    await write(piece + last);
    return totals as ExportedLock;
  },

  /** Passes the files whose versions the store cannot supply to `onMissing`, page by page. */
  plan: (
    load: Routes['POST /v1/plan/import']['body'],
    onMissing?: (files: readonly FailedFile[]) => void,
  ): Promise<LockPlan> => {
    let count = 0;
    return readReport(caller, call('POST /v1/plan/import', lockPlanEvent, {}, load), (line) => {
      if (!('missing' in line) || line.offset !== count) return;
      count += line.missing.length;
      onMissing?.(line.missing);
    });
  },

  /**
   * Sends a lock file, with or without gzip.
   * @returns the `from` for a load @throws invalid_argument with the line that is wrong; payload_too_large
   */
  send: async (bytes: Uint8Array): Promise<string> => {
    const request = {
      ...call('POST /v1/snapshots/locks', lockReceived, {}),
      body: undefined,
      bytes,
    };
    return (await send(caller, request, { waitMs: SEND_MS })).from;
  },
});
