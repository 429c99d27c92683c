/** The order of changes on a simulated peer, wired as production does. */
import { silentLogger } from '../../../src/base/logger.ts';
import type { Journal, JournalEntry } from '../../../src/write/changes/journal.ts';
import type { ClusterParts } from '../../../src/peers/cluster-parts.ts';
import type { Closer } from '../../../src/node/closer.ts';
import { openChangeParts, type ChangeParts } from '../../../src/node/parts/write/change-parts.ts';
import type { ChangeFiles } from '../../../src/write/changes/io/change-files.ts';

export interface SimChanges extends ChangeParts {
  /** Metrics of this process by name, with the value of their label. */
  readonly counts: ReadonlyMap<string, number>;
}

class MemoryJournal implements Journal {
  stored: readonly JournalEntry[] = [];

  append(entry: JournalEntry): Promise<void> {
    this.stored = [...this.stored, entry];
    return Promise.resolve();
  }

  clear(): Promise<void> {
    this.stored = [];
    return Promise.resolve();
  }
}

/** One for all lives of a peer. Everything in it is durable at once. */
export function memoryChangeFiles(): ChangeFiles {
  const swept = {
    stored: 0,
    save: (number: number) => {
      swept.stored = number;
      return Promise.resolve();
    },
  };
  return { journal: new MemoryJournal(), swept };
}

export function openSimChanges(parts: {
  readonly local: Parameters<typeof openChangeParts>[0]['local'];
  readonly cluster: ClusterParts;
  readonly config: Parameters<typeof openChangeParts>[0]['config'];
  readonly files: ChangeFiles;
  readonly closer: Closer;
}): SimChanges {
  const counts = new Map<string, number>();
  const count = (name: string, labels: object): void => {
    const key = [name, ...(Object.values(labels) as string[])].join(' ');
    counts.set(key, (counts.get(key) ?? 0) + 1);
  };
  const order = openChangeParts({
    ...parts,
    metrics: { count },
    logger: silentLogger,
  });
  return { ...order, counts };
}
