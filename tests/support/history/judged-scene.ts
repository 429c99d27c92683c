/** Tells `follow-judge.ts` what the store of a scene has, and what its peers answer. */
import type { Verdict } from './checker.ts';
import { ABSENT, type Value } from './contents.ts';
import { FollowJudge, NO_FILE, type State } from './follow-judge.ts';
import type { Listing, Scene, Served } from './scene.ts';

export class JudgedScene {
  readonly judge: FollowJudge;
  readonly #scene: Scene;
  /** By the key and the stamp of a version. */
  readonly #states = new Map<string, State>();

  constructor(scene: Scene, verdict: Verdict) {
    this.#scene = scene;
    this.judge = new FollowJudge(() => scene.nowMs(), verdict);
  }

  /** Call it right after the store has changed. */
  stored(key: string, value: Value): void {
    const version = this.#scene.versionInStore?.(key);
    const state = { value, mtimeMs: version?.mtimeMs ?? 0 };
    if (version) this.#states.set(`${key} ${version.stamp}`, state);
    this.judge.store(key, state);
  }

  /** Call it before the request is sent, and its result with the response. */
  read(peer: number, key: string): (value: Value, served: Served) => void {
    const answer = this.judge.read(peer, key);
    return (value, { stamp, isCutOff }) => {
      const hasTime = value !== ABSENT && this.#scene.versionInStore !== undefined;
      answer({ value, mtimeMs: hasTime ? this.#stateOf(key, stamp).mtimeMs : 0 }, isCutOff);
    };
  }

  /** A listing has no bytes, so it is judged only in a scene that knows the stamps. */
  async list(peer: number, directory: string, keys: readonly string[]): Promise<Listing> {
    const judged = this.#scene.versionInStore ? keys : [];
    const answers = judged.map((key) => [key, this.judge.list(peer, key)] as const);
    const listing = await this.#scene.list(peer, directory);
    for (const [key, answer] of answers) {
      const listed = listing.files.get(key);
      answer(listed ? this.#stateOf(key, listed.stamp) : NO_FILE, listing.isCutOff);
    }
    return listing;
  }

  #stateOf(key: string, stamp: string): State {
    return this.#states.get(`${key} ${stamp}`) ?? { value: NaN, mtimeMs: NaN };
  }
}
