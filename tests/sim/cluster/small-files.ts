/** The small files of a data directory, for all lives of a peer. Everything in them is durable at once. */
import type { AuditEntry } from '../../../src/base/model/reports/audit.ts';
import type { NoteFile } from '../../../src/base/model/note-file.ts';
import type { MountRecord } from '../../../src/cluster/state/records/mount-record.ts';
import type { Disks } from '../../../src/peer/platform.ts';
import type { SweptFile } from '../../../src/versions/io/swept-file.ts';
import { memoryStateFile } from '../../support/memory/memory-state-file.ts';
import type { Life } from './life.ts';

export class SmallFiles {
  readonly swept = { stored: 0, save: async (number: number) => void (this.swept.stored = number) };
  readonly state = memoryStateFile();
  mounts: readonly MountRecord[] = [];
  audit: readonly AuditEntry[] = [];
  readonly locks = new Map<string, Uint8Array>();
  readonly notes = new Map<string, unknown>();

  /** For one life. After its end it writes no more. */
  accessOf(life: Life) {
    const whileAlive = async (write: () => unknown): Promise<void> => {
      if (!life.isOver) write();
    };
    return {
      openNote: async <Note>(name: string): Promise<NoteFile<Note>> => ({
        found: this.notes.get(name) as Note | undefined,
        write: (note) => whileAlive(() => this.notes.set(name, note)),
      }),
      openSweptFile: (): SweptFile => this.swept,
      openEarlierData: (_parts): ReturnType<Disks['openEarlierData']> => undefined,
      openStateFile: () => ({
        read: () => this.state.read(),
        write: (saved) => whileAlive(() => this.state.write(saved)),
      }),
      openRevision: () => ({ isProven: () => false, prove: () => undefined }),
      openLockShelf: () => ({
        found: new Map([...this.locks].map(([name, { length }]) => [name, length])),
        read: async (name) => this.locks.get(name),
        write: (name, bytes) => whileAlive(() => this.locks.set(name, bytes)),
        remove: (name) => whileAlive(() => this.locks.delete(name)),
      }),
      openFailures: () => ({ append: () => undefined }),
      failureListOf: (job) => job,
      mountsFile: {
        read: async () => this.mounts,
        write: (mounts) => whileAlive(() => (this.mounts = mounts)),
      },
      auditFile: {
        read: async () => this.audit,
        append: (_added, all) => whileAlive(() => (this.audit = all)),
      },
    } satisfies Partial<Disks>;
  }
}
