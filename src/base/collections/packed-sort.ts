/**
 * Sorts millions of entries in bounded memory, and in short steps. Entries are sorted in runs, which are
 * packed outside the heap and merged at the end. A key takes about 6 bytes more than what distinguishes
 * it from its neighbour. If the memory is full, the greatest keys are left out, for another round.
 */

/** The value has to outlast JSON. */
export type SortEntry<Value> = readonly [key: string, value?: Value | undefined];

interface Block {
  readonly firstKey: string;
  readonly bytes: Buffer;
}

export const SORT_MAX_BYTES = 256 * 1024 * 1024;
const RUN_MAX_COUNT = 16 * 1024;
const BLOCKS_PER_RUN = 128;
/** Of a full memory. */
const KEPT_SHARE = 3 / 4;

export class PackedSort<Value> {
  readonly #compare: (left: string, right: string) => number;
  readonly #maxBytes: number;
  #loose: SortEntry<Value>[] = [];
  #runs: Block[][] = [];
  #bytes = 0;
  #bound: string | undefined;

  constructor(compare: (left: string, right: string) => number, maxBytes: number) {
    this.#compare = compare;
    this.#maxBytes = maxBytes;
  }

  /** The greatest key of the result, if greater ones may be left out. */
  get bound(): string | undefined {
    return this.#bound;
  }

  add(key: string, value?: Value): void {
    if (this.#isLeftOut(key)) return;
    if (this.#loose.push([key, value]) < Math.min(RUN_MAX_COUNT, this.#maxBytes)) return;
    const entries = this.#takeLoose();
    const step = Math.ceil(entries.length / BLOCKS_PER_RUN);
    const run: Block[] = [];
    for (let at = 0; at < entries.length; at += step) run.push(pack(entries.slice(at, at + step)));
    this.#runs.push(run);
    this.#bytes += bytesOf(run);
    if (this.#bytes > this.#maxBytes) this.#cut();
  }

  /** Call it once, after the last {@link add}. It gives the memory back as it goes on. */
  *sorted(): Generator<SortEntry<Value>, undefined> {
    /** The one with the least key is the last. */
    const heads: { entry: SortEntry<Value>; rest: Iterator<SortEntry<Value>, undefined> }[] = [];
    const advance = (rest: Iterator<SortEntry<Value>, undefined>): void => {
      const entry = rest.next().value;
      if (!entry || this.#isLeftOut(entry[0])) return;
      let [low, high] = [0, heads.length];
      while (low < high) {
        const middle = (low + high) >> 1;
        if (this.#compare(heads[middle]?.entry[0] ?? '', entry[0]) > 0) low = middle + 1;
        else high = middle;
      }
      heads.splice(low, 0, { entry, rest });
    };
    for (const run of this.#runs) advance(unpack<Value>(run));
    advance(this.#takeLoose().values());
    for (let head = heads.pop(); head; head = heads.pop()) {
      yield head.entry;
      advance(head.rest);
    }
  }

  #isLeftOut(key: string): boolean {
    return this.#bound !== undefined && this.#compare(key, this.#bound) > 0;
  }

  #takeLoose(): SortEntry<Value>[] {
    return this.#loose.splice(0).sort((left, right) => this.#compare(left[0], right[0]));
  }

  #cut(): void {
    const keys = this.#runs.flat().map(({ firstKey }) => firstKey);
    this.#bound = keys.sort(this.#compare)[Math.floor((keys.length - 1) * KEPT_SHARE)];
    this.#runs = this.#runs.map((run) => run.filter(({ firstKey }) => !this.#isLeftOut(firstKey)));
    this.#bytes = bytesOf(this.#runs.flat());
  }
}

function bytesOf(blocks: readonly Block[]): number {
  return blocks.reduce((sum, { bytes }) => sum + bytes.length, 0);
}

/** How much each key shares with the one before it, the rest of it, and the values by position. */
type Packed<Value> = [lengths: number[], rests: string[], values: Record<number, Value>];

function pack<Value>(entries: readonly SortEntry<Value>[]): Block {
  const packed: Packed<Value> = [[], [], {}];
  let before = '';
  for (const [at, [key, value]] of entries.entries()) {
    let length = 0;
    while (length < key.length && key[length] === before[length]) length++;
    packed[0].push(length);
    packed[1].push(key.slice(length));
    if (value !== undefined) packed[2][at] = value;
    before = key;
  }
  // A key may be a slice of a whole page of a listing, which it would keep in memory.
  const firstKey = JSON.parse(JSON.stringify(packed[1][0])) as string;
  return { firstKey, bytes: Buffer.from(JSON.stringify(packed)) };
}

function* unpack<Value>(run: Block[]): Generator<SortEntry<Value>, undefined> {
  for (let block = run.shift(); block; block = run.shift()) {
    const [lengths, rests, values] = JSON.parse(block.bytes.toString()) as Packed<Value>;
    let key = '';
    for (const [at, rest] of rests.entries())
      yield [(key = key.slice(0, lengths[at]) + rest), values[at]];
  }
}
