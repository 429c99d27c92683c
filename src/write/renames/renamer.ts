/**
 * Renames files and directories for clients, and ends the renames of peers that have died.
 *
 * The peer that is asked checks both names, and opens the rename in the log with itself as its runner.
 * All else follows from the state: a peer runs the open renames that are its own, and claims those whose
 * runner is down, has left or has started again. A client asks again, at any peer, until it has the outcome.
 *
 * Renames that share a name run one after the other. Conditions at the store would not do: if one host
 * renames `a` to `b` while another renames `b` to `a`, and both files have the same bytes and so the same
 * ETag, each would delete the other's copy.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { type Clock, sleep, within } from '../../base/clock.ts';
import {
  errorFields,
  fromWireError,
  invalidArgument,
  RingloadError,
  toWireError,
} from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { isOnRing } from '../../cluster/state/records/member.ts';
import {
  isOfDirectory,
  isOvertaken,
  openRename,
  overlapping,
  recordOf,
  type Runner,
  type Rename,
  type RenameCommand,
  type RenameRecord,
} from '../../cluster/state/records/renames.ts';
import type { StoredWrite } from '../objects/kept-writes.ts';
import { isAtOrBelow, mountOf } from '../../stores/path.ts';
import type { UnderStores } from '../../stores/under-store.ts';
import type { Currency } from '../../versions/leases/currency.ts';
import { checkDirectory, DirectoryMove } from './directory-move.ts';
import { checkFile, FileMove } from './file-move.ts';
import { listedOf } from './listed-tree.ts';
import type { Move, MoveParts, NewVersion, WritableStore } from './move.ts';
import { WaitingClients } from './waiting-clients.ts';
import { WorkLimit } from '../../base/limits/work-limit.ts';
import { isPrincipal } from '../../cluster/state/shares.ts';

export interface RenamerOptions extends Pick<
  MoveParts,
  'writes' | 'queue' | 'bytes' | 'cachedBelow' | 'pauses'
> {
  readonly runner: Runner;
  readonly state: { readonly current: ClusterState; onChange(listener: () => void): () => void };
  /** @param arrivedMs of the client's request, which a pause of this peer refuses */
  readonly commit: (command: RenameCommand, arrivedMs?: number) => Promise<unknown>;
  /** Whether this peer has applied all that was committed at the call. False without a quorum. */
  readonly catchUp: () => Promise<boolean>;
  readonly currency: Pick<Currency, 'isCutOff' | 'check'>;
  /** Called before the client is told. Never rejects. */
  readonly onMoved: (files: readonly StoredWrite[]) => Promise<void>;
  readonly stores: UnderStores;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface RenameOrder extends Rename {
  /** A file replaces none. The log does not have this, since only the peer that opens such a rename runs it. */
  readonly isExclusive?: boolean;
}

export interface RenameProgress {
  readonly isDone: boolean;
  /** Only the runner knows them, and only of the files that it has copied. */
  readonly versions: readonly NewVersion[];
}

/** How long a request waits for the end. */
const RESPONSE_MS = 1000;
const RETRY_MS = 250;
/** Members claim one after the other, so that the first one mostly is the only one. */
const CLAIM_STEP_MS = 500;
const REMEMBERED_MAX_COUNT = 64;
/** Renames of principals that a peer has open. The state of every peer has them all. */
const OPEN_MAX_COUNT = 64;

export class Renamer {
  readonly #options: RenamerOptions;
  readonly #closed = new AbortController();
  readonly #unsubscribe: () => void;
  /** Renames that this peer is checking, or has refused without having told the client. */
  readonly #opening = new BoundedMap<string, Promise<true>>(REMEMBERED_MAX_COUNT);
  readonly #clients: WaitingClients;
  /** Renames whose proposal is under way, each with what the store has shown of its names. */
  readonly #proposing = new Map<string, Pick<MoveParts, 'checked' | 'sinceMs' | 'isExclusive'>>();
  /** By number: the attempts that this peer runs. */
  readonly #moves = new Map<number, Move>();
  /** By number and attempt: what this peer runs, or is about to claim. */
  readonly #busy = new Map<string, AbortController>();
  /** By number. */
  readonly #versions = new BoundedMap<number, readonly NewVersion[]>(REMEMBERED_MAX_COUNT);
  readonly #limit: WorkLimit;

  constructor(options: RenamerOptions) {
    this.#options = options;
    this.#clients = new WaitingClients(options.clock);
    this.#limit = new WorkLimit(options.clock, { runningMaxCount: OPEN_MAX_COUNT });
    this.#unsubscribe = options.state.onChange(() => this.#follow());
    this.#follow();
  }

  /**
   * @param mayWait whether an election is a reason to ask again
   * @throws no_leader, method_not_allowed unless a rename can begin now
   */
  async ready(mayWait = true): Promise<void> {
    const { currency, catchUp } = this.#options;
    if (!currency.isCutOff && (await catchUp())) return;
    currency.check();
    throw mayWait && !currency.isCutOff ? noLeader() : unable('this peer has no quorum');
  }

  /**
   * Begins the rename unless it has begun, and waits for a short time.
   * @param gone aborts when the client has closed its connection
   * @throws why it has failed
   */
  rename(rename: RenameOrder, principal?: string, gone?: StopSignal): Promise<RenameProgress> {
    return this.#clients.during(keyOf(rename), gone, () => this.#progressOf(rename, principal));
  }

  /** Its client has closed its connection at a guest. */
  leave(rename: Rename): void {
    this.#clients.leave(keyOf(rename));
  }

  async #progressOf(rename: RenameOrder, principal: string | undefined): Promise<RenameProgress> {
    const { clock } = this.#options;
    const untilMs = clock.nowMs() + RESPONSE_MS;
    const key = keyOf(rename);
    const opening = this.#opening.getOrInsertComputed(key, () =>
      this.#openInTurn(rename, principal),
    );
    const reported = opening.finally(() => {
      if (clock.nowMs() < untilMs) this.#opening.delete(key);
    });
    await within(clock, RESPONSE_MS, reported);
    for (;;) {
      const renameRecord = recordOf(this.#log, rename);
      if (renameRecord?.end?.failure) throw fromWireError(renameRecord.end.failure);
      if (renameRecord?.end)
        return { isDone: true, versions: this.#versions.get(renameRecord.number) ?? [] };
      if (clock.nowMs() >= untilMs) return { isDone: false, versions: [] };
      await this.#nextState(untilMs - clock.nowMs());
    }
  }

  /** Whether this peer runs the rename with that number, and neither store nor quorum holds it up. */
  advances(number: number): boolean {
    return this.#moves.get(number)?.isStalled === false;
  }

  close(): void {
    this.#unsubscribe();
    for (const each of [this.#closed, ...this.#busy.values()]) each.abort(superseded());
  }

  get #log(): ClusterState['renames'] {
    return this.#options.state.current.renames;
  }

  /** A rename counts toward the share of its principal until it has ended. */
  #openInTurn(rename: RenameOrder, principal: string | undefined): Promise<true> {
    const arrivedMs = this.#options.clock.nowMs();
    if (!isPrincipal(principal) || recordOf(this.#log, rename))
      return this.#open(rename, arrivedMs);
    return new Promise((resolve, reject) => {
      const work = async (): Promise<void> => {
        resolve(await this.#open(rename, arrivedMs));
        const isOpen = (renameRecord?: RenameRecord): boolean =>
          !!renameRecord && !renameRecord.end;
        while (isOpen(recordOf(this.#log, rename))) await this.#nextState(RESPONSE_MS);
      };
      this.#limit.run(work, principal).catch(reject);
    });
  }

  /** Resolves when the state has the rename. */
  async #open(order: RenameOrder, arrivedMs: number): Promise<true> {
    const { isExclusive = false, ...rename } = order;
    const { commit, runner, clock } = this.#options;
    const { signal } = this.#closed;
    const touches = overlapping(rename.source, rename.target);
    let refusal: { readonly thrown: unknown; readonly after: number } | undefined;
    await this.#catchUp();
    while (!recordOf(this.#log, rename)) {
      // What the store has shown counts only if no rename has come between, also not this one.
      if (refusal && !isOvertaken(this.#log, refusal.after, touches)) throw refusal.thrown;
      while (openRename(this.#log, touches)) await this.#nextState(RETRY_MS);
      const after = this.#log.last;
      let checked: MoveParts['checked'];
      const [store, sinceMs] = [this.#storeOf(rename), clock.nowMs()];
      const checking = isOfDirectory(rename)
        ? checkDirectory(store, rename, signal)
        : checkFile(store, rename, signal);
      refusal = await checking.then(
        (source) => void (checked = source),
        (thrown: unknown) => ({ thrown, after }),
      );
      // The source may have the later files of a client that has given up.
      if (!(await this.#clients.waits(keyOf(rename), signal)))
        throw new RingloadError('deadline_exceeded', 'the rename has not begun: ask again at once');
      this.#proposing.set(keyOf(rename), { checked, sinceMs, isExclusive });
      const listed = checked && 'files' in checked && { listed: listedOf(checked) };
      try {
        if (!refusal)
          await commit({ kind: 'rename.begin', ...rename, ...listed, runner, after }, arrivedMs);
        if (!recordOf(this.#log, rename)) await this.#catchUp();
      } finally {
        this.#proposing.delete(keyOf(rename));
      }
    }
    return true;
  }

  /** Resolves at the next change of the state, or after that time. */
  async #nextState(waitMs: number): Promise<void> {
    const { state, clock } = this.#options;
    this.#closed.signal.throwIfAborted();
    let unsubscribe = (): void => undefined;
    const changed = new Promise<void>((resolve) => (unsubscribe = state.onChange(resolve)));
    await within(clock, waitMs, changed);
    unsubscribe();
  }

  #follow(): void {
    const { runner: self, state } = this.#options;
    const wanted = new Set<string>();
    for (const renameRecord of this.#log.records) {
      if (renameRecord.end) continue;
      const { runner } = renameRecord;
      const isOwn = runner.peer === self.peer && runner.generation === self.generation;
      if (!isOwn && !isLost(state.current, runner)) continue;
      const key = `${renameRecord.number} ${renameRecord.attempt}`;
      wanted.add(key);
      if (this.#busy.has(key)) continue;
      const end = new AbortController();
      this.#busy.set(key, end);
      // They reject only when they are aborted.
      (isOwn ? this.#run(renameRecord, end.signal) : this.#claim(renameRecord, end.signal)).catch(
        () => null,
      );
    }
    for (const [key, end] of this.#busy) {
      if (!wanted.has(key) && this.#busy.delete(key)) end.abort(superseded());
    }
  }

  async #claim(renameRecord: RenameRecord, signal: AbortSignal): Promise<void> {
    const { runner, state, clock } = this.#options;
    const members = [...state.current.members.values()].filter(isOnRing);
    const rank = members.findIndex(({ id }) => id === runner.peer);
    await sleep(clock, (rank < 0 ? members.length : rank) * CLAIM_STEP_MS, signal);
    // If no member takes writes there any more, one has to end the rename all the same.
    if (!this.#takesWrites(renameRecord)) await sleep(clock, 60_000, signal);
    const { number, attempt } = renameRecord;
    await this.#commit({ kind: 'rename.claim', number, attempt, runner }, signal);
  }

  async #run(renameRecord: RenameRecord, signal: AbortSignal): Promise<void> {
    const { writes, queue, bytes, cachedBelow, pauses, catchUp, clock, logger } = this.#options;
    const { id, source, target, version, number, attempt } = renameRecord;
    // A newer attempt in the state aborts the signal.
    const confirm = async (): Promise<boolean> => {
      const isCurrent = await catchUp();
      signal.throwIfAborted();
      return isCurrent;
    };
    const store = () => this.#storeOf(renameRecord);
    // A proposal may reach the log long after its client was told of a failure.
    const opened = attempt === 1 ? this.#proposing.get(keyOf(renameRecord)) : undefined;
    const { checked, sinceMs = clock.nowMs(), isExclusive } = opened ?? {};
    const parts = {
      checked,
      sinceMs,
      pauses,
      isExclusive,
      store,
      writes,
      queue,
      bytes,
      cachedBelow,
      confirm,
      clientWaits: () => this.#clients.waits(keyOf(renameRecord), signal),
      recordCopies: (copies: string) =>
        this.#isTaken({ kind: 'rename.copied', number, attempt, copies }),
      signal,
      clock,
      logger,
    };
    const rename = { id, source, target, version };
    const [kind, move] = isOfDirectory(rename)
      ? ['directory', new DirectoryMove(rename, parts, renameRecord)]
      : ['file', new FileMove(rename, parts)];
    // The end of the rename aborts it too.
    signal.addEventListener(
      'abort',
      () => this.#moves.get(number) === move && this.#moves.delete(number),
    );
    if (!opened) logger.info(`ending the rename of a ${kind}`, { source, target });
    this.#moves.set(number, move);
    const failure = await move.run().then(() => undefined, toWireError);
    signal.throwIfAborted();
    if (failure) {
      const fields = { source, target, ...errorFields(fromWireError(failure)) };
      logger.error(`the rename of a ${kind} has failed`, fields);
    }
    await this.#options.onMoved(move.files);
    this.#versions.set(number, move.versions);
    await this.#commit(
      { kind: 'rename.end', number, attempt, ...(failure && { failure }) },
      signal,
    );
  }

  /** However long the quorum is away. */
  async #commit(command: RenameCommand, signal: AbortSignal): Promise<void> {
    while (!(await this.#isTaken(command))) await sleep(this.#options.clock, RETRY_MS, signal);
  }

  #isTaken(command: RenameCommand): Promise<boolean> {
    return this.#options.commit(command).then(Boolean, () => false);
  }

  async #catchUp(): Promise<void> {
    if (!(await this.#options.catchUp())) throw noLeader();
  }

  #takesWrites(rename: Rename): boolean {
    try {
      return Boolean(this.#storeOf(rename));
    } catch {
      return false;
    }
  }

  #storeOf({ source, target }: Rename): WritableStore {
    const { stores } = this.#options;
    if (isAtOrBelow(source, target) || isAtOrBelow(target, source)) {
      throw invalidArgument(`of ${source} and ${target}, neither may be at or below the other`);
    }
    const hasMount = stores.mounts.some((it) => isAtOrBelow(source, it) || isAtOrBelow(target, it));
    if (hasMount || mountOf(source, stores.mounts) !== mountOf(target, stores.mounts)) {
      throw unable(`${source} and ${target} are not inside one store`);
    }
    const store = stores.storeOf(source);
    if (store.writer) return store as WritableStore;
    throw unable(`the store of ${source} refuses writes`);
  }
}

function keyOf({ id, source, target }: Rename): string {
  return JSON.stringify([id, source, target]);
}

function isLost({ members }: ClusterState, { peer, generation }: Runner): boolean {
  const member = members.get(peer);
  return !member || ['down', 'left'].includes(member.state) || member.generation > generation;
}

function unable(reason: string): RingloadError {
  return new RingloadError('method_not_allowed', `cannot rename: ${reason}`);
}

function noLeader(): RingloadError {
  return new RingloadError('no_leader', 'a rename needs a quorum');
}

function superseded(): RingloadError {
  return new RingloadError('cancelled', 'the rename is no longer up to this peer');
}
