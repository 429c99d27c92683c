/** Clients that read loaded files whole and in ranges, and hold listings against reads. */
import { nameOf } from './checker.ts';
import { ABSENT, type Contents, type Value } from './contents.ts';
import type { JudgedScene } from './judged-scene.ts';
import type { LoadChecker } from './load-checker.ts';
import type { Scene, Served } from './scene.ts';
import type { Tally } from './tally.ts';

interface LoadReadersOptions {
  readonly scene: Scene;
  readonly tally: Tally;
  readonly checker: LoadChecker;
  readonly judged: JudgedScene;
  readonly contents: Contents;
}

type Got = Served & { readonly value: Value };

/** As the AWS SDKs. */
const ATTEMPT_COUNT = 3;

export class LoadReaders {
  /** A file that is not loaded then keeps the version of its first read, while a listing has the store's. */
  isImmutable = false;
  readonly #options: LoadReadersOptions;

  constructor(options: LoadReadersOptions) {
    this.#options = options;
  }

  /** Resolves to the error if the read fails. */
  async read(peer: number, key: string): Promise<Got | Error> {
    const { scene, tally, contents } = this.#options;
    const check = this.#begin(peer, key);
    try {
      const served = await scene.read(peer, key);
      const value = contents.valueIn(served.bytes);
      check(value, served);
      tally.count(served.isCutOff ? 'reads.cutOff' : 'reads');
      return { ...served, value };
    } catch (error) {
      tally.count('reads.failed');
      return error as Error;
    }
  }

  /**
   * Reads a range of each segment without a condition, as pyarrow does, and has to get one version or an
   * error. Nobody else may read, load or change the file meanwhile.
   */
  async readInRanges(peer: number, key: string): Promise<void> {
    const { scene, tally, contents } = this.#options;
    const first = await this.#range(peer, key, 0);
    if (!first) return;
    const { segmentBytes } = scene;
    for (let at = segmentBytes; at < contents.sizeOf(first.value); at += segmentBytes) {
      const next = await this.#range(peer, key, at);
      if (!next) return;
      tally.verdict(
        'ranges of one version',
        next.value === first.value || first.isCutOff,
        () => `peer ${peer} gave ${nameOf(first.value)}, then ${nameOf(next.value)} for ${key}`,
      );
    }
  }

  /**
   * Lists between two reads of each file. Nobody may load or change the files meanwhile.
   * @param hasCopy false: a file may have lost its last copy, and so be no longer loaded
   */
  async list(
    peer: number,
    directory: string,
    keys: readonly string[],
    hasCopy: boolean,
  ): Promise<void> {
    const { scene, tally, checker, judged } = this.#options;
    const readAll = () => Promise.all(keys.map((key) => this.read(peer, key)));
    const before = await readAll();
    const isStoreAway = judged.judge.isStoreAway(peer, scene.nowMs());
    const listing = await judged.list(peer, directory, keys).catch(() => undefined);
    tally.count(listing ? 'listings' : 'listings.failed');
    if (!listing) return;
    for (const [at, got] of (await readAll()).entries()) {
      const [key, earlier] = [keys[at]!, before[at]!];
      if (got instanceof Error || earlier instanceof Error) continue;
      if (got.value !== earlier.value || [got, earlier, listing].some(({ isCutOff }) => isCutOff))
        continue;
      const [listed, states] = [listing.files.get(key), checker.of(key)];
      const fits = (state: Value): boolean => (state === ABSENT) === !listed;
      tally.verdict(
        'true names',
        states.find(states.promised, fits) >= 0,
        () => `peer ${peer} ${listed ? 'lists' : 'does not list'} ${key}`,
      );
      const isLoaded = hasCopy && checker.isLoaded(key);
      if (!listed || !got.bytes || (this.isImmutable && !isLoaded)) continue;
      // A listing may be older than a read. Without the store, it has only what the log knows of a changed file.
      const mayBeOlder = isStoreAway || listed.stamp === earlier.stamp;
      const isChanged = !this.isImmutable && !checker.isUnchanged(key);
      if (isChanged && mayBeOlder && listed.stamp !== got.stamp) continue;
      const [shown, read] = [
        `${listed.sizeBytes} ${listed.stamp}`,
        `${got.bytes.length} ${got.stamp}`,
      ];
      const message = () => `peer ${peer} lists ${key} as ${shown}, and serves it as ${read}`;
      tally.verdict('listed as read', shown === read, message);
    }
  }

  /** A listing has the store's files, and reads then get those. Nobody may load or change them meanwhile. */
  async check(peer: number, directory: string, keys: readonly string[]): Promise<void> {
    const { tally, checker, judged } = this.#options;
    const { files, isCutOff } = await judged.list(peer, directory, keys);
    if (isCutOff) return;
    tally.count('listings.checking');
    checker.check(keys);
    await Promise.all(
      keys.map(async (key) => {
        const [got, listed] = [await this.read(peer, key), files.get(key)?.stamp ?? ''];
        // The absence of a name binds only if the listing has found its record.
        if (listed === '' && checker.isUnordered(key) && !(got instanceof Error)) return;
        const read = got instanceof Error ? got.message : got.bytes ? got.stamp : '';
        const message = () => `peer ${peer} lists ${key} as "${listed}", and serves "${read}"`;
        tally.verdict('listed as read', listed === read, message);
      }),
    );
  }

  /** Call it before the request is sent, and its result with the response. */
  #begin(peer: number, key: string): (value: Value, served: Served) => void {
    const { scene, checker, judged } = this.#options;
    const beganMs = scene.nowMs();
    const [check, judge] = [checker.read(peer, key), judged.read(peer, key)];
    return (value, served) => {
      check(value, served.isCutOff, judged.judge.isStoreAway(peer, beganMs));
      judge(value, served);
    };
  }

  /** Undefined: the program gets an error. */
  async #range(peer: number, key: string, offset: number): Promise<Got | undefined> {
    const { scene, tally } = this.#options;
    for (let attempt = 0; attempt < ATTEMPT_COUNT; attempt++) {
      const check = this.#begin(peer, key);
      try {
        const served = await scene.read(peer, key, { offset, length: 4 });
        if (!served.bytes) break;
        const value = Buffer.from(served.bytes).readUInt32BE();
        check(value, served);
        tally.count('ranges');
        return { ...served, value };
      } catch (error) {
        if (!scene.isRepeated(error)) break;
      }
    }
    tally.count('ranges.failed');
    return undefined;
  }
}
