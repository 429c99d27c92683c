/** One repository of the fake hub as a {@link StoreServer}. Its history has only the newest commit. */
import { TestHub } from '../test-hub.ts';
import type { StoreServer } from './store-server.ts';

const ID = 'org/model';

export async function startHub(): Promise<StoreServer> {
  const hub = await TestHub.start();
  const files = new Map<string, Buffer>();
  let isChanged = true;
  hub.pageEntries = 1000;
  hub.token = 'hf_secret';
  // One commit for all changes since the last request.
  hub.onRequest = () => {
    if (!isChanged) return;
    isChanged = false;
    hub.commit(ID, Object.fromEntries(files));
    hub.squash(ID);
  };
  const change = (key: string, bytes?: Uint8Array): Promise<void> => {
    const wasThere = files.delete(key);
    if (bytes) files.set(key, Buffer.from(bytes));
    isChanged = true;
    if (wasThere) hub.onRequest?.();
    return Promise.resolve();
  };
  return {
    mount: `hf://org,endpoint=${hub.url},credentials=env:HUB_TOKEN`,
    env: { HUB_TOKEN: hub.token },
    root: `hf://${ID}`,
    put: change,
    delete: change,
    stop: () => hub[Symbol.asyncDispose](),
    start: () => hub.listen(),
    get sentBytes() {
      return hub.sentBytes;
    },
    damage: (key) => void hub.damaged.add(files.get(key)!),
    throttle: (seconds) => {
      hub.limitedUntilMs = performance.now() + seconds * 1000;
    },
    get throttledCount() {
      return hub.limitedCount;
    },
    [Symbol.asyncDispose]: () => hub[Symbol.asyncDispose](),
  };
}
