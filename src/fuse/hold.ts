/**
 * The hold of a mount on its snapshot. The command takes it, the daemon renews it, and the keeper releases
 * it. The path of such a mount is in the own path of the snapshot, so every daemon serves the same one.
 */
import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { errorFields, invalidArgument, RingloadError, toRingloadError } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import { isTagName, snapshotPlaceOf } from '../base/model/snapshots/snapshot-path.ts';
import { RingloadClient } from '../client/client.ts';
import { accessOf, type AccessSettings } from './access.ts';
import type { Hold, FuseSettings } from './settings.ts';

const LEASE = '5m';
const RENEW_MS = 60_000;
const RELEASE_TIMEOUT_MS = 5000;
const FOLDER_MAX_LENGTH = 120;

/** @returns the settings of a mount that shows the snapshot @throws not_found */
export async function takeHold<Settings extends Pick<FuseSettings, 'path' | 'mountpoint'>>(
  client: RingloadClient,
  settings: Settings,
  id: string,
): Promise<Settings & { readonly hold: Hold }> {
  const { path, mountpoint } = settings;
  const place = snapshotPlaceOf(path);
  if (place)
    throw invalidArgument(`${path} is in a snapshot: use ${place.livePath} with --snapshot`);
  // A mount that ends late must not release the hold of the next one at its folder.
  const holder = `${hostname()}:${mountpoint.slice(-FOLDER_MAX_LENGTH)} (${randomUUID().slice(0, 8)})`;
  const { stale, guest } = await client.snapshots.list(path);
  // A member may have missed a rollback, or the move of a tag. A guest is there to serve its copy without the members.
  if (stale && (id === 'current' || isTagName(id)) && !guest) {
    const message = `no leader confirms which snapshot of ${path} is ${id}: try again, or name the id of one`;
    throw new RingloadError('no_leader', message);
  }
  // Without a leader, a renewal takes the hold.
  const known = stale ? await client.snapshots.named(path, id) : undefined;
  const snapshot = known ?? (await client.snapshots.hold({ path, id, holder, lease: LEASE }));
  return {
    ...settings,
    path: snapshot.path + path.slice(snapshot.root.length),
    hold: { path, id: snapshot.id, holder },
  };
}

/** Never rejects: a hold that is not released ends with its lease. */
export async function releaseHold(
  settings: AccessSettings & Pick<FuseSettings, 'hold' | 'peers'>,
): Promise<void> {
  const { hold, peers } = settings;
  if (!hold) return;
  const options = { peers, timeoutMs: RELEASE_TIMEOUT_MS, ...accessOf(settings) };
  await using client = new RingloadClient(options);
  await client.snapshots.release(hold).catch(() => undefined);
}

export interface RenewalOptions {
  readonly hold: Hold;
  readonly client: RingloadClient;
  readonly logger: Logger;
  /** Called once, when the cluster no longer has the snapshot. */
  readonly onLost: () => void;
}

export class Renewal {
  isLost = false;
  readonly #options: RenewalOptions;
  #isAsking = false;

  constructor(options: RenewalOptions) {
    this.#options = options;
    setInterval(() => void this.renew(), RENEW_MS).unref();
  }

  /** Never rejects. It also takes a hold again whose lease has ended. */
  async renew(): Promise<void> {
    const { hold, client, logger, onLost } = this.#options;
    if (this.isLost || this.#isAsking) return;
    this.#isAsking = true;
    try {
      await client.snapshots.hold({ ...hold, lease: LEASE });
    } catch (thrown) {
      if (toRingloadError(thrown).code === 'not_found') {
        this.isLost = true;
        logger.error('the snapshot is gone: mount another one', errorFields(thrown));
        onLost();
      } else logger.warn('the hold on the snapshot is not renewed', errorFields(thrown));
    } finally {
      this.#isAsking = false;
    }
  }
}
