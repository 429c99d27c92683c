/**
 * Under stores for the question which objects there are, and in which version. Where peers reach the
 * mount at different endpoints, another peer is asked as well. If the two are told different versions of
 * an object, the endpoints lead to different data, and reads and loads of that object fail: else each
 * peer would serve other bytes under one path.
 *
 * Objects that a load has brought into the caches are served without a question to any store.
 */
import type { UnderStores } from '../ufs/under-store.ts';
import { overriding, wrapStores } from '../ufs/wrap-stores.ts';
import { answerObjects, type AskingOptions, statAgreed } from './agreed-objects.ts';
import { answerPages, listAgreed } from './agreed-pages.ts';

export function agreedStores(options: AskingOptions): UnderStores {
  const { stores, othersOf } = options;
  answerObjects(options);
  answerPages(options);
  const agreed = wrapStores(stores, (store) =>
    overriding(store, () => ({
      stat: (path, signal) => statAgreed(store, path, signal, options),
      list: (request, signal) => listAgreed(store, request, signal, options),
    })),
  );
  return {
    get mounts() {
      return stores.mounts;
    },
    storeOf: (path) => (othersOf(path).length === 0 ? stores : agreed).storeOf(path),
  };
}
