/** `mount add|list|set|remove`: the mounts of the cluster. */
import type { PeerId } from '../../base/ids.ts';
import { parseMountSettings } from '../../config/cluster-mount.ts';
import { formatMountSettings, splitMount } from '../../config/schema/list-items.ts';
import type {
  MountAnswer,
  MountAtPeer,
  MountList,
  MountRecord,
  MountView,
} from '../../http/services.ts';
import type { RingloadClient } from '../client/client.ts';
import type { CliContext } from '../context.ts';
import { formatCount, plural, printable, tableLines } from '../format.ts';
import { type CommandInput, withoutSlash } from '../command.ts';

type Names = ReadonlyMap<PeerId, string>;

export async function runMountAdd(context: CliContext, input: CommandInput): Promise<number> {
  const request = requestOf(input);
  return changeMount(context, (client) => client.mounts.add(request));
}

export async function runMountSet(context: CliContext, input: CommandInput): Promise<number> {
  const request = requestOf(input);
  return changeMount(context, (client) => client.mounts.set(request));
}

/** The settings are arguments of their own, or follow the path as in `serve --mount`. */
function requestOf({ args: [mount = '', ...more] }: CommandInput) {
  const [path, ...settings] = splitMount(mount);
  return { path: withoutSlash(path), ...parseMountSettings([...settings, ...more]) };
}

async function changeMount(
  context: CliContext,
  change: (client: RingloadClient) => Promise<MountAnswer>,
): Promise<number> {
  return context.withClient(async (client) => {
    const answer = await change(client);
    const { mount, waitingFor } = answer;
    const list = await client.mounts.list();
    const names = await namesOf(client);
    await context.print(answer, () => [`${printable(mount.path)}  ${settingsText(mount)}`]);
    tellLate(context, waitingFor, names);
    const view = list.mounts.find(({ path }) => path === mount.path);
    for (const line of view ? troublesOf(view, names) : []) context.terminal.message(line);
    return 0;
  });
}

export async function runMountRemove(context: CliContext, input: CommandInput): Promise<number> {
  const path = withoutSlash(input.argument(0));
  return context.withClient(async (client) => {
    const answer = await client.mounts.remove(path);
    await context.print(answer, () => [
      answer.removed
        ? `removed ${printable(path)}; what was cached of it is freed`
        : `the cluster has no mount ${printable(path)}`,
    ]);
    const names = await namesOf(client);
    tellLate(context, answer.waitingFor, names);
    const left = (await client.mounts.list()).mounts.find((mount) => mount.path === path);
    if (left) {
      const peers = left.peers.map(({ id }) => names.get(id) ?? id).join(', ');
      context.terminal.message(
        `ringload: ${printable(`${path} stays mounted by the configuration of ${peers}`)}`,
      );
    }
    return 0;
  });
}

export async function runMountList(context: CliContext): Promise<number> {
  return context.withClient(async (client) => {
    const list = await client.mounts.list();
    const names = await namesOf(client);
    if (list.mounts.length === 0 && !context.json) context.terminal.message('no mounts');
    else await context.print(list, () => mountLines(list, names));
    return 0;
  });
}

function mountLines({ mounts, unanswered }: MountList, names: Names): string[] {
  const troubles = mounts.flatMap((mount) => troublesOf(mount, names));
  const silent = unanswered.map((id) => `peer ${names.get(id) ?? id} does not answer`);
  const notes = [...troubles, ...silent];
  return [
    ...tableLines(
      ['MOUNT', 'SOURCE', 'STORE', 'SETTINGS'],
      mounts.map((mount) => [
        printable(mount.path),
        mount.source,
        storeText(mount),
        printable(settingsText(mount)),
      ]),
    ),
    ...(notes.length > 0 ? ['', ...notes.map(printable)] : []),
  ];
}

/** On how many of the peers that have the mount its store can be used. */
function storeText({ peers }: MountView): string {
  const usable = peers.filter(({ reachable }) => reachable === true).length;
  if (usable === peers.length) return `ok on ${plural(peers.length, 'peer')}`;
  return `ok on ${formatCount(usable)} of ${plural(peers.length, 'peer')}`;
}

function troublesOf({ path, peers }: MountView, names: Names): string[] {
  const nameOf = ({ id }: MountAtPeer): string => names.get(id) ?? id;
  const endpoints = new Map<string, string[]>();
  for (const peer of peers) {
    const { endpoint } = peer;
    if (endpoint === undefined) continue;
    endpoints.set(endpoint, [...(endpoints.get(endpoint) ?? []), nameOf(peer)]);
  }
  const places = [...endpoints].map(([endpoint, users]) => `${endpoint} by ${users.join(', ')}`);
  return [
    ...peers
      .filter(({ reachable }) => reachable === false)
      .map((peer) => `peer ${nameOf(peer)} cannot use the store of ${path}: ${peer.reason ?? ''}`),
    ...(endpoints.size > 1 ? [`${path} is reached at ${places.join(', at ')}`] : []),
  ];
}

/** The settings as `mount add` takes them. */
function settingsText(mount: MountRecord): string {
  const texts = formatMountSettings({ ...mount });
  return texts.length === 0 ? '-' : texts.join(' ');
}

function tellLate(context: CliContext, waitingFor: readonly PeerId[], names: Names): void {
  if (waitingFor.length === 0) return;
  const peers = waitingFor.map((id) => names.get(id) ?? id).join(', ');
  context.terminal.message(
    `ringload: ${printable(`not confirmed by ${peers}: the change is in force there when the peer is back`)}`,
  );
}

async function namesOf(client: RingloadClient): Promise<Names> {
  const { members } = await client.cluster();
  return new Map(members.map(({ id, address }) => [id, address]));
}
