/**
 * The lock files that clients have sent. They are too large for the cluster state, and a job needs its file after the
 * death of any peer. So three members keep each one on their disks, in pieces that fit into a message.
 *
 * A peer keeps a file while an active job names it, and for ten minutes after its last use. The name of a file is the
 * hash of its bytes and their number, so a file that is sent again takes no more room.
 *
 * The role `read` sends files too, to find an import that the cluster has. Their pieces are *spare*, and so are the
 * copies that a peer fetches for no job: they have a small share of the room, and never push out another piece.
 */
import { hash } from 'node:crypto';
import type { Call } from '../../../base/calls/peer-call.ts';
import { repeat, type Clock, type Timer } from '../../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { firstOnRing } from '../../../base/model/stand-ins.ts';
import { MIB } from '../../../base/units.ts';
import type { RingView } from '../../../cluster/membership/ring-view.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import { snapshotJobs } from '../../../cluster/state/snapshots/snapshot-record.ts';
import { sentLockOf, sentNameOf } from './lock-file.ts';

/** Small files of the data directory, by name. */
export interface LockShelf {
  /** The names and sizes at the start of the peer. */
  readonly found: ReadonlyMap<string, number>;
  /** Undefined: it cannot be read. */
  read(name: string): Promise<Uint8Array | undefined>;
  /** Resolves when the bytes are durable. */
  write(name: string, bytes: Uint8Array): Promise<void>;
  /** Never rejects. */
  remove(name: string): Promise<void>;
}

export interface LockPiece {
  /** `HASH.INDEX` */
  readonly name: string;
  readonly base64: string;
  readonly isSpare?: boolean;
}

export interface SentLocksOptions {
  readonly self: PeerId;
  readonly shelf: LockShelf;
  readonly calls: {
    readonly lockPut: Call<LockPiece>;
    readonly lockGet: Call<string, string | undefined>;
  };
  readonly ring: Pick<RingView, 'readPlacement'>;
  readonly state: () => Pick<ClusterState, 'jobs'>;
  readonly clock: Clock;
}

interface Kept {
  readonly sizeBytes: number;
  readonly written: Promise<void>;
  usedMs: number;
  isSpare: boolean;
}

const PIECE_BYTES = MIB;
const COPY_COUNT = 3;
const KEPT_MS = 600_000;
const SWEEP_MS = 60_000;
const SHELF_MAX_BYTES = 512 * MIB;
/** Two of the largest files. */
const SPARE_MAX_BYTES = 64 * MIB;
/** A piece counts with at least this size, which bounds their number. */
const PIECE_MIN_BYTES = 64 * 1024;

export class SentLocks {
  readonly #options: SentLocksOptions;
  /** By the name of the piece. */
  readonly #kept = new Map<string, Kept>();
  #timer: Timer | undefined;

  constructor(options: SentLocksOptions) {
    this.#options = options;
    for (const [name, sizeBytes] of options.shelf.found)
      this.#note(name, sizeBytes, Promise.resolve(), false);
    options.calls.lockPut.handle(({ name, base64, isSpare = false }) =>
      this.#keep(name, Buffer.from(base64, 'base64'), isSpare),
    );
    options.calls.lockGet.handle(async (name) => {
      const bytes = await this.#own(name);
      return bytes && base64Of(bytes);
    });
  }

  /** @returns the name by which a load finds the file @throws peer_unreachable, overloaded */
  async put(bytes: Uint8Array, isSpare: boolean): Promise<string> {
    const id = hash('sha256', bytes).slice(0, 32);
    const members = this.#membersFor(id);
    const failures: RingloadError[] = [];
    let copyCount = 0;
    const next = members.values();
    const makeCopy = async (): Promise<void> => {
      for (let peer = next.next().value; peer; peer = next.next().value) {
        const failure = await this.#send(peer, id, bytes, isSpare).catch(toRingloadError);
        if (!failure) {
          copyCount += 1;
          return;
        }
        failures.push(failure);
      }
    };
    await Promise.all(Array.from({ length: COPY_COUNT }, makeCopy));
    if (copyCount >= Math.max(1, Math.min(2, members.length))) return sentNameOf(id, bytes.length);
    const [failure = new RingloadError('peer_unreachable', 'no member responds')] = failures;
    if (failure.code !== 'method_not_allowed') throw failure;
    throw new RingloadError('peer_unreachable', 'a member is still starting', { cause: failure });
  }

  /** The piece at an offset of a file that {@link put} has named. @throws not_found, peer_unreachable */
  async read(file: string, offset: number): Promise<Uint8Array> {
    const { id = '' } = sentLockOf(file) ?? {};
    const name = `${id}.${Math.ceil(offset / PIECE_BYTES)}`;
    return (await this.#own(name)) ?? this.#fetch(id, name);
  }

  close(): void {
    this.#timer?.cancel();
  }

  #membersFor(id: string): readonly PeerId[] {
    const placement = this.#options.ring.readPlacement();
    const place = { path: id, index: 0, segmented: true };
    return firstOnRing(placement, place, placement.members.length, placement.isReachable);
  }

  async #send(peer: PeerId, id: string, bytes: Uint8Array, isSpare: boolean): Promise<undefined> {
    for (let index = 0; index * PIECE_BYTES < bytes.length; index++) {
      const base64 = base64Of(bytes.subarray(index * PIECE_BYTES, (index + 1) * PIECE_BYTES));
      await this.#options.calls.lockPut.ask(peer, { name: `${id}.${index}`, base64, isSpare });
    }
  }

  /** This peer keeps the piece too, since the first holders may leave during a long job. */
  async #fetch(id: string, name: string): Promise<Uint8Array> {
    const { self, calls, ring } = this.#options;
    const members = this.#membersFor(id);
    let isSure = members.length >= ring.readPlacement().members.length;
    for (const peer of members.filter((it) => it !== self)) {
      const base64 = await calls.lockGet.ask(peer, name).catch(() => void (isSure = false));
      if (base64 === undefined) continue;
      const bytes = Buffer.from(base64, 'base64');
      await this.#keep(name, bytes, !this.#idsOfJobs().has(id)).catch(() => undefined);
      return bytes;
    }
    const message = `no ${isSure ? '' : 'reachable '}peer has the lock file that was sent: send it again, as 'ringload load --from' does`;
    throw new RingloadError(isSure ? 'not_found' : 'peer_unreachable', message);
  }

  async #own(name: string): Promise<Uint8Array | undefined> {
    const kept = this.#kept.get(name);
    if (!kept) return undefined;
    kept.usedMs = this.#options.clock.nowMs();
    await kept.written.catch(() => undefined);
    const bytes = await this.#options.shelf.read(name);
    if (!bytes) this.#kept.delete(name);
    return bytes;
  }

  /** @throws overloaded while the files that it may not push out take all room */
  async #keep(name: string, bytes: Uint8Array, isSpare: boolean): Promise<void> {
    const { shelf, clock } = this.#options;
    let kept = this.#kept.get(name);
    if (!kept && !this.#sweep(Math.max(bytes.length, PIECE_MIN_BYTES), isSpare))
      throw new RingloadError('overloaded', 'the lock files of other loads take all room for them');
    kept ??= this.#note(name, bytes.length, shelf.write(name, bytes), isSpare);
    kept.isSpare &&= isSpare;
    kept.usedMs = clock.nowMs();
    await kept.written.catch((thrown: unknown) => {
      this.#kept.delete(name);
      throw thrown;
    });
  }

  #note(name: string, sizeBytes: number, written: Promise<void>, isSpare: boolean): Kept {
    const { clock } = this.#options;
    const kept = {
      sizeBytes: Math.max(sizeBytes, PIECE_MIN_BYTES),
      written,
      usedMs: clock.nowMs(),
      isSpare,
    };
    this.#kept.set(name, kept);
    this.#timer ??= repeat(clock, SWEEP_MS, () => void this.#sweep(0, false));
    return kept;
  }

  /** Removes the pieces that are unused for long, and further unused ones for room. @returns whether there is room */
  #sweep(neededBytes: number, isForSpare: boolean): boolean {
    const { clock, shelf } = this.#options;
    const [nowMs, used] = [clock.nowMs(), this.#idsOfJobs()];
    let [bytes, spareBytes] = [neededBytes, isForSpare ? neededBytes : 0];
    const unused: [string, Kept][] = [];
    for (const [name, kept] of this.#kept) {
      if (used.has(name.split('.')[0])) [kept.usedMs, kept.isSpare] = [nowMs, false];
      else unused.push([name, kept]);
      bytes += kept.sizeBytes;
      if (kept.isSpare) spareBytes += kept.sizeBytes;
    }
    const hasRoom = (): boolean => bytes <= SHELF_MAX_BYTES && spareBytes <= SPARE_MAX_BYTES;
    unused.sort(([, a], [, b]) => Number(b.isSpare) - Number(a.isSpare) || a.usedMs - b.usedMs);
    for (const [name, kept] of unused) {
      const givesWay = !hasRoom() && (kept.isSpare || !isForSpare);
      if (!givesWay && nowMs - kept.usedMs < KEPT_MS) continue;
      this.#kept.delete(name);
      bytes -= kept.sizeBytes;
      if (kept.isSpare) spareBytes -= kept.sizeBytes;
      void shelf.remove(name);
    }
    return hasRoom();
  }

  #idsOfJobs(): Set<string | undefined> {
    const jobs = snapshotJobs(this.#options.state());
    return new Set(jobs.map(({ spec }) => sentLockOf(spec.from?.file)?.id));
  }
}

function base64Of({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString('base64');
}
