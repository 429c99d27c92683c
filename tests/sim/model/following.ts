/** Holds the reads and listings of a run against `follow-judge.ts`, and the requests to the bucket against their bounds. */
import {
  AGE_MAX_MS,
  BOUND_MS,
  FollowJudge,
  NO_FILE,
  type State,
} from '../../support/history/follow-judge.ts';
import { isRetimed } from './manual/checks.ts';
import type { Model } from './manual/model.ts';
import type { Got } from './manual/readers.ts';
import { ABSENT, FILES, filesIn, type Content, type Step } from './manual/steps.ts';
import type { Stage } from './stage.ts';

/** Until the work that reads and loads have left behind is done. */
const WINDING_DOWN_MS = 15_000;
/** These may change the mounts or the leader, after which the listing of an earlier load counts no more. */
const RESETS: readonly Step['kind'][] = ['mount', 'switch', 'remount', 'apply', 'transfer', 'rest'];

export class Following {
  readonly judge: FollowJudge;
  readonly #stage: Stage;
  readonly #model: Model;
  /** When reads have ended. */
  readonly #readsMs: number[] = [];
  #resetMs = -Infinity;

  constructor(stage: Stage, model: Model) {
    this.#stage = stage;
    this.#model = model;
    this.judge = new FollowJudge(model.nowMs, (promise, isHeld, message) => {
      if (!isHeld) model.require(false, `1 ${promise}`, '', message());
    });
    model.watchers.add(() => this.#noteExemptions());
  }

  stored(path: string, value: Content, mtimeMs: number): void {
    this.judge.store(path, value === ABSENT ? NO_FILE : { value, mtimeMs });
  }

  played({ kind }: Step): void {
    if (RESETS.includes(kind)) this.#resetMs = this.#model.nowMs();
    this.#noteExemptions();
  }

  /** Also resolves with whether the store was asked for more of the file than a loaded one may cost. */
  async read(at: number, path: string, isInMainThread: boolean): Promise<[Got<Content>, boolean]> {
    const stage = this.#stage;
    const peer = await this.#peerAt(at);
    const answer = this.judge.read(peer, path);
    const [got, requests] = await this.#withRequests(() =>
      stage.read(at, path, { isInMainThread }),
    );
    if (typeof got !== 'string' && this.#isStillAt(at, peer))
      answer({ value: got.value, mtimeMs: got.mtimeMs ?? 0 }, got.isCutOff === true);
    this.#readsMs.push(stage.nowMs());
    const own = requests.filter((it) => it.endsWith(` ${path}`));
    if (own.length > 0) stage.world.say(`the store was asked: ${own.join(', ')}`);
    // Meanwhile a peer may ask whether the bytes of an earlier version can go (`dead-versions.ts`).
    const { checkedFromMs } = this.#model.files.get(path)!;
    const isSwept =
      stage.nowMs() < checkedFromMs + WINDING_DOWN_MS &&
      this.#model.bucket.since(path, -Infinity).length > 1;
    const lookupMaxCount = isSwept ? 2 : 1;
    const isOneLookup = own.length <= lookupMaxCount && own.every((it) => it === `stat ${path}`);
    const isAllowed =
      this.#model.isOrdinary(path) &&
      (isRetimed(this.#model, path) || (isOneLookup && !this.#isJustLoaded(path)));
    return [got, own.length > 0 && !isAllowed];
  }

  /** Call it before a recursive listing, and its result with the listed files. */
  async beginListing(
    at: number,
    root: string,
  ): Promise<(files: ReadonlyMap<string, State>, isCutOff: boolean) => void> {
    const peer = await this.#peerAt(at);
    const answers = filesIn(root).map((path) => [path, this.judge.list(peer, path)] as const);
    return (files, isCutOff) => {
      if (!this.#isStillAt(at, peer)) return;
      for (const [path, answer] of answers) answer(files.get(path) ?? NO_FILE, isCutOff);
    };
  }

  /** A cluster that has no work costs the store nothing while nobody reads. */
  async wait(ms: number): Promise<void> {
    const [stage, model] = [this.#stage, this.#model];
    if (ms <= BOUND_MS) return stage.sleep(ms);
    const [sinceMs, hadWork] = [model.nowMs(), this.#hasWork()];
    await stage.sleep(WINDING_DOWN_MS);
    const [, requests] = await this.#withRequests(() => stage.sleep(ms - WINDING_DOWN_MS));
    const isIdle = !hadWork && model.isCalm(sinceMs);
    const promise = '1 an idle cluster costs the store nothing';
    model.require(!isIdle || requests.length === 0, promise, '', requests.join(', '));
  }

  /** A snapshot that may have lost files is restored from the store. */
  #hasWork(): boolean {
    const { allJobs, snapshots } = this.#model;
    return (
      this.#stage.world.history.state.schedules.size > 0 ||
      allJobs.some(({ state }) => /WAITING|RUNNING|VERIFYING/.test(state)) ||
      snapshots.values().some(({ files }) => files.values().some(({ risk }) => risk))
    );
  }

  /** Whether the listing of its load is recent evidence for every peer. A load of an index lists nothing. */
  #isJustLoaded(path: string): boolean {
    const model = this.#model;
    const { pass, checkedFromMs } = model.files.get(path)!;
    if (!pass || pass.spec.index) return false;
    const [{ sinceMs }, recentMs] = [pass, model.nowMs() - AGE_MAX_MS];
    // A page does not replace another state that an earlier read has left at the peer.
    const hasChanged = model.bucket.since(path, recentMs - AGE_MAX_MS).length > 1;
    if (hasChanged && this.#readsMs.some((ms) => ms > recentMs && ms <= checkedFromMs))
      return false;
    return (
      model.nowMs() - sinceMs < BOUND_MS / 2 && model.isCalm(sinceMs) && this.#resetMs < sinceMs
    );
  }

  #noteExemptions(): void {
    for (const path of FILES) this.judge.setExempt(path, !this.#model.isOrdinary(path));
  }

  async #withRequests<Result>(work: () => Promise<Result>): Promise<[Result, string[]]> {
    const [{ bucket }, requests] = [this.#stage, [] as string[]];
    bucket.onRequest = (action) => requests.push(action);
    const result = await work();
    bucket.onRequest = undefined;
    return [result, requests];
  }

  async #peerAt(at: number): Promise<number> {
    return this.#stage.peers.indexOf(await this.#stage.hostAt(at));
  }

  /** False if a repeated request may have gone to another host. */
  #isStillAt(at: number, peer: number): boolean {
    const { responding, peers } = this.#stage;
    return responding[at % responding.length] === peers[peer];
  }
}
