/**
 * The layers of `src/`. `.dependency-cruiser.cjs` turns these tables into rules, `oxlint.config.js`
 * takes the core from them, and `tests/tooling/layers.test.ts` plants a violation of every kind.
 */
'use strict';

/** How loads are asked for and reported. */
const JOB_FORMS = ['load/job/spec', 'load/job/report'];
/** What verifications, frees and checks of the caches report. */
const REPORTS = ['repair/verify/verify-report.ts', 'retention/cache-report.ts'];
/** The state itself, and the classes that keep it, the ring and the members, as collaborators. */
const CLUSTER = ['cluster/state', 'types:cluster'];
const REPORT_TYPES = REPORTS.map((file) => `types:${file}`);

/**
 * The folders, inner before outer. Each imports `base` and the folders that its row names;
 * of `types:FOLDER` it imports only types.
 */
const IMPORTS = {
  base: [],
  ring: [],
  raft: [],
  cache: [],
  stores: [],
  cluster: ['ring', 'raft', 'stores'],
  versions: ['cache', 'stores', ...CLUSTER],
  transfer: ['cache', 'stores', ...CLUSTER],
  load: ['types:raft', 'cache', 'stores', ...CLUSTER, 'versions', 'transfer'],
  read: ['cache', 'stores', 'cluster/state', 'versions', 'transfer'],
  repair: [
    'cache',
    'stores',
    ...CLUSTER,
    'versions',
    'types:transfer',
    'types:load',
    'types:read/snapshots',
  ],
  retention: [
    'cache',
    'stores',
    ...CLUSTER,
    'versions',
    'types:load',
    'types:read/engine',
    'repair',
  ],
  write: ['cache', 'stores', 'cluster/state', 'versions', 'transfer', 'load', 'read', 'repair'],
  guests: ['cache', 'stores', 'cluster/state', 'versions', 'transfer', 'read'],
  coordination: [
    'raft',
    'cluster',
    'versions',
    ...['cache', 'transfer', 'load', 'read', 'repair', 'retention', 'write'].map(
      (folder) => `types:${folder}`,
    ),
  ],
  compat: ['cache', 'stores', 'cluster', 'versions', 'read', 'write', 'coordination'],
  auth: ['stores', 'types:cluster/state', 'read/rights'],
  contract: ['cache', 'stores', 'cluster/state', ...JOB_FORMS, 'read', ...REPORTS],
  findings: ['stores', 'cluster/state', 'types:load/job/report', 'types:contract'],
  admin: [
    'findings',
    'types:cache',
    // `bench` puts segments of its own into the cache.
    ...['cache/segment-cache.ts', 'cache/regions/layout.ts'],
    'stores',
    'cluster',
    'transfer',
    'load',
    'read',
    'write',
    'types:coordination',
    'auth',
    'contract',
  ],
  services: [
    ...['types:cache', 'stores', 'cluster', 'versions', 'load', 'read', 'repair', 'retention'],
    ...['write', 'coordination', 'auth', 'contract', 'findings', 'admin'],
  ],
  http: [
    ...['cache', 'stores', 'cluster/state', ...JOB_FORMS, 'read', 'write', ...REPORTS],
    ...['auth', 'contract', 'types:admin', 'types:services'],
    ...['load/job/snapshots/lock-file.ts', 'load/job/snapshots/snapshot-warnings.ts'],
  ],
  peer: [
    'auth',
    'contract',
    'raft',
    'cache',
    'stores',
    'cluster',
    'versions',
    'transfer',
    'load',
    'read',
    'repair',
    'retention',
    'write',
    'coordination',
    'guests',
    'compat',
    'http',
    'findings',
    'admin',
    'services',
  ],
  client: ['ring', 'load/job/report', ...REPORT_TYPES, 'types:http', 'contract'],
  fuse: ['cache', 'stores', 'cluster/state', 'contract', 'findings', 'client'],
  csi: [...JOB_FORMS, 'client'],
  cli: [
    ...['cache', 'stores', ...JOB_FORMS, 'read/rights', ...REPORT_TYPES, 'findings'],
    ...['auth', 'contract', 'admin/config', 'admin/obs', 'peer', 'client', 'fuse', 'csi'],
    'cluster/state/release-age.ts',
    ...['load/job/snapshots/lock-file.ts', 'load/job/snapshots/lock-reader.ts'],
  ],
};

/** The wings of a folder, inner before outer; `*` is the rest of it. None imports a later one. */
const WINGS = {
  base: ['*', 'tls', 'net'],
  cluster: ['*', 'state', 'links', 'membership'],
  read: ['*', 'rights', 'server', 'engine', 'snapshots', 'readiness'],
  repair: ['*', 'verify', 'spares', 'snapshots'],
  write: ['*', 'renames'],
  http: ['s3', '*'],
  admin: ['*', 'config', 'obs', 'mounts', 'doctor'],
  cli: ['sample', '*'],
};

/**
 * The core has no clock, randomness, process or network, and of Node only assert and crypto. `*` stands
 * for any one folder. What is `IO` or `BESIDE_CORE` is no part of it, and it imports none of that.
 */
const CORE = [
  'base',
  'ring',
  'raft',
  'cache',
  'stores',
  'cluster',
  'versions',
  'transfer',
  'load',
  'read',
  'repair',
  'retention',
  'write',
  'coordination',
  'guests',
  'compat',
  'auth',
];
const BESIDE_CORE = ['base/tls', 'base/limits/process-limits.ts', 'stores/dependencies.ts'];

/** What the core gets injected. Only other io imports it, and `WIRING`. */
const IO = ['**/io', 'stores/*', 'cluster/links'];
/** The files are those that measure disks, read a lock file, or start and end the process of a peer. */
const WIRING = [
  'peer',
  'client',
  'fuse',
  'admin/config/disk-shares.ts',
  'cli/commands/server.ts',
  'cli/commands/fuse.ts',
  'cli/snapshots/lock-source.ts',
  'cli/run/own-cache/cache.ts',
  'cli/run/own-cache/own-peer.ts',
  'cli/run/workspace.ts',
];

/** The io that a folder may use besides its own and that of `base`. */
const IO_OF = {
  transfer: ['cache/io/checksums'],
  load: ['cache/io/checksums', 'transfer'],
  read: ['cache/io/checksums', 'transfer'],
  write: ['cache/io/checksums', 'transfer'],
  admin: ['transfer'],
  peer: IMPORTS.peer,
  fuse: ['cache/io/checksums'],
};

/**
 * The files that describe the kinds of stores. All that knows a path imports them, so they are pure,
 * and reach the rest of their folder by dynamic import only.
 */
const STORE_KINDS = '^src/stores/(table|kind|settings|secret-text|[^/]+/kind)\\.ts$';

/** What the command line reaches by dynamic import only, so that other commands start without it. */
const DYNAMIC_IN_CLI = ['peer', 'fuse', 'csi', 'cli/sample'];

/** Who may import a package. One that is not named here is for `io/` folders only. */
const PACKAGES = {
  hashring: ['ring'],
  '@coaty/consensus.raft': ['raft'],
  '@aws-sdk/client-s3': ['stores/s3'],
  '@azure/identity': ['stores/azure'],
  'google-auth-library': ['stores/gcs'],
  ws: ['cluster/links'],
  re2js: ['load/job/spec/file-filter.ts'],
  koa: ['http/app.ts', 'http/rest'],
  '@koa/router': ['http/app.ts'],
  zod: [
    'stores/hub',
    'load/job/spec/spec-fields.ts',
    'load/job/spec/fields.ts',
    'contract/requests.ts',
    'http/rest',
    'admin/config',
  ],
  yaml: ['auth', 'admin/config'],
  pino: ['admin/obs'],
  'prom-client': ['admin/obs'],
  '@grpc/grpc-js': ['csi'],
  protobufjs: ['csi'],
  commander: ['cli'],
  '@peculiar/x509': ['cli/run/own-cache/authority.ts'],
  'reflect-metadata': ['cli/run/own-cache/authority.ts'],
  '@aws-sdk/credential-provider-process': ['cli/run/on-cluster/s3-settings.ts'],
  '@smithy/core': ['cli/run/on-cluster/s3-settings.ts'],
};

/** The assembly of a peer. It gets the host only as a `Platform`, so it takes no value from `HOST`. */
const ASSEMBLY = [
  'peer/open-peer.ts',
  'peer/later-parts-of.ts',
  'peer/platform.ts',
  'peer/peer-config.ts',
  'peer/closer.ts',
  'peer/parts',
];
const HOST = ['peer/host', 'peer/ports', 'peer/system.ts'];

/** The folders of `tests/sim` whose peers `openPeer` assembles. */
const SIMULATORS = ['cluster', 'fleet', 'history', 'hosts', 'model'];
/** All that these may import of `src/peer`. */
const SIMULATOR_ENTRIES = ASSEMBLY.filter((place) => place !== 'peer/parts');
/** They construct no service, so they import only types from here. A file that plants defects may do more. */
const SERVICES = [
  ...[
    'cluster/membership',
    'versions',
    'load/job/leader',
    'load/job/owner',
    'load/job/room',
    'read',
  ],
  ...['repair', 'retention', 'write', 'guests', 'coordination', 'admin', 'services', 'http'],
  ...['freeze', 'freeze-pass', 'pass-freeze', 'settled-listing'].map(
    (it) => `load/job/snapshots/${it}.ts`,
  ),
  ...['load/fill/segment-loader.ts', 'load/fill/copier.ts', 'auth/audit-trail.ts'],
];
/** The exceptions: settings, rights, a constant, the memory of the state, and the work of a store thread. */
const PLATFORM_PARTS = [
  'admin/config',
  'read/rights/principal.ts',
  'versions/leases/lease-grants.ts',
  'cluster/membership/consensus/replicated-state.ts',
  'write/objects/object-writes.ts',
  'write/objects/io/running-sums.ts',
  'write/renames/byte-work.ts',
  'http/s3/writes/request-body.ts',
];

module.exports = {
  ASSEMBLY,
  HOST,
  SIMULATORS,
  SIMULATOR_ENTRIES,
  SERVICES,
  PLATFORM_PARTS,
  IMPORTS,
  WINGS,
  CORE,
  BESIDE_CORE,
  IO,
  WIRING,
  IO_OF,
  STORE_KINDS,
  DYNAMIC_IN_CLI,
  PACKAGES,
};
