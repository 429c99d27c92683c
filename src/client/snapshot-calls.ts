/** The client's calls about snapshots. */
import type { ValueOf } from '../http/contract/schemas/json-schema.ts';
import * as schemas from '../http/contract/schemas/snapshots.ts';
import type { SnapshotStatus } from '../http/contract/snapshot-services.ts';
import { ifNotFound } from './responses.ts';
import type { PeerCaller } from './peer-caller.ts';
import { call, send, type Routes } from './route-calls.ts';

/** A check looks at every file. */
const CHECK_TIMEOUT_MS = 600_000;

export class SnapshotCalls {
  readonly #caller: PeerCaller;

  constructor(caller: PeerCaller) {
    this.#caller = caller;
  }

  /** A peer that does not know the route is in a cluster without snapshots. */
  async list(path?: string, check = false): Promise<Routes['GET /v1/snapshots']['response']> {
    const input = { ...(path !== undefined && { path }), check: String(check) };
    const request = call('GET /v1/snapshots', schemas.snapshotList, input);
    const sent = send(this.#caller, request, check ? { timeoutMs: CHECK_TIMEOUT_MS } : {});
    return (await sent.catch(ifNotFound)) ?? { snapshots: [], stale: false };
  }

  async rollBack(body: ValueOf<typeof schemas.rollbackRequest>): Promise<SnapshotStatus> {
    const request = call('POST /v1/snapshots/rollback', schemas.snapshot, {}, body);
    return send(this.#caller, request);
  }

  async remove(body: ValueOf<typeof schemas.removeRequest>): Promise<readonly string[]> {
    const request = call('POST /v1/snapshots/remove', schemas.snapshotsRemoved, {}, body);
    return (await send(this.#caller, request)).removed;
  }

  /** Takes or renews a hold. */
  async hold(body: ValueOf<typeof schemas.holdRequest>): Promise<SnapshotStatus> {
    const request = call('POST /v1/snapshots/hold', schemas.snapshot, {}, body);
    return send(this.#caller, request);
  }

  async release(body: ValueOf<typeof schemas.releaseRequest>): Promise<void> {
    await send(
      this.#caller,
      call('POST /v1/snapshots/release', schemas.snapshotReleased, {}, body),
    );
  }
}
