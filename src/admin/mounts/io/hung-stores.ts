/** Reports the `file://` stores that hang on this host. A store that nobody uses gets one small call at a time. */
import { statfs } from 'node:fs/promises';
import type { Ailments } from '../../../base/ailments.ts';
import { repeat, type Clock, type Timer } from '../../../base/clock.ts';
import { storeQueueOf } from '../../../base/io/disk-queues.ts';
import { parsePath } from '../../../stores/path.ts';
import { kindOf } from '../../../stores/table.ts';
import type { UnderStores } from '../../../stores/under-store.ts';

const LOOK_MS = 1000;
const LOOKS_PER_PROBE = 10;

/** @param onProbe is called with each round of those calls */
export function watchHungStores(
  stores: UnderStores,
  ailments: Ailments,
  clock: Clock,
  onProbe: () => void,
): Timer {
  let lookCount = 0;
  return repeat(clock, LOOK_MS, () => {
    const mounts = stores.mounts.filter((mount) => kindOf(mount)?.isDirectory);
    if (++lookCount % LOOKS_PER_PROBE === 0 && mounts.length > 0) {
      mounts.forEach(probe);
      onProbe();
    }
    const hung = mounts.filter((mount) => storeQueueOf(mount).isHung);
    ailments.report(
      'stores',
      hung.map((mount) => ({
        kind: 'store_hangs',
        subject: mount,
        text: `the store ${mount} hangs`,
        remedy: 'repair its file system or server; the peer uses it again as soon as it answers',
      })),
    );
  });
}

/** A network file system answers `stat` from its cache, but asks its server for `statfs`. */
function probe(mount: string): void {
  const queue = storeQueueOf(mount);
  if (queue.isIdle)
    queue.run('read', () => statfs(`/${parsePath(mount).key}`)).catch(() => undefined);
}
