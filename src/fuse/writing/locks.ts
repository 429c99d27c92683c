/**
 * `flock` in a mount with `--write`. The kernel would keep a lock with its node, but a name has several:
 * its stored versions, and a draft. So the daemon keeps these locks by name. The kernel keeps those of
 * `fcntl`: an exclusive one needs a descriptor for writing, and all of those are of one draft.
 *
 * A lock is in a file of the keeper before its holder learns of it, so the next daemon has it too.
 */
import { readSync, writeSync } from 'node:fs';
import { ERRNO, type FuseRequest } from '../kernel/channel.ts';

/** What a lock is on. The callers' keys are above 0. */
export type LockKey = number;
/** The kernel's number of one `open`, which its copies and children share. */
type Owner = bigint;

interface Lock {
  readonly owner: Owner;
  readonly isExclusive: boolean;
}

interface Locked {
  key: LockKey;
  readonly holders: Map<Owner, Lock & { readonly slot: number }>;
  /** In the order of their arrival. */
  readonly waiting: Map<FuseRequest, Lock>;
}

/** A slot has the owner, the key and the mode. It lies in one page, so it is written whole or not at all. */
const [SLOT_BYTES, KEY_AT, MODE_AT] = [32, 8, 16];
const [FREE, SHARED, EXCLUSIVE] = [0, 1, 2];

export class Locks {
  readonly #fd: number;
  readonly #byKey = new Map<LockKey, Locked>();
  readonly #byOwner = new Map<Owner, Locked>();
  readonly #freeSlots: number[] = [];
  #slotCount = 0;
  /** Of files without a name. Below those that earlier daemons have given out. */
  #lastNameless = -Date.now() * 100;

  constructor(fd: number) {
    this.#fd = fd;
    const bytes = Buffer.alloc(SLOT_BYTES);
    while (readSync(fd, bytes, 0, SLOT_BYTES, this.#slotCount * SLOT_BYTES) === SLOT_BYTES) {
      const [slot, mode] = [this.#slotCount++, bytes.readUInt8(MODE_AT)];
      const lock = { owner: bytes.readBigUInt64LE(0), isExclusive: mode === EXCLUSIVE };
      if (mode === FREE) this.#freeSlots.push(slot);
      else this.#enter(this.#at(bytes.readDoubleLE(KEY_AT)), lock, slot);
    }
  }

  /** Responds when the owner has the lock. As on a disk, it first loses one of the other kind. */
  take(request: FuseRequest, key: LockKey, lock: Lock, waits: boolean): void {
    const own = this.#byOwner.get(lock.owner);
    if (own?.holders.get(lock.owner)?.isExclusive === lock.isExclusive) {
      request.respond();
      return;
    }
    if (own) this.#leave(own, lock.owner);
    const locked = own ?? this.#at(key);
    try {
      if (admits(locked, lock)) this.#grant(locked, request, lock);
      else if (!waits) request.fail(ERRNO.EAGAIN);
      else {
        request.deadlineMs = Infinity;
        request.onInterrupt = () => {
          locked.waiting.delete(request);
          request.fail(ERRNO.EINTR);
        };
        locked.waiting.set(request, lock);
      }
    } finally {
      this.#serve(locked);
    }
  }

  release(owner: Owner): void {
    const locked = this.#byOwner.get(owner);
    if (!locked) return;
    this.#leave(locked, owner);
    this.#serve(locked);
  }

  has(key: LockKey): boolean {
    return this.#byKey.has(key);
  }

  /** The locks of a file follow it. @param to without locks. Undefined: the file has lost its name */
  move(from: LockKey, to: LockKey = --this.#lastNameless): void {
    const locked = this.#byKey.get(from);
    if (!locked) return;
    this.#byKey.delete(from);
    this.#byKey.set((locked.key = to), locked);
    for (const lock of locked.holders.values()) this.#write(lock.slot, to, lock);
  }

  #at(key: LockKey): Locked {
    return this.#byKey.getOrInsertComputed(key, () => ({
      key,
      holders: new Map(),
      waiting: new Map(),
    }));
  }

  #serve(locked: Locked): void {
    for (const [request, lock] of locked.waiting) {
      if (!admits(locked, lock)) continue;
      locked.waiting.delete(request);
      this.#grant(locked, request, lock);
    }
    if (locked.holders.size === 0) this.#byKey.delete(locked.key);
  }

  #grant(locked: Locked, request: FuseRequest, lock: Lock): void {
    const own = locked.holders.get(lock.owner);
    const slot = own?.slot ?? this.#freeSlots.pop() ?? this.#slotCount++;
    try {
      this.#write(slot, locked.key, lock);
    } catch {
      if (!own) this.#freeSlots.push(slot);
      request.fail(ERRNO.ENOLCK);
      return;
    }
    this.#enter(locked, lock, slot);
    request.respond();
  }

  #enter(locked: Locked, lock: Lock, slot: number): void {
    locked.holders.set(lock.owner, { ...lock, slot });
    this.#byOwner.set(lock.owner, locked);
  }

  #leave(locked: Locked, owner: Owner): void {
    const held = locked.holders.get(owner);
    if (!held) return;
    locked.holders.delete(owner);
    this.#byOwner.delete(owner);
    this.#freeSlots.push(held.slot);
    this.#write(held.slot, 0, undefined);
  }

  #write(slot: number, key: LockKey, lock: Lock | undefined): void {
    const bytes = Buffer.alloc(SLOT_BYTES);
    bytes.writeBigUInt64LE(lock?.owner ?? 0n, 0);
    bytes.writeDoubleLE(key, KEY_AT);
    if (lock) bytes.writeUInt8(lock.isExclusive ? EXCLUSIVE : SHARED, MODE_AT);
    writeSync(this.#fd, bytes, 0, SLOT_BYTES, slot * SLOT_BYTES);
  }
}

/** An exclusive holder is the only one, so the first of the others tells. */
function admits({ holders }: Locked, lock: Lock): boolean {
  for (const held of holders.values()) {
    if (held.owner !== lock.owner) return !held.isExclusive && !lock.isExclusive;
  }
  return true;
}
