/**
 * What a store takes from the store around it: the way to its service, and who the peer is there.
 *
 * It is copied when the inner store is added, so a stored one keeps its meaning. A store that names an address
 * takes nothing, because credentials must not go to another server.
 */
import type { MountSettings } from './mounts.ts';
import { canonicalRoot, mountOf } from './path.ts';

type Mount = MountSettings & { readonly path: string };

const ADDRESS = ['endpoint', 'nameNodes', 'basePath'];
/** A store that names one setting of a group takes none of that group. */
const GROUPS = [
  ADDRESS,
  ['credentials', 'identity', 'tenantId', 'clientId', 'user'],
  ['region'],
  ['forcePathStyle'],
  ['requestPayer'],
  ['billingProject'],
];

/**
 * @param given stores that are added or written anew, in any order
 * @param known the stores that exist. Of two with one path, the later one counts.
 * @returns `given`, with what each inherits
 */
export function withInherited<Given extends Mount>(
  given: readonly Given[],
  known: Iterable<Mount> = [],
): Given[] {
  const pathOf = ({ path }: Mount): string => canonicalRoot(path);
  const all = new Map([...known].map((mount) => [pathOf(mount), mount]));
  const added = new Map<Given, Given>();
  for (const mount of given.toSorted((a, b) => pathOf(a).length - pathOf(b).length)) {
    const path = pathOf(mount);
    const stored = all.get(path);
    all.delete(path);
    const outer = all.get(mountOf(path, [...all.keys()]) ?? '');
    const isAsStored = stored !== undefined && hasSameAccess(stored, mount);
    const whole = outer && !isAsStored ? inheriting(mount, outer) : mount;
    all.set(path, whole);
    added.set(mount, whole);
  }
  return given.map((mount) => added.get(mount) ?? mount);
}

function inheriting<Inner extends Mount>(inner: Inner, outer: Mount): Inner {
  const namesOneOf = (group: readonly string[]) => group.some((name) => inner[name] !== undefined);
  if (namesOneOf(ADDRESS)) return inner;
  const names = GROUPS.filter((group) => !namesOneOf(group)).flat();
  const taken = Object.entries(outer).filter(([name]) => names.includes(name));
  return { ...inner, ...Object.fromEntries(taken) };
}

function hasSameAccess(a: Mount, b: Mount): boolean {
  return GROUPS.flat().every((name) => JSON.stringify(a[name]) === JSON.stringify(b[name]));
}
