/** Lists a directory for REST clients: from the under store, else from complete cached names. */
import type { ChildrenPage, ChildrenRequest, DirectoryService } from '../http/services.ts';
import { compareUtf8 } from '../base/text/utf8-order.ts';
import { browseMount, type NamesOfCaches } from '../ufs/browse.ts';
import { isOwnFile } from '../stores/table.ts';
import { isAtOrBelow } from '../ufs/path.ts';
import type { UnderStores } from '../ufs/under-store.ts';

export class NodeDirectoryService implements DirectoryService {
  readonly #stores: UnderStores;
  readonly #names: NamesOfCaches | undefined;

  constructor(stores: UnderStores, names?: NamesOfCaches) {
    this.#stores = stores;
    this.#names = names;
  }

  async children({
    path,
    after,
    limit,
    isRecursive,
    linksWithin,
    withMarker = false,
  }: ChildrenRequest): Promise<ChildrenPage> {
    const store = this.#stores.storeOf(path);
    const mount = this.#stores.mounts
      .filter((each) => isAtOrBelow(each, path))
      .reduce((inner, each) => (each.length > inner.length ? each : inner));
    const prefix = `${path}/`;
    const delimiter = isRecursive === true ? '' : '/';
    const request = {
      prefix,
      delimiter,
      limit,
      linksWithin,
      ...(after !== undefined && { after }),
    };
    const page = await browseMount({ store, mount, names: this.#names }, request);
    const last = [page.objects.at(-1)?.path ?? '', page.groups.at(-1) ?? ''];
    const next = page.cursor ?? last.reduce((a, b) => (compareUtf8(a, b) < 0 ? b : a));
    return {
      directories: page.groups.map((group) => group.slice(0, -1)),
      // An object with the name of the directory marks that it is there.
      files: page.objects
        .filter((object) => (withMarker || object.path !== prefix) && !isOwnFile(object.path))
        .map(({ path: file, sizeBytes, mtimeMs, version }) => ({
          path: file,
          sizeBytes,
          mtimeMs,
          version,
        })),
      ...(!page.done && { next }),
    };
  }
}
