/**
 * Publishes versions of a directory as snapshots, and checks what readers get of it. The files are changed
 * directly in the store, and all files of a version have the same content, which names the version.
 */
import { randomInt, type Random } from '../../../src/base/random.ts';
import { nameOf, Timeline, type Verdict } from './checker.ts';
import { ABSENT, type Contents, type Value } from './contents.ts';
import { readersOf, until, type Scene } from './scene.ts';

export interface PublisherOptions {
  readonly target: Scene;
  readonly contents: Contents;
  readonly random: Random;
  readonly verdict: Verdict;
  readonly count: (what: string) => void;
}

interface Snapshot {
  readonly id: string;
  readonly value: Value;
}

export const PUBLISHED = 'published';
const NAMES = ['a', 'b', 'c', 'd'];

export class Publisher {
  readonly #options: PublisherOptions;
  /** A step is added before it is asked for, and promised when it is acknowledged or seen. */
  readonly #steps = new Timeline();
  /** The current one last, behind the one that readers were on before. */
  #snapshots: readonly Snapshot[] = [];

  constructor(options: PublisherOptions) {
    this.#options = options;
  }

  /** Resolves when a load of a new version has SUCCEEDED. */
  async publish(copies = 2): Promise<void> {
    const { target, contents, count } = this.#options;
    const value = contents.next();
    for (const name of NAMES) target.store(`${PUBLISHED}/${name}`, contents.bytesOf(value));
    // Readers get a while to see the new bytes too early.
    await target.sleep(200);
    this.#steps.add(value);
    const id = await until(target, 'a publication', () =>
      target.publish(PUBLISHED, copies).catch((thrown: unknown) => {
        count('snapshots.failed');
        throw thrown;
      }),
    );
    this.#snapshots = [...this.#snapshots.slice(-1), { id, value }];
    this.#steps.promise(this.#steps.position);
    count('snapshots');
    void this.#readEverywhere(this.#snapshots);
  }

  /** Only in a calm cluster: a rollback without a response might still come after the next step. */
  async rollBack(): Promise<void> {
    const [older, newer] = this.#snapshots;
    if (!older || !newer) return;
    this.#steps.add(older.value);
    const { target } = this.#options;
    // The leader responds before the others know of the step.
    await until(target, 'a rollback', async () =>
      target.rollBack(await target.leadingPeer(), PUBLISHED, older.id),
    );
    this.#steps.promise(this.#steps.position);
    // The next load keeps the snapshots that have led to it, which the one that was left has not.
    this.#snapshots = [older];
    this.#options.count('rollbacks');
    // A rollback changes nothing below the path of a snapshot.
    await this.#readEverywhere([]);
  }

  /** Reads one file, below the root or below the own path of one of the snapshots. */
  async read(peer: number, snapshots = this.#snapshots): Promise<void> {
    const { target, contents, random, verdict } = this.#options;
    const name = NAMES[randomInt(random, NAMES.length)]!;
    const own = snapshots[randomInt(random, 2 * NAMES.length)];
    const key = own ? `${PUBLISHED}/.snapshot/${own.id}/${name}` : `${PUBLISHED}/${name}`;
    const promised = this.#steps.promised;
    const { bytes, isCutOff } = await target.read(peer, key);
    const value = contents.valueIn(bytes);
    const got = `peer ${peer} gave ${nameOf(value)} for ${key}`;
    if (own) {
      // A peer that does not know the snapshot yet takes its path for any other.
      const isHeld = value === own.value || (value === ABSENT && isCutOff);
      verdict('a snapshot stays', isHeld, () => `${got}, not ${nameOf(own.value)}`);
      return;
    }
    // A cut-off peer serves the last step that it has applied.
    const position = this.#steps.find(isCutOff ? 1 : promised, (step) => step === value);
    verdict('one step', position >= 0, () => `${got}; ${this.#steps.describe(promised)}`);
    this.#steps.promise(position);
  }

  /** Right after a step is the likeliest moment for the state before it. */
  async #readEverywhere(snapshots: readonly Snapshot[]): Promise<void> {
    await Promise.allSettled(
      readersOf(this.#options.target).map((peer) => this.read(peer, snapshots)),
    );
  }
}
