/**
 * How long open output waits for an upload that no program has asked for.
 *
 * Each upload has the whole file, and a store that keeps replaced versions bills all of them. There the usual pause
 * is repeated until the upload is worth it: the file has gained a tenth of its size, or has waited a second for each
 * 4 KiB, or for `--max-log-pause`.
 */
import type { Logger } from '../../../base/logger.ts';
import { KIB, MIB } from '../../../base/units.ts';
import { keepsReplaced } from '../../../stores/table.ts';
import type { WriteOutcome } from '../../../contract/values.ts';

export interface Unstored {
  readonly sizeBytes: number;
  /** Since the last upload. */
  readonly gainedBytes: number;
}

/** The usual pause is this long, and a second longer for each MiB. */
const USUAL_MS = 5000;
const USUAL_BYTES_PER_MS = MIB / 1000;
const KEPT_BYTES_PER_MS = (4 * KIB) / 1000;
const KEPT_BYTES_PER_GAINED = 10;
const DEFAULT_MAX_MS = 10 * 60_000;
const WARNING =
  'the store may keep and bill every upload of a log, so open logs are stored less often: let old versions expire, and see --max-log-pause';

export function usualPauseMs(sizeBytes: number): number {
  return USUAL_MS + sizeBytes / USUAL_BYTES_PER_MS;
}

export class OutputPauses {
  readonly #logger: Logger;
  readonly #maxMs: number;
  /** By the last upload. A mount lies within one bucket. */
  #keepsReplaced = false;
  #hasWarned = false;

  constructor(logger: Logger, maxMs = DEFAULT_MAX_MS) {
    this.#logger = logger;
    this.#maxMs = maxMs;
  }

  uploaded(path: string, { hasVersionId }: WriteOutcome): void {
    this.#keepsReplaced = keepsReplaced(path, hasVersionId);
  }

  /** An upload of output has replaced an earlier one. */
  replaced(path: string): void {
    if (!this.#keepsReplaced || this.#hasWarned) return;
    this.#hasWarned = true;
    this.#logger.warn(WARNING, { path, maxPauseMs: this.#maxMs });
  }

  /** The next pause of output that has waited so long. 0: it is due. */
  nextMs({ sizeBytes, gainedBytes }: Unstored, waitedMs: number): number {
    if (!this.#keepsReplaced || sizeBytes <= gainedBytes * KEPT_BYTES_PER_GAINED) return 0;
    const leftMs = Math.min(this.#maxMs, sizeBytes / KEPT_BYTES_PER_MS) - waitedMs;
    return Math.max(0, Math.min(leftMs, usualPauseMs(sizeBytes)));
  }
}
