/**
 * The events that a job run receives, and the effects that it returns. They are plain values: the
 * driver performs the effects.
 */
import type { WireError } from '../../../../base/errors.ts';
import type { Fit } from '../../../../cluster/state/records/job-record.ts';
import type { PeerId } from '../../../../base/ids.ts';
import type { FileRecord } from '../../../../cache/file-catalog.ts';
import type {
  ExpectedInventory,
  JobCheckpoint,
  KeptFiles,
} from '../../../../cluster/state/records/job-record.ts';
import type { ObjectChecksum } from '../../../../stores/object-sums.ts';
import type { UfsObject } from '../../../../stores/under-store.ts';
import type { FailedFile } from '../../report/job-status.ts';
import type { JobPage } from '../../listing/root-pages.ts';
import type { Placement } from '../../../../base/model/placement.ts';
import type {
  DiscardedFile,
  HashReply,
  HashRequest,
  InventoryReply,
  InventoryRequest,
  MoveReply,
  MoveRequest,
  ResultFrame,
  TaskBatch,
  TaskRecall,
  RoomRivals,
} from '../../protocol.ts';
import type { SkippedFiles } from '../pass/file-window.ts';
import type { Listed, Settled } from '../../snapshots/settled-listing.ts';
import type { Inventories } from '../../snapshots/pass-freeze.ts';

/** By path: the indexes of the units that some owner lacks, in order. */
export type LackingUnits = ReadonlyMap<string, readonly number[]>;

export interface ListedPage {
  readonly page: JobPage;
  /** Of a catch-up: the only units that it loads. */
  readonly lacking?: LackingUnits;
  /** In the order of the page. */
  readonly skipped?: readonly SkippedFiles[] | undefined;
}

/** The events that concern the current pass alone. */
export type PassEvent =
  | { readonly kind: 'fitted'; readonly fit: Fit }
  | ({ readonly kind: 'page' } & ListedPage)
  | { readonly kind: 'stat'; readonly path: string; readonly found: UfsObject | WireError }
  /** `found` is undefined when the under store has no checksum of the object or did not respond. */
  | {
      readonly kind: 'checksum';
      readonly path: string;
      readonly version: string;
      readonly found: ObjectChecksum | undefined;
      readonly hasFailed?: boolean;
    }
  /** The peer has deleted the file, or cannot be reached. */
  | { readonly kind: 'discarded'; readonly path: string }
  | { readonly kind: 'hashed'; readonly id: string; readonly reply: HashReply | WireError }
  /** Without `error`, the home has stored the comparison of the file. */
  | { readonly kind: 'recorded'; readonly path: string; readonly error: WireError | undefined }
  | {
      readonly kind: 'batch-taken';
      readonly to: PeerId;
      readonly windowTasks: number;
      readonly windowBytes: number;
    }
  | { readonly kind: 'batch-failed'; readonly to: PeerId; readonly taskIds: readonly number[] }
  /** So many more deleted files were removed from the caches. */
  | { readonly kind: 'removed'; readonly count: number };

export type RunEvent =
  | PassEvent
  /** The ring or the reachability of a peer changed. */
  | { readonly kind: 'placement'; readonly placement: Placement }
  | { readonly kind: 'peer-lost'; readonly peer: PeerId }
  | { readonly kind: 'list-failed'; readonly error: WireError }
  | { readonly kind: 'results'; readonly from: PeerId; readonly frame: ResultFrame }
  | {
      readonly kind: 'inventory';
      readonly from: PeerId;
      /** The pass that the request was about. */
      readonly pass: number;
      /** The value from the request. */
      readonly afterFree: number;
      readonly reply: InventoryReply | WireError;
    }
  | {
      readonly kind: 'moved';
      readonly from: PeerId;
      readonly round: number;
      readonly reply: MoveReply | WireError;
    }
  | { readonly kind: 'checkpointed' }
  /** The last event of a run whose job loses its place. */
  | { readonly kind: 'give-way' }
  | { readonly kind: 'removal-ended'; readonly kept: KeptFiles | undefined }
  /** Without `settled`, the store does not have exactly the files of the pass any more. */
  | { readonly kind: 'listed-again'; readonly settled: Settled | undefined }
  | { readonly kind: 'frozen'; readonly expected: Inventories; readonly error?: WireError }
  /** The cluster agreed on frees up to this number. `touches`: they may cover files of the job. */
  | { readonly kind: 'freed'; readonly number: number; readonly touches: boolean }
  | { readonly kind: 'tick' };

export type RunEffect =
  | { readonly kind: 'list'; readonly after: string | undefined; readonly limit: number }
  /** A page of a catch-up, which ends with the file `last`. Its result is `page`. */
  | {
      readonly kind: 'list-lacking';
      readonly after: string | undefined;
      readonly limit: number;
      readonly last: string;
    }
  /** With `wantsHash`, the object is looked up as a listing has it. */
  | { readonly kind: 'stat'; readonly path: string; readonly wantsHash: boolean }
  | { readonly kind: 'ask-checksum'; readonly object: UfsObject }
  | { readonly kind: 'discard'; readonly to: PeerId; readonly file: DiscardedFile }
  | { readonly kind: 'hash'; readonly to: PeerId; readonly request: HashRequest }
  | { readonly kind: 'record'; readonly to: PeerId; readonly record: FileRecord }
  | { readonly kind: 'send'; readonly to: PeerId; readonly batch: TaskBatch }
  /** Best effort: the owner shall drop these tasks and report them as cancelled. */
  | { readonly kind: 'recall'; readonly to: PeerId; readonly recall: TaskRecall }
  /** Its result is `removed` any number of times, then by `removal-ended`. */
  | { readonly kind: 'remove-deleted' }
  /** Its result is `frozen`, with the same object `expected`. */
  | { readonly kind: 'freeze'; readonly expected: Inventories; readonly checkpoint: JobCheckpoint }
  /** For a snapshot. Its result is `listed-again`. */
  | { readonly kind: 'list-again'; readonly whole: ExpectedInventory }
  /** The owner responds only after it has carried out the free numbered `afterFree`, and all earlier ones. */
  | {
      readonly kind: 'ask-inventory';
      readonly to: PeerId;
      readonly afterFree: number;
      readonly under?: InventoryRequest['under'];
    }
  /** Its result is `moved`. */
  | { readonly kind: 'ask-to-move'; readonly to: PeerId; readonly request: MoveRequest }
  /** State for the next leader. Its result is `checkpointed`. */
  | {
      readonly kind: 'checkpoint';
      readonly state: 'RUNNING' | 'VERIFYING';
      readonly checkpoint: JobCheckpoint;
    }
  /** A task waits for room that these jobs hold. */
  | ({ readonly kind: 'contend' } & RoomRivals)
  | { readonly kind: 'file-failed'; readonly failure: FailedFile }
  /** Copies are on peers that stand in for these silent owners. Repair has to move them later. */
  | { readonly kind: 'displaced'; readonly missed: readonly PeerId[] }
  /** The verdict. It is the last effect, unless a free comes before SUCCEEDED is agreed on. */
  | {
      readonly kind: 'finish';
      readonly state: 'SUCCEEDED' | 'FAILED';
      readonly checkpoint: JobCheckpoint;
      readonly failure?: WireError;
      readonly digest?: string;
      readonly listed?: Listed;
      readonly afterChange?: number;
      /** Number of the newest free that the run knew. */
      readonly afterFree: number;
    };

export function isWireError(value: object): value is WireError {
  return 'code' in value && 'message' in value;
}
