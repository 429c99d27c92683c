/**
 * Rules between several options. Each rule compares values that are valid on their own. The rules
 * are checked after the schema, before the peer starts.
 */
import { showBytes } from './option.ts';
import type { RingloadConfig } from './schema.ts';

export interface Violation {
  /** The option that most likely needs a change. */
  readonly key: string;
  readonly message: string;
}

/** A cache with fewer segments would evict segments that it has just loaded. */
export const CACHE_SEGMENT_MIN_COUNT = 16;

/** Fewest regions in a directory, so that one region can be written while another is emptied. */
export const DIRECTORY_REGION_MIN_COUNT = 2;

/** The segments of a region take up whole pages of this size. */
const PAGE_BYTES = 4096;

type Rule = (config: RingloadConfig) => readonly (Violation | false)[];

const RULES: readonly Rule[] = [
  tlsFiles,
  founding,
  guest,
  rejoining,
  raftTimes,
  livenessTimes,
  cacheSizes,
  loadWindows,
  delays,
  mounts,
];

export function checkRelations(config: RingloadConfig): Violation[] {
  return RULES.flatMap((rule) => rule(config).filter((violation) => violation !== false));
}

/**
 * Two endpoints cannot listen on one port of one address.
 * @param isS3Open whether the S3 endpoint opens, which also depends on the secrets
 */
export function checkPorts({ peer, s3, worker }: RingloadConfig): Violation[] {
  const endpoints = [
    { key: 'peer.restPort', host: peer.host, port: peer.restPort },
    { key: 'peer.dataPort', host: peer.host, port: peer.dataPort },
    ...(s3.enabled ? [{ key: 's3.port', host: s3.host, port: s3.port }] : []),
    ...(worker.enabled ? [{ key: 'worker.port', host: peer.host, port: worker.port }] : []),
  ].filter(({ port }) => port !== 0);
  return endpoints.flatMap(({ key, host, port }) => {
    const first = endpoints.find((other) => other.host === host && other.port === port);
    if (first === undefined || first.key === key) return [];
    return [broken(key, `is ${port}, has to differ from ${first.key}`)];
  });
}

function tlsFiles({ tls }: RingloadConfig) {
  const { certFile, keyFile, caFile, required } = tls;
  const needsCertificate = keyFile !== '' || caFile !== '' || required;
  return [
    certFile === '' &&
      needsCertificate &&
      broken('tls.certFile', 'is needed for the other settings of tls'),
    certFile !== '' && keyFile === '' && broken('tls.keyFile', 'is needed for tls.certFile'),
  ];
}

function founding({ peer, cluster: { expect } }: RingloadConfig) {
  const count = new Set(peer.join).size;
  const majority = Math.floor(count / 2) + 1;
  if (expect === 0 || (expect === 1 && count === 0)) return [];
  return [
    expect < majority &&
      broken(
        'cluster.expect',
        `is ${expect}, has to be at least ${majority}, the majority of the ${count} peers that peer.join names: fewer could found two clusters`,
      ),
    expect > count &&
      broken(
        'cluster.expect',
        `is ${expect}, has to be at most the number of peers that peer.join names, which is ${count}; peer.join has to name this peer too`,
      ),
  ];
}

function guest({ peer }: RingloadConfig) {
  const text = 'is empty, has to name a member of the cluster that the guest joins';
  return [peer.guest && peer.join.length === 0 && broken('peer.join', text)];
}

function rejoining({ peer }: RingloadConfig) {
  const text = 'is empty, has to name a member for peer.rejoinAfterRemoval';
  return [peer.rejoinAfterRemoval && peer.join.length === 0 && broken('peer.join', text)];
}

function raftTimes(config: RingloadConfig) {
  const { raft } = config;
  return [
    ordered(config, 'raft', 'electionTicks', 'more than', 'heartbeatTicks'),
    raft.maxVoters % 2 === 0 && broken('raft.maxVoters', `is ${raft.maxVoters}, has to be odd`),
  ];
}

function livenessTimes(config: RingloadConfig) {
  return [
    ordered(config, 'liveness', 'linkTimeoutMs', 'more than', 'pingIntervalMs'),
    ordered(config, 'liveness', 'suspectAfterMs', 'more than', 'pingIntervalMs'),
    ordered(config, 'liveness', 'downAfterMs', 'more than', 'suspectAfterMs'),
  ];
}

function cacheSizes({ cache, load }: RingloadConfig) {
  const { directories, regionSizeBytes } = cache;
  const capacityBytes = directories.reduce((sum, directory) => sum + directory.capacityBytes, 0);
  const smallestBytes = load.segmentSizeBytes * CACHE_SEGMENT_MIN_COUNT;
  return [
    cache.hotCopiesBytes > capacityBytes / 2 &&
      broken(
        'cache.hotCopiesBytes',
        `is ${showBytes(cache.hotCopiesBytes)}, has to be at most half of cache.directories, which hold ${showBytes(capacityBytes)}`,
      ),
    regionSizeBytes < Math.ceil(load.segmentSizeBytes / PAGE_BYTES) * PAGE_BYTES &&
      broken(
        'cache.regionSizeBytes',
        `is ${showBytes(regionSizeBytes)}, has to hold a segment of load.segmentSizeBytes, which is ${showBytes(load.segmentSizeBytes)}`,
      ),
    capacityBytes < smallestBytes &&
      broken(
        'cache.directories',
        `hold ${showBytes(capacityBytes)}, have to hold ${CACHE_SEGMENT_MIN_COUNT} segments of load.segmentSizeBytes: ${showBytes(smallestBytes)}`,
      ),
    ...directories.map(
      ({ path, capacityBytes: own }) =>
        own < regionSizeBytes * DIRECTORY_REGION_MIN_COUNT &&
        broken(
          'cache.directories',
          `give ${path} ${showBytes(own)}, it has to hold ${DIRECTORY_REGION_MIN_COUNT} cache files of cache.regionSizeBytes, which is ${showBytes(regionSizeBytes)}`,
        ),
    ),
    repeated(
      'cache.directories',
      directories.map(({ path }) => path.replace(/\/+$/, '')),
    ),
  ];
}

function loadWindows(config: RingloadConfig) {
  const { load } = config;
  return [
    ordered(config, 'load', 'maxActiveJobs', 'at least', 'maxRunningJobs'),
    load.windowBytes < load.segmentSizeBytes &&
      broken(
        'load.windowBytes',
        `is ${showBytes(load.windowBytes)}, has to hold a segment of load.segmentSizeBytes, which is ${showBytes(load.segmentSizeBytes)}`,
      ),
    ordered(config, 'load', 'windowTasks', 'at least', 'batchSize'),
  ];
}

function delays(config: RingloadConfig) {
  return [
    ordered(config, 'load', 'retryDelayMaxMs', 'at least', 'retryDelayMs'),
    ordered(config, 'ufs', 'retryDelayMaxMs', 'at least', 'retryDelayMs'),
    ordered(config, 'ufs', 'requestTimeoutMs', 'at least', 'connectTimeoutMs'),
    ordered(config, 'http', 'requestTimeoutMs', 'at least', 'headersTimeoutMs'),
  ];
}

function mounts({ ufs }: RingloadConfig) {
  const paths = ufs.mounts.map(({ path }) => path.replace(/(?<=[^/])\/+$/, ''));
  return [repeated('ufs.mounts', paths)];
}

function repeated(key: string, paths: readonly string[]): Violation | false {
  const second = paths.find((path, index) => paths.indexOf(path) !== index);
  return second !== undefined && broken(key, `name ${second} twice`);
}

/** Compares two numbers of one section. */
function ordered<Section extends keyof RingloadConfig>(
  config: RingloadConfig,
  section: Section,
  larger: keyof RingloadConfig[Section] & string,
  relation: 'more than' | 'at least',
  smaller: keyof RingloadConfig[Section] & string,
): Violation | false {
  const [value, bound] = [Number(config[section][larger]), Number(config[section][smaller])];
  if (value > bound || (value === bound && relation === 'at least')) return false;
  const rule = `has to be ${relation} ${section}.${smaller}, which is ${bound}`;
  return broken(`${section}.${larger}`, `is ${value}, ${rule}`);
}

function broken(key: string, rule: string): Violation {
  return { key, message: `${key} ${rule}` };
}
