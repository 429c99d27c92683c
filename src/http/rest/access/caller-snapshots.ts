/**
 * Snapshots as one caller may use them. It sees and holds those of which it may read a part. It removes
 * those that it has made, and rolls back the roots that it owns; an admin does both within all its paths.
 */
import { mayUse, partsOf } from '../../../read/rights/principal.ts';
import { RingloadError } from '../../../base/errors.ts';
import { quoted } from '../../../load/job/spec/canonical-path.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import type { SnapshotService, SnapshotStatus } from '../../contract/snapshot-services.ts';
import { requireAdmin, requirePath, type Use } from './use.ts';
import type { Attempt } from '../../../write/once/attempt.ts';
import { snapshotNamed } from '../../../base/model/snapshot-path.ts';

export class CallerSnapshots {
  readonly #snapshots: SnapshotService;
  readonly #use: Use;

  constructor(snapshots: SnapshotService, use: Use) {
    this.#snapshots = snapshots;
    this.#use = use;
  }

  /** @param isChecked looks for the files of those snapshots that the caller may read in whole */
  async list(path: string | undefined, isChecked = false): ReturnType<SnapshotService['list']> {
    const { caller, links } = this.#use;
    if (path !== undefined && partsOf(caller, path).length === 0) requirePath(this.#use, path);
    const { snapshots: all, stale } = await this.#snapshots.list(path);
    const snapshots: SnapshotStatus[] = [];
    for (const each of all.filter(({ root }) => partsOf(caller, root).length > 0)) {
      const missing =
        isChecked && mayUse(caller, each.root) && (await this.#snapshots.missing(each));
      const examples = missing && links.concern(each.root) ? { examples: [] } : {};
      snapshots.push(missing ? { ...each, missing: { ...missing, ...examples } } : each);
    }
    return { snapshots, stale };
  }

  rollBack(root: string, id: string | undefined): Promise<SnapshotStatus> {
    requirePath(this.#use, root);
    return this.#attempt.once(() => this.#rollBack(root, id));
  }

  /** @param id undefined: all @returns the ids */
  remove(root: string, id: string | undefined, force: boolean): Promise<string[]> {
    requirePath(this.#use, root);
    return this.#attempt.once(() => this.#remove(root, id, force));
  }

  async #rollBack(root: string, id: string | undefined): Promise<SnapshotStatus> {
    const all = await this.#ofRoot(root);
    const current = named(all, root, 'current');
    const before =
      all.find((each) => each.id === current.predecessor) ?? all[all.indexOf(current) - 1];
    const wanted = id === undefined ? before : named(all, root, id);
    if (!wanted)
      throw new RingloadError(
        'conflict',
        `roll back ${root}: it has no snapshot before ${current.id}`,
      );
    const { owner = '' } = current;
    if (owner !== this.#use.caller.name)
      requireAdmin(this.#use, `roll back ${root}, whose snapshots ${owner} owns`);
    const shown = await this.#attempt.responding({ ...wanted, current: true }, (attempt) =>
      this.#snapshots.rollBack(root, wanted.id, attempt),
    );
    this.#use.note({ action: 'snapshot', subject: root, details: `rolled back to ${shown.id}` });
    return shown;
  }

  async #remove(root: string, id: string | undefined, force: boolean): Promise<string[]> {
    const all = await this.#ofRoot(root);
    const one = id === undefined ? undefined : named(all, root, id);
    const meant = one ? [one] : all;
    this.#requireMaker(meant, 'remove');
    const ids = await this.#attempt.responding(
      meant.map((each) => each.id),
      (attempt) => this.#snapshots.remove(root, one?.id, force, attempt),
    );
    this.#use.note({ action: 'snapshot', subject: root, details: `removed ${one?.id ?? 'all'}` });
    return ids;
  }

  async hold(path: string, id: string, name: string, leaseMs: number): Promise<SnapshotStatus> {
    const all = await this.#current(path);
    const holder = { name, by: this.#use.caller.name, leaseMs };
    const held = await this.#attempt.once(() => {
      const snapshot = named(all, path, id);
      // A snapshot may have thousands of holders, which each renewal would write to the log.
      return this.#attempt.responding({ ...snapshot, holders: [] }, (attempt) =>
        this.#snapshots.hold(snapshot, holder, attempt),
      );
    });
    return { ...held, holders: all.find((each) => each.id === held.id)?.holders ?? [] };
  }

  /** False if the caller has no such hold. */
  release(path: string, id: string, name: string): Promise<boolean> {
    const by = this.#use.caller.name;
    return this.#attempt.once(async () => {
      const snapshot = named(await this.#current(path), path, id);
      const isHeld = snapshot.holders.some((each) => each.name === name && each.by === by);
      return this.#attempt.responding(isHeld, (attempt) =>
        this.#snapshots.release(snapshot, { name, by }, attempt),
      );
    });
  }

  /** A free of pinned files removes the snapshots at and below its path. @throws forbidden */
  requireFree(path: string): void {
    const below = this.#snapshots.known().filter(({ root }) => isAtOrBelow(path, root));
    this.#requireMaker(below, 'free');
  }

  get #attempt(): Attempt {
    return this.#use.attempt();
  }

  async #current(path: string): Promise<readonly SnapshotStatus[]> {
    const { snapshots, stale } = await this.list(path);
    if (stale) throw new RingloadError('no_leader', 'no leader could be asked for the snapshots');
    return snapshots;
  }

  async #ofRoot(root: string): Promise<readonly SnapshotStatus[]> {
    const all = await this.#current(root);
    if (all[0]?.root === root) return all;
    const hint = all[0] ? `: it lies below ${all[0].root}, which has` : '';
    throw new RingloadError('not_found', `${root} has no snapshots${hint}`);
  }

  #requireMaker(snapshots: readonly SnapshotStatus[], verb: string): void {
    const foreign = snapshots.find(({ madeBy }) => madeBy !== this.#use.caller.name);
    if (foreign)
      requireAdmin(this.#use, `${verb} snapshot ${foreign.id}, which ${foreign.madeBy} has made`);
  }
}

/** @throws not_found */
function named(all: readonly SnapshotStatus[], path: string, name: string): SnapshotStatus {
  const found = snapshotNamed(all, name);
  if (found) return found;
  const known = all.length > 0 ? `: it has ${all.map(({ id }) => id).join(', ')}` : '';
  throw new RingloadError('not_found', `${path} has no snapshot ${quoted(name)}${known}`);
}
