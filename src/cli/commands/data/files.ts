/** `ls`, `stat`, `cat`, `get`, `explain`: show and read the files of the cluster. */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { EVERY_PEER } from '../../../base/model/copies.ts';
import { invalidArgument, RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { LoadFilters } from '../../../base/model/load-filters.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { FilePlacement } from '../../../contract/values.ts';
import { ifNotFound } from '../../../client/responses.ts';
import type { RingloadClient } from '../../../client/client.ts';
import { type InclusiveRange, downloadFile, lastComponent, openContent } from '../../content.ts';
import { type CommandInput, withoutSlash } from '../../input.ts';
import type { CliContext } from '../../context.ts';
import { requireAllMembers } from '../../partial.ts';
import { explainFile } from '../../text/explain.ts';
import {
  type Field,
  fieldLines,
  formatCopies,
  formatCount,
  formatSize,
  formatTime,
  peerNames,
  plural,
  printable,
  tableLines,
} from '../../text/format.ts';
import { type ListedFile, shownFiles } from '../../get/shown-files.ts';
import { splitPath } from '../../../stores/path.ts';
import { wrongSpelling } from '../../snapshots/snapshot-names.ts';

const SEGMENTS_SHOWN_MAX = 20;

export async function runLs(context: CliContext, input: CommandInput): Promise<number> {
  const root = withoutSlash(input.argument(0));
  const { terminal } = context;
  let count = 0;
  const silent = new Set<string>();
  const client = await context.connect();
  if (context.json) await terminal.write('{"files":[');
  for await (const file of shownFiles(client, root, silent)) {
    if (terminal.stdoutClosed.aborted) break;
    if (context.json) await terminal.write(`${count === 0 ? '\n' : ',\n'}${JSON.stringify(file)}`);
    else await terminal.writeLine(input.flag('l') ? longLine(file) : printable(file.path));
    count++;
  }
  const unanswered = silent.size > 0 ? `,"unanswered":${JSON.stringify([...silent])}` : '';
  if (context.json) await terminal.write(`${count === 0 ? '' : '\n'}]${unanswered}}\n`);
  await requireAllMembers(client, [...silent], `files of ${root} may be missing`);
  const wrong = count === 0 && (await wrongSpelling(context, input));
  if (wrong) throw wrong;
  if (count === 0) terminal.message(`nothing is cached at ${printable(root)}`);
  return 0;
}

export async function runStat(context: CliContext, input: CommandInput): Promise<number> {
  const client = await context.connect();
  const file = await client.stat(input.argument(0));
  const segmentCount = file.segmented ? Math.ceil(file.sizeBytes / file.segmentSizeBytes) : 1;
  const isCached = file.source === 'catalog';
  const fields: (Field | false)[] = [
    ['path', printable(file.path)],
    ['size', `${formatSize(file.sizeBytes)} (${formatCount(file.sizeBytes)} bytes)`],
    ['modified', formatTime(file.mtimeMs)],
    ['version', printable(file.version)],
    ['known from', isCached ? 'the metadata in the cluster' : 'the store, asked now'],
    isCached && ['copies', file.on ? formatCopies(file) : formatCount(file.replicaCount)],
    isCached && [
      'segments',
      file.segmented
        ? `${formatCount(segmentCount)} of ${formatSize(file.segmentSizeBytes)}`
        : 'all on the same peers',
    ],
    isCached && ['loaded by', file.loadedBy ?? 'a reader'],
  ];
  await context.print(file, () => fieldLines(fields));
  return 0;
}

export async function runCat(context: CliContext, input: CommandInput): Promise<number> {
  const range = rangeOf(input.text('range'));
  const { terminal } = context;
  const client = await context.connect();
  const content = await openContent(client, input.argument(0), range);
  for await (const chunk of content) {
    await terminal.write(chunk);
    if (terminal.stdoutClosed.aborted) break;
  }
  return 0;
}

export async function runGet(context: CliContext, input: CommandInput): Promise<number> {
  const path = input.argument(0);
  const target = input.args[1];
  const [syncs, deletes] = [input.flag('sync'), input.flag('delete')];
  // Libraries for paths turn `s3://b` into `s3:/b`.
  if (target !== undefined && splitPath(target.replace(':/', '://'))) {
    throw invalidArgument(
      `'${target}' is not a local path, and get saves only to the local disk: to write to a store, copy at the S3 port or through a FUSE mount`,
    );
  }
  if (syncs && !input.flag('recursive')) throw invalidArgument('--sync needs -r');
  if (deletes && !syncs) throw invalidArgument('--delete needs -r --sync');
  if (deletes && !target) throw invalidArgument('--delete needs the local directory: name it');
  if (input.flag('recursive')) {
    const { getTree } = await import('../../get/get-tree.ts');
    return getTree(context, { root: withoutSlash(path), directory: target ?? '.', syncs, deletes });
  }
  const file = await destinationOf(path, target);
  const client = await context.connect();
  const bytes = await downloadFile(client, path, file).catch(async (thrown: unknown) => {
    throw (await directoryError(client, path, thrown)) ?? thrown;
  });
  if (context.json) await context.terminal.writeJson({ path, file, bytes });
  else context.terminal.message(`saved ${printable(file)} (${formatSize(bytes)})`);
  return 0;
}

/** Undefined unless the file was not found because the path has files below it. */
async function directoryError(
  client: RingloadClient,
  path: string,
  thrown: unknown,
): Promise<RingloadError | undefined> {
  const { code } = toRingloadError(thrown);
  if (code !== 'not_found' && code !== 'ufs_not_found') return undefined;
  const root = withoutSlash(path);
  const first = await shownFiles(client, root)
    .next()
    .catch(() => undefined);
  if (!first?.value?.path.startsWith(`${root}/`)) return undefined;
  return new RingloadError(code, `${root} is a directory: 'ringload get -r' saves its files`);
}

export async function runExplain(context: CliContext, input: CommandInput): Promise<number> {
  const path = input.argument(0);
  const client = await context.connect();
  const [placement, cluster, jobs, loads, rules] = await Promise.all([
    // A file without a record can be explained; other errors cannot.
    client.placement(path).catch(ifNotFound),
    client.cluster(),
    client.jobs(),
    client.loadsOf(path),
    client.rules(withoutSlash(path)),
  ]);
  const { refusingFilterOf } = await import('./refusing-filter.ts');
  const filterOf = (filters: LoadFilters) => refusingFilterOf(filters, path, placement?.record);
  const explanation = explainFile(path, placement, { cluster, jobs, loads, rules, filterOf });
  const segments = placement?.segments ?? [];
  const nameOf = peerNames(cluster);
  const { loadedBy, snapshot } = placement?.record ?? {};
  const isOnlyRead = explanation.cached === 'fully' && (loadedBy ?? snapshot) === undefined;
  const lines = [
    ...fieldLines([
      [
        'cached',
        isOnlyRead ? 'yes, by a read, but it is not loaded' : EXTENT_WORDS[explanation.cached],
      ],
      ['path', printable(path)],
      [
        'segments',
        `${formatCount(explanation.residentSegmentCount)} of ${formatCount(explanation.segmentCount)} on some peer`,
      ],
      [
        'copies',
        `${formatCount(explanation.residentCopyCount)} of ${formatCount(explanation.wantedCopyCount)} on the owners`,
      ],
    ]),
    ...explanation.reasons.map((reason) => `- ${printable(reason)}`),
    ...segmentTable(
      segments,
      input.flag('all') ? Number.POSITIVE_INFINITY : SEGMENTS_SHOWN_MAX,
      nameOf,
    ),
  ];
  await context.print({ ...explanation, segments }, () => lines);
  return placement ? 0 : 3;
}

const EXTENT_WORDS = {
  fully: 'yes, with all copies',
  readable: 'yes, but copies are missing',
  partly: 'partly',
  not: 'no',
  unknown: 'not on any peer that could be asked',
} as const;

/** Parses `0-1023` or `4096-`. @throws invalid_argument */
export function rangeOf(text: string | undefined): InclusiveRange | undefined {
  if (text === undefined) return undefined;
  const match = /^(\d{1,15})-(\d{1,15})?$/.exec(text);
  const firstByte = Number(match?.[1]);
  const lastByte = match?.[2] === undefined ? undefined : Number(match[2]);
  if (!match || (lastByte !== undefined && lastByte < firstByte)) {
    throw invalidArgument(`--range takes first-last or first-, counted from 0, not '${text}'`);
  }
  return lastByte === undefined ? { firstByte } : { firstByte, lastByte };
}

function longLine(file: ListedFile): string {
  const { replicaCount } = file;
  const copies = file.on
    ? `on ${printable(file.on.join(' ').replace(EVERY_PEER, 'all'))}`
    : replicaCount === undefined
      ? '-'
      : formatCopies({ ...file, replicaCount });
  return `${formatSize(file.sizeBytes).padStart(9)}  ${formatTime(file.mtimeMs).padEnd(24)}  ${copies.padStart(8)}  ${printable(file.path)}`;
}

function segmentTable(
  segments: FilePlacement['segments'],
  maxCount: number,
  nameOf: (id: PeerId) => string,
): string[] {
  if (segments.length === 0) return [];
  const shown = segments.slice(0, maxCount);
  const rest = segments.length - shown.length;
  return [
    '',
    ...tableLines(
      ['>SEGMENT', '>SIZE', 'OWNERS', 'HELD BY'],
      shown.map((segment) => [
        formatCount(segment.index),
        formatSize(segment.lengthBytes),
        printable(segment.owners.map(nameOf).join(' ')) || '-',
        printable(segment.residentOn.map(nameOf).join(' ')) || '-',
      ]),
    ),
    ...(rest > 0 ? [`… and ${plural(rest, 'segment')} more (--all shows them)`] : []),
  ];
}

async function destinationOf(path: string, target: string | undefined): Promise<string> {
  const name = lastComponent(path);
  const isDirectory =
    target !== undefined &&
    (target.endsWith('/') || ((await stat(target).catch(() => undefined))?.isDirectory() ?? false));
  if (target !== undefined && !isDirectory) return target;
  if (name === '' || name === '.' || name === '..') {
    throw invalidArgument(`'${path}' does not end in a file name: name the file to write`);
  }
  return isDirectory ? join(target, name) : name;
}
