/**
 * The plan of a response with attributes, for a file whose record lacks them because a load with `fit` has left
 * it out. Its bytes come from the store, whose response has the attributes too. So the head is completed when the
 * first piece is open. If a cache has the bytes after all, or the store has not told, the main thread asks.
 */
import { RingloadError } from '../../base/errors.ts';
import type { ByteRange } from '../../base/http/byte-range.ts';
import type { ObjectAttributes } from '../../base/model/object-attributes.ts';
import { isInPart } from '../../base/model/part.ts';
import type { DescribedFile } from '../../cache/file-catalog.ts';
import type { PieceFlow } from '../../transfer/pieces.ts';
import type { FixedFields, StreamedPlan } from '../read-plan.ts';
import { plannedHead, type FileRequest, type MainThreadFiles } from './door.ts';
import { FileBody, responseOf, withinOf, type BodySources, type Tests } from './served-file.ts';

interface StoreRead {
  readonly record: DescribedFile;
  readonly request: FileRequest;
  readonly main: Pick<MainThreadFiles, 'find'>;
  readonly states: Tests;
}

/**
 * Undefined: the response does not begin with bytes of the store.
 * @throws as `responseOf` does
 */
export function storePlanOf(read: StoreRead, sources: BodySources): StreamedPlan | undefined {
  const { record, request, states } = read;
  const having = (attributes: ObjectAttributes): DescribedFile => ({
    ...record,
    attributes,
    lacksAttributes: false,
  });
  const response = responseOf({ record: having([]) }, request, states);
  const { range } = response;
  if (!range || !beginsAtStore(record, range)) return undefined;
  let fixed: FixedFields | undefined;
  const open: BodySources['open'] = async (wanted) => {
    const flow = await sources.open(wanted);
    try {
      if (wanted.hasBegun !== true)
        ({ fixed } = request.respond(having(await attributesOf(read, flow)), ''));
      return flow;
    } catch (thrown) {
      await flow.return();
      throw thrown;
    }
  };
  const { status, headers } = plannedHead(response);
  return {
    status,
    headers,
    body: new FileBody({ record }, range, request, { ...sources, open }),
    get fixed() {
      return fixed;
    },
  };
}

function beginsAtStore(record: DescribedFile, { offset, length }: ByteRange): boolean {
  return length > 0 && !isInPart(record, withinOf(record, offset, length).index);
}

/** @throws ufs_changed if readers get another version by now, and as `find` does */
async function attributesOf(
  { record: { path, version }, main }: StoreRead,
  flow: PieceFlow,
): Promise<ObjectAttributes> {
  if (flow.attributes) return flow.attributes;
  const { found, atStore } = await main.find(path, undefined, undefined, true);
  if (found.version !== version)
    throw new RingloadError('ufs_changed', `${path} has another version`);
  return found.attributes ?? atStore?.attributes ?? [];
}
