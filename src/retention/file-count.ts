/**
 * Counts the files below a path for the report of a free, without sending their records. Each member counts
 * those of which it is the first reachable home. That is exact if each file has as many records as such
 * homes, one of them at the first; a sum of hashes shows it. Otherwise the catalogues are merged.
 */
import { hashOfText } from '../base/collections/change-marks.ts';
import type { PeerId } from '../base/ids.ts';
import type { FileCatalog, FileRecord } from '../cache/file-catalog.ts';
import {
  MergedCatalogue,
  type CatalogueNetwork,
  type CataloguePlacement,
} from '../repair/verify/merged-catalogue.ts';

export interface CountRequest {
  readonly root: string;
  readonly after?: string | undefined;
}

export interface CountedPage {
  readonly files: number;
  /** Each record adds the hash of its path, and a first home subtracts it for each home. Modulo 2^32. */
  readonly balance: number;
  /** Absent at the end. */
  readonly after?: string | undefined;
}

export interface CountParts {
  readonly network: CatalogueNetwork & {
    count(peer: PeerId, request: CountRequest): Promise<CountedPage>;
  };
  readonly placement: CataloguePlacement;
}

const PAGE_MAX_COUNT = 2000;

export async function countPage(
  request: CountRequest,
  { self, catalog }: { readonly self: PeerId; readonly catalog: Pick<FileCatalog, 'scan'> },
  reachableHomesOf: (record: FileRecord) => readonly PeerId[],
): Promise<CountedPage> {
  const page = await catalog.scan({ ...request, limit: PAGE_MAX_COUNT });
  let [files, balance] = [0, 0];
  for (const record of page) {
    const homes = reachableHomesOf(record);
    const isFirst = homes[0] === self;
    if (isFirst) files++;
    balance = (balance + Math.imul(hashOfText(record.path), isFirst ? 1 - homes.length : 1)) | 0;
  }
  return { files, balance, after: page[PAGE_MAX_COUNT - 1]?.path };
}

/** Gives the count so far. The last one is the result. */
export async function* countFiles(
  root: string,
  { network, placement }: CountParts,
): AsyncGenerator<number> {
  let [files, balance] = [0, 0];
  let isAnswered = true;
  const asked = new Map<PeerId, CountRequest>(
    placement.members.filter((peer) => placement.isReachable(peer)).map((peer) => [peer, { root }]),
  );
  const ask = async ([peer, request]: [PeerId, CountRequest]): Promise<void> => {
    const page = await network.count(peer, request);
    files += page.files;
    balance = (balance + page.balance) | 0;
    if (page.after === undefined) asked.delete(peer);
    else asked.set(peer, { root, after: page.after });
  };
  while (asked.size > 0 && isAnswered) {
    isAnswered = (await Promise.allSettled([...asked].map(ask))).every(
      ({ status }) => status === 'fulfilled',
    );
    yield files;
  }
  if (isAnswered && balance === 0) return;
  files = 0;
  for await (const _file of new MergedCatalogue([root], network, placement).files()) yield ++files;
}
