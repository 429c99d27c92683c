/**
 * Writes the list of a job's failed files to the leader's disk: one path per line, as Alluxio does.
 * A second file beside it has the reasons as JSON lines. Lines are appended in order and in groups.
 * Memory is bounded.
 */
import { appendFile, mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { retryForDescriptor } from '../../../../base/limits/descriptors.ts';
import type { JobId } from '../../../../base/ids.ts';
import type { Logger } from '../../../../base/logger.ts';
import type { FailureSink } from '../effects/effect-context.ts';
import type { FailedFile } from '../../report/job-status.ts';

/** Maximum number of failures that wait for the disk. Further ones are written to the log only. */
const WAITING_MAX_COUNT = 100_000;

export class FailureFile implements FailureSink {
  readonly #path: string;
  readonly #logger: Logger;
  #waiting: FailedFile[] = [];
  #writing = false;

  constructor(dataDir: string, jobId: JobId, logger: Logger) {
    this.#path = failureListPath(dataDir, jobId);
    this.#logger = logger;
  }

  append(failure: FailedFile): void {
    if (this.#waiting.length >= WAITING_MAX_COUNT) {
      this.#logger.warn('the disk is too slow: failed file missing in the list', {
        path: failure.path,
      });
      return;
    }
    this.#waiting.push(failure);
    void this.#write();
  }

  async #write(): Promise<void> {
    if (this.#writing) return;
    this.#writing = true;
    try {
      await mkdir(dirname(this.#path), { recursive: true, mode: 0o700 });
      while (this.#waiting.length > 0) {
        const group = this.#waiting;
        this.#waiting = [];
        await append(this.#path, group.map(({ path }) => `${oneLine(path)}\n`).join(''));
        await append(
          `${this.#path}.reasons`,
          group.map((one) => `${JSON.stringify(one)}\n`).join(''),
        );
      }
    } catch (error) {
      this.#logger.error('list of failed files not written', { reason: (error as Error).message });
    } finally {
      this.#writing = false;
    }
  }
}

function append(path: string, text: string): Promise<void> {
  return retryForDescriptor(() => appendFile(path, text), pause);
}

export function failureListFolder(dataDir: string): string {
  return join(dataDir, 'job_results');
}

export function failureListPath(dataDir: string, jobId: JobId): string {
  return join(failureListFolder(dataDir), 'load', jobId);
}

/** Escapes line breaks, which a key may contain: the list has one line per file. */
function oneLine(path: string): string {
  return path.replaceAll('\\', '\\\\').replaceAll('\n', '\\n').replaceAll('\r', '\\r');
}
