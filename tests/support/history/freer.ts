/**
 * Changes loaded files directly in the store, and frees them. Once a free is complete, no peer may serve what
 * it had cached. No client writes to these files, so nothing but the free tells the peers.
 */
import { randomInt, type Random } from '../../../src/base/random.ts';
import type { Checker, Verdict } from './checker.ts';
import { readChecked } from './clients.ts';
import type { Contents } from './contents.ts';
import { readersOf, type Scene } from './scene.ts';

export interface FreerOptions {
  readonly target: Scene;
  readonly checker: Checker;
  readonly contents: Contents;
  readonly random: Random;
  readonly verdict: Verdict;
  readonly count: (what: string) => void;
}

export const FREED = 'freed';
const KEYS = ['a', 'b', 'c'].map((name) => `${FREED}/${name}`);
const PAUSE_MS = 200;
/** Far more than it takes a dead member to go down. */
const ATTEMPT_MAX_COUNT = 600;

export class Freer {
  readonly #options: FreerOptions;

  constructor(options: FreerOptions) {
    this.#options = options;
  }

  async run(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      await this.load();
      await this.changeEach();
    }
  }

  /** Every peer reads the files afterwards. */
  async load(): Promise<void> {
    const { target, checker, random } = this.#options;
    if (checker.of(KEYS[0]!).position === 0) await this.changeEach();
    await target.load(FREED, 1 + randomInt(random, target.peerCount)).catch(() => undefined);
    await target.sleep(PAUSE_MS);
    const reads = Promise.all(KEYS.map((key) => this.#readEverywhere(key)));
    await Promise.race([reads, target.sleep(PAUSE_MS)]);
  }

  async changeEach(): Promise<void> {
    for (const key of KEYS) await this.#change(key);
  }

  async #change(key: string): Promise<void> {
    const { target, checker, contents, random, verdict, count } = this.#options;
    // What these reads find must not outlast the free.
    void this.#readEverywhere(key);
    await target.sleep(PAUSE_MS * random.next() ** 3);
    target.store(key, contents.bytesOf(contents.next()));
    const timeline = checker.of(key);
    for (let attempt = 0; attempt < ATTEMPT_MAX_COUNT; attempt++) {
      const peer = randomInt(random, target.peerCount);
      const path = random.next() < 0.8 ? key : FREED;
      if (await target.free(peer, path).catch(() => false)) {
        timeline.promise(timeline.position);
        count('frees');
        void this.#readEverywhere(key);
        return;
      }
      count('frees.incomplete');
      await target.sleep(PAUSE_MS);
    }
    verdict('a free ends', false, () => `no free of ${key} is complete`);
  }

  #readEverywhere(key: string): Promise<unknown> {
    const peers = readersOf(this.#options.target);
    return Promise.allSettled(peers.map((peer) => readChecked(this.#options, peer, key, false)));
  }
}
