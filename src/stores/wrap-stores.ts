/** Adds behaviour to under stores, for example counting requests or limiting bandwidth. */
import type { UnderStore, UnderStores } from './under-store.ts';

/**
 * A store, or a writer, with other members. All the rest is passed through, so a wrapper need not know
 * what stores can do. An optional member that `inner` lacks stays absent; `undefined` removes one.
 * @param changesOf gets `inner`, typed as if it had every member
 */
export function overriding<T extends object>(
  inner: T,
  changesOf: (inner: Required<T>) => { readonly [K in keyof T]?: T[K] | undefined },
): T {
  const changes: Record<string, unknown> = changesOf(inner as Required<T>);
  const outer: Record<string, unknown> = {};
  for (const name of namesIn(inner)) {
    const member: unknown = Reflect.get(inner, name);
    if (member === undefined) continue;
    if (Object.hasOwn(changes, name)) outer[name] = changes[name];
    else outer[name] = typeof member === 'function' ? member.bind(inner) : member;
  }
  return outer as T;
}

/** Of properties, and of the methods of its classes. */
function namesIn(value: object | null): string[] {
  if (value === null || value === Object.prototype) return [];
  const own = Object.getOwnPropertyNames(value).filter((name) => name !== 'constructor');
  return [...own, ...namesIn(Object.getPrototypeOf(value) as object | null)];
}

/** Calls `wrap` once for each store, when the store is first used. */
export function wrapStores(
  stores: UnderStores,
  wrap: (store: UnderStore) => UnderStore,
): UnderStores {
  // Weak, because stores are closed when their mount changes.
  const wrapped = new WeakMap<UnderStore, UnderStore>();
  return {
    get mounts() {
      return stores.mounts;
    },
    get named() {
      return stores.named;
    },
    storeOf(path) {
      const store = stores.storeOf(path);
      return wrapped.getOrInsertComputed(store, () => wrap(store));
    },
  };
}
