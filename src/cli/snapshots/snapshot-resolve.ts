/** `snapshot resolve`: turns a tag, which can move, into a name that cannot, for the start of a server. */
import { invalidArgument, RingloadError } from '../../base/errors.ts';
import { cited, shell } from '../../base/text/shell.ts';
import type { RingloadClient } from '../../client/client.ts';
import type { CliContext } from '../context.ts';
import { type CommandInput, withoutSlash } from '../input.ts';
import { requireCurrent } from '../partial.ts';
import { printable } from '../text/format.ts';
import { hubIndexOf, whyNoRepository } from '../text/reader-addresses.ts';
import { oneSnapshotArguments } from './snapshot-names.ts';

export async function runSnapshotResolve(
  context: CliContext,
  input: CommandInput,
): Promise<number> {
  const [typed, name = 'current'] = oneSnapshotArguments(input, 1);
  const asked = withoutSlash(typed);
  const client = await context.connect();
  const { snapshots, stale } = await client.snapshots.lookUp({ path: asked, id: name });
  const [snapshot] = snapshots;
  if (!snapshot) {
    requireCurrent(stale);
    const list = cited(shell`ringload snapshot list ${asked}` + context.peerFlag);
    throw new RingloadError(
      'not_found',
      `${asked} has no snapshot '${name}': ${list} shows its ids and tags`,
    );
  }
  const { id, root } = snapshot;
  const path = snapshot.path + asked.slice(root.length);
  const commit = input.flag('commit') ? await commitOf(client, asked, id, path) : undefined;
  await context.print({ id, path, commit }, () => [commit ?? printable(path)]);
  requireCurrent(stale);
  return 0;
}

/** It asks by the id, because the tag may move between two calls. */
async function commitOf(
  client: RingloadClient,
  path: string,
  id: string,
  versionedPath: string,
): Promise<string> {
  const index = hubIndexOf(path);
  if (index !== undefined) return (await client.stat(`${versionedPath}/${index}`)).version;
  const name = await client.repositories.nameOf(path);
  if (name === undefined) throw invalidArgument(`${whyNoRepository(path)}, so it has no commit`);
  return client.repositories.commitOf(name, id);
}
