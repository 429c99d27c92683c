/** Notes the changes that clients make at this peer, and shows those of all peers. */
import { join } from 'node:path';
import { appendFile, readFile, rename, writeFile } from 'node:fs/promises';
import { AUDIT_MAX_COUNT, newestOf, type AuditEntry } from '../../base/model/audit.ts';
import { toRingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { Call } from '../../base/calls/peer-call.ts';

export interface AuditTrailOptions {
  readonly calls: { readonly audit: Call<null, readonly AuditEntry[]> };
  readonly members: () => readonly PeerId[];
  readonly dataDir: string;
  readonly logger: Logger;
}

export class AuditTrail {
  readonly #options: AuditTrailOptions;
  readonly #file: AuditFile;
  #entries: readonly AuditEntry[] = [];
  #unwritten: AuditEntry[] = [];
  /** Resolves when all entries so far are on the disk, or could not be written. */
  #written: Promise<void>;

  constructor(options: AuditTrailOptions) {
    this.#options = options;
    this.#file = new AuditFile(join(options.dataDir, 'audit.jsonl'));
    this.#written = this.#try(async () => {
      this.#entries = [...(await this.#file.read()), ...this.#entries].slice(-AUDIT_MAX_COUNT);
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
        await this.#file.append(added, this.#entries);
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

/** The file is cut back to {@link AUDIT_MAX_COUNT} lines when it has so many. */
const LINE_MAX_COUNT = 4 * AUDIT_MAX_COUNT;

/** Keeps the newest audit entries of this peer on its disk, one JSON document per line. */
class AuditFile {
  readonly #path: string;
  #lineCount = 0;

  constructor(path: string) {
    this.#path = path;
  }

  /** The newest entries, oldest first. A line that was not written completely is left out. */
  async read(): Promise<readonly AuditEntry[]> {
    const text = await readFile(this.#path, 'utf8').catch((error: unknown) => {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return '';
      throw error;
    });
    const lines = text.split('\n').filter((line) => line !== '');
    this.#lineCount = lines.length;
    return lines.slice(-AUDIT_MAX_COUNT).flatMap((line) => {
      try {
        return [JSON.parse(line) as AuditEntry];
      } catch {
        return [];
      }
    });
  }

  /** @param all the newest entries, including `added`. Calls must not overlap. */
  async append(added: readonly AuditEntry[], all: readonly AuditEntry[]): Promise<void> {
    this.#lineCount += added.length;
    if (this.#lineCount <= LINE_MAX_COUNT) {
      // The line break comes first too: the last line may not have been written completely.
      await appendFile(this.#path, `\n${textOf(added)}`, { mode: 0o600 });
      return;
    }
    await writeFile(`${this.#path}.new`, textOf(all), { mode: 0o600 });
    await rename(`${this.#path}.new`, this.#path);
    this.#lineCount = all.length;
  }
}

function textOf(entries: readonly AuditEntry[]): string {
  return entries.map((entry) => `${JSON.stringify(entry)}\n`).join('');
}
