/** The operations of a mount with `--write`, laid over those that read. */
import { constants } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { RingloadError } from '../../base/errors.ts';
import {
  ERRNO,
  type FuseRequest,
  type Operation,
  type Operations,
  Refusal,
} from '../kernel/channel.ts';
import { type Overlay, readingOperations } from '../operations.ts';
import {
  attributesResponse,
  OP,
  OPEN_FLAG,
  openResponse,
  readName,
  readU64,
  statfsResponse,
  writeResponse,
} from '../kernel/protocol.ts';
import { STOP_MAX_MS } from '../settings.ts';
import { DirectoryRenames } from './renames/directory-renames.ts';
import type { WritingStatus } from '../settings.ts';
import type { Caller, Draft } from './draft.ts';
import { DRAFT_END_ID, DRAFT_FIRST_ID, Drafts, writes } from './drafts.ts';
import { Locks } from './locks.ts';
import { Orphans } from './orphans.ts';
import type { WritingParts } from './parts.ts';
import { WriteCheck } from './write-check.ts';
import { WrittenFolder } from './written-folder.ts';
import { Logs, type LogsParts } from './logs.ts';

export interface Writing {
  readonly operations: Operations;
  readonly overlay: Overlay;
  status(): WritingStatus;
  /** After the unmount: resolves when nothing is left to store or to load. */
  settle(): Promise<void>;
  /** Stores output, and gives up the other open files. Resolves when the store has none of their parts. */
  stop(): Promise<void>;
}

const FATTR_SIZE = 1 << 3;
/** The flag of a write that comes from a mapping. */
const WRITE_CACHE = 1 << 0;
/** A program that only writes loses its pages in steps of this size. */
const DROPPED_BYTES = 8 * 1024 * 1024;
const [F_WRLCK, F_UNLCK] = [1, 2];
const RELEASE_FLOCK_UNLOCK = 1 << 1;
const NAMING = [OP.CREATE, OP.MKDIR, OP.UNLINK, OP.RENAME, OP.RENAME2, OP.LINK];
/** The operations that use the path of a node of the table. */
const BY_PATH: readonly number[] = [OP.LOOKUP, OP.READDIRPLUS, OP.READ, OP.RMDIR, ...NAMING];
/** In these a writer may wait for the store. */
const TIMED = [OP.WRITE, OP.FSYNC, OP.FLUSH, ...NAMING];

/** @param locksFd undefined: the kernel keeps the locks */
export function startWriting(
  given: Omit<WritingParts, 'logs'> & LogsParts,
  locksFd: number | undefined,
): Writing {
  const settings = { ...given.settings };
  const logs = new Logs(given);
  const parts = { ...given, settings, logs };
  /** The kernel lets only the owner set an ACL, as `cp -p` does, even where modes stop no user. */
  const owning =
    (operation: Operation): Operation =>
    (request, body) => {
      if (settings.write?.isForAll === true && request.uid !== 0) settings.uid = request.uid;
      return operation(request, body);
    };
  const { times } = parts;
  const check = new WriteCheck(parts.client, parts.table.root.path);
  parts.changes.onChanged = (path) => {
    times.changed(path);
    check.changed(path);
  };
  const drafts = new Drafts(parts, times);
  parts.followers.filesBefore = (append, nodes) => [
    ...nodes.flatMap((node) => logs.handOver(node)),
    ...drafts.handOver(append),
  ];
  const renames = new DirectoryRenames(parts, drafts);
  const orphans = new Orphans(parts, drafts);
  const locks = locksFd === undefined ? undefined : new Locks(locksFd);
  const folder = new WrittenFolder(parts, { drafts, renames, times, locks });
  const reading = readingOperations({ ...parts, overlay: folder });
  const { spool } = parts;
  const openDraftOf = ({ nodeId, opcode }: FuseRequest): Draft => {
    const draft = drafts.get(nodeId);
    if (draft) return draft;
    if (opcode === OP.WRITE) parts.ledger.refuse(nodeId);
    throw new RingloadError('conflict', 'a restart of the daemon has lost the file');
  };
  /** An earlier daemon has stored all that this request asks for. */
  const isStoredBefore = ({ nodeId, opcode }: FuseRequest): boolean =>
    (opcode === OP.FLUSH || opcode === OP.FSYNC) &&
    !drafts.get(nodeId) &&
    parts.ledger.isStored(nodeId);
  /** For requests that name an open file. The deadline is left to the requests to peers. */
  const ofDraft =
    (
      run: (draft: Draft, request: FuseRequest, body: Buffer) => Promise<void>,
      otherwise: Operation | undefined,
    ): Operation =>
    (request, body) => {
      if (!isOfDraft(request) || isStoredBefore(request)) return otherwise?.(request, body);
      request.deadlineMs = Infinity;
      return run(openDraftOf(request), request, body);
    };
  const writable =
    (operation: Operation): Operation =>
    (request, body) =>
      check.isRefused ? request.fail(ERRNO.EROFS) : operation(request, body);
  const done: Operation = (request) => request.respond();
  const refuse: Operation = (request) => request.fail(ERRNO.EPERM);
  /** For requests that may come by name, after the draft has ended. */
  const draftOf = ({ nodeId }: FuseRequest): Draft => {
    const draft = drafts.get(nodeId) ?? drafts.ended(nodeId);
    if (!draft) throw new Refusal(ERRNO.ESTALE);
    return draft;
  };
  const readStored: Operation = (request, body) => {
    const ofLog = logs.read(request.nodeId, readU64(body, 8), body.readUInt32LE(16));
    return ofLog
      ? ofLog.then((bytes) => request.respond(bytes))
      : reading[OP.READ]?.(request, body);
  };
  /** The spool has the bytes too. Without this, a checkpoint would be in the page cache twice. */
  const dropPagesBehind = (draft: Draft, from: number, end: number): void => {
    const reachedAt = end - (end % DROPPED_BYTES);
    if (reachedAt > from)
      parts.channel.dropPages(draft.id, reachedAt - DROPPED_BYTES, DROPPED_BYTES);
  };
  const lock: Operation = (request, body) => {
    const [owner, type] = [body.readBigUInt64LE(8), body.readUInt32LE(32)];
    if (type === F_UNLCK) {
      locks?.release(owner);
      request.respond();
      return;
    }
    const key = folder.lockKeyOf(isOfDraft(request) ? openDraftOf(request) : request.nodeId);
    const isExclusive = type === F_WRLCK;
    locks?.take(request, key, { owner, isExclusive }, request.opcode === OP.SETLKW);
  };

  const operations: Operations = {
    ...reading,
    [OP.GETATTR]: async (request, body) => {
      const node = request.nodeId < DRAFT_FIRST_ID ? parts.table.get(request.nodeId) : undefined;
      if (node?.isDirectory === false)
        request.respond(attributesResponse(logs.attributesOf(node), settings));
      else if (isOfDraft(request))
        request.respond(attributesResponse(draftOf(request), settings, 0));
      else await reading[OP.GETATTR]?.(request, body);
    },
    // Modes, owners and times are accepted, and not stored.
    [OP.SETATTR]: async (request, body) => {
      if (request.nodeId >= DRAFT_END_ID) throw new Refusal(ERRNO.EACCES);
      const draft = isOfDraft(request) ? draftOf(request) : undefined;
      const node = draft ?? folder.attributesOf(parts.table.get(request.nodeId));
      const sizeBytes = (body.readUInt32LE(0) & FATTR_SIZE) === 0 ? undefined : readU64(body, 16);
      if (sizeBytes !== undefined && draft?.hasWriters === true) {
        request.deadlineMs = Infinity;
        await draft.resize({ handleId: readU64(body, 8), threadId: request.pid }, sizeBytes);
      } else if ((sizeBytes ?? node.sizeBytes) !== node.sizeBytes) throw new Refusal(ERRNO.ENOTSUP);
      request.respond(attributesResponse(node, settings, draft && 0));
    },
    [OP.OPEN]: async (request, body) => {
      const flags = body.readUInt32LE(0);
      if (check.isRefused && writes(flags)) throw new Refusal(ERRNO.EROFS);
      if (!isOfDraft(request)) {
        folder.openStored(request, flags);
        return;
      }
      request.deadlineMs = Infinity;
      // Every change of a draft passes the page cache, so its pages stay true.
      const opened = openResponse(await drafts.open(request, flags), OPEN_FLAG.KEEP_CACHE);
      request.respond(opened);
    },
    [OP.CREATE]: writable(owning((request, body) => folder.create(request, body))),
    [OP.READ]: ofDraft(async (draft, request, body) => {
      request.respond(await draft.read(readU64(body, 8), body.readUInt32LE(16)));
    }, readStored),
    [OP.WRITE]: ofDraft(async (draft, request, body) => {
      const isMapped = (body.readUInt32LE(20) & WRITE_CACHE) !== 0;
      const [offset, flags] = [readU64(body, 8), body.readUInt32LE(32)];
      const appends = (flags & constants.O_APPEND) !== 0;
      const by = isMapped ? undefined : { ...callerOf(request, body), appends };
      const payload = request.takePayload();
      try {
        await draft.write(by, payload, offset);
        request.respond(writeResponse(payload.length));
      } finally {
        payload.release();
      }
      if (!isMapped && !appends && (flags & constants.O_WRONLY) !== 0)
        dropPagesBehind(draft, offset, offset + payload.length);
    }, refuse),
    [OP.FSYNC]: ofDraft(async (draft, request) => {
      await draft.sync();
      request.respond();
    }, done),
    [OP.FLUSH]: ofDraft(async (draft, request, body) => {
      const earlier = orphans.ended((orphan) => orphan.draft === draft);
      await draft.close(callerOf(request, body), earlier);
      request.respond();
    }, done),
    [OP.SETLK]: lock,
    [OP.SETLKW]: lock,
    [OP.RELEASE]: (request, body) => {
      if (body.readUInt32LE(12) & RELEASE_FLOCK_UNLOCK) locks?.release(body.readBigUInt64LE(16));
      request.respond();
      logs.released(request.nodeId, readU64(body, 0));
      return drafts.release(request.nodeId, readU64(body, 0));
    },
    [OP.MKDIR]: owning((request, body) => folder.makeDirectory(request, body)),
    [OP.RMDIR]: (request, body) => folder.removeDirectory(request, readName(body)),
    [OP.UNLINK]: (request, body) => folder.unlink(request, readName(body)),
    [OP.RENAME]: writable((request, body) => folder.rename(request, body)),
    [OP.RENAME2]: writable((request, body) => folder.rename(request, body)),
    [OP.LINK]: writable((request, body) => folder.link(request, body)),
    [OP.SYMLINK]: refuse,
    [OP.MKNOD]: refuse,
    [OP.STATFS]: (request) =>
      request.respond(statfsResponse(spool.maxBytes, spool.usedBytes - logs.restingBytes)),
  };
  for (const opcode of Object.values(OP)) {
    const operation = operations[opcode];
    if (!operation) continue;
    operations[opcode] = orphans.guard(
      BY_PATH.includes(opcode) ? renames.guard(operation) : operation,
    );
  }
  for (const opcode of TIMED) {
    const operation = operations[opcode];
    operations[opcode] = (request, body) => {
      // Readers close files too.
      const path = drafts.get(request.nodeId)?.path ?? (opcode !== OP.FLUSH && `${settings.path}/`);
      if (path) request.wait = parts.waits.meter.begin('write', path, '', request.arrivedAtMs);
      return operation?.(request, body);
    };
  }
  operations[OP.FORGET] = ({ nodeId }) => drafts.questions.forgotten(nodeId);
  operations[OP.BATCH_FORGET] = (_request, body) => {
    for (let at = 0; at < body.readUInt32LE(0); at++)
      drafts.questions.forgotten(readU64(body, 8 + 16 * at));
  };
  return {
    operations,
    overlay: folder,
    status: () => ({
      unstored: [...new Set([...drafts.unstored(), ...orphans.unstored()])],
      unsynced: drafts.unsynced(),
      unclosed: drafts.unclosed(),
      dropped: parts.ledger.lost('dropped'),
      died: parts.ledger.lost('died'),
    }),
    settle: async () => {
      await orphans.ended(() => true);
      await drafts.settle();
      await parts.uploads.settle();
      await spool.threads.close();
    },
    stop: async () => {
      await Promise.race([drafts.storeOutput(), delay(STOP_MAX_MS / 2)]);
      await parts.uploads.stop();
    },
  };
}

function isOfDraft({ nodeId }: FuseRequest): boolean {
  return nodeId >= DRAFT_FIRST_ID && nodeId < DRAFT_END_ID;
}

function callerOf({ pid }: FuseRequest, body: Buffer): Caller {
  return { handleId: readU64(body, 0), threadId: pid };
}
