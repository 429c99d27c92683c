/** The snapshots that one copy reads, so that it has one version of each published directory. */
import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { silentLogger } from '../../base/logger.ts';
import { CHOICE_MAX_COUNT } from '../../base/model/snapshots/chosen-snapshots.ts';
import type { RingloadClient } from '../../client/client.ts';
import type { CliContext } from '../context.ts';

export interface HeldSnapshots extends AsyncDisposable {
  /** As a client takes them. */
  readonly snapshots: string;
  /** For the directories that are too many for a request to name. @throws conflict */
  requireUnswitched(): Promise<void>;
}

/** Most copies have ended by then, and so write nothing to the log. A snapshot outlasts the next publication anyway. */
const HOLD_AFTER_MS = 1000;

/** The copy waits for no hold, because it needs no leader. Without a hold, it fails if its snapshot is removed. */
export async function holdShown(context: CliContext, path: string): Promise<HeldSnapshots> {
  const client = await context.connect();
  const shown = await shownAt(client, path);
  const [chosen, others] = [shown.slice(0, CHOICE_MAX_COUNT), shown.slice(CHOICE_MAX_COUNT)];
  const holder = `${hostname()}:ringload get (${randomUUID().slice(0, 8)})`;
  const holds = chosen.map(({ root, id }) => ({ path: root, id, holder }));
  const { releaseHold, Renewal } = await import('../../fuse/hold.ts');
  let isHeld = false;
  const timer = setTimeout(() => {
    isHeld = holds.length > 0;
    for (const hold of holds)
      void new Renewal({ hold, client, logger: silentLogger, onLost: () => undefined }).renew();
  }, HOLD_AFTER_MS);
  return {
    snapshots: chosen.map(({ choice }) => choice).join(''),
    async requireUnswitched() {
      if (others.length === 0) return;
      const now = new Map((await shownAt(client, path)).map(({ root, id }) => [root, id]));
      const switched = others.find(({ root, id }) => now.get(root) !== id);
      if (!switched) return;
      const message = `${switched.root} has got another snapshot during the copy, which may have files of both: repeat it with --sync`;
      throw new RingloadError('conflict', message);
    },
    async [Symbol.asyncDispose]() {
      clearTimeout(timer);
      if (!isHeld) return;
      const access = await context.access();
      await Promise.all(
        holds.map((hold) => releaseHold({ ...access, tokenFile: undefined, hold })),
      );
    },
  };
}

/** The listing says why a path is refused. */
function shownAt(
  client: RingloadClient,
  path: string,
): ReturnType<RingloadClient['snapshots']['shown']> {
  return client.snapshots.shown(path).catch((thrown: unknown) => {
    if (['invalid_argument', 'forbidden'].includes(toRingloadError(thrown).code)) return [];
    throw thrown;
  });
}
