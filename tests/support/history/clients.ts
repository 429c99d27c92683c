/** Clients that write, delete, copy, rename, read and list at random peers, and tell the checker of it. */
import { randomInt, type Random } from '../../../src/base/random.ts';
import { nameOf, type Checker } from './checker.ts';
import { ABSENT, type Contents } from './contents.ts';
import { readersOf, type Scene } from './scene.ts';

export interface ClientsOptions {
  readonly target: Scene;
  readonly checker: Checker;
  readonly contents: Contents;
  readonly random: Random;
  readonly readPublished: (peer: number) => Promise<void>;
  readonly count: (what: string) => void;
}

/** Schedules load the first two, one of them with snapshots. The third is loaded between the rounds. */
export const [SCHEDULED, VERSIONED, LOADED] = ['scheduled', 'versioned', 'loaded'];
const FILE_COUNT = 10;
const keysIn = (directory: string): string[] =>
  Array.from({ length: FILE_COUNT }, (_, number) => `${directory}/f${number}`);
export const KEYS = [SCHEDULED, VERSIONED, LOADED].flatMap(keysIn);

/** A slow request holds up nobody, as long as no more than these are open at its peer. */
const OPEN_MAX_COUNT = 6;
const CHANGES_SHARE = 0.19;

export async function readChecked(
  { target, checker, contents }: Pick<ClientsOptions, 'target' | 'checker' | 'contents'>,
  peer: number,
  key: string,
  isLive = true,
): Promise<number> {
  const check = checker.read(peer, key);
  const { bytes, isCutOff } = await target.read(peer, key);
  const value = contents.valueIn(bytes);
  check(nameOf(value), (state) => state === value, isCutOff && !isLive);
  return value;
}

export class Clients {
  readonly #options: ClientsOptions;
  readonly #open = new Map<Promise<void>, number>();
  #renameCount = 0;

  constructor(options: ClientsOptions) {
    this.#options = options;
  }

  /** Begins a request every `pauseMs` on average. */
  async run(isOver: () => boolean, pauseMs: number): Promise<void> {
    const { target, random, count } = this.#options;
    while (!isOver()) {
      await target.sleep(2 * pauseMs * random.next());
      const peer = randomInt(random, readersOf(target).length);
      if ([...this.#open.values()].filter((each) => each === peer).length >= OPEN_MAX_COUNT)
        continue;
      const [kind, request] = this.#draw(peer);
      const ended: Promise<void> = request
        .then(
          () => count(kind),
          () => count(`${kind}.failed`),
        )
        .finally(() => this.#open.delete(ended));
      this.#open.set(ended, peer);
    }
  }

  /**
   * Writes to each directory, and reads each file at every peer once its write is acknowledged. The first
   * write meets the fault and the last one its outcome, and no schedule repairs what these two leave.
   */
  async writeEach(peer: number): Promise<void> {
    const keys = [LOADED, SCHEDULED, VERSIONED, LOADED].map((name, at) => keysIn(name)[at]!);
    const rename = () => this.#rename(peer, keysIn(LOADED)[8]!, keysIn(VERSIONED)[9]!);
    for (const change of [...keys.map((key) => () => this.#write(peer, key)), rename]) {
      await change().catch(() => undefined);
      // The drawn listing may go to the peer that is cut off.
      this.#list(peer, VERSIONED).catch(() => undefined);
    }
  }

  get openCount(): number {
    return this.#open.size;
  }

  /** Reads every file at every peer. @returns what is not as the store has it */
  async differences(): Promise<string[]> {
    const { target, checker } = this.#options;
    const peers = readersOf(target);
    const differences: string[] = [];
    for (const key of KEYS) {
      const results = peers.map((peer) => this.#read(peer, key).then(nameOf, String));
      for (const [peer, got] of (await Promise.all(results)).entries()) {
        const stored = nameOf(checker.of(key).current);
        if (got !== stored) differences.push(`peer ${peer} gives ${got} for ${key}, not ${stored}`);
      }
    }
    return differences;
  }

  #draw(peer: number): [kind: string, request: Promise<unknown>] {
    const { target, checker, random } = this.#options;
    const anyKey = (): string => KEYS[randomInt(random, KEYS.length)]!;
    const key = anyKey();
    const changed = (request: () => Promise<void>, acknowledged: () => void) =>
      this.#change(key, request, acknowledged);
    const least = peer < target.peerCount ? 0 : CHANGES_SHARE;
    const lot = least + (1 - least) * random.next();
    if (lot < 0.1) return ['writes', this.#write(peer, key)];
    if (lot < 0.13)
      return ['deletes', changed(() => target.delete(peer, key), checker.write(peer, key, ABSENT))];
    const source = anyKey();
    if (lot < 0.16 && source !== key) {
      const copy = () => target.copy(peer, source, key);
      return ['copies', changed(copy, checker.copy(peer, source, key))];
    }
    if (lot < CHANGES_SHARE && source !== key) return ['renames', this.#rename(peer, source, key)];
    if (lot < 0.25) return ['listings', this.#list(peer, key.split('/')[0]!)];
    if (lot > 0.7) return ['reads.published', this.#options.readPublished(peer)];
    return ['reads', this.#read(peer, key)];
  }

  #write(peer: number, key: string): Promise<void> {
    const { target, checker, contents } = this.#options;
    const value = contents.next();
    const put = () => target.put(peer, key, contents.bytesOf(value));
    return this.#change(key, put, checker.write(peer, key, value));
  }

  async #rename(peer: number, source: string, key: string): Promise<void> {
    const { target, checker } = this.#options;
    const rename = () => target.rename(peer, source, key, `r${++this.#renameCount}`);
    await this.#change(key, rename, checker.rename(peer, source, key));
    this.#look(source);
  }

  async #change(
    key: string,
    request: () => Promise<void>,
    acknowledged: () => void,
  ): Promise<void> {
    await request();
    acknowledged();
    this.#look(key);
  }

  /** Right after a change is the likeliest moment for an old state. */
  #look(key: string): void {
    const { target, random } = this.#options;
    const peers = readersOf(target);
    for (const peer of peers) this.#read(peer, key).catch(() => undefined);
    this.#list(randomInt(random, peers.length), key.split('/')[0]!).catch(() => undefined);
  }

  #read(peer: number, key: string): Promise<number> {
    return readChecked(this.#options, peer, key);
  }

  async #list(peer: number, directory: string): Promise<void> {
    const { target, checker, contents } = this.#options;
    const checks = keysIn(directory).map((key) => [key, checker.read(peer, key)] as const);
    const { files } = await target.list(peer, directory);
    for (const [key, check] of checks) {
      const size = files.get(key)?.sizeBytes;
      check(
        size === undefined ? 'a listing without it' : `a listing with ${size} bytes`,
        (state) => size === (state === ABSENT ? undefined : contents.sizeOf(state)),
      );
    }
  }
}
