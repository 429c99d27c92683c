/**
 * Keeps SQLite's rollback journals from undoing what another host has committed.
 *
 * Locks do not reach other hosts. So a host that finds a *hot* journal, one with a valid header, takes it for that of
 * a crash, and plays it back over whatever version the store has. But the store gets a database in one step, and
 * SQLite syncs only whole transactions. So the store needs a hot journal only if it may get changes that were not
 * synced. Otherwise `fsync` leaves it in the spool, and `close` stores it empty.
 */
import { constants } from 'node:fs';
import { RingloadError } from '../../base/errors.ts';
import type { Draft, DraftOwner } from './draft.ts';

const SUFFIX = '-journal';
const MAGIC = Buffer.from('d9d505f920a163d7', 'hex');
const { O_RDWR, O_TRUNC, O_EXCL } = constants;

interface Drafts extends Pick<DraftOwner, 'findStored'> {
  at(path: string): Draft | undefined;
}

export class Journals {
  readonly #drafts: Drafts;
  /** By journal. A database that another host has replaced has no name any more. */
  readonly #databases = new WeakMap<Draft, Draft>();
  /** By database. */
  readonly #journals = new WeakMap<Draft, Draft>();

  constructor(drafts: Drafts) {
    this.#drafts = drafts;
  }

  /** Programs that copy a journal open it with other flags. */
  opened(draft: Draft, flags: number): void {
    if (!draft.path.endsWith(SUFFIX) || (flags & (O_RDWR | O_TRUNC | O_EXCL)) !== O_RDWR) return;
    const database = this.#drafts.at(draft.path.slice(0, -SUFFIX.length));
    if (database?.hasWriters !== true) return;
    this.#databases.set(draft, database);
    this.#journals.set(database, draft);
  }

  /** Whether it is a hot journal that the store has not got. */
  async isHeldBack(draft: Draft): Promise<boolean> {
    if (!this.#databases.has(draft) || !draft.hasChanges) return false;
    const hasMagicAt = async (offset: number) => MAGIC.equals(await draft.read(offset, 8));
    // That of a transaction over several databases also ends with it. No single upload commits these.
    return (await hasMagicAt(0)) && !(await hasMagicAt(draft.sizeBytes - MAGIC.length));
  }

  /** Its writer closes it, or has died. @returns whether it has to be emptied */
  async beforeClose(journal: Draft): Promise<boolean> {
    const database = this.#databases.get(journal);
    if (!database || !(await this.isHeldBack(journal))) return false;
    if (await this.#mayGetUnsynced(database)) {
      await journal.store();
      return false;
    }
    this.#journals.delete(database);
    return true;
  }

  /** The store is about to get a file without an `fsync`. @throws if it must not */
  async beforeUnsynced(database: Draft): Promise<void> {
    const journal = this.#journals.get(database);
    if (!journal?.hasChanges || !database.hasChanges) return;
    if (journal.isLost)
      throw new RingloadError('conflict', `${database.path} is not stored: its journal is lost`);
    if ((await this.isHeldBack(journal)) && (await this.#mayGetUnsynced(database)))
      await journal.store();
  }

  async #mayGetUnsynced(database: Draft): Promise<boolean> {
    if (!database.hasChanges || database.isLost) return false;
    const stored = await this.#drafts.findStored(database);
    return !stored || database.content.continues(stored);
  }
}
