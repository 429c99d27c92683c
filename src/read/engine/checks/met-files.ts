/** Tells the leader of replaced and deleted files that this peer has met. A lost report only leaves them to their round. */
import type { Call } from '../../../base/calls/peer-call.ts';
import type { PeerId } from '../../../base/ids.ts';

const WAITING_MAX_COUNT = 256;

export interface MetFilesOptions {
  readonly call: Call<readonly string[]>;
  readonly leader: () => PeerId | undefined;
}

export class MetFiles {
  readonly #options: MetFilesOptions;
  readonly #waiting: string[] = [];
  #isSending = false;

  constructor(options: MetFilesOptions) {
    this.#options = options;
  }

  tell(...paths: readonly string[]): void {
    this.#waiting.push(...paths.slice(0, WAITING_MAX_COUNT - this.#waiting.length));
    if (!this.#isSending) void this.#send();
  }

  async #send(): Promise<void> {
    const { call, leader } = this.#options;
    this.#isSending = true;
    while (this.#waiting.length > 0) {
      const [to, paths] = [leader(), this.#waiting.splice(0)];
      if (to !== undefined) await call.ask(to, paths).catch(() => undefined);
    }
    this.#isSending = false;
  }
}
