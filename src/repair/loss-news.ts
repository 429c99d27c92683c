/**
 * Tells other members what this peer has lost, until they have heard it. The ring stays the same, so nothing else
 * would start their repair. A member that is down needs no news: its return changes the ring.
 */
import { type Call, gather } from '../base/calls/peer-call.ts';
import { groupBy } from '../base/collections/group-by.ts';
import type { PeerId } from '../base/ids.ts';
import type { Owners } from '../base/model/placement.ts';
import { firstOnRing } from '../base/model/stand-ins.ts';
import type { Duty, RepairLoop } from './repair-loop.ts';

export interface LossNewsOptions {
  readonly loop: RepairLoop;
  readonly calls: {
    readonly repairDisks: Pick<Call<null>, 'askAll'>;
    readonly repairPaths: Pick<Call<readonly string[]>, 'ask'>;
  };
  readonly placement: () => Owners;
  readonly isDown: (peer: PeerId) => boolean;
}

/** Of more damaged files, the members find the rest by sums. */
const PATH_MAX_COUNT = 1000;

export class LossNews {
  readonly #options: LossNewsOptions;
  readonly #duty: Duty;
  readonly #untold = new Set<PeerId>();
  readonly #paths = new Set<string>();

  constructor(options: LossNewsOptions) {
    this.#options = options;
    this.#duty = options.loop.add({ round: () => this.#round() });
  }

  get isTelling(): boolean {
    return !this.#duty.isAtRest();
  }

  /** @param path only this file has lost a copy, and only its first home hears of it */
  tell(path?: string): void {
    if (path !== undefined && this.#paths.size < PATH_MAX_COUNT) this.#paths.add(path);
    else for (const peer of this.#options.placement().members) this.#untold.add(peer);
    this.#duty.request();
  }

  async #round(): Promise<boolean> {
    const { calls, isDown } = this.#options;
    const ring = this.#options.placement();
    const peers = ring.members.filter((peer) => this.#untold.has(peer) && !isDown(peer));
    const byHome = groupBy(this.#paths, (path) =>
      firstOnRing(ring, { path, index: 0, segmented: true }, 1, ring.isReachable),
    );
    this.#untold.clear();
    this.#paths.clear();
    const [members, homes] = await Promise.all([
      calls.repairDisks.askAll(peers, null),
      gather([...byHome.keys()], (home) => calls.repairPaths.ask(home, byHome.get(home) ?? [])),
    ]);
    for (const peer of members.failed) this.#untold.add(peer);
    for (const path of homes.failed.flatMap((home) => byHome.get(home) ?? []))
      this.#paths.add(path);
    return this.#untold.size + this.#paths.size === 0;
  }
}
