/** Who may write where. */
import { shell } from '../../base/text/shell.ts';
import { invalidArgument, RingloadError } from '../../base/errors.ts';
import { snapshotPlaceOf } from '../../base/model/snapshots/snapshot-path.ts';
import {
  asLoader,
  requireLoad,
  includesRole,
  mayUse,
  partsOf,
  type Principal,
} from '../../read/rights/principal.ts';
import { nameMounts } from '../../stores/bucket-names.ts';
import { isAtOrBelow, mountOf } from '../../stores/path.ts';
import type { StoreWriter } from '../../stores/store-writer.ts';
import { kindOf } from '../../stores/table.ts';
import type { UnderStores } from '../../stores/under-store.ts';

const UPWARDS = /\/\.\.(?:\/|$)/;

/** @throws unless the principal may write the path */
export function writerFor(stores: UnderStores, path: string, principal: Principal): StoreWriter {
  const around = stores.mounts.filter((mount) => isAtOrBelow(mount, path));
  if (around.length > 0 && around.every((mount) => path === mount || path === `${mount}/`)) {
    throw new RingloadError('forbidden', 'A store itself cannot be written, only paths below it.');
  }
  // A store that treats the key as a file path would write outside the prefix.
  if (UPWARDS.test(path) && around.length > 0 && around.every(isPrefix)) {
    throw invalidArgument('A key below the prefix of a store must not contain the component "..".');
  }
  requirePath(principal, path);
  if (snapshotPlaceOf(path)) {
    throw new RingloadError('forbidden', 'The path of a snapshot is read only.');
  }
  const { writer } = stores.storeOf(path);
  if (!writer) {
    const isLoader = includesRole(principal.role, 'load') && mayUse(asLoader(principal), path);
    throw readOnly(stores, path, writableIn(stores, path, principal), isLoader);
  }
  requireWriter(principal);
  requireLoad(principal, path);
  return writer;
}

/**
 * Whether the path is the marker of a directory that the principal may not write, at or above a place that it may.
 * That directory exists for it already. pyarrow writes a marker for each directory above its files.
 */
export function isMarkerOnTheWay(stores: UnderStores, path: string, principal: Principal): boolean {
  if (!path.endsWith('/')) return false;
  const mayWrite = (file: string): boolean => {
    try {
      return Boolean(writerFor(stores, file, principal));
    } catch {
      return false;
    }
  };
  const places = stores.mounts.flatMap((mount) => partsOf(asLoader(principal), mount));
  const leadsOn = places.some((place) => `${place}/`.startsWith(path) && mayWrite(`${place}/file`));
  return leadsOn && !mayWrite(path);
}

export function requirePath(principal: Principal, path: string): void {
  if (mayUse(principal, path)) return;
  throw new RingloadError('forbidden', `${principal.name} may not use this path.`);
}

export function requireWriter({ name, role }: Principal): void {
  if (includesRole(role, 'load')) return;
  throw new RingloadError('forbidden', `${name} has the role ${role}: writes need the role load.`);
}

/**
 * The store may have published data sets, so the advice is a store for the prefix alone.
 * @param path what was to be written
 * @param writable a store inside this one that takes writes
 * @param isLoader false: the caller could not write that path in a live store either
 */
export function readOnly(
  stores: UnderStores,
  path: string,
  writable?: string,
  isLoader = true,
): RingloadError {
  const mount = mountOf(path, stores.mounts) ?? path;
  const refused = (advice: string): RingloadError =>
    new RingloadError('method_not_allowed', `The store ${mount} refuses writes. ${advice}`);
  const kind = kindOf(mount);
  if (kind && !('writes' in kind.settings))
    return refused(`This kind of store (${kind.title}) is read only.`);
  if (!isLoader)
    return refused(
      writable === undefined
        ? 'Ask an admin for a prefix with writes=live, and for the role load there.'
        : `Write below ${writable}.`,
    );
  const directory = path.slice(0, path.lastIndexOf('/'));
  const isBelow = directory.startsWith(`${mount}/`);
  // Both commands would read what follows a comma as a setting of the store, such as its endpoint.
  const prefix = isBelow && !directory.includes(',') ? directory : `${mount}/PREFIX`;
  const nested = `give the prefix that programs write a store of its own, unless it has a published data set: ${shell`ringload mount add ${prefix} writes=live`}, or ${shell`--mount ${prefix},writes=live`}.`;
  if (writable !== undefined) return refused(`Write below ${writable}, or ${nested}`);
  const whole = ` If the store has no published data sets, it can take writes itself: ${shell`ringload mount set ${mount} writes=live`}.`;
  return refused(`To allow them, ${nested}${!isBelow && isPrefix(mount) ? whole : ''}`);
}

/** A store inside that of the path, in which the principal may write. */
function writableIn(stores: UnderStores, path: string, principal: Principal): string | undefined {
  const outer = mountOf(path, stores.mounts) ?? path;
  return stores.mounts
    .filter((mount) => isAtOrBelow(outer, mount) && stores.storeOf(mount).writer)
    .flatMap((mount) => partsOf(asLoader(principal), mount))[0];
}

/** Whether the mount is only a part of its bucket or container. */
function isPrefix(path: string): boolean {
  return nameMounts([{ path }], {}).some(({ base }) => path.length > base.length);
}
