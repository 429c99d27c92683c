/**
 * Compares the files of one pass with the hashes that their listing gives.
 *
 * A hash needs all bytes in their order, and the segments of a file lie on several peers. So each file
 * gets one peer as its hasher, which reads the stored segments from their holders. The store is not
 * read again. The hasher gets a request whenever the next segments are settled, so it works while the
 * rest of the file is loaded, and it keeps the running hash between two requests.
 *
 * The result holds for the segments with the digests that their owners have acknowledged: the hasher
 * checks what it reads against them, and all copies of a segment must have the same digest. The sum of
 * these digests goes into the file's record. A later pass that finds the same sum there hashes nothing.
 * That is all the state there is: a new leader hashes the files behind its checkpoint that lack it.
 *
 * If a request fails, the file starts over after a delay. Its owners then report or replace their
 * segments, and another peer hashes them.
 */
import { backoff } from '../../../../base/clock.ts';
import type { WireError } from '../../../../base/errors.ts';
import type { PeerId } from '../../../../base/ids.ts';
import { Fifo } from '../../fifo.ts';
import type { Placement } from '../../../../base/model/placement.ts';
import type { HashedSegment, HashReply } from '../../protocol.ts';
import { HashCheck, type PassFile } from './file-window.ts';
import type { RunLimits } from '../run/run-contract.ts';
import { isWireError, type RunEffect } from '../run/run-events.ts';
import type { Unit } from '../tasks/unit.ts';

/** Outstanding requests of one pass at one hasher, unless it has more threads. */
const OUT_MAX_COUNT = 4;
const REQUEST_MAX_BYTES = 128 * 1024 * 1024;
const REQUEST_MAX_COUNT = 256;

export interface HashChecksOptions {
  /** No other pass, of any leader, has this name. */
  readonly name: string;
  readonly shape: { readonly segmentSizeBytes: number; readonly segmented: boolean };
  readonly limits: Pick<RunLimits, 'taskRetryMaxCount' | 'retryDelayMs' | 'retryDelayMaxMs'>;
  readonly placement: () => Placement;
  readonly emit: (effect: RunEffect) => void;
  readonly restart: (file: PassFile) => void;
  readonly fail: (file: PassFile, error: WireError) => void;
}

interface Entry {
  readonly file: PassFile;
  readonly check: HashCheck;
}

interface Hasher {
  readonly waiting: Fifo<Entry>;
  outCount: number;
  threadCount?: number | undefined;
  /** Sizes of all files that it was chosen for. */
  bytes: number;
}

export class HashChecks {
  readonly #options: HashChecksOptions;
  readonly #hashers = new Map<PeerId, Hasher>();
  /** By the id of the session. */
  readonly #out = new Map<string, Entry>();
  /** With the time at which the file may start over. */
  readonly #failed = new Map<Entry, number>();
  #sessionCount = 0;

  constructor(options: HashChecksOptions) {
    this.#options = options;
  }

  get isBusy(): boolean {
    return this.#out.size > 0;
  }

  /** An owner holds the unit with this digest. */
  takeCopy({ file, index }: Unit, digest: string): void {
    if (!file.object.hash) return;
    const check = (file.hashCheck ??= new HashCheck());
    const known = check.digests[index];
    if (known === undefined) check.sum.add((check.digests[index] = digest));
    else if (known !== digest) check.haveCopiesDiffered = true;
  }

  unitSettled({ file, index, holders }: Unit): void {
    const check = file.hashCheck;
    if (!check) return;
    check.holders[index] = holders;
    // The comparison in a record probably holds, which shows when all segments are settled.
    const isNeeded = file.unitCount > 1 && file.recorded.length === 0;
    if (isNeeded || check.session) this.#enqueue({ file, check });
  }

  /** Call it when all units of the file are settled. Undefined: there is nothing to compare. */
  verdictOn(file: PassFile): 'match' | 'mismatch' | 'pending' | undefined {
    const check = file.hashCheck;
    if (!check) return undefined;
    if (check.haveCopiesDiffered) return 'mismatch';
    if (check.session === undefined) {
      if (file.isChecked || file.recorded.includes(check.sum.toString())) return 'match';
    } else if (check.value !== undefined) {
      return check.value === file.object.hash?.value ? 'match' : 'mismatch';
    }
    this.#enqueue({ file, check });
    return 'pending';
  }

  /** Sends the requests that hashers have room for. */
  pump(): void {
    for (const [peer, hasher] of this.#hashers) {
      while (hasher.outCount < Math.max(OUT_MAX_COUNT, hasher.threadCount ?? 0)) {
        const entry = hasher.waiting.shift();
        if (!entry) break;
        if (!isCurrent(entry)) continue;
        hasher.outCount += 1;
        this.#request(peer, entry);
      }
    }
  }

  /** @returns the file, if its hash is complete. */
  takeReply(id: string, reply: HashReply | WireError, nowMs: number): PassFile | undefined {
    const entry = this.#out.get(id);
    if (!entry?.check.session) return undefined;
    const { file, check } = entry;
    this.#out.delete(id);
    const { hasher } = entry.check.session;
    this.#hasherOf(hasher).outCount -= 1;
    if (!isCurrent(entry)) return undefined;
    if (isWireError(reply)) {
      file.failedHashers = [...file.failedHashers, hasher];
      this.#takeFailure(entry, reply, nowMs);
      return undefined;
    }
    this.#hasherOf(hasher).threadCount = reply.threadCount;
    check.isBusy = false;
    check.value = reply.value;
    if (reply.value !== undefined) return file;
    this.#enqueue(entry);
    return undefined;
  }

  /** Starts files over whose hasher has failed, once no task of them is left. */
  tick(nowMs: number): void {
    for (const [entry, dueMs] of this.#failed) {
      const { settledCount, unitCount, inflightCount } = entry.file;
      const isDue = nowMs >= dueMs && settledCount === unitCount && inflightCount === 0;
      if (isCurrent(entry) && !isDue) continue;
      this.#failed.delete(entry);
      if (isCurrent(entry)) this.#options.restart(entry.file);
    }
  }

  #takeFailure(entry: Entry, { code, message }: WireError, nowMs: number): void {
    const { limits, fail } = this.#options;
    const { file } = entry;
    if (file.failedHashers.length > limits.taskRetryMaxCount) {
      fail(file, { code, message: `cannot compare ${file.object.path} with its hash: ${message}` });
      return;
    }
    const delayMs = backoff(file.failedHashers.length, limits.retryDelayMs, limits.retryDelayMaxMs);
    this.#failed.set(entry, nowMs + delayMs);
  }

  #enqueue(entry: Entry): void {
    const { check } = entry;
    if (check.isBusy || !check.holders[check.askedCount]) return;
    check.session ??= {
      id: `${this.#options.name}/${String(++this.#sessionCount)}`,
      hasher: this.#choose(entry),
    };
    check.isBusy = true;
    this.#hasherOf(check.session.hasher).waiting.push(entry);
  }

  /** The peer with the least to hash so far. For a file that lies on few peers, one of these. */
  #choose({ file, check }: Entry): PeerId {
    const placement = this.#options.placement();
    const { path, sizeBytes } = file.object;
    const isSpread = file.unitCount > 1 && this.#options.shape.segmented;
    const peers = isSpread
      ? placement.ownersOf({ path, index: 0, segmented: true }, placement.memberCount)
      : (check.holders[0] ?? []);
    const usable = this.#preferred(peers);
    const untried = usable.filter((peer) => !file.failedHashers.includes(peer));
    const peer = (untried.length > 0 ? untried : usable).reduce((best, other) =>
      this.#hasherOf(other).bytes < this.#hasherOf(best).bytes ? other : best,
    );
    this.#hasherOf(peer).bytes += sizeBytes;
    return peer;
  }

  #request(to: PeerId, entry: Entry): void {
    const { file, check } = entry;
    const { path, version, sizeBytes, hash } = file.object;
    const { segmentSizeBytes } = this.#options.shape;
    if (!hash || !check.session) return;
    const firstIndex = check.askedCount;
    const attempt = file.failedHashers.length;
    const maxCount = Math.min(REQUEST_MAX_COUNT, REQUEST_MAX_BYTES / segmentSizeBytes);
    const segments: HashedSegment[] = [];
    for (let index = firstIndex; segments.length < maxCount; index += 1) {
      const holders = this.#preferred(check.holders[index] ?? []);
      const isOwn = holders.includes(to) && attempt === 0;
      const source = isOwn ? to : holders[attempt % holders.length];
      if (source === undefined) break;
      segments.push({ source, digest: check.digests[index] ?? '' });
    }
    check.askedCount += segments.length;
    const { id } = check.session;
    this.#out.set(id, entry);
    const hashed = { path, version, sizeBytes, segmentSizeBytes };
    const request = { id, file: hashed, algorithm: hash.algorithm, firstIndex, segments };
    this.#options.emit({ kind: 'hash', to, request });
  }

  /** Those of the peers that are reachable; all of them if none is. */
  #preferred(peers: readonly PeerId[]): readonly PeerId[] {
    const placement = this.#options.placement();
    const reachable = peers.filter((peer) => placement.isReachable(peer));
    return reachable.length > 0 ? reachable : peers;
  }

  #hasherOf(peer: PeerId): Hasher {
    return this.#hashers.getOrInsertComputed(peer, () => ({
      waiting: new Fifo(),
      outCount: 0,
      bytes: 0,
    }));
  }
}

/** False when the file has failed or started over. */
function isCurrent({ file, check }: Entry): boolean {
  return file.hashCheck === check && !file.failure;
}
