/** An empty file in the directory of a catalogue, from before its repair until its records are checked. */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { replaceFile } from '../../../base/io/replace-file.ts';
import type { CatalogRepairs } from '../../file-catalog.ts';

export class RepairNote implements CatalogRepairs {
  onRepair: () => void = () => undefined;
  uncheckedCount: number;
  readonly #file: string;

  constructor(directoryPath: string) {
    this.#file = join(directoryPath, 'unchecked-repair');
    this.uncheckedCount = Number(existsSync(this.#file));
  }

  /** Resolves when the note is durable. */
  write(): Promise<void> {
    this.uncheckedCount++;
    this.onRepair();
    return replaceFile(this.#file, '');
  }

  markChecked(): void {
    rmSync(this.#file, { force: true });
    this.uncheckedCount = 0;
  }
}
