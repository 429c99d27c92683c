/**
 * Changes the mounts of the cluster through Raft, and shows what each peer says about them.
 *
 * A change waits until all responding peers know it. A removal does not end a load that also reads other
 * stores, or takes its paths from an index file.
 */
import { type Clock, pollUntil } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { presentIds } from '../../cluster/state/records/member.ts';
import { changedMount, type MountRecord } from '../../cluster/state/records/mount-record.ts';
import { checkClusterMountPath, checkMountSettings } from '../config/cluster-mount.ts';
import type {
  MountAnswer,
  MountList,
  MountView,
  RemovedMount,
  SentSettings,
} from '../../contract/values.ts';
import type { ClusterParts } from '../../coordination/cluster-parts.ts';
import { canonicalRoot, isAtOrBelow } from '../../stores/path.ts';
import { withInherited } from '../../stores/inner-stores.ts';
import { requireUsable, tryMount } from './mount-trial.ts';
import type { LiveMounts } from './live-mounts.ts';
import { NO_CLIENT, type Attempt } from '../../write/once/attempt.ts';
import { checkLiveSwitch, marksBefore, type MountCommand } from './live-switch.ts';
import { RingloadError } from '../../base/errors.ts';
import type { ChangeDraft } from '../../cluster/state/records/changes.ts';

export interface MountServiceOptions extends Pick<ClusterParts, 'calls' | 'proposer'> {
  readonly state: () => ClusterState;
  readonly mounted: Pick<LiveMounts, 'ofCluster' | 'inForce' | 'withStoreOf'>;
  /** Resolves when this peer has applied all that is committed. An older state may hide a switch. @throws no_leader */
  readonly catchUp: () => Promise<void>;
  /** False: no leader has taken the changes. */
  readonly queue: { add(changes: readonly ChangeDraft[]): Promise<boolean> };
  readonly clock: Clock;
}

interface Expected {
  readonly path: string;
  /** Null: the cluster has no such mount. */
  readonly mount: MountRecord | null;
}

export class MountService {
  readonly #options: MountServiceOptions;

  constructor(options: MountServiceOptions) {
    this.#options = options;
    options.calls.mountInForce.handle((expected) => this.#isInForce(expected));
    options.calls.mountTrial.handle((mount) => tryMount(mount, options));
  }

  async list(): Promise<MountList> {
    const { calls, state } = this.#options;
    const { responses, failed } = await calls.facts.askAll(this.#members(), { asksStores: true });
    const views = new Map<string, MountView>();
    for (const mount of state().mounts.values()) {
      views.set(mount.path, { ...mount, source: 'cluster', peers: [] });
    }
    for (const [id, { mounts }] of responses) {
      for (const { mount, ...reported } of mounts) {
        const view = views.get(mount.path) ?? { ...mount, source: 'configuration', peers: [] };
        views.set(mount.path, { ...view, peers: [...view.peers, { id, ...reported }] });
      }
    }
    return {
      mounts: [...views.values()].sort((a, b) => (a.path < b.path ? -1 : 1)),
      unanswered: failed,
    };
  }

  /**
   * Resolves when the mount is in force on all peers that respond. Adding the same mount again changes
   * nothing. A store inside another one inherits from it: see `inner-stores.ts`.
   * @param force also adds a store that no member can use
   * @throws invalid_argument; conflict if the cluster has the mount with other settings, if no member can
   *   use it, or one is too old, and as `checkLiveSwitch`; no_leader
   */
  async add(
    path: string,
    settings: SentSettings,
    attempt = NO_CLIENT,
    force = false,
  ): Promise<MountAnswer> {
    const { calls, state, catchUp } = this.#options;
    const bare = { path: pathOf(path) };
    const given = changedMount(bare, checkMountSettings(bare.path, settings));
    if (!attempt.isRepeat) await catchUp();
    const [whole = given] = withInherited(
      [given],
      [...this.#configured(), ...state().mounts.values()],
    );
    const mount = changedMount(bare, whole);
    if (!attempt.isRepeat && !force && !state().mounts.has(mount.path))
      requireUsable(mount, (await calls.mountTrial.askAll(this.#members(), mount)).responses);
    return this.change(attempt, { kind: 'mount.add', mount }, force);
  }

  /** Changes the settings that are named. @throws as `add`; not_found */
  async set(
    path: string,
    settings: SentSettings,
    attempt = NO_CLIENT,
    force = false,
  ): Promise<MountAnswer> {
    const mountPath = pathOf(path);
    const known = this.#options.state().mounts.get(mountPath);
    const changes = checkMountSettings(mountPath, settings, known);
    return this.change(attempt, { kind: 'mount.set', path: mountPath, changes }, force);
  }

  /** Also ends the loads below the mount and frees what is cached of it. @throws conflict, no_leader */
  async remove(text: string, attempt = NO_CLIENT): Promise<RemovedMount> {
    const { proposer, calls, clock, state } = this.#options;
    // An earlier release may have added the store under a spelling that stands for another path.
    const typed = text.replace(/\/$/, '');
    const path = state().mounts.has(typed) ? typed : pathOf(text);
    const request = { asksStores: false };
    const reported = await calls.facts.askAll(
      this.#members(),
      request,
      calls.mountInForce.deadlineMs,
    );
    const configured = [...reported.responses.values()].flatMap(({ mounts }) =>
      mounts.filter(({ source }) => source === 'configuration').map(({ mount }) => mount.path),
    );
    const kept = [...new Set(configured)].filter((other) => isAtOrBelow(path, other)).sort();
    const command = { kind: 'mount.remove', path, kept, atMs: clock.wallMs() } as const;
    const { removed } = (await attempt.commit(proposer, command)) as {
      readonly removed: boolean;
    };
    return { removed, waitingFor: await this.#untilInForce(attempt, { path, mount: null }) };
  }

  /** For a command whose settings have been checked. @throws as `add` */
  async change(attempt: Attempt, command: MountCommand, force: boolean): Promise<MountAnswer> {
    const warning = attempt.isRepeat ? undefined : await this.#prepareSwitch(command, force);
    const { mount } = (await attempt.commit(this.#options.proposer, command)) as {
      readonly mount: MountRecord;
    };
    const waitingFor = await this.#untilInForce(attempt, { path: mount.path, mount });
    return { mount, waitingFor, ...(warning !== undefined && { warning }) };
  }

  /** The marks come first, so that no peer knows of the switch without them. @returns the warning */
  async #prepareSwitch(command: MountCommand, force: boolean): Promise<string | undefined> {
    const { state, catchUp, queue } = this.#options;
    await catchUp();
    const facts = { state: state(), configured: this.#configured(), force };
    const warning = checkLiveSwitch(facts, command);
    if (await queue.add(marksBefore(facts, command))) return warning;
    throw new RingloadError('no_leader', 'no leader has taken the switch, so the store stays live');
  }

  #configured(): MountRecord[] {
    return this.#options.mounted.inForce.filter(({ source }) => source === 'configuration');
  }

  /** Waits for all members. Returns those that did not confirm the change in time. */
  async #untilInForce(attempt: Attempt, { path, mount }: Expected): Promise<readonly PeerId[]> {
    // A later change may have replaced that of the first attempt.
    const latest = this.#options.state().mounts.get(path) ?? null;
    const expected = { path, mount: attempt.isRepeat ? latest : mount };
    const members = this.#members();
    const { responses } = await this.#options.calls.mountInForce.askAll(members, expected);
    return members.filter((id) => responses.get(id) !== true);
  }

  #isInForce({ path, mount }: Expected): Promise<boolean> {
    const { mounted, clock, calls } = this.#options;
    const wanted = JSON.stringify(mount);
    const isThere = (): boolean => JSON.stringify(mounted.ofCluster(path) ?? null) === wanted;
    return pollUntil(clock, calls.mountInForce.deadlineMs / 2, isThere);
  }

  #members(): PeerId[] {
    return presentIds(this.#options.state().members);
  }
}

/** @throws invalid_argument */
function pathOf(text: string): string {
  return canonicalRoot(checkClusterMountPath(text));
}
