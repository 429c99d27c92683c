/**
 * The memory that the request thread shares with the copying threads. It costs that thread less than messages
 * would, and a job that has gone well need not wake it.
 *
 * | a job is      | and means                                                                |
 * |---------------|--------------------------------------------------------------------------|
 * | a *copy*      | pieces that the request thread wants read (`copies.ts`)                  |
 * | a *grant*     | bytes of a file that threads may serve by themselves (`grants.ts`)       |
 * | a *ticket*    | a READ that a thread has taken from the device (`lending.ts`)            |
 */
import { REQUEST_MAX_BYTES } from '../kernel/protocol.ts';
import { COPY_LIMITS, HEAD, KIND, OUTCOME, PIECE } from './copier.ts';

/** Of each kind. A power of two. */
export const JOB_COUNT = 1024;
/** The number of the first job of each kind. */
export const FIRST = { copy: 0, grant: JOB_COUNT, ticket: 2 * JOB_COUNT } as const;
const RING_COUNT = 4 * JOB_COUNT;

/** Words of `control`. `states` and `holds` have one for each job; `ring` has the queued jobs in their order. */
export const CONTROL = {
  put: 0,
  taken: 1,
  endedCopies: 2,
  waited: 3,
  isStopping: 4,
  isMainWoken: 5,
  device: 6,
  ticketCount: 7,
  grantsEnd: 8,
  advisedCount: 9,
  states: 16,
  holds: 16 + 3 * JOB_COUNT,
  ring: 16 + 6 * JOB_COUNT,
} as const;

/** Of a job without an outcome. An abandoned copy must not touch its target. A parked job waits for a fetch. */
export const STATE = { unused: 0, open: -1, abandoned: -2, delivering: -3, parked: -4 } as const;
/** Who may read the device: the request thread, any copying thread, nobody, or `thread` + its number. */
export const DEVICE = { main: 0, free: 1, changing: 2, thread: 3 } as const;

/**
 * The facts of a grant, whose row has one piece. The first READ of a grant that `wakes` is reported at once. Before
 * it was read, the page cache lacked the bytes of the file from `broughtFrom` up to `broughtTo`.
 */
export const GRANT = {
  nodeId: 0,
  from: 1,
  to: 2,
  sizeBytes: 3,
  wakes: 4,
  broughtFrom: 5,
  broughtTo: 6,
} as const;
/** The facts of a ticket, which needs one grant or two. A copy has the first fact. */
export const TICKET = {
  endedAtMs: 0,
  arrivedAtMs: 1,
  from: 2,
  to: 3,
  grant: 4,
  nextGrant: 5,
} as const;
export const FACT_COUNT = 8;
export const READ_REQUEST_BYTES = 80;
/** Words of one thread. `job` is -1 while it has none. */
export const OWN = { job: 0, jobCount: 1, isRetired: 2 } as const;

/** A thread that starts after an upgrade has the new program, and its daemon the old one. */
export const LAYOUT = JSON.stringify([
  [CONTROL, STATE, DEVICE, GRANT, TICKET, FACT_COUNT, OWN],
  [COPY_LIMITS, HEAD, KIND, OUTCOME, PIECE],
]);

export interface CopyQueue {
  readonly layout: string;
  readonly control: Int32Array;
  /** The rows of copies and grants. */
  readonly words: Float64Array;
  readonly facts: Float64Array;
  /** The request of each ticket. */
  readonly reads: Uint8Array;
  /** The request that a thread has read last. Its length is 0 once it has a ticket. */
  readonly request: Uint8Array;
  readonly deviceFd: number;
  /** Counts the queued jobs. */
  readonly bellFd: number;
  /** Threads wait at it: for the bell, and for the device while that is lent. */
  readonly waitFd: number;
  readonly timeOrigin: number;
}

export interface CopyThreadData extends CopyQueue {
  readonly number: number;
  readonly own: Int32Array;
}

export function newCopyQueue(fds: Pick<CopyQueue, 'deviceFd' | 'bellFd' | 'waitFd'>): CopyQueue {
  return {
    ...fds,
    layout: LAYOUT,
    control: new Int32Array(new SharedArrayBuffer(4 * (CONTROL.ring + RING_COUNT))),
    words: new Float64Array(new SharedArrayBuffer(8 * FIRST.ticket * COPY_LIMITS.wordCount)),
    facts: new Float64Array(new SharedArrayBuffer(8 * 3 * JOB_COUNT * FACT_COUNT)),
    reads: new Uint8Array(new SharedArrayBuffer(JOB_COUNT * READ_REQUEST_BYTES)),
    request: new Uint8Array(new SharedArrayBuffer(REQUEST_MAX_BYTES)),
    timeOrigin: performance.timeOrigin,
  };
}

/** The word of the ring for the job with that count. */
export function ringWordOf(count: number): number {
  return CONTROL.ring + (count & (RING_COUNT - 1));
}

export function ticketOf(count: number): number {
  return FIRST.ticket + (count & (JOB_COUNT - 1));
}

export function factOf({ facts }: CopyQueue, job: number, fact: number): number {
  return facts[job * FACT_COUNT + fact] ?? 0;
}

/** Whether a ticket can be served (`open`), has to wait (`parked`), or has lost a grant (`unused`). */
export function readinessOf(queue: CopyQueue, ticket: number): number {
  const first = Atomics.load(queue.control, CONTROL.states + factOf(queue, ticket, TICKET.grant));
  const next = factOf(queue, ticket, TICKET.nextGrant);
  return first === STATE.open && next > 0
    ? Atomics.load(queue.control, CONTROL.states + next)
    : first;
}
