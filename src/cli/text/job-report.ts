/** The report of one job for people, in Ringload's own layout: figures, peers, failures. */
import { selectionText } from '../../base/model/copies.ts';
import { bottleneckText, bottleneckWord } from './bottleneck-text.ts';
import {
  type Certificate,
  type FailedFile,
  isActive,
  type JobCounters,
  type JobStatus,
  type PeerRow,
} from '../../load/job/report/job-status.ts';
import {
  type Field,
  fieldLines,
  formatCopies,
  formatCount,
  formatDuration,
  formatRate,
  formatSize,
  formatTime,
  plural,
  printable,
  tableLines,
} from './format.ts';
import { averageRates, guestWaitText, inflightCountOf, stallText } from '../progress/view.ts';

const FAILED_FILES_SHOWN_MAX = 20;

export function jobReportLines(status: JobStatus): string[] {
  return [
    ...fieldLines(fields(status)),
    ...peerTable(status.peers),
    ...certificateTable(status.certificate),
    ...failedFileLines(status),
  ];
}

function fields(status: JobStatus): (Field | false)[] {
  const { certificate, counters, spec } = status;
  const { bytesPerSecond: speed } = averageRates(status);
  const copies = copiesText(status);
  const limit = bottleneckText(status) ?? (status.state === 'RUNNING' ? 'not known' : undefined);
  return [
    pathField(spec),
    spec.alias !== undefined && ['alias', printable(spec.alias)],
    ['job', status.id],
    ['state', stateText(status)],
    snapshotField(status),
    ['created', formatTime(status.createdAtMs)],
    ['elapsed', formatDuration(status.elapsedMs)],
    ['options', optionsText(status)],
    ['files', filesText(status)],
    removedField(counters),
    ['bytes', bytesText(status)],
    speed !== undefined && ['throughput', formatRate(speed)],
    limit !== undefined && ['limited by', limit],
    !spec.metadataOnly && ['stored', `${formatSize(counters.replicaBytes)} in ${copies}`],
    !spec.metadataOnly && ['from store', ufsText(status)],
    !spec.metadataOnly && ['from peers', formatSize(counters.copiedBytes)],
    stallText(status) !== '' && ['stalled', stallText(status)],
    inflightField(status),
    guestsField(status),
    checksumsField(counters, status.trafficIncomplete),
    ['tasks', tasksText(counters, status.retryQueueLength)],
    lastRetryField(status),
    certificate !== undefined && ['verification', certificateText(certificate)],
    !certificate && status.digest !== undefined && ['digest', printable(status.digest)],
    status.warning !== undefined && ['warning', printable(status.warning)],
    ...caveatFields(status),
    status.stale && ['note', 'from a checkpoint: no leader can confirm this at the moment'],
  ];
}

export function snapshotField({ snapshotId }: JobStatus): Field | false {
  return snapshotId !== undefined && ['snapshot', printable(snapshotId)];
}

function inflightField(status: JobStatus): Field | false {
  const count = inflightCountOf(status);
  const text = `${plural(count, 'task')}; the bytes of a segment count only when it is complete`;
  return count > 0 && ['in flight', text];
}

function lastRetryField({ state, recentRetryingTasks }: JobStatus): Field | false {
  const last = recentRetryingTasks.at(-1);
  return isActive(state) && last !== undefined && ['last retry', printable(last.message)];
}

/** A load for guests alone has stored its replicas, and nothing else. */
export function copiesText({ spec, guests }: JobStatus): string {
  if (!spec.on || !guests?.selectsNoMember) return formatCopies(spec);
  const onRing = formatCopies({ replicaCount: spec.replicaCount });
  return `${onRing} on the ring, for guests with ${printable(spec.on.join(' or '))}`;
}

export function guestsField(status: JobStatus): Field | false {
  const { guests, state } = status;
  if (!guests) return false;
  const { count, completeCount, incompleteCount } = guests;
  if (count === 0) return ['guests', 'none yet; those that come copy the files by themselves'];
  const restCount = count - completeCount - incompleteCount;
  const rest =
    restCount > 0 && state === 'SUCCEEDED'
      ? `${formatCount(restCount)} left`
      : guestWaitText(status);
  const complete = `${formatCount(completeCount)} of ${formatCount(count)} have all files`;
  return ['guests', rest === '' ? complete : `${complete}, ${rest}`];
}

export function pathField(spec: JobStatus['spec']): Field {
  return [spec.index ? 'index' : spec.paths ? 'paths' : 'path', printable(loadedText(spec))];
}

export function removedField({ removedFiles }: Pick<JobCounters, 'removedFiles'>): Field | false {
  return (
    removedFiles > 0 && ['removed', `${plural(removedFiles, 'file')} that the store has deleted`]
  );
}

/** A short description of what a job loads. */
export function loadedText({ path, paths, index }: JobStatus['spec']): string {
  if (index !== undefined) return `${path} (list)`;
  return paths === undefined ? path : `${path} … (${paths.length} paths)`;
}

function stateText({ state, failure, pass, queuePlace, fit }: JobStatus): string {
  if (queuePlace !== undefined) return `${state}, position ${queuePlace} in the queue`;
  const why = failure ? ` (${failure.code}: ${printable(failure.message)})` : '';
  const part = fit && fit.bytes < fit.totalBytes ? ' for a part' : '';
  return `${state}${part}${why}${pass > 1 ? `, pass ${pass}` : ''}`;
}

function optionsText({ spec }: JobStatus): string {
  const bandwidth = spec.bandwidthBps;
  return [
    `copies ${spec.replicaCount}`,
    ...(spec.on ? [`on ${printable(selectionText(spec.on))}`] : []),
    spec.segmented ? `segments of ${formatSize(spec.segmentSizeBytes)}` : 'files not segmented',
    ...(spec.from ? ['from a lock file'] : []),
    ...(spec.reload ? ['reload'] : []),
    ...(spec.fit === undefined ? [] : [spec.fit === true ? 'fit' : `fit ${formatSize(spec.fit)}`]),
    ...(spec.metadataOnly ? ['metadata only'] : []),
    ...(spec.verify ? ['verify'] : []),
    ...(spec.partialListing ? ['partial listing'] : []),
    ...(spec.keepDeleted ? ['keep deleted'] : []),
    ...(spec.evenPinned ? ['even pinned'] : []),
    ...(bandwidth === undefined ? [] : [`at most ${formatRate(bandwidth)} per peer`]),
    ...(spec.fileFilterRegex === undefined
      ? []
      : [`names like ${printable(spec.fileFilterRegex)}`]),
    ...filterTexts(spec),
    ...(spec.priority === undefined ? [] : [`priority ${spec.priority}`]),
  ].join(', ');
}

function filterTexts(spec: JobStatus['spec']): string[] {
  const { include = [], exclude = [], minSizeBytes, maxSizeBytes } = spec;
  const { modifiedAfterMs, modifiedBeforeMs } = spec;
  return [
    ...include.map((glob) => `like ${printable(glob)}`),
    ...exclude.map((glob) => `not like ${printable(glob)}`),
    ...(minSizeBytes === undefined ? [] : [`of ${formatSize(minSizeBytes)} or more`]),
    ...(maxSizeBytes === undefined ? [] : [`of ${formatSize(maxSizeBytes)} or less`]),
    ...(modifiedAfterMs === undefined ? [] : [`modified after ${formatTime(modifiedAfterMs)}`]),
    ...(modifiedBeforeMs === undefined ? [] : [`modified before ${formatTime(modifiedBeforeMs)}`]),
  ];
}

function filesText({ counters, listingDone }: JobStatus): string {
  const parts = [
    `${formatCount(counters.loadedFiles)} loaded`,
    `${formatCount(counters.skippedFiles)} skipped`,
    `${formatCount(counters.failedFiles)} failed`,
    `${formatCount(counters.filteredFiles)} filtered`,
  ];
  const soFar = listingDone ? '' : ' so far';
  return `${formatCount(counters.listedFiles)} listed${soFar}: ${parts.join(', ')}`;
}

function bytesText({ counters, listingDone }: JobStatus): string {
  const listed = `${formatSize(counters.listedBytes)} listed${listingDone ? '' : ' so far'}`;
  const failed = counters.failedBytes === 0 ? '' : `, ${formatSize(counters.failedBytes)} failed`;
  return `${listed}: ${formatSize(counters.loadedBytes)} loaded, ${formatSize(counters.skippedBytes)} skipped${failed}`;
}

function ufsText({ counters, amplification, trafficIncomplete }: JobStatus): string {
  const bytes = formatSize(counters.ufsBytes);
  if (amplification === undefined) return bytes;
  // Why not shown: below 1 it only tells that a part of the traffic is unknown.
  if (trafficIncomplete && amplification < 1) {
    return `at least ${bytes}; a peer ended before it had reported all that it read`;
  }
  return `${bytes}, read amplification ${trafficIncomplete ? 'at least ' : ''}${amplification.toFixed(3)}`;
}

/** Older peers do not send `missedCheckFiles`. */
function checksumsField(counters: Partial<JobCounters>, hasLostPeer: boolean): Field | false {
  const { checkedFiles = 0, uncheckedFiles = 0, missedCheckFiles = 0 } = counters;
  const have = (count: number): string => plural(count, 'file has', 'files have');
  const lost = hasLostPeer ? ', or a result that was lost with a peer' : '';
  const parts = [
    checkedFiles > 0
      ? `${plural(checkedFiles, 'file matches', 'files match')} the object's checksum`
      : [],
    uncheckedFiles > 0 ? `${have(uncheckedFiles)} no checksum in the under store${lost}` : [],
    missedCheckFiles > 0 ? `${have(missedCheckFiles)} one that could not be compared` : [],
  ].flat();
  return checkedFiles + uncheckedFiles + missedCheckFiles > 0 && ['checksums', parts.join(', ')];
}

export function caveatFields({ caveats = [] }: Pick<JobStatus, 'caveats'>): Field[] {
  return caveats.map((caveat) => ['note', printable(caveat)]);
}

function tasksText(counters: JobCounters, retryQueueLength: number): string {
  const waiting = retryQueueLength === 0 ? '' : `, ${formatCount(retryQueueLength)} waiting`;
  return `${formatCount(counters.taskCount)}: ${formatCount(counters.retriedTaskCount)} retried, ${formatCount(counters.failedTaskCount)} failed${waiting}`;
}

function peerTable(peers: readonly PeerRow[]): string[] {
  if (peers.length === 0) return [];
  const hasLimits = peers.some(({ bottleneck }) => bottleneck !== undefined);
  const hasAbsences = peers.some(({ absence }) => absence !== undefined);
  return [
    '',
    ...tableLines(
      [
        'PEER',
        '>SEGMENTS',
        '>STORED',
        '>FROM STORE',
        '>FROM PEERS',
        '>IN FLIGHT',
        ...(hasLimits ? ['LIMITED BY'] : []),
        ...(hasAbsences ? ['NOTE'] : []),
      ],
      peers.map((peer) => [
        printable(peer.address === '' ? peer.peerId : peer.address),
        formatCount(peer.segmentCount),
        formatSize(peer.storedBytes),
        formatSize(peer.ufsBytes),
        formatSize(peer.copiedBytes),
        formatCount(peer.inflightTaskCount),
        ...(hasLimits ? [peer.bottleneck ? printable(bottleneckWord(peer.bottleneck)) : '-'] : []),
        ...(hasAbsences ? [printable(peer.absence ?? '-')] : []),
      ]),
    ),
  ];
}

function certificateText(certificate: Certificate): string {
  const { segmentCount, digest, recordCount, recordDigest, epoch } = certificate;
  return `segments ${formatCount(segmentCount)} ${printable(digest)}, metadata ${formatCount(recordCount)} ${printable(recordDigest)}, ring version ${epoch}`;
}

/** A table of what each peer held when the certificate was created. */
function certificateTable(certificate: Certificate | undefined): string[] {
  if (!certificate || certificate.peers.length === 0) return [];
  return [
    '',
    ...tableLines(
      ['VERIFIED PEER', '>SEGMENTS', '>BYTES', 'DIGEST', '>METADATA', 'DIGEST'],
      certificate.peers.map((peer) => [
        printable(peer.address === '' ? peer.peerId : peer.address),
        formatCount(peer.segmentCount),
        formatSize(peer.bytes),
        printable(peer.digest),
        formatCount(peer.recordCount),
        printable(peer.recordDigest),
      ]),
    ),
  ];
}

export function failedFileLines({
  failedFiles: files,
  counters,
  failedFilesSavedTo,
}: JobStatus): string[] {
  if (files.length === 0) return [];
  const total = Math.max(counters.failedFiles, files.length);
  return [
    '',
    `failed files (${formatCount(total)}):`,
    ...failureLines(files, total),
    ...(failedFilesSavedTo === undefined
      ? []
      : [`the leader has the complete list in ${printable(failedFilesSavedTo)}`]),
  ];
}

/** The first failures, and the number of the others. */
export function failureLines(
  files: readonly Pick<FailedFile, 'path' | 'code' | 'message'>[],
  totalCount: number,
  maxCount = FAILED_FILES_SHOWN_MAX,
): string[] {
  const shown = files
    .slice(0, maxCount)
    .map(({ path, code, message }) => `  ${printable(path)}  ${code}: ${printable(message)}`);
  const rest = Math.max(totalCount, files.length) - shown.length;
  return rest > 0 ? [...shown, `  … and ${formatCount(rest)} more`] : shown;
}
