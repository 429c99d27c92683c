/** What passes between the request thread and a fetching thread. All bytes are in shared memory. */
import type { WireError } from '../../base/errors.ts';
import type { RangeTransfer, Transfer } from '../../client/transfers.ts';

/** To be raised with each change here: a thread that starts after an upgrade has the new program. */
export const FETCH_FORMAT = 2;

export type FetchOrder =
  | { readonly transfer: RangeTransfer; readonly target: Uint8Array }
  | {
      readonly transfer: Transfer;
      readonly files: readonly { node: { version: string }; bytes: Uint8Array }[];
    };

/** As `Carrier.leave`. */
export interface LeaveOrder {
  readonly id: number;
  readonly quietMs: number;
}

/** The first one says that the thread has started. */
export interface FetchReport {
  readonly id: number;
  /** For the next files of a batch. Absent: the order has ended. */
  readonly areFilled?: readonly boolean[];
  readonly error?: WireError;
}
