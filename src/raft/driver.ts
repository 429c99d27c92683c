/**
 * The loop of one member: it stores what the library returns, sends its messages, applies committed
 * entries, and then continues.
 *
 * Only one Ready (the work that the library returns) is handled at a time. Everything that arrives
 * meanwhile waits in the inbox and is passed to the library only between `advance()` and the next
 * `ready()`. An input in between would corrupt the library's record of what is stored, so only
 * `#turn` calls these methods.
 *
 * Invariant: nothing is sent, applied or shown in `status()` that a crash could undo, except a
 * commit index that covers no lasting entry. Every failure of the storage, the library or the state
 * machine is final: the loop ends, `failed` resolves, and nothing more is written.
 */
import { RingloadError } from '../base/errors.ts';
import { sleep } from '../base/clock.ts';
import { failpoint } from '../base/failpoint.ts';
import { type RaftId, term } from '../base/ids.ts';
import { InvariantError } from '../base/invariant.ts';
import { randomInt } from '../base/random.ts';
import { Applier } from './applier.ts';
import type { Consensus, MembershipChange, RaftStatus } from './consensus.ts';
import { ElectionTimeout, Ticker } from './ticker.ts';
import { Inbox, SnapshotSends } from './inbox.ts';
import type { CoreReady, RaftCore } from './raft-core.ts';
import { LeaderRequests, ReadBarriers } from './calls/leader-requests.ts';
import { type HardState, isMember, type StoredRaftSnapshot } from './log/log-storage.ts';
import type { LogTail } from './log/log-tail.ts';
import type { ConsensusOptions, ConsensusTuning } from './options.ts';
import { notLeader } from './calls/pending-call.ts';
import { Proposals } from './calls/proposals.ts';
import { NOT_LEADING, PublishedStatus } from './published-status.ts';
import { decodeMessage, encodeMessage, type WireMessage } from './wire-message.ts';

export interface DriverParts {
  readonly options: ConsensusOptions;
  readonly tuning: ConsensusTuning;
  readonly core: RaftCore;
  readonly tail: LogTail;
  readonly hardState: HardState;
}

export class RaftDriver implements Consensus {
  readonly failed: Promise<Error>;
  readonly #options: ConsensusOptions;
  readonly #tuning: ConsensusTuning;
  readonly #core: RaftCore;
  readonly #tail: LogTail;
  readonly #inbox: Inbox;
  readonly #proposals: Proposals;
  readonly #barriers: ReadBarriers;
  readonly #requests: LeaderRequests;
  readonly #snapshotSends: SnapshotSends;
  readonly #lastHeardMs = new Map<RaftId, number>();
  readonly #applier: Applier;
  readonly #published: PublishedStatus;
  readonly #ticker: Ticker;
  readonly #electionTimeout: ElectionTimeout;
  #hardState: HardState;
  #phase: 'new' | 'running' | 'stopped' = 'new';
  #loop: Promise<void> | undefined;
  #stopping: Promise<void> | undefined;
  #ticksSinceRemoval = 0;
  readonly #reportFailure: (error: Error) => void;

  constructor({ options, tuning, core, tail, hardState }: DriverParts) {
    this.#options = options;
    this.#tuning = tuning;
    this.#core = core;
    this.#tail = tail;
    this.#hardState = hardState;
    this.#electionTimeout = new ElectionTimeout(tuning);
    this.#inbox = new Inbox({
      maxQueuedMessages: tuning.maxQueuedMessages,
      maxQueuedBytes: tuning.maxQueuedBytes,
      // Half an election timeout: a leader checks its quorum once per timeout, and must be able to
      // receive messages between two checks.
      maxQueuedTicks: Math.ceil(tuning.electionTicks / 2),
    });
    const life = `${options.id}-${randomInt(options.random, 2 ** 32).toString(36)}`;
    this.#proposals = new Proposals(tuning, life);
    this.#barriers = new ReadBarriers(tuning.maxPendingReads, life);
    this.#requests = new LeaderRequests(options.id, life);
    this.#snapshotSends = new SnapshotSends(tuning.snapshotTimeoutTicks, (outcome) => {
      this.#inbox.addSnapshotOutcome(outcome);
      this.#wake();
    });
    ({ promise: this.failed, resolve: this.#reportFailure } = Promise.withResolvers<Error>());
    this.#applier = new Applier({
      stateMachine: options.stateMachine,
      tuning,
      snapshot: tail.snapshot,
      configure: (entry) => core.applyConfiguration(entry),
      onResult: (id, result) => {
        this.#proposals.settle(id, result);
      },
      onConfiguration: (context) => {
        this.#requests.changeApplied(context);
      },
    });
    this.#published = new PublishedStatus(this.#statusNow(), options.logger);
    this.#ticker = new Ticker(options.clock, tuning.tickMs, (count, lateMs) => {
      this.#electionTimeout.onDelay(lateMs, options.clock.nowMs());
      this.#onTicks(count);
    });
  }

  /** Applies the entries that are known to be committed, then starts the ticks. */
  async start(): Promise<void> {
    this.#phase = 'running';
    const { voters } = this.#applier.configuration;
    // A single voter always wins the election, so it need not wait for the timeout.
    if (voters.length === 1 && voters[0] === this.#options.id) this.#core.campaign();
    this.#wake();
    await this.#loop;
    if (this.#isRunning()) this.#ticker.start();
  }

  /**
   * The status at the end of the last turn of the loop. A leader has a turn at each heartbeat.
   * Returns the same object until the next turn.
   */
  status(): RaftStatus {
    return this.#published.current;
  }

  propose(command: string, deadlineMs: number): Promise<unknown> {
    return this.#call(deadlineMs, (atMs) => this.#proposals.add(command, atMs));
  }

  readBarrier(deadlineMs: number): Promise<void> {
    return this.#call(deadlineMs, (atMs) => this.#barriers.add(atMs));
  }

  changeMembership(change: MembershipChange, deadlineMs: number): Promise<void> {
    return this.#call(deadlineMs, (atMs) => this.#requests.addChange(change, atMs));
  }

  transferLeadership(to: RaftId, deadlineMs: number): Promise<void> {
    return this.#call(deadlineMs, (atMs) => this.#requests.addTransfer(to, atMs));
  }

  /** Adds a call that only the leader takes, and wakes the loop. */
  async #call<Result>(
    deadlineMs: number,
    add: (deadlineAtMs: number) => Promise<Result>,
  ): Promise<Result> {
    this.#requireLeader();
    const result = add(this.#options.clock.nowMs() + deadlineMs);
    this.#wake();
    return result;
  }

  receive(message: string, snapshotData?: string): void {
    const { id, clock, logger } = this.#options;
    if (this.#phase !== 'running') return;
    const decoded = decodeMessage(message, snapshotData);
    if (decoded?.to !== id) {
      logger.warn('dropped a raft message that is malformed or for another member');
      return;
    }
    if (isMember(this.#applier.configuration, decoded.from)) {
      this.#lastHeardMs.set(decoded.from, clock.nowMs());
      this.#requests.heardFrom(decoded.from);
    }
    this.#electionTimeout.onMessage(decoded, clock.nowMs());
    if (!this.#inbox.addMessage(decoded, message.length)) {
      logger.debug('dropped a raft message: too many are waiting', { from: decoded.from });
    }
    this.#wake();
  }

  expectDelay(member: RaftId, delayMs: number): void {
    if (!this.#applier.configuration.voters.includes(member)) return;
    this.#electionTimeout.onDelay(delayMs, this.#options.clock.nowMs());
  }

  reportUnreachable(to: RaftId): void {
    this.#inbox.addUnreachable(to);
    this.#wake();
  }

  onStatusChange(listener: (status: RaftStatus) => void): () => void {
    return this.#published.onChange(listener);
  }

  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    const { clock, storage } = this.#options;
    const isClean = this.#isRunning();
    if (isClean) this.#end();
    const inTime = new AbortController();
    const timeout = sleep(clock, this.#tuning.stopTimeoutMs, inTime.signal).catch(() => undefined);
    const hasEnded = await Promise.race([Promise.resolve(this.#loop).then(() => true), timeout]);
    if (isClean && hasEnded) await Promise.race([this.#compactAtStop(), timeout]);
    await Promise.race([storage.close(), timeout]);
    inTime.abort();
  }

  /**
   * The next start may be of another release, which then reads the state and need not replay the commands of this
   * one. Never rejects, because the log is complete without it.
   */
  async #compactAtStop(): Promise<void> {
    if (this.#applier.index <= this.#tail.snapshot.index) return;
    await this.#compact().catch((error: unknown) => {
      this.#options.logger.warn('the raft log is not compacted', { error: String(error) });
    });
  }

  /** Starts the loop unless it is running. The loop ends when the library has no more work. */
  #wake(): void {
    if (this.#phase !== 'running') return;
    const passedTicks = this.#ticker.pass();
    if (this.#loop) {
      this.#inbox.addTicks(passedTicks);
      this.#ticker.sleep(1);
      return;
    }
    this.#inbox.addEarlierTicks(passedTicks);
    this.#loop = this.#run();
  }

  async #run(): Promise<void> {
    try {
      // Wait for a microtask, so that proposals of the same moment are appended together.
      await Promise.resolve();
      while (this.#isRunning()) {
        this.#giveInputs();
        if (!this.#core.hasReady()) break;
        await this.#turn();
      }
    } catch (error) {
      this.#fail(error);
    }
    this.#ticker.sleep(this.#quietTicks());
    // There must be no `await` between the last check at the inbox and this line: an input that
    // comes later then starts a new loop.
    this.#loop = undefined;
  }

  /** Number of ticks that the ticker may sleep if no message and no call arrives. */
  #quietTicks(): number {
    const waiting = [this.#proposals, this.#barriers, this.#requests, this.#snapshotSends];
    const isQuiet = waiting.every(({ isEmpty }) => isEmpty) && !this.#isRemoved();
    return isQuiet ? this.#core.quietTicks() : 1;
  }

  async #turn(): Promise<void> {
    const ready = this.#core.ready();
    await this.#persist(ready);
    if (!this.#isRunning()) return;
    if (ready.entries.length > 0) failpoint('raft.entries.appended');
    for (const message of ready.messages) this.#send(message);
    if (ready.entries.length > 0) failpoint('raft.entries.sent');
    this.#applier.apply(ready);
    for (const read of ready.readStates) this.#barriers.confirm(read.context, read.index);
    this.#barriers.applied(this.#applier.index);
    this.#core.advance();
    this.#publish();
    if (this.#applier.isSnapshotDue(this.#tail.snapshot.index)) await this.#compact();
  }

  /**
   * Passes the inputs to the library. Messages go before the later ticks: a heartbeat that has
   * arrived must count before the time that has passed since.
   */
  #giveInputs(): void {
    const core = this.#core;
    const { earlierTicks, messages, snapshotOutcomes, unreachable, ticks } = this.#inbox.take();
    this.#setElectionTimeout();
    for (let tick = 0; tick < earlierTicks; tick++) core.tick();
    for (const message of messages) core.step(message);
    for (const { to, delivered } of snapshotOutcomes) core.reportSnapshot(to, delivered);
    for (const id of unreachable) core.reportUnreachable(id);
    this.#setElectionTimeout();
    for (let tick = 0; tick < ticks; tick++) core.tick();
    if (!core.isLeader) {
      this.#proposals.refuseQueued(core.leaderId);
      this.#barriers.refuseUnconfirmed(core.leaderId);
      return;
    }
    this.#proposals.appendQueued((envelopes) => core.propose(envelopes), core.leaderId);
    this.#requests.run(core, {
      self: this.#options.id,
      voters: this.#applier.configuration.voters,
      learners: this.#applier.configuration.learners,
      commitIndex: core.commitIndex,
      matchIndex: () => core.matchIndex(),
      isActive: (id) => this.#isActive(id),
      promoteLagEntries: this.#tuning.promoteLagEntries,
    });
    if (core.canReadIndex) {
      const context = this.#barriers.nextContext(this.#tuning.electionTicks);
      if (context !== undefined) core.readIndex(context);
    }
  }

  #setElectionTimeout(): void {
    const hasLeader = this.#core.leaderId !== undefined;
    this.#core.setElectionTicks(
      this.#electionTimeout.ticks(hasLeader, this.#options.clock.nowMs()),
    );
  }

  async #persist(ready: CoreReady): Promise<void> {
    const { storage } = this.#options;
    const { snapshot, entries } = ready;
    const mustSync = ready.mustSync || ready.committed.some((it) => this.#applier.isLasting(it));
    this.#hardState = ready.hardState ?? this.#hardState;
    if (snapshot) {
      const image = { snapshot, hardState: this.#hardState, entries };
      await storage.replaceWith(image);
      this.#tail.replaceWith(image);
    } else if (ready.hardState || entries.length > 0 || mustSync) {
      await storage.persist({ hardState: this.#hardState, entries, mustSync });
      this.#tail.append(entries);
    }
  }

  #send(message: WireMessage): void {
    const { to, snapshot } = message;
    const sent = snapshot && {
      id: `${snapshot.term}.${snapshot.index}`,
      data: snapshot.data,
      ...this.#snapshotSends.start(to),
    };
    try {
      this.#options.transport.send(to, encodeMessage(message, null), sent);
    } catch (error) {
      this.#options.logger.warn('sending a raft message failed', { error: String(error) });
      sent?.onOutcome(false);
    }
  }

  /**
   * Compacts the log. The stored image contains the latest hard state, so that the commit index on
   * the disk is never below the snapshot.
   */
  async #compact(): Promise<void> {
    const snapshot: StoredRaftSnapshot = {
      index: this.#applier.index,
      term: term(this.#core.termAt(this.#applier.index)),
      configuration: this.#applier.configuration,
      data: this.#options.stateMachine.serialize(),
    };
    const image = {
      ...this.#tail.imageAfter(snapshot, this.#tuning.keepTailEntries),
      hardState: this.#hardState,
    };
    await this.#options.storage.replaceWith(image);
    this.#tail.replaceWith(image);
    this.#applier.snapshotStored();
  }

  #statusNow(): RaftStatus {
    const core = this.#core;
    return {
      id: this.#options.id,
      role: core.role,
      term: term(core.term),
      leaderId: core.leaderId,
      commitIndex: core.commitIndex,
      appliedIndex: this.#applier.index,
      voters: this.#applier.configuration.voters,
      learners: this.#applier.configuration.learners,
      matchIndex: core.role === 'leader' ? core.matchIndex() : NOT_LEADING,
    };
  }

  /**
   * Publishes the status. Called at the end of a turn, when everything that the library knows is
   * durable.
   */
  #publish(): void {
    const before = this.#published.current;
    const now = this.#statusNow();
    const isSame = before.role === now.role && before.term === now.term;
    if (before.role === 'leader' && !isSame) {
      this.#proposals.giveUpAppended();
      this.#requests.leadershipEnded(now.leaderId);
    }
    if (now.leaderId !== undefined) this.#requests.leaderIs(now.leaderId);
    this.#electionTimeout.onStatus(now, this.#options.clock.nowMs());
    this.#published.publish(now);
  }

  /**
   * Handles ticks. When several ticks passed at once, pending calls count them as one: the ticker
   * sleeps only while no call is pending.
   */
  #onTicks(count: number): void {
    const nowMs = this.#options.clock.nowMs();
    this.#inbox.addTicks(count);
    this.#snapshotSends.tick();
    this.#barriers.tick();
    this.#proposals.expire(nowMs);
    this.#barriers.expire(nowMs);
    this.#requests.expire(nowMs);
    this.#checkRemoval();
    this.#wake();
  }

  /**
   * A removed member continues for two election timeouts, so that the others learn from it what is
   * committed.
   */
  #checkRemoval(): void {
    if (!this.#isRemoved()) return;
    if (++this.#ticksSinceRemoval < 2 * this.#tuning.electionTicks) return;
    this.#fail(
      new RingloadError('peer_refused', `member ${this.#options.id} was removed from the cluster`, {
        details: { removed: true },
      }),
    );
  }

  #isRemoved(): boolean {
    const { index, configuration } = this.#applier;
    return index > 0 && !isMember(configuration, this.#options.id);
  }

  #isActive(id: RaftId): boolean {
    const lastHeardMs = this.#lastHeardMs.get(id);
    if (lastHeardMs === undefined) return false;
    const silentMs = this.#options.clock.nowMs() - lastHeardMs;
    return silentMs <= 2 * this.#tuning.electionTicks * this.#tuning.tickMs;
  }

  #requireLeader(): void {
    if (this.#phase !== 'running' || !this.#published.isLeader) {
      throw notLeader(this.#published.current.leaderId);
    }
  }

  #isRunning(): boolean {
    return this.#phase === 'running';
  }

  #fail(thrown: unknown): void {
    if (this.#phase === 'stopped') return;
    this.#end();
    const error = thrown instanceof Error ? thrown : new InvariantError(String(thrown));
    this.#options.logger.error('raft stopped for good', { error: error.message });
    this.#reportFailure(error);
  }

  #end(): void {
    this.#phase = 'stopped';
    this.#ticker.stop();
    this.#proposals.refuseQueued(undefined);
    this.#proposals.giveUpAppended();
    this.#barriers.refuseAll(notLeader(undefined));
    this.#requests.stop();
    this.#published.markStopped();
  }
}
