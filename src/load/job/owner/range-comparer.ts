/**
 * The owner's side of a comparison (`comparison.ts`). It calls a file equal only if a task would change nothing but
 * the number and the holders of its record. Segments are looked up in the live index, so an eviction shows.
 *
 * To hold a range, it looks at the segments, protects them and confirms the records in one step. The protection is
 * in memory: after a restart the inventory differs, and the next pass compares again.
 */
import { RingloadError } from '../../../base/errors.ts';
import type { JobId } from '../../../base/ids.ts';
import { copiesOf, isSameCopies, withCopiesOf, type Copies } from '../../../base/model/copies.ts';
import { DigestSum, listedDigestText } from '../../../cache/digest.ts';
import {
  isCorrupt,
  type FileCatalog,
  type FileRecord,
  type Span,
  type Unchanged,
} from '../../../cache/file-catalog.ts';
import { hashSegmentKey, type KeyHash } from '../../../cache/index/key-hash.ts';
import {
  segmentKeyOf,
  type HashedSegment,
  type HashedSegments,
  type SegmentCache,
} from '../../../cache/segment-cache.ts';
import { recordsIn, type Shelves } from '../../../cache/sums/shelves.ts';
import { isInSpan } from '../../../cache/sums/spans.ts';
import { judgedShelves, type JudgedParts } from '../../../versions/judged-shelves.ts';
import type { Comparison, ItemizedRange, RangeReply, SummedRange } from '../comparison.ts';
import { InventorySum } from '../leader/progress/counters.ts';
import { leaseOf, type PassRef } from '../protocol.ts';

export interface RangeComparerOptions extends JudgedParts {
  readonly catalog: FileCatalog;
  readonly cache: Pick<SegmentCache, 'hashed' | 'confirmFiles'>;
  /** Whether this peer may have yet to carry out a free up to that number, at, above or below the root. */
  readonly owesFree: (root: string, afterFree: number) => boolean;
  /** Whether the run has ended, or its leader is deposed. */
  readonly isStale: (pass: PassRef) => boolean;
  /** Runs `work` while no task is between reading and writing a record. */
  readonly betweenTasks: (work: () => Promise<void>) => Promise<void>;
}

/** What a load requires of a record besides its digest. */
interface Kind extends Copies {
  readonly loadedBy: JobId | undefined;
  readonly isSound: boolean;
}

interface ListedSum {
  readonly recordCount: number;
  readonly digest: DigestSum;
  readonly kinds: readonly Kind[];
  /** The key hashes of the first segments. */
  readonly keys: Uint32Array;
}

/** A range whose records were compared. */
interface Found {
  readonly span: Span;
  readonly keys: readonly Uint32Array[];
  readonly except: readonly string[];
  readonly hasRecords: boolean;
  readonly replyTo: (segments: readonly (HashedSegment | undefined)[]) => RangeReply;
}

const KEY_WORDS = 4;

export class RangeComparer {
  readonly #options: RangeComparerOptions;
  readonly #shelves: Shelves<ListedSum>;
  /** For each comparison that is under way, the ranges in which no record has changed since it began. */
  readonly #quiet = new Set<Set<Span>>();

  constructor(options: RangeComparerOptions) {
    this.#options = options;
    this.#shelves = judgedShelves(options, (records) => this.#sumOf(records));
    options.catalog.onChange((names) => {
      for (const spans of this.#quiet)
        for (const span of spans)
          if (names?.some((name) => isInSpan(span, name)) ?? true) spans.delete(span);
    });
  }

  /** @throws stale_term, cache_io */
  async compare(request: Comparison): Promise<RangeReply[]> {
    const { cache, owesFree } = this.#options;
    if (request.isFirst) await cache.confirmFiles();
    const segments = await cache.hashed();
    const quiet = new Set<Span>(request.holds ? request.ranges : []);
    this.#quiet.add(quiet);
    try {
      const found: (Found | 'differs' | 'lacking')[] = [];
      for (const range of request.ranges) {
        if (owesFree(range.root, request.afterFree ?? 0)) found.push('lacking');
        else if ('digest' in range) found.push(await this.#bySum(range, request));
        else found.push(await this.#byItems(range, request));
      }
      const replyOf = (it: (typeof found)[number]): RangeReply =>
        typeof it === 'string' ? it : takeSegments(it, request, segments);
      if (!request.holds) return found.map(replyOf);
      let replies: RangeReply[] = [];
      await this.#confirm(request.pass, () => {
        const current = found.map((it) =>
          typeof it === 'string' || quiet.has(it.span) ? it : 'differs',
        );
        replies = current.map(replyOf);
        const held = current.filter(
          (it, at): it is Found =>
            typeof it !== 'string' && it.hasRecords && replies[at] !== 'differs',
        );
        const spans = held.map(({ span: { from, to } }) => ({ from, to }));
        return { spans, except: held.flatMap(({ except }) => except) };
      });
      return replies;
    } finally {
      this.#quiet.delete(quiet);
    }
  }

  #confirm(pass: Comparison['pass'], choose: () => Unchanged): Promise<void> {
    const { catalog, betweenTasks, isStale } = this.#options;
    return betweenTasks(async () => {
      if (isStale(pass)) throw new RingloadError('stale_term', `job ${pass.jobId} has gone on`);
      await catalog.confirm({ holder: leaseOf(pass), loadNumber: pass.loadNumber, choose });
    });
  }

  async #bySum(range: SummedRange, request: Comparison): Promise<Found | 'differs' | 'lacking'> {
    const digest = new DigestSum();
    const keys: Uint32Array[] = [];
    let [recordCount, fits, mayFit] = [0, true, false];
    for await (const { sum } of this.#shelves.within(range.root, range)) {
      recordCount += sum.recordCount;
      if (recordCount > range.recordCount) return 'differs';
      digest.addAll(sum.digest);
      fits &&= sum.kinds.every((kind) => isFit(kind, request));
      mayFit ||= sum.kinds.some((kind) => isFit(kind, request));
      if (!request.metadataOnly) keys.push(sum.keys);
    }
    if (!mayFit) return 'lacking';
    if (!fits || recordCount < range.recordCount || digest.toString() !== range.digest)
      return 'differs';
    const replyTo: Found['replyTo'] = (segments) => sumsOf(segments, range);
    return { span: range, keys, except: [], hasRecords: true, replyTo };
  }

  async #byItems(range: ItemizedRange, request: Comparison): Promise<Found | 'lacking'> {
    const { root, digests, recordMaxCount } = range;
    const scan: FileCatalog['scan'] = (asked) => this.#options.catalog.scan(asked);
    const all = digests.length > 0 ? await recordsIn(scan, root, range, recordMaxCount + 1) : [];
    if (all.length > recordMaxCount) return 'lacking';
    const fit = all.filter((record) => isFit(this.#kindOf(record), request));
    const byDigest = new Map(fit.map((record) => [listedDigestText(record), record]));
    const equal = digests.map((digest) => byDigest.get(digest));
    const kept = new Set(equal);
    const except = all.filter((record) => !kept.has(record)).map(({ path }) => path);
    return {
      span: range,
      keys: [Uint32Array.from(range.keys)],
      except,
      hasRecords: except.length < all.length,
      replyTo: (segments) => ({
        records: equal.map((record) => (record ? (record.comparison ?? '') : null)),
        segments: segments.map((segment) => segment?.digest ?? null),
      }),
    };
  }

  #sumOf(records: readonly FileRecord[]): ListedSum {
    const digest = new DigestSum();
    const kinds: Kind[] = [];
    for (const record of records) {
      const kind = this.#kindOf(record);
      if (!kinds.some((known) => isSameKind(known, kind))) kinds.push(kind);
      digest.add(listedDigestText(record));
    }
    const filled = records.filter(({ sizeBytes }) => sizeBytes > 0);
    const keys = new Uint32Array(KEY_WORDS * filled.length);
    filled.forEach((it, at) => keys.set(hashSegmentKey(segmentKeyOf(it, 0)), KEY_WORDS * at));
    return { recordCount: records.length, digest, kinds, keys };
  }

  /** A record without a number has no witness yet. */
  #kindOf(record: FileRecord): Kind {
    const holds = this.#options.changes.standingOf(record) === 'holds';
    const isSound = holds && !isCorrupt(record) && record.loadNumber !== undefined;
    return Object.assign(copiesOf(record), { loadedBy: record.loadedBy, isSound });
  }
}

function isSameKind(a: Kind, b: Kind): boolean {
  return a.loadedBy === b.loadedBy && a.isSound === b.isSound && isSameCopies(a, b);
}

function isFit(kind: Kind, request: Comparison): boolean {
  return (
    kind.isSound && kind.loadedBy !== request.pass.jobId && withCopiesOf(kind, request) === kind
  );
}

/** Looks the segments up, and protects those that the reply counts. */
function takeSegments(found: Found, request: Comparison, cached: HashedSegments): RangeReply {
  const segments: (HashedSegment | undefined)[] = [];
  forEachKey(found, (hash) => {
    const segment = cached.find(hash);
    segments.push(segment?.loadedBy === request.pass.jobId ? undefined : segment);
  });
  const reply = found.replyTo(segments);
  if (!request.holds || reply === 'differs') return reply;
  const holder = leaseOf(request.pass);
  forEachKey(found, (hash, at) => segments[at] && cached.protect(hash, holder));
  return reply;
}

function forEachKey({ keys }: Found, visit: (hash: KeyHash, at: number) => unknown): void {
  const hash = new Uint32Array(KEY_WORDS);
  let count = 0;
  for (const words of keys) {
    for (let start = 0; start < words.length; start += KEY_WORDS) {
      for (let word = 0; word < KEY_WORDS; word++) hash[word] = words[start + word] ?? 0;
      visit(hash, count++);
    }
  }
}

function sumsOf(segments: readonly (HashedSegment | undefined)[], range: SummedRange): RangeReply {
  const bits = Buffer.from(range.firsts, 'base64');
  const [all, firsts] = [new InventorySum(), new InventorySum()];
  for (const [at, segment] of segments.entries()) {
    if (!segment) return 'differs';
    const isFirst = ((bits[at >> 3] ?? 0) >> (at & 7)) & 1;
    (isFirst ? firsts : all).add(segment.lengthBytes, segment.digest);
  }
  all.addAll(firsts);
  return { all: all.toJSON(), firsts: firsts.toJSON() };
}
