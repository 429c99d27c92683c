/** `snapshot list`, `tag`, `untag`, `promote`, `rollback`, `hand-over` and `remove`, and what other commands say of lost snapshots. */
import { cited, shell } from '../../base/text/shell.ts';
import { invalidArgument, toRingloadError } from '../../base/errors.ts';
import { parseSelectors, selectionText } from '../../base/model/copies.ts';
import type { RingloadClient } from '../../client/client.ts';
import { resumeAdviceOf } from '../../findings/schedule-checks.ts';
import type { EndedTag } from '../../retention/cache-report.ts';
import type { CliContext } from '../context.ts';
import { withPeer } from '../findings.ts';
import {
  formatCount,
  formatSize,
  formatTime,
  isNamed,
  plural,
  printable,
  tableLines,
} from '../text/format.ts';
import { tagText } from '../text/tags.ts';
import { printWarnings } from '../text/warn.ts';
import { type CommandInput, withoutSlash } from '../input.ts';
import { requireCurrent } from '../partial.ts';
import { fewerCopiesText } from '../../base/model/snapshots/snapshot-risk.ts';
import type { SnapshotStatus } from '../../contract/values.ts';
import { namedJobLines, namedJobsAt } from './named-jobs.ts';
import { oneSnapshotArguments, snapshotArguments } from './snapshot-names.ts';

export async function runSnapshotList(context: CliContext, input: CommandInput): Promise<number> {
  const [path] = input.args.length > 0 ? snapshotArguments(input) : [];
  const client = await context.connect();
  const list = await client.snapshots.list(path, input.flag('check'), true);
  const { snapshots, stale } = list;
  const hasTags = snapshots.some(({ tags, formerTags, pinned }) => tags ?? formerTags ?? pinned);
  const hasMakers = snapshots.some(({ madeBy }) => isNamed(madeBy));
  const rows = snapshots.map((each) => [
    `${each.id}${each.current ? ' (current)' : ''}${each.imported ? ' (import)' : ''}${each.staged ? ' (staged)' : ''}`,
    formatTime(each.createdAtMs).replace(/\.\d+Z$/, 'Z'),
    formatCount(each.fileCount),
    formatSize(each.bytes),
    freesText(each),
    ...(hasMakers ? [printable(each.madeBy)] : []),
    printable(
      each.holders.map(({ name, by }) => (isNamed(by) ? `${by} at ${name}` : name)).join(', '),
    ) || '-',
    ...(hasTags ? [tagsText(each)] : []),
    printable(each.path),
  ]);
  const lost = snapshots.filter(isIncomplete);
  const jobs = await namedJobsAt(client, path);
  await context.print({ ...list, ...(jobs.length > 0 && { jobs }) }, () => [
    ...(rows.length > 0
      ? tableLines(
          [
            'ID',
            'TIME',
            '>FILES',
            '>BYTES',
            '>REMOVAL FREES',
            ...(hasMakers ? ['PRINCIPAL'] : []),
            'IN USE BY',
            ...(hasTags ? ['TAGS'] : []),
            'PATH',
          ],
          rows,
        )
      : ["no snapshots: 'ringload load PATH --snapshot' makes one"]),
    ...togetherLines(snapshots),
    ...ownerLines(snapshots),
    ...snapshots.flatMap((it) =>
      it.wantedReplicaCount ? printable(fewerCopiesText(it, it.wantedReplicaCount)) : [],
    ),
    ...lostLines(lost),
    ...namedJobLines(jobs),
  ]);
  if (lost.length > 0) return 1;
  requireCurrent(stale);
  return 0;
}

/** The current snapshot goes only with all others. */
function freesText({ frees, current }: SnapshotStatus): string {
  if (!frees) return '?';
  return `${frees.isAtMost && frees.bytes > 0 ? 'up to ' : ''}${formatSize(frees.bytes)}${current ? ' (--all)' : ''}`;
}

/** Files that several old snapshots share are in no row of the table. */
function togetherLines(snapshots: readonly SnapshotStatus[]): string[] {
  return [...Map.groupBy(snapshots, ({ root }) => root)].flatMap(([root, all]) => {
    const { earlierBytes = 0, isAtMost } = all.find(({ current }) => current)?.frees ?? {};
    const others = all.filter(({ current }) => !current);
    if (earlierBytes <= others.reduce((sum, { frees }) => sum + (frees?.bytes ?? 0), 0)) return [];
    const size = `${isAtMost ? 'up to ' : ''}${formatSize(earlierBytes)}`;
    return printable(`removing all snapshots of ${root} but the current one frees ${size}`);
  });
}

/** Mostly the owner has made the current snapshot, which the table shows. */
function ownerLines(snapshots: readonly SnapshotStatus[]): string[] {
  return snapshots.flatMap(({ current, root, madeBy, owner = madeBy }) =>
    current && owner !== madeBy && isNamed(owner) ? printable(`${owner} owns ${root}`) : [],
  );
}

function tagsText({ tags = [], formerTags = [], pinned }: SnapshotStatus): string {
  const formers = formerTags.map((it) => `(was ${tagText(it)})`);
  return (
    printable([...tags.map(tagText), ...formers, ...(pinned ? ['(pinned)'] : [])].join(', ')) || '-'
  );
}

export async function runSnapshotTag(context: CliContext, input: CommandInput): Promise<number> {
  const tag = input.argument(1);
  const [path, , id] = oneSnapshotArguments(input, 2);
  const on = placesOf(input);
  const client = await context.connect();
  const snapshot = await client.snapshots.tag({
    path,
    tag,
    ...(id !== undefined && { id }),
    ...(input.flag('move') && { move: true }),
    ...(on && { on }),
  });
  const places = snapshot.tags?.find(({ name }) => name === tag)?.on;
  const where = places ? ` on ${selectionText(places)}` : '';
  await context.print(snapshot, () => [
    `the tag ${tag} keeps snapshot ${snapshot.id}${where}: ${printable(snapshot.path)}`,
  ]);
  return 0;
}

/** Undefined: the tag keeps the places that it has. */
function placesOf(input: CommandInput): string[] | undefined {
  const given = input.list('on');
  if (given.length === 0) return input.flag('unplace') ? [] : undefined;
  if (input.flag('unplace')) throw invalidArgument('--on and --unplace cannot be used together');
  return [...parseSelectors('--on', given)];
}

export async function runSnapshotPromote(
  context: CliContext,
  input: CommandInput,
): Promise<number> {
  const [path, id] = oneSnapshotArguments(input, 1);
  if (id === undefined) throw invalidArgument('name the snapshot to promote, by its id or a tag');
  const republish = input.text('republish');
  const client = await context.connect();
  const request = { path, id, ...(republish !== undefined && { republish }) };
  const snapshot = await client.snapshots.promote(request);
  await context.print(snapshot, () => [
    `the current snapshot of ${printable(snapshot.root)} is ${snapshot.id}; running jobs keep the snapshot that they have`,
  ]);
  return 0;
}

export async function runSnapshotUntag(context: CliContext, input: CommandInput): Promise<number> {
  const [[path], tag] = [snapshotArguments(input), input.argument(1)];
  const client = await context.connect();
  const untagged = await client.snapshots.untag({ path, tag });
  await context.print(untagged, () => [
    untagged.removed
      ? `removed the tag ${tag}, and snapshot ${untagged.id}, which only that tag has kept`
      : `removed the tag ${tag} of snapshot ${untagged.id}`,
  ]);
  return 0;
}

export function endedTagLines(tags: readonly EndedTag[] = []): string[] {
  return tags.map(({ root, name, by }) =>
    printable(`ended the tag ${name} of ${root}, which ${by} has made`),
  );
}

export async function runSnapshotRollback(
  context: CliContext,
  input: CommandInput,
): Promise<number> {
  const [path, id] = oneSnapshotArguments(input, 1);
  const client = await context.connect();
  const snapshot = await client.snapshots.rollBack({ path, ...(id !== undefined && { id }) });
  const schedules = await client.schedules.list();
  const paused = schedules.filter((it) => it.paused && it.spec.path === snapshot.root);
  const isLive = await client.isLive(snapshot.root).catch(() => false);
  await context.print(snapshot, () => [
    isLive
      ? `the current snapshot of ${printable(snapshot.root)} is ${snapshot.id}`
      : `rolled ${printable(snapshot.root)} back to snapshot ${snapshot.id}; running training jobs keep the snapshot that they have mounted`,
    ...paused.map((it) =>
      printable(withPeer(`the path's schedule is paused; ${resumeAdviceOf(it)}`, context.peerFlag)),
    ),
  ]);
  if (snapshot.warning) context.terminal.error(`ringload: warning: ${printable(snapshot.warning)}`);
  return 0;
}

export async function runSnapshotHandOver(
  context: CliContext,
  input: CommandInput,
): Promise<number> {
  const [path, to] = [input.argument(0), input.argument(1)];
  const client = await context.connect();
  const snapshot = await client.snapshots.handOver({ path, to });
  await context.print(snapshot, () => [
    printable(`${to} owns ${snapshot.root}, with its schedule and the former owner's publications`),
  ]);
  const { owners } = await client.usage();
  const { keptBytes = 0, maxKept = Infinity } = owners.find(({ name }) => name === to) ?? {};
  if (keptBytes > maxKept) {
    const excess = `${to} now keeps ${formatSize(keptBytes)}, and may keep ${formatSize(maxKept)} (maxKept)`;
    printWarnings(context.terminal, [
      `${excess}, so its publications may fail: raise that limit, or remove snapshots`,
    ]);
  }
  return 0;
}

export async function runSnapshotRemove(context: CliContext, input: CommandInput): Promise<number> {
  const [path, id] = oneSnapshotArguments(input, 1);
  const all = input.flag('all');
  if (all === (id !== undefined)) throw invalidArgument('name the id of a snapshot, or give --all');
  const client = await context.connect();
  const force = input.flag('force');
  let endedTags: readonly EndedTag[] | undefined;
  const request = { path, force, ...(id === undefined ? { all } : { id }) };
  const before = all ? await client.schedules.list().catch(() => []) : [];
  const removed = await client.snapshots.remove(request, (tags) => (endedTags = tags));
  const after = before.length > 0 ? await client.schedules.list().catch(() => before) : [];
  const hasEndedSchedule = before.some(
    ({ id: own, spec }) => spec.path === withoutSlash(path) && !after.some((it) => it.id === own),
  );
  const schedule = hasEndedSchedule ? ', and its schedule' : '';
  const free = cited(shell`ringload cache free ${path}` + context.peerFlag);
  await context.print({ removed, endedTags }, () => [
    all
      ? `removed ${plural(removed.length, 'snapshot')} of ${printable(path)}${schedule}; the store is unchanged`
      : `removed snapshot ${removed.join(', ')}`,
    ...endedTagLines(endedTags),
    ...(all
      ? [
          printable(
            `loads can now evict its files, except pinned ones; to remove them at once, run ${free}`,
          ),
        ]
      : []),
  ]);
  return 0;
}

/** The snapshots of which the reachable peers lack files. A failed check is only a warning. */
export async function lostSnapshots(
  context: CliContext,
  client: RingloadClient,
): Promise<SnapshotStatus[]> {
  try {
    return (await client.snapshots.list(undefined, true)).snapshots.filter(isIncomplete);
  } catch (thrown) {
    const { code, message } = toRingloadError(thrown);
    if (code === 'cancelled') throw thrown;
    const advice = "'ringload snapshot list --check' shows whether one has lost files";
    context.terminal.error(
      `ringload: warning: snapshots were not checked (${printable(message)}): ${advice}`,
    );
    return [];
  }
}

function isIncomplete({ missing }: SnapshotStatus): boolean {
  return (missing?.count ?? 0) > 0;
}

export function lostLines(lost: readonly SnapshotStatus[]): string[] {
  return lost.map(({ id, root, fileCount, missing: { count = 0, examples = [] } = {} }) => {
    const example = examples[0] === undefined ? '' : `, such as ${examples[0]}`;
    const files = `${formatCount(count)} of ${plural(fileCount, 'file')}`;
    return printable(
      `snapshot ${id} of ${root} is lost in part: no reachable peer has ${files}${example}`,
    );
  });
}
