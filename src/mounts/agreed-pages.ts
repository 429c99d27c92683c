/**
 * A page of a listing, as two peers with different endpoints are told it. Objects that differ are
 * marked with the reason, and loads refuse them. Pages that agree cost a digest between the peers.
 */
import { createHash } from 'node:crypto';
import { sleep } from '../base/clock.ts';
import { toWireError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import { comparePaths } from '../ufs/path.ts';
import type { ListPage, ListRequest, UfsObject, UnderStore } from '../ufs/under-store.ts';
import { AGAIN_MS, type AskingOptions, differs } from './agreed-objects.ts';

const PAGE_MAX_COUNT = 1000;

interface Difference {
  readonly peer: PeerId;
  readonly versions: ReadonlyMap<string, string>;
}

export function answerPages({ calls, stores }: AskingOptions): void {
  calls.pageVersions.handle(async ({ root, after, last, digest }) => {
    const signal = AbortSignal.timeout(calls.pageVersions.deadlineMs);
    const objects = await objectsUpTo(stores.storeOf(root), { root, after, last }, signal);
    if (digestOf(objects) === digest) return undefined;
    return Object.fromEntries(objects.map(({ path, version }) => [path, version]));
  });
}

async function objectsUpTo(
  store: UnderStore,
  { root, after, last }: { root: string; after: string | undefined; last: string },
  signal: AbortSignal,
): Promise<UfsObject[]> {
  const objects: UfsObject[] = [];
  let cursor = after;
  for (;;) {
    const request = { root, limit: PAGE_MAX_COUNT, ...(cursor !== undefined && { after: cursor }) };
    const page = await store.list(request, signal);
    objects.push(...page.objects.filter(({ path }) => comparePaths(path, last) <= 0));
    ({ cursor } = page);
    if (page.done || cursor === undefined || comparePaths(cursor, last) >= 0) return objects;
  }
}

/** @throws as `UnderStore.list` */
export async function listAgreed(
  store: UnderStore,
  request: ListRequest,
  signal: AbortSignal,
  options: AskingOptions,
): Promise<ListPage> {
  const first = await store.list(request, signal);
  if (!(await differenceIn(first, request, options))) return first;
  await sleep(options.clock, AGAIN_MS, signal);
  const page = await store.list(request, signal);
  const difference = await differenceIn(page, request, options);
  return difference ? withRefusals(page, difference, options) : page;
}

async function differenceIn(
  { objects, hasOwnOrder }: ListPage,
  { root, after }: ListRequest,
  { othersOf, calls }: AskingOptions,
): Promise<Difference | undefined> {
  const last = objects.at(-1)?.path;
  if (last === undefined || hasOwnOrder === true) return undefined;
  const request = { root, last, digest: digestOf(objects), ...(after !== undefined && { after }) };
  const { responses } = await calls.pageVersions.askAll(othersOf(root), request);
  for (const [peer, versions] of responses) {
    if (versions) return { peer, versions: new Map(Object.entries(versions)) };
  }
  return undefined;
}

function withRefusals(
  page: ListPage,
  { peer, versions }: Difference,
  { addressOf, self }: AskingOptions,
): ListPage {
  const objects = page.objects.map((object) => {
    const { path, version } = object;
    const there = versions.get(path);
    if (there === version) return object;
    const told = there === undefined ? {} : { version: there };
    const error = differs(path, [addressOf(self), { version }], [addressOf(peer), told]);
    return { ...object, refusal: toWireError(error) };
  });
  return { ...page, objects };
}

function digestOf(objects: readonly UfsObject[]): string {
  const hash = createHash('sha256');
  for (const { path, version } of objects) hash.update(`${path}\0${version}\0`);
  return hash.digest('base64');
}
