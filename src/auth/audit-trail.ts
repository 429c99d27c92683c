/** Notes the changes that clients make at this peer, and shows those of all peers. */
import { AUDIT_MAX_COUNT, newestOf, type AuditEntry } from '../base/model/reports/audit.ts';
import { toRingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import type { Call } from '../base/calls/peer-call.ts';

export interface AuditFile {
  /** The newest entries, oldest first. */
  read(): Promise<readonly AuditEntry[]>;
  /** @param all the newest entries, including `added`. Calls must not overlap. */
  append(added: readonly AuditEntry[], all: readonly AuditEntry[]): Promise<void>;
}

export interface AuditTrailOptions {
  readonly calls: { readonly audit: Call<null, readonly AuditEntry[]> };
  readonly members: () => readonly PeerId[];
  readonly file: AuditFile;
  readonly logger: Logger;
}

export class AuditTrail {
  readonly #options: AuditTrailOptions;
  #entries: readonly AuditEntry[] = [];
  #unwritten: AuditEntry[] = [];
  /** Resolves when all entries so far are on the disk, or could not be written. */
  #written: Promise<void>;

  constructor(options: AuditTrailOptions) {
    this.#options = options;
    this.#written = this.#try(async () => {
      this.#entries = [...(await options.file.read()), ...this.#entries].slice(-AUDIT_MAX_COUNT);
    });
    options.calls.audit.handle(() => this.#own());
  }

  note(entry: AuditEntry): void {
    // The line has a time of its own.
    this.#options.logger.info('audit', { ...entry, atMs: undefined });
    this.#entries = [...this.#entries, entry].slice(-AUDIT_MAX_COUNT);
    this.#unwritten.push(entry);
    // Entries that are noted while others are written go to the disk together.
    if (this.#unwritten.length > 1) return;
    this.#written = this.#written.then(() =>
      this.#try(async () => {
        const added = this.#unwritten;
        this.#unwritten = [];
        await this.#options.file.append(added, this.#entries);
      }),
    );
  }

  async view(): Promise<{
    entries: readonly (AuditEntry & { peer: PeerId })[];
    unanswered: readonly PeerId[];
  }> {
    const { calls, members } = this.#options;
    const { responses, failed } = await calls.audit.askAll(members(), null);
    const lists = [...responses].map(([peer, entries]) =>
      entries.map((entry) => ({ ...entry, peer })),
    );
    return { entries: newestOf(lists), unanswered: failed };
  }

  /** Resolves when everything that was noted is on the disk. */
  close(): Promise<void> {
    return this.#written;
  }

  /** Includes what an earlier process of this peer noted. */
  async #own(): Promise<readonly AuditEntry[]> {
    await this.#written;
    return this.#entries;
  }

  async #try(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (thrown) {
      const reason = toRingloadError(thrown).message;
      this.#options.logger.warn('the file of audit entries cannot be used', { reason });
    }
  }
}
