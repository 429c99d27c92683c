/**
 * Gives a copy what a store leaves behind unless it is named: encryption, storage class and tags.
 *
 * A bucket may refuse some of that, and the copy is then made without its tags, or without what the store
 * calls dispensable. It is never made without the key of its source.
 */
import { toRingloadError } from '../base/errors.ts';
import type { WriteField } from './store-writer.ts';
import type { DescribedObject, UnderStore } from './under-store.ts';
import { isUnable } from './write-outcome.ts';

/** Makes a new object with these further fields. It may be called again after a refusal. */
type Write<T> = (fields: readonly WriteField[]) => Promise<T>;

/** Keys and classes have a meaning only in their own bucket, and tags in any. */
export type Kept = 'all' | 'tags';

const OWN_TAGS: WriteField = ['x-amz-tagging-directive', 'REPLACE'];

export class KeptProperties {
  readonly #describe: () => Promise<DescribedObject | undefined>;
  readonly #kept: Kept;
  #known: Promise<DescribedObject | undefined> | undefined;

  /** Without `described`, the store is asked once, when a write needs it. */
  constructor(
    store: UnderStore,
    path: string,
    signal: AbortSignal,
    kept: Kept = 'all',
    described?: DescribedObject,
  ) {
    this.#describe = async () => described ?? store.propertiesOf?.(path, signal);
    this.#kept = kept;
  }

  properties(): Promise<DescribedObject | undefined> {
    return (this.#known ??= this.#describe());
  }

  /** For a write of bytes, or the beginning of an upload. */
  forBytes<T>(write: Write<T>): Promise<T> {
    return this.#write(write, (tags) => (tags.length > 0 ? [tags, []] : [[]]));
  }

  /** For a copy in the store. S3 refuses to copy tags that the mount may not read, and so cannot see. */
  forCopy<T>(write: Write<T>): Promise<T> {
    return this.#write(write, (tags) => [tags.length > 0 ? [OWN_TAGS, ...tags] : [], [OWN_TAGS]]);
  }

  /** @param waysOf the fields for the tags, the best first */
  async #write<T>(write: Write<T>, waysOf: (tags: WriteField[]) => WriteField[][]): Promise<T> {
    const properties = await this.properties();
    if (!properties) return write([]);
    const { tagging } = properties;
    const { fields = [], dispensable = [] } = this.#kept === 'all' ? properties : {};
    const own = dispensable.length > 0 ? [[...fields, ...dispensable], fields] : [fields];
    const tags: WriteField[] = tagging === undefined ? [] : [['x-amz-tagging', tagging]];
    const ways = waysOf(tags).flatMap((ofTags) => own.map((rest) => [...rest, ...ofTags]));
    let refusal: unknown;
    for (const way of ways) {
      try {
        return await write(way);
      } catch (thrown) {
        const error = toRingloadError(thrown);
        const hasTags = way.some(([name]) => name === 'x-amz-tagging');
        if (isUnable(error) ? !hasTags : error.code !== 'ufs_forbidden') throw thrown;
        refusal = thrown;
      }
    }
    throw refusal;
  }
}
