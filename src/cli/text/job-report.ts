/** The report of one job for people, in Ringload's own layout: figures, peers, failures. */
import { selectionText } from '../../base/model/copies.ts';
import { withoutRequestId } from '../../findings/findings.ts';
import { leftOutText } from '../../load/job/report/filters-text.ts';
import { markerWarning } from '../../load/job/report/warnings.ts';
import { bottleneckText, bottleneckWord } from './bottleneck-text.ts';
import {
  type Certificate,
  type FailedFile,
  isActive,
  type JobCounters,
  type JobStatus,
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
import { failureOf, warningsOf, wasRefused, withoutRemedy } from './job-outcome.ts';
import { splitCause } from '../../load/job/report/import-failures.ts';

const FAILED_FILES_SHOWN_MAX = 20;
const ALIKE_SHOWN_MAX = 3;
const REST_MARK = '  … and';
/** A store that has sent less beyond the size of the files has only repeated a request or two. */
const REPEATED_MIN_FACTOR = 1.01;

/** @param hasDetails adds the counts of tasks, and the digests of the verification */
export function jobReportLines(status: JobStatus, hasDetails = true): string[] {
  return [
    ...fieldLines([
      ...outcomeFields(status),
      ...workFields(status),
      ...jobFields(status, hasDetails),
    ]),
    ...peerTable(status),
    ...(hasDetails ? certificateTable(status.certificate) : []),
    ...failedFileLines(status),
  ];
}

function outcomeFields(status: JobStatus): (Field | false)[] {
  const { extent, reason = '', remedy } = failureOf(status) ?? {};
  const warning = warningsOf(status).join('; ');
  return [
    ['state', stateText(status)],
    extent !== undefined && ['reason', printable(reason)],
    remedy !== undefined && ['to do', printable(remedy)],
    warning !== '' && ['warning', printable(warning)],
    status.stale && ['note', 'from a checkpoint: no leader can confirm this at the moment'],
    pathField(status.spec),
    snapshotField(status),
  ];
}

/** Empty while there is nothing to count. */
function workFields(status: JobStatus): (Field | false)[] {
  const { counters, spec } = status;
  if (wasRefused(status) || (status.awaitedMarker !== undefined && counters.listedFiles === 0))
    return [];
  const { bytesPerSecond: speed } = averageRates(status);
  const limit = bottleneckText(status) ?? (status.state === 'RUNNING' ? 'not known' : undefined);
  const stored = `${formatSize(counters.replicaBytes)} added to the caches, for ${copiesText(status)}`;
  return [
    ['files', filesText(status)],
    removedField(counters),
    ['bytes', bytesText(status)],
    speed !== undefined && ['throughput', formatRate(speed)],
    limit !== undefined && ['limited by', limit],
    !spec.metadataOnly && ['stored', stored],
    !spec.metadataOnly && ['from store', ufsText(status)],
    !spec.metadataOnly && ['from peers', formatSize(counters.copiedBytes)],
    stallText(status) !== '' && ['stalled', stallText(status)],
    inflightField(status),
    lastRetryField(status),
    guestsField(status),
    checksumsField(counters, status.trafficIncomplete),
    ...caveatFields(status),
  ];
}

function jobFields(status: JobStatus, hasDetails: boolean): (Field | false)[] {
  const { certificate, digest, spec } = status;
  const details: (Field | false)[] = [
    ['tasks', tasksText(status.counters, status.retryQueueLength)],
    certificate !== undefined && ['verification', certificateText(certificate)],
    !certificate && digest !== undefined && ['digest', printable(digest)],
  ];
  return [
    ['job', status.id],
    spec.alias !== undefined && ['alias', printable(spec.alias)],
    ['created', formatTime(status.createdAtMs)],
    ['elapsed', formatDuration(status.elapsedMs)],
    ['options', optionsText(status)],
    ...(hasDetails ? details : []),
  ];
}

export function snapshotField({ snapshotId, stagedId }: JobStatus): Field | false {
  const staged = stagedId === undefined ? '' : ' (staged)';
  return snapshotId !== undefined && ['snapshot', printable(snapshotId) + staged];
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

function stateText(status: JobStatus): string {
  const { state, pass, queuePlace, fit, spec, awaitedMarker } = status;
  if (queuePlace !== undefined) return `${state}, position ${queuePlace} in the queue`;
  if (awaitedMarker !== undefined)
    return `${state}: ${printable(markerWarning(spec.path, awaitedMarker))}`;
  const failure = failureOf(status);
  const why = failure ? ` (${failure.code}: ${printable(failure.extent ?? failure.reason)})` : '';
  const part = fit && fit.bytes < fit.totalBytes ? ' for a part' : '';
  return `${state}${part}${why}${pass > 1 ? `, pass ${pass}` : ''}`;
}

function optionsText({ spec }: JobStatus): string {
  const bandwidth = spec.bandwidthBps;
  return [
    ...(spec.snapshot ? ['snapshot'] : []),
    ...(spec.when === undefined ? [] : [`when ${printable(spec.when)} exists`]),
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

function filesText({ spec, counters, listingDone, newFileCount }: JobStatus): string {
  const { listedFiles, loadedFiles, skippedFiles, failedFiles, filteredFiles } = counters;
  const counts = {
    'cached already': skippedFiles,
    failed: failedFiles,
    [`left out ${leftOutText(spec)}`]: filteredFiles,
  };
  const listed = `${formatCount(listedFiles)} listed${listingDone ? '' : ' so far'}`;
  const ignored = newFileCount ? `; ${formatCount(newFileCount)} more left out as new` : '';
  return `${listed}: ${formatCount(loadedFiles)} loaded${countsText(counts, formatCount)}${ignored}`;
}

/** A file counts as loaded if any peer lacked it, and bytes are new only if the first peer did. */
function bytesText({ counters, listingDone }: JobStatus): string {
  const { listedBytes, loadedBytes, skippedBytes, failedBytes } = counters;
  const counts = { 'on some peer already': skippedBytes, failed: failedBytes };
  const listed = `${formatSize(listedBytes)} listed${listingDone ? '' : ' so far'}`;
  return `${listed}: ${formatSize(loadedBytes)} new${countsText(counts, formatSize)}`;
}

/** Continues a list with those counts that are not zero. */
export function countsText(
  counts: Readonly<Record<string, number>>,
  format: (count: number) => string,
): string {
  const given = Object.entries(counts).filter(([, count]) => count > 0);
  return given.map(([words, count]) => `, ${format(count)} ${words}`).join('');
}

function ufsText(status: JobStatus): string {
  const bytes = formatSize(status.counters.ufsBytes);
  const repeated = repeatedText(status);
  const text = repeated === undefined ? bytes : `${bytes}, ${repeated}`;
  return status.trafficIncomplete
    ? `at least ${text}; a peer ended before it had reported all that it read`
    : text;
}

/**
 * Undefined unless the store has sent more than the size of the files. The status's `amplification` divides by the
 * new bytes alone, which may be few of those that the job had to fetch.
 */
export function repeatedText({ counters }: JobStatus): string | undefined {
  const factor = counters.ufsBytes / counters.listedBytes;
  const isRepeated = Number.isFinite(factor) && factor >= REPEATED_MIN_FACTOR;
  return isRepeated ? `${factor.toFixed(2)} times the size of the files` : undefined;
}

function checksumsField(counters: Partial<JobCounters>, hasLostPeer: boolean): Field | false {
  const { checkedFiles = 0, uncheckedFiles = 0, missedCheckFiles = 0 } = counters;
  if (checkedFiles + missedCheckFiles === 0 && !hasLostPeer)
    return (
      uncheckedFiles > 0 && ['checksums', 'not compared: the store gives none for these files']
    );
  const lost = hasLostPeer ? ', or the result was lost with a peer' : '';
  const parts = [
    checkedFiles > 0
      ? `${plural(checkedFiles, 'file matches', 'files match')} the object's checksum`
      : [],
    uncheckedFiles > 0 ? `the store gives none for ${plural(uncheckedFiles, 'file')}${lost}` : [],
    missedCheckFiles > 0 ? `${plural(missedCheckFiles, 'file')} could not be compared` : [],
  ].flat();
  return parts.length > 0 && ['checksums', parts.join('; ')];
}

export function caveatFields({ caveats = [] }: Pick<JobStatus, 'caveats'>): Field[] {
  return caveats.map((caveat) => ['note', printable(caveat)]);
}

function tasksText(counters: JobCounters, retryQueueLength: number): string {
  const waiting = retryQueueLength === 0 ? '' : `, ${formatCount(retryQueueLength)} waiting`;
  return `${formatCount(counters.taskCount)}: ${formatCount(counters.retriedTaskCount)} retried, ${formatCount(counters.failedTaskCount)} failed${waiting}`;
}

function peerTable({ peers, state }: JobStatus): string[] {
  if (peers.length === 0) return [];
  const hasLimits = peers.some(({ bottleneck }) => bottleneck !== undefined);
  const hasAbsences = peers.some(({ absence }) => absence !== undefined);
  return [
    '',
    ...tableLines(
      [
        'PEER',
        '>SEGMENTS',
        '>ADDED',
        '>FROM STORE',
        '>FROM PEERS',
        ...(isActive(state) ? ['>IN FLIGHT'] : []),
        ...(hasLimits ? ['LIMITED BY'] : []),
        ...(hasAbsences ? ['NOTE'] : []),
      ],
      peers.map((peer) => [
        printable(peer.address === '' ? peer.peerId : peer.address),
        formatCount(peer.segmentCount),
        formatSize(peer.storedBytes),
        formatSize(peer.ufsBytes),
        formatSize(peer.copiedBytes),
        ...(isActive(state) ? [formatCount(peer.inflightTaskCount)] : []),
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

export function failedFileLines(status: JobStatus): string[] {
  const { counters, failedFilesSavedTo, failure } = status;
  const files = status.failedFiles.map((file) => ({
    ...file,
    message: withoutRemedy(file.message, status),
  }));
  // A load that is too large names the file at which that has shown, for programs that look among the files.
  if (files.length === 0 || (failure?.code === 'cache_full' && files.length === 1)) return [];
  const total = Math.max(counters.failedFiles, files.length);
  const lines = failureLines(files, total);
  const isComplete = !lines.at(-1)?.startsWith(REST_MARK);
  return [
    '',
    `failed files (${formatCount(total)}):`,
    ...lines,
    ...(failedFilesSavedTo === undefined || isComplete
      ? []
      : [`the complete list is on the leader's host, in ${printable(failedFilesSavedTo)}`]),
  ];
}

/** The first failures, and the number of the others. A reason that many files share is told once. */
export function failureLines(
  files: readonly Pick<FailedFile, 'path' | 'code' | 'message'>[],
  totalCount: number,
  maxCount = FAILED_FILES_SHOWN_MAX,
): string[] {
  const reasonOf = ({ path, code, message }: (typeof files)[number]): string =>
    `${code}: ${splitCause(message)[0].replace(` ${path}: `, ' it: ')}`;
  const alike = Map.groupBy(files, (file) => withoutRequestId(reasonOf(file)));
  const lines = [...alike.values()].flatMap((group) =>
    group
      .slice(0, maxCount === Infinity ? maxCount : ALIKE_SHOWN_MAX)
      .map((file, at) =>
        printable(
          `  ${file.path}  ${at === 0 ? reasonOf(file) : 'the same'}${splitCause(file.message)[1]}`,
        ),
      ),
  );
  const shown = lines.slice(0, maxCount);
  const rest = Math.max(totalCount, files.length) - shown.length;
  return rest > 0 ? [...shown, `${REST_MARK} ${formatCount(rest)} more`] : shown;
}
