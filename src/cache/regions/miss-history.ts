/**
 * The times of the last two misses of segments that did not get into the stable part. It has 12 bytes
 * for each, and forgets the oldest. Two segments with the same 32 bits of their hashes only cost an
 * early admission.
 */
import type { KeyHash } from '../index/key-hash.ts';

const WAY_COUNT = 4;
const WORDS = 3;
/** Places for each resident segment, and their bounds: at most 24 MiB. */
const PLACES_PER_SEGMENT = 4;
const PLACE_MIN_COUNT = 4096;
const PLACE_MAX_COUNT = 2 ** 21;

/** Ticks since the miss before this one, and since the one before that. Infinity: none is known. */
export type MissAges = readonly [last: number, beforeLast: number];

export class MissHistory {
  /** For each place the hash and two times. A time of 0 stands for none. */
  #words = new Uint32Array(0);

  /** Notes a miss. @param residentCount the history grows with it, and then begins again */
  add(hash: KeyHash, now: number, residentCount: number): MissAges {
    const wanted = Math.max(PLACE_MIN_COUNT, PLACES_PER_SEGMENT * residentCount);
    if (this.#words.length < WORDS * Math.min(wanted, PLACE_MAX_COUNT))
      this.#words = new Uint32Array(WORDS * Math.min(2 * wanted, PLACE_MAX_COUNT));
    const words = this.#words;
    const ageAt = (at: number): number => (words[at] ? (now - words[at]) >>> 0 : Infinity);
    const [, , choice = 0, name = 0] = hash;
    const first = (choice % (words.length / (WORDS * WAY_COUNT))) * WORDS * WAY_COUNT;
    let place = first;
    for (let at = first; at < first + WORDS * WAY_COUNT; at += WORDS) {
      if (words[at] === name || ageAt(at + 1) > ageAt(place + 1)) place = at;
      if (words[at] === name) break;
    }
    if (words[place] !== name) words.set([name, 0, 0], place);
    const ages: MissAges = [ageAt(place + 1), ageAt(place + 2)];
    words[place + 2] = words[place + 1] ?? 0;
    words[place + 1] = now;
    return ages;
  }
}
