/** Who is signed in, and what the pages may offer. They offer nothing until the peer has told. */
import { isPrincipal } from '../../src/cluster/state/shares.ts';
import type { Caller, SnapshotStatus } from '../../src/contract/values.ts';
import type { JobSpec } from '../../src/load/job/spec/spec.ts';
import { roleAt } from '../../src/read/rights/principal.ts';
import { ask } from './api.ts';
import { useCell } from './cell.ts';
import { Polled } from './polled-cell.ts';

const caller = new Polled(
  () => ask<Caller>('v1/whoami'),
  () => 15_000,
);

export class Rights {
  readonly caller: Caller | undefined;

  constructor(known: Caller | undefined) {
    this.caller = known;
  }

  /** On some path. */
  get loadsAny(): boolean {
    return this.caller !== undefined && this.caller.role !== 'read';
  }

  /** Of all paths. */
  get isAdmin(): boolean {
    return this.caller?.role === 'admin' && !this.caller.paths;
  }

  mayLoad(path: string): boolean {
    return this.caller !== undefined && (roleAt(this.caller, path) ?? 'read') !== 'read';
  }

  /** Whether it may stop such a job, and end such a schedule. @param shown the snapshot of its path */
  mayEnd(spec: JobSpec, shown: SnapshotStatus | undefined): boolean {
    const { owner, path } = spec;
    const isOwn = this.actsFor(owner, path) || (!!shown && this.actsFor(shown.owner, path));
    return this.maySteer(spec) && (isOwn || !isPrincipal(owner));
  }

  /** Whether it may repeat or verify such a job. */
  maySteer({ path, paths = [path] }: JobSpec): boolean {
    return paths.every((each) => this.mayLoad(each));
  }

  /** Whether it may pin the path, and change its rule. */
  isAdminOf(path: string): boolean {
    return this.caller !== undefined && roleAt(this.caller, path) === 'admin';
  }

  /** Whether it may do on the path what only that principal or an admin may. */
  actsFor(name: string | undefined, path: string): boolean {
    return this.isAdminOf(path) || (this.mayLoad(path) && name === this.caller?.name);
  }

  /** Whether a load of the path can change what its readers get. @param shown the snapshot that they are on */
  mayPublish(path: string, shown: SnapshotStatus | undefined): boolean {
    const { root = path, owner } = shown ?? {};
    return isPrincipal(owner) ? this.actsFor(owner, root) : this.mayLoad(root);
  }
}

export function useRights(): Rights {
  return new Rights(useCell(caller).value);
}
