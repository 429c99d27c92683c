/**
 * Serves `link` as a copy that fails if the name exists. Zarr, Lance and delta-rs commit in that way, and rely on
 * only one of several hosts getting the name. So a peer refuses the copy unless the store itself decides that.
 */
import {
  type ErrorCode,
  errorFields,
  RingloadError,
  toRingloadError,
} from '../../../base/errors.ts';
import { ERRNO, type FuseRequest, Refusal } from '../../kernel/channel.ts';
import type { Node } from '../../nodes/node-table.ts';
import { isResent } from './directory-renames.ts';
import { DRAFT_END_ID, DRAFT_FIRST_ID, type Drafts, type NodeLocation } from '../drafts.ts';
import type { WritingParts } from '../parts.ts';

/** `invalid_argument`: the file is too large. */
const UNABLE: readonly ErrorCode[] = ['method_not_allowed', 'invalid_argument'];

/** Rust's `object_store`, below Lance and delta-rs, stages a file under the first free name of this form. */
export const STAGING_NAME = /#\d+$/;

/**
 * All hosts try the same staging name, and one could then link the bytes of another. So for such a name the store
 * decides O_EXCL at the open. For other names that would publish an empty file where readers look.
 */
export async function claimName(
  { uploads, clock }: WritingParts,
  drafts: Drafts,
  place: NodeLocation,
): Promise<Node> {
  const etag = await uploads.claim(place.path).catch((thrown: unknown) => {
    throw toRingloadError(thrown).code === 'ufs_changed' ? new Refusal(ERRNO.EEXIST) : thrown;
  });
  return { ...drafts.nodeOf(place, etag, 0), mtimeMs: clock.nowMs() };
}

/** @param id of the file. If it is open for writing, it is stored first @returns the node of the copy */
export async function linkFile(
  { table, uploads, logger, drafts, logs }: WritingParts & { readonly drafts: Drafts },
  request: FuseRequest,
  id: number,
  to: NodeLocation,
): Promise<Node> {
  if (id >= DRAFT_END_ID) throw new Refusal(ERRNO.EPERM);
  const source = id < DRAFT_FIRST_ID ? table.get(id) : await storedOf(drafts, id);
  try {
    const etag = await uploads.copyToNew(source, to.path);
    const node = drafts.nodeOf(to, etag, source.sizeBytes);
    logs.inodes.linked(node.id, source.id);
    return node;
  } catch (cause) {
    const { code, details } = toRingloadError(cause);
    if (code === 'conflict') {
      if (details['isRepeated'] !== true && !isResent(request)) throw new Refusal(ERRNO.EEXIST);
      // After EEXIST a program would commit the same change under the next name.
      const message = `${to.path} exists, and an earlier attempt of this link may have made it`;
      throw new RingloadError('conflict', message, { cause });
    }
    if (code === 'ufs_not_found') throw new Refusal(ERRNO.ENOENT);
    if (!UNABLE.includes(code)) throw cause;
    logger.warn('a link is refused', { path: to.path, ...errorFields(cause) });
    throw new Refusal(ERRNO.EPERM);
  }
}

async function storedOf(drafts: Drafts, id: number): Promise<Node> {
  const draft = drafts.get(id) ?? drafts.ended(id);
  if (draft?.isUnlinked === true) throw new Refusal(ERRNO.ENOENT);
  if (draft?.isIdle === false && !draft.isLost) await draft.store();
  const stored = draft && (await drafts.findStored(draft));
  if (stored && draft.content.continues(stored)) return stored;
  // The kernel looks the name up again.
  throw new Refusal(ERRNO.ESTALE);
}
