/**
 * The xet ids that the hub has given to files. A client keeps the listing of a commit for ever, whichever
 * endpoint it came from, and then asks for files only by these ids.
 *
 * They are not in the index, whose bytes have to follow from the commit: the hub gives ids to old commits
 * too. A loaded file has its id in its record, and for any other file the store lists the commit.
 */
import { SharedResults } from '../../base/collections/shared-results.ts';
import type { Clock } from '../../base/clock.ts';
import { pagesOf } from '../../stores/browse.ts';
import type { StoreReach } from '../../stores/reach.ts';
import { fileIn, versionOf, xetIdIn, type HubFile } from '../../stores/repository-index.ts';
import type { UnderStores } from '../../stores/under-store.ts';
import { PAGE_MAX_COUNT, type OpenRepository, type Reader } from './repository.ts';

const ID_MAX_COUNT = 500_000;
/** So long the requests of a download share one reading of the records. */
const KEPT_MS = 5_000;

/** By the names of the files. */
type XetIds = ReadonlyMap<string, string>;

interface Parts {
  readonly stores: UnderStores;
  readonly clock: Clock;
  readonly reach: StoreReach;
}

export class HubIds {
  readonly #parts: Parts;
  readonly #kept: SharedResults<XetIds>;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#kept = new SharedResults(parts.clock, ID_MAX_COUNT, ({ size }) => size + 100);
  }

  /** Those that every peer knows without the hub. */
  loaded({ files }: Reader, { root, commit, files: all }: OpenRepository): Promise<XetIds> {
    return this.#kept.get(`loaded ${root} ${commit}`, KEPT_MS, async () => {
      const ids = new Map<string, string>();
      const read = (after?: string) => files.list({ root, limit: PAGE_MAX_COUNT, after });
      for await (const page of pagesOf(read)) {
        for (const { path, version, attributes } of page.files) {
          const [id, file] = [xetIdIn(attributes), fileIn(all, path.slice(root.length + 1))];
          if (id && file && versionOf(file) === version) ids.set(file.path, id);
        }
      }
      return ids;
    });
  }

  /** @throws ufs_* if only the hub could tell */
  async fileWith(
    reader: Reader,
    repository: OpenRepository,
    id: string,
  ): Promise<HubFile | undefined> {
    const { root, commit, files, hub } = repository;
    if (!hub) return undefined;
    const { stores, reach } = this.#parts;
    const among = (ids?: XetIds) => ids && files.find(({ path }) => ids.get(path) === id);
    const list = () =>
      this.#kept.get(`listed ${root} ${commit}`, KEPT_MS, async () => {
        return (await stores.storeOf(root).xetIdsAt?.(root, commit)) ?? new Map();
      });
    return (
      among(this.#kept.peek(`loaded ${root} ${commit}`)) ??
      among(this.#kept.peek(`listed ${root} ${commit}`)) ??
      among(await this.loaded(reader, repository)) ??
      among(await reach.ask(root, list, () => Promise.resolve(undefined)))
    );
  }
}
