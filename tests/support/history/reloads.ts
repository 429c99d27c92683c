/** The steps of the story "the bucket changes, and is loaded again". `reload-stories.ts` puts them in order. */
import { randomInt } from '../../../src/base/random.ts';
import { isActiveState } from '../../../src/cluster/state/records/job-record.ts';
import { ABSENT, Contents } from './contents.ts';
import { AGE_MAX_MS } from './follow-judge.ts';
import { JudgedScene } from './judged-scene.ts';
import { LoadChecker } from './load-checker.ts';
import { LoadReaders } from './load-readers.ts';
import {
  readersOf,
  until,
  type LoadRequest,
  type PeerFault,
  type Scene,
  type Served,
  type Table,
  type Undo,
} from './scene.ts';
import type { Tally } from './tally.ts';

export const [OUTER, INNER] = ['reloaded', 'reloaded/inner'];
/** It is there at every load, because an empty listing proves nothing to a load. */
const LASTING = `${INNER}/lasting`;
const KEYS = [
  ...Array.from({ length: 24 }, (_, at) => `${at < 8 ? OUTER : INNER}/f${at}`),
  LASTING,
];
/** Beyond the second for which a peer reuses the lookup of a file that is not loaded. */
const LOOKUP_AGE_MS = 1_200;
const EVENT_MAX_MS = 10_000;
const READ_PAUSE_MS = 40;

/** What each kind does to the files of a table. */
export const REWRITES = {
  compaction: ['replace', 'drop'],
  append: ['add'],
  rebuild: ['replace', 'add', 'drop'],
  pruning: ['drop'],
} satisfies Record<string, ('replace' | 'add' | 'drop')[]>;
export type Rewrite = keyof typeof REWRITES;

const keysBelow = (directory: string) => KEYS.filter((key) => key.startsWith(`${directory}/`));

export interface Load {
  /** Default {@link OUTER}. */
  readonly directory?: string;
  readonly copies: number;
  readonly inherits?: boolean;
  /** `retry`: the load fails first. The next load of the directory resumes a stopped one. */
  readonly fate?: 'stop' | 'fail' | 'retry' | undefined;
  /** Begins when the load is accepted. */
  readonly meanwhile?: (() => Promise<void>) | undefined;
}

/** An outage of the store for one peer alone. */
interface OwnOutage {
  readonly peer: number;
  readonly takeAway: () => Undo;
}

export class Reloads {
  readonly scene: Scene;
  readonly tally: Tally;
  readonly keyCount = KEYS.length;
  readonly #judged: JudgedScene;
  readonly #checker: LoadChecker;
  readonly #contents: Contents;
  readonly #readers: LoadReaders;
  readonly #away = new Map<
    number,
    { readonly fault: PeerFault; readonly undo: Undo; readonly tookQuorum: boolean }
  >();
  /** Every loaded file has to be readable while fewer members than this are away. */
  #sureCopies = 0;
  /** During an outage: whether the cluster may know the file to be replaced. */
  #isOutdated: ((key: string) => boolean) | undefined;
  #faultCount = 0;
  #changedAtMs = 0;
  #storeBackAtMs = 0;
  /** When the last whole load began. */
  #loadedAtMs = 0;

  constructor(scene: Scene, tally: Tally) {
    this.#judged = new JudgedScene(scene, tally.verdict);
    this.scene = scene;
    this.tally = tally;
    const checker = (this.#checker = new LoadChecker(scene.peerCount, tally.verdict));
    const contents = (this.#contents = new Contents(scene.segmentBytes));
    this.#readers = new LoadReaders({
      scene,
      tally,
      checker,
      judged: this.#judged,
      contents,
    });
    this.change({ written: 1 });
  }

  /** The peers that are struck. */
  get away(): number[] {
    return [...this.#away.keys()];
  }

  /** The members that are not struck. */
  get present(): number[] {
    const { scene } = this;
    return readersOf(scene).filter((peer) => peer < scene.peerCount && !this.#away.has(peer));
  }

  /** The peers that take requests. */
  get running(): number[] {
    return readersOf(this.scene).filter((peer) => (this.#away.get(peer)?.fault ?? 'cut') === 'cut');
  }

  /** A member that went earlier may have lost its vote, so only the last one surely brings the quorum back. */
  get hasQuorum(): boolean {
    const hasMajority = 2 * this.present.length > this.scene.peerCount;
    return hasMajority && ![...this.#away.values()].some(({ tookQuorum }) => tookQuorum);
  }

  pick<T>(choices: readonly T[]): T {
    return choices[randomInt(this.tally.random, choices.length)]!;
  }

  get isImmutable(): boolean {
    return this.#readers.isImmutable;
  }

  /** Loaded files then keep their versions until the next load. */
  async turnChecksOff(): Promise<void> {
    this.#note('immutable');
    this.#setExempt(true);
    await this.scene.declareImmutable();
    this.#readers.isImmutable = true;
  }

  /** The step may not load. */
  async withFreshness(freshness: string, step: () => Promise<void>): Promise<void> {
    const set = (value: string | null) =>
      this.#ask('a rule', (peer) => this.scene.setFreshness(peer, value).then(() => true));
    this.#note('rules', freshness);
    this.#setExempt(true);
    this.#giveUpOrder();
    await set(freshness);
    await step();
    await set(null);
    this.#setExempt(false);
    this.tally.say('the rule is removed');
  }

  /** Writes and deletes these shares of the files directly in the store. */
  change({ written = 0, deleted = 0 }): void {
    this.#note('changes');
    for (const key of KEYS) {
      const lot = this.tally.random.next();
      if (lot < written) this.#store(key, this.#contents.bytesOf(this.#contents.next()));
      else if (lot < written + deleted && key !== LASTING) this.#store(key, undefined);
    }
  }

  /** Rewrites a directory directly in the store. It can add only files that were deleted. */
  rewrite(kind: Rewrite, directory = OUTER): void {
    this.#note(`rewrites.${kind}`, directory);
    const does = new Set<string>(REWRITES[kind]);
    for (const key of keysBelow(directory)) {
      const isThere = this.#checker.of(key).current !== ABSENT;
      const drawn = key === LASTING ? 'replace' : this.pick(['replace', 'drop']);
      const action = isThere ? drawn : 'add';
      if (does.has(action))
        this.#store(
          key,
          action === 'drop' ? undefined : this.#contents.bytesOf(this.#contents.next()),
        );
    }
  }

  /** Deletes all files of the directory. {@link OUTER} has all files of the store. */
  empty(directory: string): void {
    this.#note('emptyings', directory);
    // A store that lists nothing may be the wrong one, so the log hears nothing of it.
    this.#giveUpOrder();
    for (const key of keysBelow(directory)) this.#store(key, undefined);
  }

  /** Writes this share of the files again, with the same bytes and a later time. */
  touch(share: number): void {
    this.#note('touches');
    for (const key of KEYS) {
      const { current } = this.#checker.of(key);
      if (current === ABSENT || this.tally.random.next() >= share) continue;
      this.scene.store(key, this.#contents.bytesOf(current), 'newer');
      this.#judged.stored(key, current);
    }
  }

  /** The store goes back to the former version of this share of the files. */
  revert(share: number): void {
    this.#note('reverts');
    for (const key of KEYS) {
      const { former } = this.#checker.of(key);
      if (former && this.tally.random.next() < share)
        this.#store(key, this.#contents.bytesOf(former));
    }
  }

  /** Clients read all through the load. */
  async load({ directory = OUTER, copies, inherits, fate, meanwhile }: Load): Promise<void> {
    const { scene, tally } = this;
    tally.say(`a load of ${directory} with ${copies} copies${fate ? `, to ${fate}` : ''}`);
    if (fate) this.#store(LASTING, this.#contents.bytesOf(this.#contents.next()));
    const allow = fate && scene.refuse(LASTING, fate === 'stop' ? 503 : 403);
    const submit = (peer: number) => scene.submit(peer, { directory, copies, inherits });
    const job = await this.#run({ directory, copies }, submit, async (id) => {
      const event = meanwhile?.() ?? Promise.resolve();
      if (fate !== 'stop') return event;
      // A second load waits for the refused file too.
      const isOver = await Promise.race([event.then(() => true), scene.sleep(EVENT_MAX_MS)]);
      await scene.sleep(400 * tally.random.next());
      // The job may have failed meanwhile.
      await this.#ask('a stop', (peer) => scene.steer(peer, id, 'stop').then(() => true));
      if (!isOver) await allow?.();
      await event;
    });
    await allow?.();
    if (fate !== 'retry') return;
    this.change({ written: 0.3, deleted: 0.1 });
    await this.#run({ directory, copies }, async (peer) => {
      const state = (await scene.jobs(peer)).get(job);
      if (state !== 'FAILED') return submit(peer);
      await scene.steer(peer, job, 'retry');
      tally.count('loads.retried');
      return job;
    });
  }

  /** Whether the quorum goes with it. For some seconds after a return, three of five members have the votes. */
  isNeeded(peer: number): boolean {
    const others = this.present.filter((it) => it !== peer);
    return 2 * others.length <= this.scene.peerCount || this.scene.areQuorum?.(others) === false;
  }

  async strike(fault: PeerFault, peer = this.pick(this.present)): Promise<number> {
    this.#note(`faults.${fault}`, `of peer ${peer}`);
    this.#faultCount++;
    if (peer < this.scene.peerCount) {
      this.#checker.isMemberAway = true;
      // After its return, a member may doubt or drop records that other peers still have.
      this.#giveUpOrder();
    }
    const tookQuorum = this.isNeeded(peer);
    this.#away.set(peer, { fault, tookQuorum, undo: await this.scene.strike(fault, peer) });
    return peer;
  }

  /** Reads are waiting for a paused peer when it wakes, and reach any other peer as soon as it responds. */
  async bringBack(peer: number): Promise<void> {
    const { scene } = this;
    const { fault, undo } = this.#away.get(peer)!;
    const readAll = () => Promise.all(KEYS.map((key) => this.#readers.read(peer, key)));
    const waiting = fault === 'pause' && readAll();
    await scene.sleep(50);
    this.#note('returns', `of peer ${peer}`);
    await undo();
    await waiting;
    if (peer < scene.peerCount) await until(scene, 'a start', () => scene.isListening(peer));
    await readAll();
    const members = peer < scene.peerCount ? [peer, ...this.present] : [];
    for (const each of members) {
      const isLinked = async () =>
        (await scene.unreachedCount(each)) <= scene.peerCount - members.length;
      await until(scene, `the links of peer ${each}`, isLinked);
    }
    // A read gives up a version whose copies are all away, if the store has another one.
    if (!this.#hasCopy() && this.#changedAtMs > this.#loadedAtMs) this.#sureCopies = 0;
    this.#away.delete(peer);
    if (this.#away.size > 0) return;
    await scene.calm();
    // A guest dials a member again later than the members do.
    for (const guest of readersOf(scene).slice(scene.peerCount)) {
      const isLinked = async () => (await scene.unreachedCount(guest)) === 0;
      await until(scene, `the links of peer ${guest}`, isLinked);
    }
    this.#checker.isMemberAway = false;
  }

  /** The peer is killed, and starts without a table of its catalogue. */
  async damage(table: Table, peer = this.pick(this.present)): Promise<void> {
    await this.strike('kill', peer);
    this.#note(`damages.${table}`, `of peer ${peer}`);
    await this.scene.damageCatalogue(peer, table);
    await this.bringBack(peer);
    if (peer < this.scene.peerCount) this.#sureCopies--;
  }

  async evict(): Promise<void> {
    this.#note('evictions');
    this.#sureCopies = 0;
    await this.scene.evict(OUTER);
  }

  /** Waits until all jobs have left the list. */
  async expire(): Promise<void> {
    this.#note('expiries');
    await this.#ask('the jobs to expire', async (peer) => {
      await this.scene.sleep(1_000);
      return (await this.scene.jobs(peer)).size === 0;
    });
  }

  async withoutStore(step: () => Promise<void>, own?: OwnOutage): Promise<void> {
    this.#note('faults.store', own && `for peer ${own.peer}`);
    const end = this.#judged.judge.beginOutage(own?.peer);
    if (own) this.#giveUpOrder();
    const undo = await (own?.takeAway() ?? this.scene.takeStoreAway());
    const isOutdated = (key: string) =>
      !this.#readers.isImmutable && !this.#checker.isUnchanged(key);
    const before = new Set(KEYS.filter(isOutdated));
    // While other peers reach the store, they also find the changes during the outage.
    this.#isOutdated = own ? isOutdated : (key) => before.has(key);
    await step();
    await undo();
    end();
    this.#isOutdated = undefined;
    this.#storeBackAtMs = this.scene.nowMs();
    this.tally.say('the store is back');
  }

  /** Reads every file at every peer that runs. */
  readEverywhere(): Promise<void> {
    return this.#readWhere(() => true);
  }

  /** Makes this share of those reads. */
  readSome(share: number): Promise<void> {
    return this.#readWhere(() => this.tally.random.next() < share);
  }

  async #readWhere(isRead: () => boolean): Promise<void> {
    const { tally, present } = this;
    const hasCopy = this.#hasCopy();
    const read = async (peer: number, key: string): Promise<void> => {
      const got = await this.#readers.read(peer, key);
      if (!hasCopy || !present.includes(peer) || !this.#checker.isLoaded(key)) return;
      if (this.#isOutdated?.(key)) return;
      const message = () => `peer ${peer} fails for ${key}: ${(got as Error).message}`;
      tally.verdict('loaded stays readable', !(got instanceof Error), message);
    };
    await Promise.all(
      this.running.flatMap((peer) => KEYS.filter(isRead).map((key) => read(peer, key))),
    );
  }

  /**
   * Call it when a load has filled the guest. The result checks that the guest still serves and lists those
   * versions, and says whether it is cut off.
   */
  async noteCopyAt(guest: number): Promise<(isCutOff: boolean) => Promise<void>> {
    const { scene, tally } = this;
    const readAll = () => Promise.all(KEYS.map((key) => this.#readers.read(guest, key)));
    const textOf = (got: Served | Error): string =>
      got instanceof Error ? got.message : `${got.bytes?.length} ${got.stamp}`;
    const copy = (await readAll()).map(textOf);
    return async (isCutOff) => {
      const hasSettled = async () => (await scene.read(guest, LASTING)).isCutOff === isCutOff;
      await until(scene, `peer ${guest} to be ${isCutOff ? 'cut off' : 'current'}`, hasSettled);
      const listing = await scene.list(guest, OUTER).catch(() => undefined);
      for (const [at, got] of (await readAll()).entries()) {
        const listed = listing?.files.get(KEYS[at]!);
        const seen = [textOf(got), `${listed?.sizeBytes} ${listed?.stamp}`];
        const message = () =>
          `peer ${guest} had ${KEYS[at]} as ${copy[at]}, and serves and lists ${seen.join(' and ')}`;
        tally.verdict(
          'a guest keeps its copy',
          seen.every((text) => text === copy[at]),
          message,
        );
      }
    };
  }

  /** Only without checks does a file keep its version from one range to the next. */
  async readInRanges(): Promise<void> {
    await this.#outwaitLookups();
    await Promise.all(KEYS.map((key) => this.#readers.readInRanges(this.pick(this.present), key)));
  }

  async list(peer = this.pick(this.running)): Promise<void> {
    await this.#outwaitLookups();
    await this.#readers.list(peer, OUTER, KEYS, this.#hasCopy());
  }

  /** Every listing is a check. It needs all members and the store. */
  async checkByListing(directory = OUTER, peer = this.pick(this.running)): Promise<void> {
    // Until a probe has found the store again, a listing comes from the caches.
    await this.#outwaitLookups(Math.max(this.#changedAtMs, this.#storeBackAtMs));
    await this.#readers.check(peer, directory, keysBelow(directory));
  }

  /** Reads everywhere once no peer may serve what the store has replaced by now. */
  async readLate(): Promise<void> {
    this.#note('minutes');
    await this.scene.sleep(AGE_MAX_MS + 1);
    await this.readEverywhere();
  }

  /** Ends the faults and loads. Every peer then serves what the store has, and none stays cut off. */
  async settle(): Promise<void> {
    const { scene } = this;
    for (const peer of this.away) await this.bringBack(peer);
    await until(scene, 'a load to succeed', async () => {
      await this.load({ copies: this.pick([1, 2]) });
      return this.#checker.isLoaded(LASTING);
    });
    for (const peer of readersOf(scene)) {
      const isCurrent = async () => !(await scene.read(peer, LASTING)).isCutOff;
      await until(scene, `peer ${peer} to be current`, isCurrent);
    }
    await this.readEverywhere();
  }

  /** One run of a job. @returns the job's id */
  async #run(
    { directory, copies }: LoadRequest,
    begin: (peer: number) => Promise<string>,
    meanwhile?: (job: string) => Promise<void>,
  ): Promise<string> {
    const { scene } = this;
    const faultCount = this.#faultCount;
    const beganMs = scene.nowMs();
    const wasWhole = this.#away.size === 0;
    const end = this.#checker.load(keysBelow(directory));
    const job = await this.#ask('a load to be accepted', begin);
    let isOver = false;
    const ending = this.#ask(`the end of ${job}`, async (peer) => {
      const state = (await scene.jobs(peer)).get(job);
      return state !== undefined && !isActiveState(state) && state;
    }).finally(() => (isOver = true));
    const judging = ending.then((state) => {
      this.#note(`loads.${state}`, job);
      end(state === 'SUCCEEDED' ? 'succeeded' : 'unfinished');
      // Repair may still be moving the copies of a load that a member has missed.
      const wasCalm = wasWhole && faultCount === this.#faultCount;
      const sure = wasCalm ? copies : 1;
      const isAll = state === 'SUCCEEDED' && directory === OUTER;
      if (isAll) this.#loadedAtMs = beganMs;
      this.#sureCopies = isAll ? sure : Math.min(sure, this.#sureCopies);
    });
    await Promise.all([judging, meanwhile?.(job), this.#readUntil(() => isOver)]);
    return job;
  }

  async #readUntil(isOver: () => boolean): Promise<void> {
    const open = new Map<Promise<unknown>, number>();
    while (!isOver()) {
      const peer = this.pick(this.running);
      const read: Promise<unknown> = this.#readers
        .read(peer, this.pick(KEYS))
        .then(() => open.delete(read));
      open.set(read, peer);
      await this.scene.sleep(READ_PAUSE_MS);
    }
    const isPaused = (peer: number): boolean => this.#away.get(peer)?.fault === 'pause';
    await until(this.scene, 'the reads to end', async () => [...open.values()].every(isPaused));
  }

  #hasCopy(): boolean {
    return this.scene.peerCount - this.present.length < this.#sureCopies;
  }

  #ask<T>(what: string, request: (peer: number) => Promise<T | false>): Promise<T> {
    return until(this.scene, what, () => request(this.pick(this.present)));
  }

  #store(key: string, bytes: Buffer | undefined): void {
    const [age, value] = [this.pick(['older', 'newer'] as const), this.#contents.valueIn(bytes)];
    this.scene.store(key, bytes, age);
    this.#checker.of(key).add(value);
    this.#judged.stored(key, value);
    this.#changedAtMs = this.scene.nowMs();
  }

  #setExempt(isExempt: boolean): void {
    for (const key of KEYS) this.#judged.judge.setExempt(key, isExempt);
  }

  /** Under `immutable`, only loads change what peers show, so the order holds. */
  #giveUpOrder(): void {
    if (!this.isImmutable) this.#checker.giveUpOrder();
  }

  #outwaitLookups(sinceMs = this.#changedAtMs): Promise<void> {
    return this.scene.sleep(Math.max(0, sinceMs + LOOKUP_AGE_MS - this.scene.nowMs()));
  }

  #note(what: string, detail = ''): void {
    this.tally.count(what);
    this.tally.say(`${what} ${detail}`);
  }
}
