/** The client's calls about schedules and the setup. */
import { RingloadError } from '../base/errors.ts';
import type { PlacementKind } from '../base/model/placement.ts';
import { placementChange } from '../http/contract/schemas/cluster.ts';
import type { ScheduleStatus, SetupChange, SetupEntry } from '../http/contract/setup-services.ts';
import type { ValueOf } from '../http/contract/schemas/json-schema.ts';
import * as schemas from '../http/contract/schemas/setup.ts';
import { ifNotFound } from './responses.ts';
import type { PeerCaller } from './peer-caller.ts';
import { call, send, type Routes } from './route-calls.ts';

export class ScheduleCalls {
  readonly #caller: PeerCaller;

  constructor(caller: PeerCaller) {
    this.#caller = caller;
  }

  async set(
    body: ValueOf<typeof schemas.scheduleRequest>,
  ): Promise<Routes['POST /v1/schedules']['response']> {
    const request = call('POST /v1/schedules', schemas.scheduleAccepted, {}, body);
    return send(this.#caller, request).catch(ifTooOld('schedules'));
  }

  /** A peer that does not know the route is in a cluster without schedules. */
  async list(): Promise<readonly ScheduleStatus[]> {
    const request = call('GET /v1/schedules', schemas.scheduleList, {});
    return (await send(this.#caller, request).catch(ifNotFound))?.schedules ?? [];
  }

  async remove(id: string): Promise<void> {
    await send(this.#caller, call('DELETE /v1/schedules/:id', schemas.scheduleRemoved, { id }));
  }
}

/** Each mount waits for all peers. */
const APPLY_TIMEOUT_MS = 600_000;
const PLACEMENT_TIMEOUT_MS = 60_000;

export class SetupCalls {
  readonly #caller: PeerCaller;

  constructor(caller: PeerCaller) {
    this.#caller = caller;
  }

  async export(): Promise<Routes['GET /v1/cluster/setup']['response']> {
    const request = call('GET /v1/cluster/setup', schemas.setupExported, {});
    return send(this.#caller, request).catch(ifTooOld('an export'));
  }

  /** Changes how owners are chosen. Each peer first goes through its catalogue for up to 10 seconds. */
  async place(
    placement: PlacementKind,
    dryRun: boolean,
  ): Promise<Routes['POST /v1/cluster/placement']['response']> {
    const request = call('POST /v1/cluster/placement', placementChange, {}, { placement, dryRun });
    const sent = send(this.#caller, request, { timeoutMs: PLACEMENT_TIMEOUT_MS });
    return sent.catch(ifTooOld('a change of placement'));
  }

  async apply(
    setup: SetupEntry,
    { dryRun, prune }: { readonly dryRun: boolean; readonly prune: boolean },
  ): Promise<readonly SetupChange[]> {
    const input = { dryRun: String(dryRun), prune: String(prune) };
    const request = call('POST /v1/cluster/setup', schemas.setupApplied, input, setup);
    const sent = dryRun
      ? send(this.#caller, request).catch(ifTooOld('an apply'))
      : send(this.#caller, request, { timeoutMs: APPLY_TIMEOUT_MS });
    return (await sent).changes;
  }
}

/** For `catch`: a peer that does not know a route responds with `not_found`. */
function ifTooOld(what: string): (thrown: unknown) => never {
  return (thrown) => {
    ifNotFound(thrown);
    const message = `the peer is too old for ${what}: this needs a newer version of Ringload on all peers`;
    throw new RingloadError('conflict', message);
  };
}
