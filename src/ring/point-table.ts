/**
 * The sorted points of a ring in two typed arrays (6 bytes a point), and the search for owners in
 * them.
 *
 * Points are sorted by value, and points of the same value by member index. Members are numbered in
 * the order of their ids, so the table does not depend on the order in which members are passed in.
 */
import { POINT_COUNT } from './hash-points.ts';

/** Largest number of members of a ring: an owner is stored in 16 bits. */
export const MEMBER_MAX_COUNT = 65_535;

const OWNER_BASE = 65_536;

/** Longest list of owners that is searched one by one; longer ones use a set. */
const SCAN_MAX_COUNT = 32;

export interface PointTable {
  /** Ascending. */
  readonly values: Uint32Array;
  /** `owners[i]` is the index of the member that `values[i]` belongs to. */
  readonly owners: Uint16Array;
  /** Present if owners are spread over zones, of which there are then at least two. */
  readonly zones?: ZoneTable;
}

/**
 * Owners by zone come in rounds: the first member of each zone from the key's point on, then the
 * second one of each zone that has two, and so on. Within a round they keep the order of the ring.
 */
interface ZoneTable {
  readonly count: number;
  /** The number of each member's zone. */
  readonly ofMember: Uint16Array;
  /** The position in a list of owners at which each round begins, and at last the number of members. */
  readonly roundStarts: readonly number[];
}

/** @param zones of the members, in their order. Members without a zone count as one zone. */
export function withZones(table: PointTable, zones: readonly string[]): PointTable {
  const numbers = new Map([...new Set(zones)].map((zone, number) => [zone, number]));
  if (numbers.size < 2) return table;
  const ofMember = Uint16Array.from(zones, (zone) => numbers.get(zone) ?? 0);
  const sizes = new Uint16Array(numbers.size);
  const roundSizes: number[] = [];
  for (const zone of ofMember) {
    const round = sizes[zone] ?? 0;
    sizes[zone] = round + 1;
    roundSizes[round] = (roundSizes[round] ?? 0) + 1;
  }
  let start = 0;
  const roundStarts = [0, ...roundSizes.map((size) => (start += size))];
  return { ...table, zones: { count: numbers.size, ofMember, roundStarts } };
}

/**
 * A point and its owner in one double (48 bits are used). Sorting these numbers sorts the table.
 */
export function packedPoint(value: number, owner: number): number {
  return value * OWNER_BASE + owner;
}

/** The union of two ascending lists of packed points. */
export function mergePacked(left: Float64Array, right: Float64Array): PointTable {
  const count = left.length + right.length;
  const values = new Uint32Array(count);
  const owners = new Uint16Array(count);
  let leftIndex = 0;
  let rightIndex = 0;
  for (let index = 0; index < count; index++) {
    const fromLeft = left[leftIndex] ?? Number.POSITIVE_INFINITY;
    const fromRight = right[rightIndex] ?? Number.POSITIVE_INFINITY;
    const packed = fromLeft < fromRight ? fromLeft : fromRight;
    if (fromLeft < fromRight) leftIndex++;
    else rightIndex++;
    const value = Math.floor(packed / OWNER_BASE);
    values[index] = value;
    owners[index] = packed - value * OWNER_BASE;
  }
  return { values, owners };
}

/**
 * The packed points of the members that stay on the ring. `renumbered[old]` is the new index of a
 * member, or -1 when it leaves; the new indexes must be ascending.
 */
export function keptPoints(table: PointTable, renumbered: Int32Array): Float64Array {
  const kept = new Float64Array(table.values.length);
  let count = 0;
  for (let index = 0; index < table.values.length; index++) {
    const owner = renumbered[table.owners[index] ?? 0] ?? -1;
    if (owner >= 0) kept[count++] = packedPoint(table.values[index] ?? 0, owner);
  }
  return kept.subarray(0, count);
}

/**
 * Index of the first point at or after `point`. After the last point the ring starts again at index
 * 0.
 */
export function firstIndexAt(table: PointTable, point: number): number {
  const { values } = table;
  let low = 0;
  let high = values.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((values[middle] ?? POINT_COUNT) < point) low = middle + 1;
    else high = middle;
  }
  return low === values.length ? 0 : low;
}

/**
 * Writes the first owners from position `start` on into `into` and returns their number. The search
 * continues at the start of the table when it reaches the end. `into` must not be longer than the
 * number of members of the table.
 */
export function collectOwners(table: PointTable, start: number, into: Int32Array): number {
  if (!table.zones || into.length < 2) return collectClockwise(table, start, into);
  return collectByZone(table.owners, table.zones, start, into);
}

/** As {@link collectOwners}, whatever the zones are: the first distinct members. */
export function collectClockwise({ owners }: PointTable, start: number, into: Int32Array): number {
  const total = owners.length;
  // For a few replicas a search through the found owners is faster than a set.
  const seen = into.length > SCAN_MAX_COUNT ? new Set<number>() : undefined;
  let found = 0;
  for (let step = 0, index = start; step < total && found < into.length; step++) {
    const owner = owners[index] ?? 0;
    if (!(seen ? seen.has(owner) : includes(into, found, owner))) {
      into[found++] = owner;
      seen?.add(owner);
    }
    if (++index === total) index = 0;
  }
  return found;
}

/** Owners found so far in each zone. All zero between searches, so that a search allocates little. */
const foundInZone = new Uint16Array(MEMBER_MAX_COUNT);

/**
 * The size of each round is known, so a member gets its final position when the search meets it. The
 * search ends with the last wanted owner: in zones of similar size that takes a few points.
 */
function collectByZone(
  owners: Uint16Array,
  { ofMember, roundStarts }: ZoneTable,
  start: number,
  into: Int32Array,
): number {
  const [total, wanted] = [owners.length, into.length];
  const nextPositions = roundStarts.slice(0, wanted + 1);
  const seen = wanted > SCAN_MAX_COUNT ? new Set<number>() : undefined;
  into.fill(-1);
  let found = 0;
  for (let step = 0, index = start; step < total && found < wanted; step++) {
    const owner = owners[index] ?? 0;
    if (++index === total) index = 0;
    const zone = ofMember[owner] ?? 0;
    const round = foundInZone[zone] ?? 0;
    const position = nextPositions[round] ?? wanted;
    if (position >= wanted || (seen ? seen.has(owner) : includes(into, wanted, owner))) continue;
    into[position] = owner;
    seen?.add(owner);
    nextPositions[round] = position + 1;
    foundInZone[zone] = round + 1;
    found++;
  }
  for (let index = 0; index < wanted; index++) foundInZone[ofMember[into[index] ?? 0] ?? 0] = 0;
  return found;
}

function includes(list: Int32Array, count: number, value: number): boolean {
  for (let index = 0; index < count; index++) if (list[index] === value) return true;
  return false;
}
