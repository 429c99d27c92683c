/** A container of Azure Blob Storage as an under store. ADLS Gen2 is reached by the same API. */
import { RingloadError } from '../../base/errors.ts';
import type { BrowsePage, BrowseRequest, ListPage, ListRequest } from '../../ufs/under-store.ts';
import type { UfsObject } from '../../ufs/under-store.ts';
import type { UnderStoreDependencies } from '../kit/dependencies.ts';
import { badResponse } from '../kit/failures.ts';
import { HttpStore } from '../kit/http-store.ts';
import { KeyLister } from '../kit/key-lister.ts';
import { Identity } from './identity.ts';
import type { AzureMount } from './kind.ts';
import { BlobListing } from './listing.ts';
import { attributesOf, BlobProtocol, UNFINISHED, versionOf } from './protocol.ts';
import { BlobWriter } from './writer.ts';

export class AzureStore extends HttpStore {
  readonly listsByKey = true;
  readonly hasAttributes = true;
  readonly writer?: BlobWriter;
  readonly #protocol: BlobProtocol;
  readonly #listing: BlobListing;
  readonly #lister: KeyLister;

  constructor(mount: AzureMount, dependencies: UnderStoreDependencies) {
    const protocol = new BlobProtocol(new Identity(mount, dependencies));
    super(mount, dependencies, protocol);
    this.#protocol = protocol;
    this.#listing = new BlobListing(this, protocol, mount.responseChecksums !== 'ignore');
    this.#lister = new KeyLister(this.#listing, mount.path, dependencies.logger);
    if (mount.writes === 'through') {
      this.writer = new BlobWriter(this, protocol, mount.path, dependencies.clock);
    }
  }

  list(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    return this.#lister.list(request, signal);
  }

  browse(request: BrowseRequest, signal: AbortSignal): Promise<BrowsePage> {
    return this.#lister.browse(request, signal);
  }

  async stat(path: string, signal: AbortSignal): Promise<UfsObject> {
    if (this.#listing.isBucket(path)) {
      throw new RingloadError('invalid_argument', `${path} names a container, not a file`);
    }
    const action = `stat ${path}`;
    return this.document(action, this.#protocol.to(path, 'HEAD'), signal, ({ headers }) => {
      const sizeBytes = Number(headers['content-length']);
      if (!Number.isSafeInteger(sizeBytes)) throw badResponse(action, 'no valid Content-Length');
      const isDirectory =
        headers['x-ms-resource-type'] === 'directory' ||
        (sizeBytes === 0 && headers['x-ms-meta-hdi_isfolder']?.toLowerCase() === 'true');
      if (isDirectory || path.includes(UNFINISHED)) {
        throw new RingloadError('ufs_not_found', `cannot ${action}: it is no file`);
      }
      const version = versionOf(headers['etag'], path);
      const mtimeMs = Date.parse(headers['last-modified'] ?? '') || 0;
      return { path, sizeBytes, version, mtimeMs, attributes: attributesOf(headers) };
    });
  }
}
