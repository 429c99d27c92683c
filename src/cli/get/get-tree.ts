/** `get -r`: copies the files below a path into a directory. When one fails, the others continue. */
import { dirname } from 'node:path';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { silentLogger } from '../../base/logger.ts';
import { Gaps } from '../../stores/absence.ts';
import { localPathOf } from '../content.ts';
import { Peers } from '../../client/peers.ts';
import { authoritiesIn, type CliContext } from '../context.ts';
import { requireAllMembers } from '../partial.ts';
import { formatCount, formatSize, plural, printable } from '../text/format.ts';
import { FileDownloader, type FileDownload } from './file-downloader.ts';
import { holdShown } from './held-snapshots.ts';
import { allFiles, isDeleted, listedFiles, placed, ringOf, type ListingNotes } from './listing.ts';
import { CopyProgress } from './progress.ts';
import { Target } from './target.ts';

export interface TreeRequest {
  readonly root: string;
  readonly directory: string;
  readonly syncs: boolean;
  readonly deletes: boolean;
}

const FAILURES_KEPT_MAX = 1_000;
const UNCOPIED_LINK =
  'it is a symbolic link that leads outside the store or your paths, to nothing, or to a directory above it';

export async function getTree(context: CliContext, request: TreeRequest): Promise<number> {
  const { root, directory, syncs, deletes } = request;
  const { terminal } = context;
  await using held = await holdShown(context, root);
  const { snapshots } = held;
  const client = await context.connect({ snapshots });
  const stop = new AbortController();
  const signal = AbortSignal.any([context.interrupt(), stop.signal]);
  const target = new Target(directory);
  using progress = new CopyProgress(terminal);
  const failed: { path: string; message: string }[] = [];
  const fail = (path: string, thrown: unknown): void => {
    const { message } = toRingloadError(thrown);
    if (progress.failedCount++ < FAILURES_KEPT_MAX) failed.push({ path, message });
    terminal.error(`ringload: ${printable(path)}: ${printable(message)}`);
  };

  // The listing comes first: the bar needs its sums, and nothing may be deleted before it is whole.
  const missing = new Set<string>();
  const notes: ListingNotes = {
    gaps: new Gaps(),
    silent: new Set(),
    onMissing(path, reason) {
      if (!missing.has(path)) fail(path, new RingloadError('not_found', reason));
      missing.add(path);
    },
  };
  const [all, folders]: [FileDownload[], FileDownload[]] = [[], []];
  for await (const listed of (syncs ? allFiles : listedFiles)(client, root, notes)) {
    // S3 consoles make such objects for empty folders.
    const isFolder = listed.sizeBytes === 0 && listed.path.endsWith('/');
    const path = isFolder ? listed.path.slice(0, -1) : listed.path;
    try {
      const file = isFolder && path === root ? target.path : localPathOf(target.path, root, path);
      (isFolder ? folders : all).push({ node: placed(listed), file });
      progress.wanted.files = all.length;
      progress.wanted.bytes += listed.sizeBytes;
    } catch (thrown) {
      fail(listed.path, thrown);
    }
  }
  // A reader is not told whether such a link has a target, so the copy may lack files.
  for (const link of notes.gaps.links) notes.onMissing(link, UNCOPIED_LINK);
  // Some tools leave an empty object with the name of each directory.
  const directories = directoriesOf([...all, ...folders]);
  const files = all.filter(({ node: { path, sizeBytes } }) => {
    if (!directories.has(path)) return true;
    if (sizeBytes > 0) fail(path, new RingloadError('conflict', 'a directory has the same name'));
    progress.wanted.files--;
    progress.wanted.bytes -= sizeBytes;
    return false;
  });
  progress.isListed = true;
  if (deletes && files.length === 0) {
    throw new RingloadError('conflict', `${root} lists no file: --delete has removed nothing`);
  }
  const names = (copies: FileDownload[]): string[] => copies.map(({ file }) => file);
  const mayRemove = (key: string): Promise<boolean> => isDeleted(client, `${root}/${key}`, notes);
  const deleted = deletes ? await target.keepOnly(names(files), names(folders), mayRemove) : 0;

  const { ring = [], guest, patienceMs } = await ringOf(client, root);
  client.learnAddresses(ring.map(({ address }) => address));
  const peers = await openPeers(context, { clusterId: client.clusterId, snapshots }, signal);
  peers.choice.setPatience(patienceMs);
  peers.choice.setMembers(ring, guest);
  const copier = new FileDownloader({
    client,
    peers,
    signal,
    onBytes: (count) => (progress.arrivedBytes += count),
    onSaved(sizeBytes) {
      progress.saved.files++;
      progress.saved.bytes += sizeBytes;
    },
    async onFailed(path, thrown) {
      if (signal.aborted) return;
      fail(path, thrown);
      if (!toRingloadError(thrown).retryable) return;
      // Without any peer, each further file would wait for its own timeout.
      await client.listFiles({ root, limit: 1 }).catch((reason: unknown) => stop.abort(reason));
    },
  });
  let unchanged = 0;
  for (const { node, file } of folders) {
    try {
      target.makeFolder(file);
    } catch (thrown) {
      fail(node.path, thrown);
    }
  }
  for (const copy of files) {
    if (signal.aborted) break;
    try {
      target.makeFolder(dirname(copy.file));
      if (syncs && target.has(copy.file, copy.node)) {
        unchanged++;
        progress.wanted.files--;
        progress.wanted.bytes -= copy.node.sizeBytes;
      } else await copier.add(copy);
    } catch (thrown) {
      fail(copy.node.path, thrown);
    }
  }
  await copier.finish();
  signal.throwIfAborted();
  stop.abort();
  await held.requireUnswitched();

  const { saved, failedCount } = progress;
  terminal.draw('');
  const unanswered = [...notes.silent];
  if (context.json) {
    const synced = syncs && { unchanged, deleted };
    const partial = unanswered.length > 0 && { unanswered };
    await terminal.writeJson({
      root,
      directory,
      ...saved,
      failed,
      failedCount,
      ...synced,
      ...partial,
    });
  } else {
    const rest = syncs
      ? `; ${formatCount(unchanged)} unchanged, ${formatCount(deleted)} deleted`
      : '';
    const failures = failedCount > 0 ? `; ${formatCount(failedCount)} failed` : '';
    terminal.message(
      `saved ${plural(saved.files, 'file')} (${formatSize(saved.bytes)}) in ${printable(directory)}${rest}${failures}`,
    );
  }
  await requireAllMembers(client, unanswered, `files of ${root} may be missing`);
  if (files.length + folders.length + failedCount === 0) {
    throw new RingloadError('not_found', `${root} lists no file`);
  }
  return failedCount === 0 ? 0 : 1;
}

/** The paths that have one of these below them. */
function directoriesOf(copies: readonly FileDownload[]): Set<string> {
  const directories = new Set<string>();
  for (const { node } of copies) {
    for (let end = node.path.lastIndexOf('/'); end > 0; end = node.path.lastIndexOf('/', end - 1)) {
      const above = node.path.slice(0, end);
      if (directories.has(above)) break;
      directories.add(above);
    }
  }
  return directories;
}

async function openPeers(
  context: CliContext,
  { clusterId, snapshots }: { readonly clusterId: string | undefined; readonly snapshots: string },
  signal: AbortSignal,
): Promise<Peers> {
  const { peers, token, caFile } = await context.access();
  return new Peers({
    settings: { peers, caFile },
    token: () => token,
    snapshots,
    cluster: () => clusterId,
    ca: caFile === undefined ? undefined : await authoritiesIn(caFile),
    counters: { rangeRequests: 0, batchRequests: 0, fetchedBytes: 0 },
    logger: silentLogger,
    signal,
  });
}
