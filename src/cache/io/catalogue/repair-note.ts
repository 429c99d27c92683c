/**
 * A file in the directory of a catalogue that was repaired. It is empty from before the repair until the records
 * are checked, and then has a number.
 */
import { existsSync, readFileSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { replaceFile } from '../../../base/io/replace-file.ts';
import type { CatalogRepairs } from '../../file-catalog.ts';

export class RepairNote implements CatalogRepairs {
  onRepair: () => void = () => undefined;
  uncheckedCount = 0;
  readonly #file: string;
  #written: Promise<unknown> = Promise.resolve();

  constructor(directoryPath: string) {
    this.#file = join(directoryPath, 'repaired');
    const text = existsSync(this.#file) ? readFileSync(this.#file, 'utf8') : '0';
    if (!/^\d+$/.test(text)) this.uncheckedCount = 1;
  }

  /** Resolves when the note is durable. */
  write(): Promise<void> {
    this.uncheckedCount++;
    this.onRepair();
    return this.#store('');
  }

  noteChecked(): Promise<void> {
    this.uncheckedCount = 0;
    return this.#store('0');
  }

  #store(text: string): Promise<void> {
    const written = this.#written.then(() => replaceFile(this.#file, text));
    this.#written = written.catch(() => undefined);
    return written;
  }
}

/** For a catalogue that should exist. One that somebody has deleted has lost records, as a repaired one has. */
export async function noteIfWiped(directoryPath: string): Promise<void> {
  if (existsSync(join(directoryPath, 'CURRENT'))) return;
  await mkdir(directoryPath, { recursive: true, mode: 0o700 });
  await new RepairNote(directoryPath).write();
}
