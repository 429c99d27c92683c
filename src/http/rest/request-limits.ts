/**
 * Limits for requests whose work or response is large: lists of files and jobs, and streams over a whole
 * path. What exceeds a limit is refused with 503 and Retry-After. All other requests, such as health
 * checks, have no limit, so they are served while a crowd of clients lists files. Each principal keeps a
 * share of every limit.
 */
import { shareOf } from '../../base/model/principal-limits.ts';
import type { ServerResponse } from 'node:http';
import type { Clock } from '../../base/clock.ts';
import { OVERLOADED, WorkLimit } from '../../base/limits/work-limit.ts';
import { RefusedRequest } from './problem.ts';
import type { FileService } from '../../contract/values.ts';

/** A response costs about 1 MB of memory while it is built. */
const RESPONSE_MAX_COUNT = 8;
/** A stream reads catalogues and the under store for as long as its path has files. */
const STREAM_MAX_COUNT = 16;
/** Each reads ahead of its client: see `src/read/engine/gatherer.ts`. */
const BATCH_MAX_COUNT = 256;
/** Least limit of {@link HeldBytes}. */
const HELD_MAX_BYTES = 64 * 1024 * 1024;

/** Each goes through a whole listing, with thousands of files in memory. */
const PLAN_MAX_COUNT = 2;
/** Each costs a connection and little memory. */
const WATCH_MAX_COUNT = 500;

export class RequestLimits {
  readonly held: HeldBytes;
  /** For requests that work through a whole path. */
  readonly streams: WorkLimit;
  /** For clients that follow events. */
  readonly watches: WorkLimit;
  /** For responses with many files. */
  readonly batches: WorkLimit;
  /** For plans of loads. */
  readonly plans: WorkLimit;
  /** For listings of directories at the under store. */
  readonly directories: WorkLimit;
  readonly #files: WorkLimit;
  readonly #jobs: WorkLimit;

  constructor(clock: Clock, bodyMaxBytes: number) {
    this.held = new HeldBytes(Math.max(HELD_MAX_BYTES, 4 * bodyMaxBytes));
    this.watches = new WorkLimit(clock, { runningMaxCount: WATCH_MAX_COUNT, refusal });
    this.streams = new WorkLimit(clock, { runningMaxCount: STREAM_MAX_COUNT, refusal });
    this.batches = new WorkLimit(clock, { runningMaxCount: BATCH_MAX_COUNT, refusal });
    this.plans = new WorkLimit(clock, { runningMaxCount: PLAN_MAX_COUNT, refusal });
    this.directories = new WorkLimit(clock, { runningMaxCount: RESPONSE_MAX_COUNT, refusal });
    this.#files = new WorkLimit(clock, { runningMaxCount: RESPONSE_MAX_COUNT, refusal });
    this.#jobs = new WorkLimit(clock, { runningMaxCount: RESPONSE_MAX_COUNT, refusal });
  }

  /** Runs a call with a large result when its turn has come. @throws overloaded */
  async inTurn<T>(
    of: 'files' | 'jobs',
    principal: string | undefined,
    work: () => Promise<T>,
  ): Promise<T> {
    if (this.held.isFullFor(principal)) throw refusal();
    return (of === 'files' ? this.#files : this.#jobs).run(work, principal);
  }

  limited(files: FileService, principal?: string): FileService {
    return {
      browse: (request) => files.browse(request),
      find: (path) => files.find(path),
      open: (...read) => files.open(...read),
      placement: (path, from) => this.inTurn('files', principal, () => files.placement(path, from)),
      list: ({ by: _, ...request }) => this.inTurn('files', principal, () => files.list(request)),
    };
  }
}

interface Holder {
  readonly res: ServerResponse;
  readonly state: { readonly caller: { readonly name: string } | undefined };
}

/** Counts what requests keep in memory: their bodies, and responses that clients have not read yet. */
export class HeldBytes {
  readonly #maxBytes: number;
  readonly #ownBytes = new Map<string | undefined, number>();
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  isFullFor(principal: string | undefined): boolean {
    if (this.#bytes < this.#maxBytes) return false;
    const ownBytes = this.#ownBytes.get(principal) ?? 0;
    return principal === undefined || ownBytes >= shareOf(this.#maxBytes);
  }

  /** Returns a function that counts bytes of the request. They count until it has ended. */
  of({ res: response, state }: Holder): (bytes: number) => void {
    const principal = state.caller?.name;
    let takenBytes = 0;
    const take = (bytes: number): void => {
      takenBytes += bytes;
      this.#bytes += bytes;
      this.#ownBytes.set(principal, (this.#ownBytes.get(principal) ?? 0) + bytes);
    };
    response.once('close', () => {
      take(-takenBytes);
    });
    return (bytes) => {
      if (!response.closed) take(bytes);
    };
  }
}

/** The response 503 with Retry-After. */
export function refusal(): RefusedRequest {
  return new RefusedRequest(503, 'overloaded', OVERLOADED);
}
