/** Promise 3: a rollback stays. No load publishes the files that it has rejected, unless the load names them. */
import type { Snapshot } from './model.ts';
import { differ, numberOf } from './named-jobs.ts';
import type { Spec } from './reports.ts';
import { LAST_REJECTED, type Load } from './steps.ts';

export class Rejected {
  /** Snapshots whose files are surely rejected. */
  #sure: Snapshot[] = [];
  /** Snapshots that a rollback may have left or passed. */
  readonly #possible = new Set<Snapshot>();

  /** Somebody asks for a rollback among these snapshots. It may be carried out although it fails. */
  beginRollback(all: readonly Snapshot[]): void {
    for (const it of all) this.#possible.add(it);
  }

  /** A rollback has succeeded while no load ran. */
  endRollback(left: Snapshot | undefined, chosen: Snapshot | undefined): void {
    if (left && chosen && numberOf(chosen.id) < numberOf(left.id) && differ(left, chosen))
      this.#sure.push(left);
  }

  /** The files of a current snapshot are not rejected, and a directory without snapshots remembers nothing. */
  follow(currents: readonly Snapshot[]): void {
    const currentOf = ({ root }: Snapshot) => currents.find((it) => it.root === root);
    this.#sure = this.#sure.filter((it) => differ(it, currentOf(it)));
    for (const it of this.#possible) if (!currentOf(it)) this.#possible.delete(it);
  }

  /** The load as it is sent. Without a rejection, it names a snapshot that has never been. */
  withId(load: Load): Load {
    if (load['republish'] !== LAST_REJECTED) return load;
    return { ...load, republish: this.#sure.findLast((it) => it.root === load.path)?.id ?? '9999' };
  }

  /** Those whose files the load must not publish. */
  barredTo({ path, republish }: Spec): Snapshot[] {
    return this.#sure.filter(
      (it) => it.root === path && ![it.id, ...it.ids].includes(republish ?? ''),
    );
  }

  /** Those whose files may make a load of the directory fail. */
  possibleIn(root: string): Snapshot[] {
    return [...this.#possible].filter((it) => it.root === root);
  }
}
