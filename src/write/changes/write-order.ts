/**
 * The steps of a write through this peer. Its intent is ordered before the store is touched. While that
 * is open every peer asks the store, so the client need not wait for the end, which rides in a later group.
 *
 * At a cut-off peer the same groups go to the peers in reach: see `unordered-changes.ts`. Any other peer refuses
 * a write whose intent no leader takes.
 *
 * The client does wait for the end after a refusal, and if this peer has no lease. A new load waits for
 * the ends of acknowledged writes. A write whose outcome is unknown counts as a change; one that the
 * store has refused only closes its intent. The intents of a dead peer stay open until it starts again,
 * is down or is removed. Then the log closes them as changes.
 */
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Call } from '../../base/calls/peer-call.ts';
import type {
  ChangeDraft,
  Intent,
  WriteKind,
  Writer,
} from '../../cluster/state/records/changes.ts';
import { rootsOf, type RecordedSpec } from '../../cluster/state/records/job-record.ts';
import { RootSet } from '../../cluster/state/root-set.ts';
import { inPieces, inSteps, type ChangeGroups, type Step } from './change-groups.ts';
import type { ChangeQueue } from './change-queue.ts';
import type { ChangesInForce } from '../../versions/changes-in-force.ts';
import { watchResults, type LeftFiles, type WriteResultsOptions } from './write-results.ts';

/** Whether the write may have changed the store. `LeftFiles`: it may have, and has left these files. */
export type Outcome = boolean | LeftFiles;

export interface WriteNotice {
  /**
   * Resolves when no peer that can know of the write serves the older state. False: it is not ordered yet.
   * @param untouched the paths to which the outcome does not apply, because the store has refused their change
   */
  end(outcome: Outcome, untouched?: ReadonlySet<string>): Promise<boolean>;
}

export interface WriteOrderOptions {
  readonly self: PeerId;
  readonly calls: { readonly changesFlush: Call<null> };
  readonly queue: ChangeQueue;
  readonly results: WriteResultsOptions;
  /** To the peers in reach, this one among them. */
  readonly inReach: ChangeGroups;
  readonly changes: ChangesInForce;
  readonly state: { onChange(listener: () => void): unknown };
  /** Whether the state has this start of the peer, and so is not an old one from its log. */
  readonly isAnnounced: () => boolean;
  readonly currency: { readonly isCutOff: boolean };
  readonly writableMounts: () => readonly string[];
  /** Whether an intent that this peer's state has is still open, and keeps all peers from the older state. */
  readonly mayLeaveEnds: () => boolean;
  /** Where those of the paths lead that are symbolic links. */
  readonly targetsOf: (paths: readonly string[]) => Promise<readonly string[]>;
  /** Called for a write that ends before it is ordered. */
  readonly onUnordered: () => void;
}

type Begun = Step & { readonly begun: Intent };

export class WriteOrder {
  readonly #options: WriteOrderOptions;
  #intentCount = 0;
  /** What the log said of this peer's mounts when they were last compared. */
  #compared: readonly string[] | undefined;

  constructor(options: WriteOrderOptions) {
    this.#options = options;
    options.calls.changesFlush.handle(async () => {
      await options.queue.flush();
    });
    options.state.onChange(() => {
      if (this.#logged()?.mounts.join() !== this.#compared?.join()) this.takeMounts();
    });
  }

  /** Tells the log of mounts on which this peer has stopped taking writes: they need no lease for its sake. */
  takeMounts(): void {
    const { queue, isAnnounced, writableMounts } = this.#options;
    if (!isAnnounced()) return;
    const writable = writableMounts();
    this.#compared = this.#logged()?.mounts;
    if (this.#compared?.some((mount) => !writable.includes(mount))) queue.leave([{}]);
  }

  /** Resolves when the store may be touched. @throws no_leader */
  async begin(paths: readonly string[], kind: WriteKind): Promise<WriteNotice> {
    const { queue, targetsOf } = this.#options;
    const resultsOf = watchResults(this.#options.results, paths);
    const steps = inPieces(paths).map((piece) => ({
      begun: { id: ++this.#intentCount, paths: piece },
    }));
    const isOrdered = await queue.add(steps);
    if (!isOrdered && !this.#options.currency.isCutOff) {
      const sent = steps.filter((step) => !queue.withdraw(step));
      queue.leave(sent.map(({ begun }) => ({ closed: begun.id })));
      throw new RingloadError('no_leader', 'no leader has ordered the write, so it was not made');
    }
    if (!isOrdered) await this.#tell(steps);
    // Links that led through a replaced link know only its target. A mark has them compared.
    const marks = (await targetsOf(paths)).map((path): ChangeDraft => {
      return { kind: 'removal', path, isDeep: true };
    });
    const afterChange = this.#options.changes.log.last;
    return {
      end: async (outcome, untouched) => {
        const mayHaveChanged = outcome !== false;
        const results = await resultsOf(
          afterChange,
          isOrdered && typeof outcome === 'object' ? outcome : undefined,
        );
        const draftOf = (path: string): ChangeDraft => {
          const result = results.get(path);
          return { kind, path, ...(result && { result }) };
        };
        const ends = steps.map(({ begun }): Step => {
          const changed = begun.paths.filter((path) => mayHaveChanged && !untouched?.has(path));
          return { closed: begun.id, changes: changed.map(draftOf) };
        });
        // No intent stands for a mark, and after a refusal the cached file has to count again.
        const isAllChanged = mayHaveChanged && (untouched?.size ?? 0) === 0;
        if (isOrdered && isAllChanged && marks.length === 0 && this.#mayLeave(steps)) {
          queue.leave(ends);
          return true;
        }
        const marking = queue.add(inSteps(mayHaveChanged ? marks : []));
        const [isEnded] = await Promise.all([this.#end(steps, ends, !isOrdered), marking]);
        return isEnded;
      },
    };
  }

  /** Resolves when every current peer has applied the changes, or no leader takes them. */
  async order(changes: readonly ChangeDraft[]): Promise<void> {
    await this.#options.queue.add(inSteps(changes));
  }

  /** Resolves when every peer that counts as current has applied what is committed. @throws no_leader */
  async untilApplied(): Promise<void> {
    if (!(await this.#options.queue.add([{}])))
      throw new RingloadError('no_leader', 'no leader has told the peers of the change');
  }

  /**
   * Resolves when the acknowledged writes that such a load may meet have their numbers, so that they do not
   * overtake it. Never rejects.
   */
  async untilNumbered(spec: RecordedSpec): Promise<void> {
    const isMeant = (path: string): boolean =>
      spec.index !== undefined || RootSet.of(rootsOf(spec)).covers(path);
    const { calls, changes } = this.#options;
    const writers = changes.log.writers.flatMap(({ id, intents }) =>
      intents.some(({ paths }) => paths.some(isMeant)) ? id : [],
    );
    if (writers.length > 0) await calls.changesFlush.askAll(writers, null);
  }

  #mayLeave(steps: readonly Begun[]): boolean {
    const intents = this.#logged()?.intents ?? [];
    const isOpen = ({ begun }: Begun): boolean => intents.some(({ id }) => id === begun.id);
    return this.#options.mayLeaveEnds() && steps.every(isOpen);
  }

  #logged(): Writer | undefined {
    const { self, changes } = this.#options;
    return changes.log.writers.find(({ id }) => id === self);
  }

  async #end(steps: readonly Begun[], ends: readonly Step[], wasTold: boolean): Promise<boolean> {
    const { queue, onUnordered } = this.#options;
    // The journal has what is taken back here, each path once, however long no leader comes.
    const queued = ends.filter((_, at) => !(steps[at] && queue.withdraw(steps[at])));
    const isOrdered = (await queue.add(queued)) && queued.length === ends.length;
    if (isOrdered && wasTold) await this.#tell(ends.map((end) => ({ ...end, changes: [] })));
    if (isOrdered) return true;
    await this.#tell(ends);
    onUnordered();
    return false;
  }

  #tell(steps: readonly Step[]): Promise<void> {
    const { inReach } = this.#options;
    const told = inReach.add(steps);
    inReach.send();
    return told;
  }
}
