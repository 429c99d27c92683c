/**
 * Gets pages from the leader's keeper (`page-keeper.ts`), and notes them in this peer's table. While the leader is
 * unknown, fails or is late, the peer's own keeper lists in its place. A missing page only costs a lookup.
 */
import type { Call } from '../../../base/calls/peer-call.ts';
import { within, type Clock } from '../../../base/clock.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { StoreStates } from '../../../cache/evidence/store-states.ts';
import type { AgedPage, PageKeeper, PageRequest } from './page-keeper.ts';

export interface SharedPagesOptions {
  readonly states: StoreStates;
  readonly own: Pick<PageKeeper, 'pageFor'>;
  readonly call: Pick<Call<PageRequest, AgedPage | undefined>, 'ask'>;
  readonly leader: () => PeerId | undefined;
  /** How long a reader waits for the leader. */
  readonly patienceMs: number;
  readonly clock: Clock;
}

export class SharedPages {
  readonly #options: SharedPagesOptions;
  /** By path. */
  readonly #fetching = new Map<string, Promise<void>>();
  /** A leader that has failed or was late. It is used again when it has responded in time. */
  #failed: { readonly leader: PeerId; isAsked: boolean } | undefined;

  constructor(options: SharedPagesOptions) {
    this.#options = options;
  }

  /** Notes the page with the file, if a keeper has one. It waits for no store. Never rejects. */
  fetch(path: string, share: number): Promise<void> {
    return this.#once(path, share, false);
  }

  /** The same for a page of at most half the bound, which may have to be listed. */
  renew(path: string): Promise<void> {
    return this.#once(path, 1 / 2, true);
  }

  /** Renews the pages of the files that were served with an old word of their store. */
  renewDue(): void {
    for (const path of this.#options.states.due.take()) void this.renew(path);
  }

  #once(path: string, share: number, isRenewal: boolean): Promise<void> {
    const key = `${Number(isRenewal)}${path}`;
    return this.#fetching.getOrInsertComputed(key, () =>
      this.#note(path, share, isRenewal).finally(() => this.#fetching.delete(key)),
    );
  }

  async #note(path: string, share: number, isRenewal: boolean): Promise<void> {
    const { states } = this.#options;
    const { boundMs } = states.bounds.borderOf(path);
    if (boundMs === undefined) return;
    const sentMs = states.stamp();
    const maxAgeMs = Math.min(share * boundMs, sentMs - states.keptSinceMs);
    const page = await this.#ask({ path, boundMs, maxAgeMs, isRenewal }).catch(() => undefined);
    if (!page) return;
    const words = new Uint32Array(Uint8Array.fromBase64(page.states).buffer);
    states.notePage(words, sentMs - page.ageMs, isRenewal ? 'renewal' : 'wanted', path);
  }

  async #ask(request: PageRequest): Promise<AgedPage | undefined> {
    const leader = this.#options.leader();
    const failed = this.#failed?.leader === leader ? this.#failed : undefined;
    if (leader !== undefined && !failed) {
      const response = await this.#askLeader(leader, request);
      if (response) return response.page;
    } else if (failed && !failed.isAsked) {
      failed.isAsked = true;
      void this.#askLeader(failed.leader, { ...request, boundMs: 0, isRenewal: false });
    }
    return this.#options.own.pageFor(request);
  }

  /** Undefined: it has failed, or is late. */
  async #askLeader(
    leader: PeerId,
    request: PageRequest,
  ): Promise<{ readonly page: AgedPage | undefined } | undefined> {
    const { call, patienceMs, clock } = this.#options;
    const asked = call.ask(leader, request).then((page) => ({ page }));
    const waited = request.isRenewal ? asked : within(clock, patienceMs, asked);
    const response = await waited.catch(() => undefined);
    this.#failed = response ? undefined : { leader, isAsked: false };
    return response;
  }
}
