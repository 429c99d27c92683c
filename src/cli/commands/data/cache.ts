/** `cache free|check|pin|unpin|rule|rules`, and the same commands with Alluxio's names. */
import { shell } from '../../../base/text/shell.ts';
import { invalidArgument } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import type {
  Amount,
  CheckedFile,
  CheckReport,
  FreeReport,
} from '../../../retention/cache-report.ts';
import type { RuleAnswer } from '../../../client/responses.ts';
import type { RuleRequest } from '../../../client/client.ts';
import { type CommandInput, withoutSlash } from '../../input.ts';
import type { CliContext } from '../../context.ts';
import { endedTagLines } from '../../snapshots/snapshot.ts';
import { namesOf } from '../../partial.ts';
import {
  type Field,
  fieldLines,
  formatCount,
  formatDuration,
  formatPercent,
  formatSize,
  formatTime,
  type NameOf,
  plural,
  printable,
  tableLines,
} from '../../text/format.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import { printWarnings } from '../../text/warn.ts';

export async function runCacheFree(context: CliContext, input: CommandInput): Promise<number> {
  const path = pathOf(input);
  const client = await context.connect();
  const report = await client.freePath(path, { evenPinned: input.flag('evenPinned') });
  const nameOf = await namesOf(client);
  // Why ignored: the free is done, and these only add to its report.
  const [job, { snapshots = [] } = {}] = await Promise.all([
    client.jobOf({ path }).catch(() => undefined),
    report.inSnapshots && client.snapshots.list(path).catch(() => undefined),
  ]);
  const isEmpty = report.complete && report.freed.segments === 0;
  const isGivenUp = job?.state === 'FAILED' && report.pinned.segments === 0;
  await context.print(report, () => [
    ...(isGivenUp
      ? [`gave up the failed load of ${printable(path)}${isEmpty ? '; it had cached nothing' : ''}`]
      : []),
    ...(isGivenUp && isEmpty ? [] : freeLines(report, nameOf, snapshots[0]?.root)),
  ]);
  return report.complete ? 0 : 1;
}

/** `job free`. Without `--submit`, `--progress` or `--stop`, it waits like `cache free`. */
export async function runJobFree(context: CliContext, input: CommandInput): Promise<number> {
  const operations = (['submit', 'progress', 'stop'] as const).filter((name) => input.flag(name));
  const [operation, ...others] = operations;
  if (others.length > 0) throw invalidArgument('use one of --submit, --progress and --stop');
  if (operation === undefined) return runCacheFree(context, input);
  const path = pathOf(input);
  const client = await context.connect();
  if (operation === 'progress') {
    const status = await client.freeStatus(path);
    const nameOf = status.report ? await namesOf(client) : String;
    await context.print(status, () => [
      `Free for path '${printable(path)}': ${status.state}`,
      ...(status.report ? freeLines(status.report, nameOf) : []),
    ]);
    return 0;
  }
  const response =
    operation === 'submit' ? await client.submitFree(path) : await client.stopFree(path);
  await context.print(response, () => [printable(response.message)]);
  return response.success ? 0 : 1;
}

/** @param root a directory whose snapshots have kept files */
function freeLines(report: FreeReport, nameOf: NameOf, root?: string): string[] {
  const { freed, leased, inSnapshots, pinned, peers, complete } = report;
  const inLoads = {
    segments: leased.segments - (inSnapshots?.segments ?? 0),
    bytes: leased.bytes - (inSnapshots?.bytes ?? 0),
  };
  const isDown = (peer: FreeReport['peers'][number]): boolean => complete || peer.isDown === true;
  const failed = peers.filter(({ error }) => error !== undefined);
  const amountText = ({ bytes }: Amount): string => formatSize(bytes);
  const isKept = leased.segments + pinned.segments > 0;
  const nothing = isKept || !complete ? 'nothing' : 'nothing: none of its bytes were cached';
  const rows = peers.map((peer) => [
    printable(nameOf(peer.id)),
    amountText(peer.freed),
    peer.error === undefined
      ? ''
      : `${isDown(peer) ? 'is down' : `did not respond (${printable(peer.error)})`}, and frees the path when it is back`,
  ]);
  const hasRows = freed.segments > 0 || failed.length > 0;
  return [
    ...fieldLines([
      ['freed', freed.segments > 0 ? `${amountText(freed)}, counting all copies` : nothing],
      inLoads.segments > 0 && ['kept', `${amountText(inLoads)}: a running load needs them`],
      inSnapshots !== undefined && [
        'kept',
        `${amountText(inSnapshots)}: snapshots need them; ${snapshotAdviceOf(report.path, root)}`,
      ],
      pinned.segments > 0 && [
        'kept',
        `${amountText(pinned)}: pinned by a rule (--even-pinned frees them, too)`,
      ],
      (complete ? failed.length > 0 : !failed.every(isDown)) && [
        'result',
        complete
          ? 'complete: a free does not wait for members that are down'
          : 'incomplete: a member did not respond and may still have the files; free again when it is back or counts as down',
      ],
      ['path', printable(report.path)],
    ]),
    ...endedTagLines(report.endedTags),
    ...(hasRows
      ? ['', ...tableLines(['PEER', '>FREED', failed.length > 0 ? 'NOTE' : ''], rows)]
      : []),
  ];
}

/** Never advises the removal of more than was to be freed. */
function snapshotAdviceOf(path: string, root: string | undefined): string {
  if (root === undefined) return `'ringload snapshot list' shows them`;
  return root === path || !isAtOrBelow(root, path)
    ? `to remove these, run: ${shell`ringload snapshot remove ${root} --all`}`
    : `a part of ${printable(root)} cannot be freed, so publish that directory without these files, and remove its earlier snapshots`;
}

/** Exit code 0 when the whole path is known to be cached, else 1. */
export async function runCacheCheck(context: CliContext, input: CommandInput): Promise<number> {
  const path = pathOf(input);
  const showsFiles = input.flag('files');
  const { terminal } = context;
  const client = await context.connect();
  let count = 0;
  if (context.json) await terminal.write('{"files":[');
  const report = await client.checkPath(path, {
    asksStore: !input.flag('cachedOnly'),
    onFile: async (file) => {
      if (context.json) {
        if (showsFiles)
          await terminal.write(`${count === 0 ? '\n' : ',\n'}${JSON.stringify(file)}`);
      } else if (showsFiles) await terminal.writeLine(checkedFileLine(file));
      count += 1;
    },
  });
  if (context.json) await terminal.write(`],\n"report":${JSON.stringify(report)}}\n`);
  else for (const line of checkLines(report, await namesOf(client))) await terminal.writeLine(line);
  // Without the store's listing, the files that only silent members know are in no count.
  const lacksNames = input.flag('cachedOnly')
    ? report.unanswered.length > 0
    : report.storeError !== undefined;
  return report.residentFiles === report.files && report.files > 0 && !lacksNames ? 0 : 1;
}

const COPIES_SHOWN_COUNT = 4;

/** Numbers of copies with their bytes: the first few, and of the others each last one with these bytes. */
function shownCopies(replicaBytes: readonly number[]): (readonly [number, number])[] {
  return replicaBytes
    .map((bytes, copy) => [copy + 1, bytes] as const)
    .filter(([count, bytes]) => count <= COPIES_SHOWN_COUNT || bytes !== replicaBytes[count]);
}

function checkedFileLine({ path, sizeBytes, state, mayBeLost, replicaBytes }: CheckedFile): string {
  const shares =
    sizeBytes === 0
      ? ['100%']
      : shownCopies(replicaBytes).map(([, part]) => formatPercent(part, sizeBytes));
  const note =
    state === 'loaded' || state === 'unchecked' ? '' : `  (${mayBeLost ? 'missing' : state})`;
  return `${shares.join('/')}  ${formatSize(sizeBytes)}  ${printable(path)}${note}`;
}

function checkLines(report: CheckReport, nameOf: NameOf): string[] {
  const {
    files,
    sizeBytes,
    residentFiles,
    residentBytes,
    mayBeLostFiles = 0,
    replicaBytes,
  } = report;
  const states = { ...report.states, 'not-loaded': report.states['not-loaded'] - mayBeLostFiles };
  const others = (['outdated', 'not-loaded', 'gone', 'unchecked'] as const)
    // If no file was compared with the store, the reader has asked for that or is told why.
    .filter((state) => states[state] > 0 && (state !== 'unchecked' || states[state] < files))
    .map((state) => `${formatCount(states[state])} ${state}`);
  return [
    ...fieldLines([
      ['cached', cachedText(report)],
      ['path', printable(report.path)],
      ['files', `${formatCount(residentFiles)} of ${formatCount(files)} fully cached`],
      ['bytes', `${formatSize(residentBytes)} of ${formatSize(sizeBytes)}`],
      ...shownCopies(replicaBytes)
        .slice(1)
        .map(([count, bytes]): Field => [
          `in ${String(count)} copies`,
          formatPercent(bytes, sizeBytes),
        ]),
      others.length > 0 && ['of these', others.join(', ')],
      mayBeLostFiles > 0 && [
        'missing',
        `${plural(mayBeLostFiles, 'file')} of a loaded path: on a peer that is unreachable or gone, or new since the load. Start that peer, or load again`,
      ],
      report.storeError !== undefined && [
        'note',
        `only files that the cluster knows, because the store failed: ${printable(report.storeError)}`,
      ],
    ]),
    ...Object.entries(report.peerBytes).map(
      ([peer, bytes]) => `  ${printable(nameOf(peer as PeerId))} holds ${formatSize(bytes)}`,
    ),
    ...Object.entries(report.lackingBytes ?? {}).map(
      ([peer, bytes]) =>
        `  ${printable(nameOf(peer as PeerId))} lacks ${formatSize(bytes)} of its copy`,
    ),
    ...report.unanswered.map((peer) => `  ${printable(nameOf(peer))} could not be asked`),
  ];
}

function cachedText(report: CheckReport): string {
  const { files, sizeBytes, residentFiles, residentBytes, replicaBytes, unanswered } = report;
  if (files === 0) return 'there are no files below this path';
  // Of empty files only the records count.
  if (sizeBytes === 0) return formatPercent(residentFiles, files);
  const [, twiceBytes = 0] = replicaBytes;
  const silent = unanswered.length > 0 ? ` on the peers that respond` : '';
  const isUneven = twiceBytes > 0 && twiceBytes < residentBytes;
  const twice = isUneven
    ? `, but only ${formatPercent(twiceBytes, sizeBytes)} has a second copy${silent}`
    : '';
  return formatPercent(residentBytes, sizeBytes) + twice;
}

export async function runPin(
  context: CliContext,
  input: CommandInput,
  pinned: boolean,
): Promise<number> {
  const priority = input.text('priority');
  const change = { pinned: pinned ? true : null, ...(priority !== undefined && { priority }) };
  return setRule(context, { path: pathOf(input), ...change });
}

/** Alluxio's `priority add --path P --priority C`. */
export async function runPriorityAdd(context: CliContext, input: CommandInput): Promise<number> {
  const priority = input.text('priority');
  if (priority === undefined) throw invalidArgument('--priority is missing: high, medium or low');
  return setRule(context, { path: pathOf(input), priority });
}

/** Changes the rule of a path. Without changes, shows the rules that apply to the path. */
export async function runRule(context: CliContext, input: CommandInput): Promise<number> {
  const path = pathOf(input);
  const names = ['priority', 'ttl', 'quota', 'freshness'] as const;
  if (input.flag('remove')) {
    const nothing = Object.fromEntries(names.map((name) => [name, null]));
    return setRule(context, { path, pinned: null, ...nothing });
  }
  const changes = names.flatMap((name) => {
    const given = input.text(name);
    return given === undefined ? [] : [[name, given === 'none' ? null : given] as const];
  });
  if (changes.length === 0) return listRules(context, path);
  return setRule(context, { path, ...Object.fromEntries(changes) });
}

/** Lists all rules, or the rules that apply to a path. */
export async function listRules(context: CliContext, path?: string): Promise<number> {
  const client = await context.connect();
  const rules = await client.rules(path);
  if (rules.length === 0 && !context.json) context.terminal.message('no rules');
  else await context.print({ rules }, () => ruleTable(rules));
  return 0;
}

async function setRule(context: CliContext, request: RuleRequest): Promise<number> {
  const client = await context.connect();
  const { rule, warning } = await client.changeRule(request);
  printWarnings(context.terminal, warning);
  await context.print({ rule }, () =>
    rule ? ruleTable([rule]) : [`no rule for ${printable(request.path)}`],
  );
  if (!rule && !context.json)
    context.terminal.message('done: the path has no rule of its own left');
  return 0;
}

function ruleTable(rules: readonly RuleAnswer[]): string[] {
  return tableLines(
    ['PINNED', 'PRIORITY', 'TTL', 'QUOTA', 'FRESHNESS', 'PATH'],
    rules.map(({ path, pinned, priority, ttlMs, quotaBytes, freshness, keepUntilMs }) => [
      pinnedText(pinned, keepUntilMs),
      priority ?? '-',
      ttlMs === undefined ? '-' : formatDuration(ttlMs),
      quotaBytes === undefined ? '-' : formatSize(quotaBytes),
      printable(freshness ?? '-'),
      printable(path),
    ]),
  );
}

function pinnedText(isPinned = false, untilMs?: number): string {
  if (untilMs !== undefined) return isPinned ? `until ${formatTime(untilMs)}` : 'suspended';
  return isPinned ? 'yes' : '-';
}

function pathOf(input: CommandInput): string {
  const path = input.text('path') ?? input.args[0];
  if (path === undefined) throw invalidArgument('the path is missing');
  return withoutSlash(path);
}
