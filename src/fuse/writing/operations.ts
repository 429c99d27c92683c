/** The operations of a mount with `--write`, laid over those that read. */
import { RingloadError } from '../../base/errors.ts';
import { ERRNO, type FuseRequest, type Operation, type Operations, Refusal } from '../channel.ts';
import type { Draft } from './drafts.ts';
import { readingOperations } from '../operations.ts';
import {
  attributesResponse,
  OP,
  readName,
  readU64,
  statfsResponse,
  writeResponse,
} from '../protocol.ts';
import {
  DRAFT_END_ID,
  DRAFT_FIRST_ID,
  HANDLE,
  type WritingParts,
  WrittenFolder,
} from './written-folder.ts';

const FATTR_SIZE = 1 << 3;
const WRITE_HEAD_BYTES = 40;

export function writingOperations(given: WritingParts): Operations {
  const settings = { ...given.settings };
  const parts = { ...given, settings };
  /** The kernel lets only the owner set an ACL, as `cp -p` does, even where modes stop no user. */
  const owning =
    (operation: Operation): Operation =>
    (request, body) => {
      if (settings.write?.isForAll === true && request.uid !== 0) settings.uid = request.uid;
      return operation(request, body);
    };
  const folder = new WrittenFolder(parts);
  const reading = readingOperations({ ...parts, overlay: folder });
  const { spool } = parts;
  /** For requests that name a file. The deadline is left to the requests to peers. */
  const ofDraft =
    (
      run: (draft: Draft, request: FuseRequest, body: Buffer) => Promise<void> | void,
      otherwise: Operation | undefined,
      errnoIfGone?: number,
    ): Operation =>
    (request, body) => {
      const { nodeId } = request;
      if (nodeId < DRAFT_FIRST_ID || nodeId >= DRAFT_END_ID) return otherwise?.(request, body);
      const draft = folder.drafts.get(nodeId);
      if (!draft && errnoIfGone !== undefined) throw new Refusal(errnoIfGone);
      if (!draft) throw new RingloadError('conflict', 'a restart of the daemon has lost the file');
      request.deadlineMs = Infinity;
      return run(draft, request, body);
    };
  const done: Operation = (request) => request.respond();
  const refuse: Operation = (request) => request.fail(ERRNO.EPERM);
  const attributes = (draft: Draft, request: FuseRequest): void =>
    request.respond(attributesResponse(draft, settings, 0));
  const published = async (draft: Draft, request: FuseRequest, storing: Promise<boolean>) => {
    // The kernel forgets the old version first, so that the next open finds the new one.
    if (await storing) {
      folder.overtakeOthers(draft);
      await parts.changes.invalidate(draft.path);
    }
    request.respond();
  };

  return {
    ...reading,
    [OP.GETATTR]: ofDraft(attributes, reading[OP.GETATTR], ERRNO.ESTALE),
    // Modes, owners and times are accepted, and not stored.
    [OP.SETATTR]: ofDraft(
      async (draft, request, body) => {
        const sizeBytes = sizeSetBy(body);
        if (sizeBytes !== undefined) {
          await draft.resize(request.pid, sizeBytes);
        }
        attributes(draft, request);
      },
      (request, body) => {
        const sizeBytes = sizeSetBy(body);
        if (request.nodeId >= DRAFT_END_ID) throw new Refusal(ERRNO.EACCES);
        const node = parts.table.get(request.nodeId);
        if ((sizeBytes ?? node.sizeBytes) !== node.sizeBytes) throw new Refusal(ERRNO.ENOTSUP);
        request.respond(attributesResponse(node, settings));
      },
      ERRNO.ESTALE,
    ),
    [OP.OPEN]: ofDraft(
      (draft, request, body) => folder.openDraft(draft, request, body.readUInt32LE(0)),
      (request, body) => folder.openStored(request, body.readUInt32LE(0)),
      ERRNO.ESTALE,
    ),
    [OP.CREATE]: owning((request, body) => folder.create(request, body)),
    [OP.READ]: ofDraft(async (draft, request, body) => {
      request.respond(await draft.read(readU64(body, 8), body.readUInt32LE(16)));
    }, reading[OP.READ]),
    [OP.WRITE]: ofDraft(async (draft, request, body) => {
      const [offset, length] = [readU64(body, 8), body.readUInt32LE(16)];
      const bytes = Buffer.from(body.subarray(WRITE_HEAD_BYTES, WRITE_HEAD_BYTES + length));
      await draft.write(request.pid, bytes, offset);
      request.respond(writeResponse(length));
    }, refuse),
    [OP.FSYNC]: ofDraft(
      (draft, request) => published(draft, request, draft.sync(request.pid)),
      done,
    ),
    [OP.FLUSH]: ofDraft((draft, request, body) => {
      if (readU64(body, 0) === HANDLE.READS) {
        request.respond();
        return;
      }
      return published(draft, request, draft.close(request.pid));
    }, done),
    [OP.RELEASE]: (request) => {
      request.respond();
      return folder.release(request.nodeId);
    },
    [OP.MKDIR]: owning((request, body) => {
      folder.makeDirectory(request, body);
    }),
    [OP.RMDIR]: (request, body) => folder.removeDirectory(request, readName(body)),
    [OP.UNLINK]: (request, body) => folder.unlink(request, readName(body)),
    [OP.RENAME]: (request, body) => folder.rename(request, body),
    [OP.LINK]: refuse,
    [OP.SYMLINK]: refuse,
    [OP.MKNOD]: refuse,
    [OP.STATFS]: (request) => request.respond(statfsResponse(spool.maxBytes, spool.usedBytes)),
  };
}

function sizeSetBy(body: Buffer): number | undefined {
  return (body.readUInt32LE(0) & FATTR_SIZE) === 0 ? undefined : readU64(body, 16);
}
