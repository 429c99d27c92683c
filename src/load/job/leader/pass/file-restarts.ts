/**
 * Files whose object was changed or missing when an owner wanted to read it. Each is looked up
 * again in the under store, and loaded from the start if it has a new version.
 *
 * Invariant: a file starts over only when no task of its old version is outstanding. So metadata of
 * the old version is never written after that of the new one.
 */
import type { WireError } from '../../../../base/errors.ts';
import type { UfsObject } from '../../../../stores/under-store.ts';
import type { PassFile } from './file-window.ts';
import type { PassTask } from '../tasks/unit.ts';

export interface Restart {
  readonly file: PassFile;
  /** The failed tasks that reported the change, in the order of their responses. */
  readonly reports: { readonly task: PassTask; readonly error: WireError }[];
  /** Number of units of the file that were open before. */
  readonly openedCount: number;
  /** The new version, once the under store has responded. */
  found?: UfsObject;
}

export class FileRestarts {
  readonly #byPath = new Map<string, Restart>();

  /** Records the report of a task. False when the object is being looked up already. */
  report(task: PassTask, error: WireError): boolean {
    const { file } = task.unit;
    const known = this.#byPath.get(file.object.path);
    if (known) {
      known.reports.push({ task, error });
      return false;
    }
    this.#byPath.set(file.object.path, {
      file,
      reports: [{ task, error }],
      openedCount: file.openedCount,
    });
    return true;
  }

  isUnderWay(file: PassFile): boolean {
    return this.#byPath.has(file.object.path);
  }

  of(path: string): Restart | undefined {
    return this.#byPath.get(path);
  }

  end(path: string): void {
    this.#byPath.delete(path);
  }

  /** Removes and returns the files that can start over now. */
  takeReady(): Restart[] {
    const ready: Restart[] = [];
    for (const [path, restart] of this.#byPath) {
      if (!restart.found || restart.file.inflightCount > 0) continue;
      this.#byPath.delete(path);
      ready.push(restart);
    }
    return ready;
  }
}
