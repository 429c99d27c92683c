/** `mount add|list|set|remove`: the mounts of the cluster. */
import { cited, shell } from '../../../base/text/shell.ts';
import type { PeerId } from '../../../base/ids.ts';
import { storeDurationWarnings } from '../../../base/text/bare-durations.ts';
import { parseMountSettings } from '../../../admin/config/cluster-mount.ts';
import { formatMountSettings, splitMount } from '../../../admin/config/schema/list-items.ts';
import type { MountList, MountRecord, MountView } from '../../../contract/values.ts';
import { withoutRequestId } from '../../../findings/findings.ts';
import { respelled } from '../../../stores/table.ts';
import type { CliContext } from '../../context.ts';
import {
  formatCount,
  type NameOf,
  peerNames,
  plural,
  printable,
  tableLines,
} from '../../text/format.ts';
import { printWarnings } from '../../text/warn.ts';
import { type CommandInput, withoutSlash } from '../../input.ts';

/** The settings are arguments of their own, or follow the path as in `serve --mount`. */
function requestOf({ args: [mount = '', ...more] }: CommandInput) {
  const [path, ...settings] = splitMount(mount);
  return { path: withoutSlash(path), ...parseMountSettings([...settings, ...more]) };
}

export async function runMountChange(
  context: CliContext,
  input: CommandInput,
  change: 'add' | 'set',
): Promise<number> {
  const request = requestOf(input);
  printWarnings(context.terminal, storeDurationWarnings([request]));
  const client = await context.connect();
  const response = await client.mounts[change](request, { force: input.flag('force') });
  const { mount, waitingFor, warning } = response;
  printWarnings(context.terminal, warning === undefined ? [] : [warning]);
  const list = await client.mounts.list();
  const nameOf = peerNames(await client.cluster());
  const view = list.mounts.find(({ path }) => path === mount.path);
  const done = change === 'add' ? 'added' : 'changed';
  const failures = view ? failuresOf(view, nameOf) : [];
  const isUnusable = failures.length > 0 && !view?.peers.some(({ reachable }) => reachable);
  const settings = formatMountSettings({ ...mount }).join(' ');
  const result = `${done} the store ${mount.path}${settings && ` (${settings})`}`;
  const state = isUnusable ? ', but no peer can use it' : view && `: ${storeText(view)}`;
  await context.print(response, () => [printable(result + (state ?? ''))]);
  const { peerFlag } = context;
  for (const { who, reason } of failures) {
    const cause =
      isUnusable && failures.length === 1 ? reason : failureText(mount.path, { who, reason });
    const advice =
      mount.endpoint !== undefined && reason.includes('cannot be reached')
        ? `if its address is wrong, run: ${shell`ringload mount set ${mount.path} endpoint=URL`}${peerFlag}`
        : `${cited(shell`ringload doctor` + peerFlag)} says how to fix it`;
    printWarnings(context.terminal, `${cause}; ${advice}`);
  }
  tellLate(context, waitingFor, nameOf);
  for (const line of view ? remarksOf(view, nameOf) : []) context.terminal.message(printable(line));
  return 0;
}

export async function runMountRemove(context: CliContext, input: CommandInput): Promise<number> {
  const path = withoutSlash(input.argument(0));
  const client = await context.connect();
  const response = await client.mounts.remove(path);
  await context.print(response, () => [
    response.removed
      ? `removed the store ${printable(path)} from the cluster, and its files from the caches; the store itself is unchanged`
      : `the cluster has no store ${printable(path)}`,
  ]);
  const nameOf = peerNames(await client.cluster());
  tellLate(context, response.waitingFor, nameOf);
  const canonical = withoutSlash(respelled(path));
  const left = (await client.mounts.list()).mounts.find((mount) => mount.path === canonical);
  if (left) {
    const peers = left.peers.map(({ id }) => nameOf(id)).join(', ');
    context.terminal.message(
      `ringload: ${printable(`${path} stays in the configuration of ${peers}`)}`,
    );
  }
  return 0;
}

export async function runMountList(context: CliContext): Promise<number> {
  const client = await context.connect();
  const list = await client.mounts.list();
  const nameOf = peerNames(await client.cluster());
  if (list.mounts.length === 0 && !context.json) context.terminal.message('no stores');
  else await context.print(list, () => mountLines(list, nameOf));
  return 0;
}

function mountLines({ mounts, unanswered }: MountList, nameOf: NameOf): string[] {
  const troubles = mounts.flatMap((mount) => [
    ...failuresOf(mount, nameOf).map((failure) => failureText(mount.path, failure)),
    ...remarksOf(mount, nameOf),
  ]);
  const silent = unanswered.map((id) => `peer ${nameOf(id)} does not answer`);
  const notes = [...troubles, ...silent];
  return [
    ...tableLines(
      ['STORE', 'SOURCE', 'STATE', 'BUCKET', 'SETTINGS'],
      mounts.map((mount) => [
        printable(mount.path),
        mount.source,
        storeText(mount),
        [...new Set(mount.peers.flatMap(({ bucket }) => bucket ?? []))].join(', ') || '-',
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
  if (usable === 0) {
    const failing = peers.filter(({ reachable }) => reachable === false).length;
    return failing === 0 ? 'no response yet' : `fails on ${plural(failing, 'peer')}`;
  }
  return `ok on ${formatCount(usable)} of ${plural(peers.length, 'peer')}`;
}

interface StoreFailure {
  readonly who: string;
  readonly reason: string;
}

/** One for each reason, however many peers have it. */
function failuresOf({ peers }: MountView, nameOf: NameOf): StoreFailure[] {
  const failing = peers.filter(({ reachable }) => reachable === false);
  const alike = Map.groupBy(failing, ({ reason = '' }) => withoutRequestId(reason));
  return [...alike.values()].flatMap(([first, ...others]) => {
    if (!first) return [];
    const named = `peer ${nameOf(first.id)}${others.length > 0 ? ` and ${plural(others.length, 'other')}` : ''}`;
    const isAll = others.length > 0 && others.length + 1 === peers.length;
    return { who: isAll ? 'the peers' : named, reason: first.reason ?? '' };
  });
}

function failureText(path: string, { who, reason }: StoreFailure): string {
  return `${who} cannot use the store ${path}: ${reason}`;
}

function remarksOf({ path, peers }: MountView, nameOf: NameOf): string[] {
  const endpoints = new Map<string, string[]>();
  for (const peer of peers) {
    const { endpoint } = peer;
    if (endpoint === undefined) continue;
    endpoints.set(endpoint, [...(endpoints.get(endpoint) ?? []), nameOf(peer.id)]);
  }
  const places = [...endpoints].map(([endpoint, users]) => `${endpoint} by ${users.join(', ')}`);
  const whyNot = new Set(peers.flatMap(({ whyNoBucket }) => whyNoBucket ?? []));
  return [
    ...[...whyNot].map(
      (why) => `${path} is no bucket at the S3 port: ${why}; bucket=NAME gives it a name`,
    ),
    ...(endpoints.size > 1 ? [`${path} is reached at ${places.join(', at ')}`] : []),
  ];
}

/** The settings as `mount add` takes them. */
function settingsText(mount: MountRecord): string {
  const texts = formatMountSettings({ ...mount });
  return texts.length === 0 ? '-' : texts.join(' ');
}

function tellLate(context: CliContext, waitingFor: readonly PeerId[], nameOf: NameOf): void {
  if (waitingFor.length === 0) return;
  const peers = waitingFor.map(nameOf).join(', ');
  context.terminal.message(
    `ringload: ${printable(`not confirmed by ${peers}: the change is in force there when the peer is back`)}`,
  );
}
