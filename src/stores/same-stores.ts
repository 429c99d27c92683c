import { mountOf } from './path.ts';
import type { UnderStore, UnderStores } from './under-store.ts';

/** The result tells whether every path that had a store at its last call still has the same one. */
export function watchStores(stores: UnderStores): () => boolean {
  const current = (): Map<string, UnderStore> =>
    new Map(stores.mounts.map((mount) => [mount, stores.storeOf(mount)]));
  let known = current();
  return () => {
    const [before, now] = [known, (known = current())];
    const mounts = [...before.keys()];
    return (
      mounts.every((mount) => now.get(mount) === before.get(mount)) &&
      now.keys().every((mount) => before.has(mount) || mountOf(mount, mounts) === undefined)
    );
  };
}
