/**
 * Changes that no quorum has ordered. Their writer sends its groups to the peers in reach in place of the
 * leader, itself among them. Each keeps them in its journal, and counts them as changes until the log has them.
 *
 * The writer orders them when it has a quorum again. A peer that has a quorum and waits in vain orders
 * them itself, so they outlive the writer's disk. A change that is ordered twice costs only a record.
 *
 * The journal is `unordered-writes.jsonl` in the data directory. Where it would have too many paths, it
 * notes the whole mount.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Call } from '../../base/calls/peer-call.ts';
import {
  isNewer,
  writerAfter,
  writesOf,
  type ChangeDraft,
  type ChangeGroup,
  type Writer,
} from '../../cluster/state/records/changes.ts';
import { inSteps } from './change-groups.ts';
import type { ChangeQueue } from './change-queue.ts';
import type { ChangesInForce } from '../../versions/changes-in-force.ts';
import type { Journal, Origin } from './journal.ts';

/** Beyond so many paths, their mount stands for further ones. */
export const UNORDERED_MAX_COUNT = 100_000;
const TICK_MS = 1000;
/** So many ticks with a quorum are the writer's. */
const PATIENCE_TICKS = 5;

export interface UnorderedChangesOptions {
  readonly self: PeerId;
  readonly calls: { readonly changesTell: Pick<Call<ChangeGroup>, 'handle'> };
  readonly changes: ChangesInForce;
  readonly queue: Pick<ChangeQueue, 'addPatiently'>;
  readonly journal: Journal;
  readonly mountOf: (path: string) => string | undefined;
  /** Whether this peer has applied all that a quorum has ordered. */
  readonly isCurrent: () => boolean;
  /** Whether the cluster counts that start of a peer as ended. */
  readonly hasEnded: (writer: Pick<Writer, 'id' | 'generation'>) => boolean;
  /** Serving threads ask no other peer for a reserved path: that peer may not have been told. */
  readonly shared: { reserve(path: string): void; release(path: string): void };
  readonly clock: Clock;
}

interface Entry extends ChangeDraft {
  /** Absent: this peer has to order it. */
  origin: Origin | undefined;
  /** The leader has acknowledged it to this peer. */
  isOrdered?: true;
  waitedTicks: number;
}

export class UnorderedChanges {
  readonly #options: UnorderedChangesOptions;
  readonly #changed = new Map<string, Entry>();
  #open = new Set<string>();
  /** With the origin of their newest group. */
  readonly #writers = new Map<PeerId, Writer & Origin>();
  /** What the journal has, and the promise that it is durable. */
  readonly #journaled = new Map<string, Promise<void>>();
  #isOrdering = false;
  #isClosed = false;
  #timer: Timer | undefined;

  constructor(options: UnorderedChangesOptions) {
    const { calls, changes, journal } = options;
    this.#options = options;
    for (const [kind, paths, origin] of journal.stored) {
      const drafts = writesOf([{ id: 0, paths }]);
      this.#add(kind === 'trees' ? drafts.map((it) => ({ ...it, isDeep: true })) : drafts, origin);
      for (const path of paths) this.#journaled.set(keyOf(kind, path, origin), Promise.resolve());
    }
    calls.changesTell.handle((group) => this.#take(group));
    this.#goOn();
    changes.onChange(({ files }) => {
      if (this.#changed.size > 0)
        this.#drop(files.flatMap((it) => this.#changed.get(it.path) ?? []));
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  /** Resolves when a restart would not forget the group. */
  async #take(group: ChangeGroup): Promise<void> {
    const { self, changes } = this.#options;
    const known = this.#writers.get(group.writer);
    const { writer, lost } = writerAfter(known, group);
    const { generation, sequence } = writer;
    const origin = { writer: writer.id, generation, sequence, after: changes.log.last };
    const from = writer.id === self ? undefined : origin;
    this.#writers.set(writer.id, { ...writer, ...origin });
    const drafts = [...writesOf(lost), ...group.changes];
    this.#add(this.#bounded(drafts), from);
    const all = [...writesOf(group.begun), ...drafts];
    const stored = this.#store(this.#bounded(all), from);
    this.#goOn();
    changes.notice({ unsure: all.map(({ path }) => path) });
    await stored;
  }

  #bounded(drafts: readonly ChangeDraft[]): readonly ChangeDraft[] {
    const { mountOf, changes } = this.#options;
    if (this.#journaled.size < UNORDERED_MAX_COUNT) return drafts;
    const mounts = [...new Set(drafts.map(({ path }) => mountOf(path) ?? path))];
    const roots = mounts.filter((mount) => !this.#changed.has(mount));
    const marks = roots.map((path) => ({ path, isDeep: true, number: 0 }) as const);
    if (marks.length > 0) changes.notice({ marks });
    return mounts.map((path) => ({ kind: 'write', path, isDeep: true }));
  }

  #add(drafts: readonly ChangeDraft[], from: Origin | undefined): void {
    for (const draft of drafts) {
      const known = this.#changed.get(draft.path);
      if (!known) this.#options.shared.reserve(draft.path);
      const origin = known && !known.origin && !known.isOrdered ? undefined : from;
      const deep = known?.isDeep && { isDeep: known.isDeep };
      this.#changed.set(draft.path, { ...draft, ...deep, origin, waitedTicks: 0 });
    }
  }

  async #store(drafts: readonly ChangeDraft[], origin: Origin | undefined): Promise<void> {
    const kind = drafts[0]?.isDeep ? 'trees' : 'written';
    const key = (path: string): string => keyOf(kind, path, origin);
    const paths = [...new Set(drafts.map(({ path }) => path))];
    const news = paths.filter((path) => !this.#journaled.has(key(path)));
    if (news.length > 0) {
      const stored = this.#options.journal.append(origin ? [kind, news, origin] : [kind, news]);
      for (const path of news) this.#journaled.set(key(path), stored);
    }
    await Promise.all(paths.flatMap((path) => this.#journaled.get(key(path)) ?? []));
  }

  /** Shows what this peer knows, orders its own part, and keeps watch while anything is left. */
  #goOn(): void {
    const { changes, shared, clock, journal } = this.#options;
    const intents = [...this.#writers.values()].flatMap((writer) => writer.intents);
    const open = new Set(intents.flatMap(({ paths }) => paths));
    for (const path of open) shared.reserve(path);
    for (const path of this.#open) shared.release(path);
    this.#open = open;
    changes.unordered = { changed: this.#changed, open };
    if (this.#isClosed) return;
    if (this.#changed.size + open.size > 0) {
      this.#timer ??= clock.setTimer(TICK_MS, () => this.#tick());
      if (!this.#isOrdering) void this.#order();
    } else if (this.#journaled.size > 0) {
      this.#journaled.clear();
      void journal.clear();
    }
  }

  async #order(): Promise<void> {
    const due = [...this.#changed.values()].filter((it) => !it.origin && !it.isOrdered);
    if (due.length === 0) return;
    this.#isOrdering = true;
    const drafts = due.map(({ kind, path, isDeep }) => ({ kind, path, ...(isDeep && { isDeep }) }));
    await this.#options.queue.addPatiently(inSteps(drafts));
    this.#isOrdering = false;
    for (const entry of due) entry.isOrdered = true;
    this.#drop(due);
    this.#goOn();
  }

  #tick(): void {
    const { self, hasEnded, isCurrent } = this.#options;
    this.#timer = undefined;
    for (const writer of this.#writers.values()) {
      // A writer with a quorum orders the intents that it has told of.
      if (writer.id === self || !(this.#hasOrdered(writer) || hasEnded(writer))) continue;
      const { id, generation, sequence, after } = writer;
      this.#add(writesOf(writer.intents), { writer: id, generation, sequence, after });
      if (writer.intents.length > 0) this.#writers.set(id, { ...writer, intents: [] });
    }
    this.#drop([...this.#changed.values()]);
    for (const entry of isCurrent() ? this.#changed.values() : [])
      if (++entry.waitedTicks > PATIENCE_TICKS) entry.origin = undefined;
    this.#goOn();
  }

  /** Drops those of the entries that the log has, as far as this peer has applied it. */
  #drop(entries: readonly Entry[]): void {
    const { changes, isCurrent, shared } = this.#options;
    for (const entry of entries) {
      const { path, origin, isOrdered } = entry;
      const isLogged = origin
        ? this.#hasOrdered(origin) &&
          (changes.isOpen(path) || changes.numberOf(path) > origin.after)
        : isOrdered && isCurrent();
      if (!isLogged || this.#changed.get(path) !== entry) continue;
      this.#changed.delete(path);
      shared.release(path);
    }
  }

  /** Whether the log has a later group of the writer. */
  #hasOrdered(origin: Origin): boolean {
    const logged = this.#options.changes.log.writers.find(({ id }) => id === origin.writer);
    return logged !== undefined && isNewer(logged, origin);
  }
}

function keyOf(kind: string, path: string, origin: Origin | undefined): string {
  return `${origin ? 'told' : 'own'} ${kind} ${path}`;
}
