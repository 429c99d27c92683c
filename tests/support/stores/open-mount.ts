/** A store as a peer opens it from the text of `--mount`, with short waits between retries. */
import { parseMount } from '../../../src/admin/config/schema/list-items.ts';
import { openUnderStore } from '../../../src/stores/kit/open-stores.ts';
import type { MountConfig, UfsLimits } from '../../../src/stores/mounts.ts';
import type { UnderStore } from '../../../src/stores/under-store.ts';
import { ufsDependencies } from '../ufs-dependencies.ts';

export async function openMount(
  text: string,
  env: Record<string, string> = {},
  limits: Partial<UfsLimits> = {},
): Promise<UnderStore & AsyncDisposable> {
  const mount = {
    ...(parseMount(text) as MountConfig),
    limits: { retryDelayMs: 2, retryDelayMaxMs: 20, ...limits },
  };
  const store = await openUnderStore(mount, ufsDependencies(env));
  return Object.assign(store, { [Symbol.asyncDispose]: () => store.close() });
}
