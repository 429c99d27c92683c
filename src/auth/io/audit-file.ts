/** Keeps the newest audit entries of this peer on its disk, one JSON document per line. */
import { appendFile, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { AUDIT_MAX_COUNT, type AuditEntry } from '../../base/model/reports/audit.ts';
import type { AuditFile } from '../audit-trail.ts';

/** The file is cut back to {@link AUDIT_MAX_COUNT} lines when it has so many. */
const LINE_MAX_COUNT = 4 * AUDIT_MAX_COUNT;

export class AuditFileOnDisk implements AuditFile {
  readonly #path: string;
  #lineCount = 0;

  constructor(dataDir: string) {
    this.#path = join(dataDir, 'audit.jsonl');
  }

  /** A line that was not written completely is left out. */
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
