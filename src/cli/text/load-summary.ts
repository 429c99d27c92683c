/** The end of a load, for a terminal: what is there, how long it took and how to read it, or why it has failed. */
import { shell } from '../../base/text/shell.ts';
import { hasSeveralCopies } from '../../base/model/copies.ts';
import { leftOutText } from '../../load/job/report/filters-text.ts';
import type { JobStatus } from '../../load/job/report/job-status.ts';
import { cachedBytesOf } from '../../load/job/report/warnings.ts';
import { bucketsOf } from '../../contract/buckets.ts';
import type { RingloadClient } from '../../client/client.ts';
import {
  type Field,
  fieldLines,
  formatDuration,
  formatRate,
  formatSize,
  plural,
  printable,
} from './format.ts';
import {
  caveatFields,
  copiesText,
  loadedText,
  removedField,
  guestsField,
  snapshotField,
} from './job-report.ts';
import { failureOf } from './job-outcome.ts';
import { withPeer } from '../findings.ts';
import { averageRates } from '../progress/view.ts';
import { hubEndpointOf, isOfHub, servingMembers } from './reader-addresses.ts';

/** @param peerFlag for the commands that it suggests */
export async function loadSummaryLines(
  status: JobStatus,
  client: RingloadClient,
  peerFlag: string,
): Promise<string[]> {
  const { id, spec, counters, warning } = status;
  const files = counters.loadedFiles + counters.skippedFiles;
  const isReadable = files > 0 && !spec.metadataOnly;
  const fields: (Field | false)[] = [
    warning !== undefined && ['warning', printable(warning)],
    ...caveatFields(status),
    snapshotField(status),
    ['took', tookText(status)],
    guestsField(status),
    removedField(counters),
    files > 0 &&
      counters.filteredFiles > 0 && [
        'left out',
        `${plural(counters.filteredFiles, 'file')}, ${leftOutText(spec)}`,
      ],
    status.newFileCount !== undefined && [
      'left out',
      `${plural(status.newFileCount, 'new file')}, by --ignore-new`,
    ],
    isReadable && ['try it', printable(await readCommand(status, client, peerFlag))],
    !!spec.stage &&
      status.stagedId !== undefined && [
        'publish it',
        printable(shell`ringload snapshot promote ${spec.path} ${status.stagedId}` + peerFlag),
      ],
    ['details', shell`ringload job status ${id}` + peerFlag],
  ];
  return [headline(status, files), ...fieldLines(fields).map((line) => `  ${line}`)];
}

/** What has happened, why, and what helps. Undefined unless the job has failed. */
export function failureSummaryLines(status: JobStatus, peerFlag: string): string[] | undefined {
  const failure = status.state === 'FAILED' ? failureOf(status) : undefined;
  if (!failure) return undefined;
  const { id, spec, warning } = status;
  const { code, extent, reason, remedy } = failure;
  const name = printable(loadedText(spec));
  const result = spec.snapshot
    ? `No snapshot of ${name} was made`
    : `The load of ${name} has failed`;
  const fields: (Field | false)[] = [
    ['reason', `${printable(reason)} (${code})`],
    remedy !== undefined && ['to do', printable(withPeer(remedy, peerFlag))],
    warning !== undefined && ['warning', printable(warning)],
    ['details', shell`ringload job status ${id}` + peerFlag],
  ];
  const lines = fieldLines(fields).map((line) => `  ${line}`);
  const others = !spec.snapshot && status.listingDone ? ', and the others are cached' : '';
  return [extent === undefined ? result : `${result} (${extent}${others})`, ...lines];
}

function headline(status: JobStatus, files: number): string {
  const { spec, counters, fit } = status;
  const name = printable(loadedText(spec));
  if (fit && cachedBytesOf(fit) > 0 && fit.bytes < fit.totalBytes)
    return `A part of ${name} is cached: ${formatSize(cachedBytesOf(fit))} of ${formatSize(fit.totalBytes)}`;
  if (files === 0) return `Nothing was loaded from ${name}`;
  if (spec.metadataOnly) return `The metadata of ${name} is cached: ${plural(files, 'file')}`;
  const size = formatSize(counters.loadedBytes + counters.skippedBytes);
  const copies = hasSeveralCopies(spec) ? `, ${copiesText(status)}` : '';
  return `${name} ${spec.paths ? 'are' : 'is'} cached: ${plural(files, 'file')}, ${size}${copies}`;
}

function tookText(status: JobStatus): string {
  const { loadedFiles, skippedFiles, skippedBytes, ufsBytes } = status.counters;
  const { bytesPerSecond } = averageRates(status);
  const rate = bytesPerSecond === undefined ? '' : ` at ${formatRate(bytesPerSecond)}`;
  const took = `${formatDuration(status.elapsedMs)}${rate}`;
  if (skippedFiles === 0 && skippedBytes > 0)
    return `${formatDuration(status.elapsedMs)}; ${formatSize(ufsBytes)} came from the store, and the rest from the caches`;
  if (skippedFiles === 0) return took;
  const cached =
    loadedFiles === 0 ? 'everything was' : plural(skippedFiles, 'file was', 'files were');
  return `${took}; ${cached} cached already`;
}

async function readCommand(
  status: JobStatus,
  client: RingloadClient,
  peerFlag: string,
): Promise<string> {
  const { path, index, snapshot } = status.spec;
  const chosen = status.stagedId === undefined ? path : `${path},snapshot=${status.stagedId}`;
  if (snapshot && (!isOfHub(path) || chosen !== path))
    return `ringload run --cluster${peerFlag} ${shell`--load ${chosen}`} --mount data -- ls data`;
  // Why ignored: the load has succeeded, and Ringload's own command needs no address.
  const usual = await usualReadCommand(status, client).catch(() => undefined);
  return usual ?? shell`ringload get -r ${index ? 'PATH' : path} DIRECTORY` + peerFlag;
}

/** With the client that people use for this kind of path; undefined when the peer serves none. */
async function usualReadCommand(
  { spec, counters }: JobStatus,
  client: RingloadClient,
): Promise<string | undefined> {
  const [member] = servingMembers(await client.cluster());
  if (member && isOfHub(spec.path)) return shell`export HF_ENDPOINT=${hubEndpointOf(member)}`;
  if (member?.s3Endpoint === undefined) return undefined;
  const options = `${shell`--endpoint-url ${member.s3Endpoint}`}${member.s3Anonymous ? ' --no-sign-request' : ''}`;
  // An index file is not among the files that it lists.
  if (spec.index) return `aws s3 ls ${options}`;
  const path = await s3PathOf(spec.path, client);
  // Without a slash, `ls` shows a file, or the name of a directory.
  const slash = counters.listedFiles > (spec.paths?.length ?? 1) ? '/' : '';
  return path && `${shell`aws s3 ls ${path + slash}`} ${options}`;
}

/** The name of a path at the S3 port; undefined when no bucket there has it. */
async function s3PathOf(path: string, client: RingloadClient): Promise<string | undefined> {
  const { mounts } = await client.mounts.list();
  const reported = mounts.flatMap(({ path: mount, peers: [{ bucket, base } = {}] }) =>
    bucket === undefined || base === undefined ? [] : [{ path: mount, bucket, base }],
  );
  const buckets = bucketsOf({ mounts: mounts.map((each) => each.path), named: reported });
  for (const { name, mounts: within } of buckets.values()) {
    const mount = within.find((each) => `${path}/`.startsWith(each.base + each.keyPrefix));
    if (mount) return `s3://${name}${path.slice(mount.base.length - 1)}`;
  }
  return undefined;
}
