/**
 * The layering of `src/`, as one table: what each group may import of ours and from outside.
 *
 * `.dependency-cruiser.cjs` turns it into rules, `eslint.config.js` takes from it which groups are
 * the core, and `tests/tooling/layers.test.ts` plants a violation of every kind.
 *
 * Entries of `imports`: a group (`ring`), one file (`raft/consensus.ts`), or `types:GROUP` for
 * type-only imports of a group.
 */
'use strict';

/** How jobs are asked for and reported, and what is cached: for the groups that talk to people. */
const FORMS = [
  'cache/file-catalog.ts',
  'cached/report.ts',
  'job/report/job-status.ts',
  'job/report/load-plan.ts',
  'job/report/report.ts',
  'job/spec/path-list.ts',
  'job/spec/spec.ts',
  'verify/report.ts',
];

/**
 * `core` groups are pure outside `io/`: no Node module except assert and crypto, no package except
 * those named. The other groups may use any Node module and the packages named. An `io/` file may
 * use any of both, and the `io/` files of its own group and of those in `ioOf`.
 */
const GROUPS = {
  base: { core: true, imports: [] },
  ring: { core: true, imports: ['base'], packages: ['hashring'] },
  raft: { core: true, imports: ['base'], packages: ['@coaty/consensus.raft'] },
  cache: { core: true, imports: ['base'] },
  wire: { core: true, imports: ['base', 'tls'] },
  ufs: { core: true, imports: ['base', 'wire'] },
  // All of it is io, except what describes the kinds of stores: see `STORE_KINDS`.
  stores: {
    imports: ['base', 'wire', 'ufs'],
    packages: ['@aws-sdk/client-s3', '@azure/identity', 'google-auth-library', 'zod'],
  },
  data: {
    core: true,
    imports: [
      'base',
      'cache/segment-store.ts',
      'cache/single-flight.ts',
      'cache/read-budget.ts',
      'ufs/under-store.ts',
      'ufs/wrap-stores.ts',
      'wire',
    ],
    ioOf: ['base', 'wire'],
  },
  serve: {
    core: true,
    imports: [
      'base',
      'data',
      'cache/file-catalog.ts',
      'cache/read-budget.ts',
      'cache/segment-store.ts',
      'tls',
      'wire',
    ],
    ioOf: ['data', 'wire'],
  },
  cluster: { core: true, imports: ['base', 'ring', 'types:ufs', 'ufs/path.ts'] },
  job: {
    core: true,
    imports: ['base', 'cache', 'ufs', 'cluster', 'types:data', 'data/load-request.ts'],
    packages: ['re2js'],
  },
  files: {
    core: true,
    imports: ['base', 'access', 'cache', 'ufs', 'data', 'serve/read-plan.ts', 'types:wire'],
  },
  repair: {
    core: true,
    imports: ['base', 'cache/file-catalog.ts', 'cache/segment-store.ts', 'types:data'],
  },
  verify: {
    core: true,
    imports: ['base', 'cache', 'types:data', 'ufs/under-store.ts', 'repair/record-order.ts'],
  },
  cached: {
    core: true,
    ioOf: ['base'],
    imports: [
      'base',
      'cluster',
      'types:data',
      'types:files',
      'types:job',
      'cache/index/open-reads.ts',
      'cache/index/retention.ts',
      'cache/file-catalog.ts',
      'cache/segment-store.ts',
      'ufs/browse.ts',
      'ufs/copy-object.ts',
      'ufs/path.ts',
      'ufs/store-writer.ts',
      'ufs/under-store.ts',
      'verify/merged-catalogue.ts',
    ],
  },
  snapshots: {
    core: true,
    imports: ['base', 'cache', 'cluster', 'files', 'types:data', 'ufs'],
  },
  member: {
    core: true,
    ioOf: ['base'],
    imports: [
      'base',
      'ring',
      'raft',
      'cluster',
      'types:access',
      'types:cache',
      'types:cached',
      'types:data',
      'data/lease-book.ts',
      'types:job',
      'types:files',
      'types:repair',
      'types:verify',
      'peer/peer-network.ts',
      'peer/handshake/refusal.ts',
    ],
  },
  access: {
    core: true,
    imports: ['base', 'ufs/path.ts', 'ufs/under-store.ts'],
    packages: ['yaml'],
  },
  config: {
    imports: ['base', 'access', 'tls', 'types:ufs', 'ufs/path.ts'],
    packages: ['zod', 'yaml'],
  },
  // Any Node module: it reads the files of certificates, and looks at them again.
  tls: { imports: ['base'], packages: [] },
  obs: { imports: ['base'], packages: ['pino', 'prom-client'] },
  // Its answers are encoded as those of the stores that it stands for.
  sample: { imports: ['base', 's3/xml.ts'], packages: [] },
  peer: { imports: ['base', 'tls'], packages: ['ws'] },
  http: {
    imports: [
      'base',
      'access',
      'types:cluster',
      'types:wire',
      'cluster/cluster-events.ts',
      'cluster/job-record.ts',
      'cluster/rule-book.ts',
      ...FORMS,
      'cache/segment-store.ts',
      'job/spec/canonical-path.ts',
      'job/spec/parse-schedule.ts',
      'job/spec/parse-spec.ts',
      'files/door.ts',
      'files/gatherer.ts',
      'serve/read-plan.ts',
      'files/file-finder.ts',
      'files/permitted-files.ts',
      'files/revisions.ts',
      'ufs/path.ts',
      'ufs/repository-index.ts',
      'ufs/under-store.ts',
      'ufs/browse.ts',
    ],
    packages: ['koa', '@koa/router', 'zod'],
  },
  // Any Node module: it signs and checks, but listens only in io/.
  s3: {
    imports: [
      'base',
      'access',
      'cache/file-catalog.ts',
      'data/io/checksummer.ts',
      'data/io/store-thread/chunk-port.ts',
      'data/pieces.ts',
      'files/door.ts',
      'files/permitted-files.ts',
      'types:data',
      'serve/read-plan.ts',
      'types:files',
      'types:http',
      'http/conditions.ts',
      'ufs/browse.ts',
      'ufs/bucket-names.ts',
      'ufs/copy-object.ts',
      'ufs/path.ts',
      'ufs/store-writer.ts',
      'ufs/write-outcome.ts',
      'ufs/under-store.ts',
      'ufs/wrap-stores.ts',
    ],
    ioOf: ['base', 'data'],
    packages: [],
  },
  mounts: {
    imports: [
      'base',
      'ufs',
      'types:stores',
      'cluster',
      'member',
      'config',
      'types:obs',
      'types:peer',
      'types:http',
    ],
    ioOf: ['base'],
  },
  doctor: {
    imports: [
      'base',
      'types:access',
      'types:cache',
      'types:ufs',
      'cluster',
      'data',
      'member',
      'config',
      'obs',
      'peer',
      'http',
    ],
    ioOf: ['data'],
  },
  services: {
    imports: [
      'base',
      'access/principal.ts',
      'config/cluster-mount.ts',
      'config/nearest.ts',
      'config/schema/list-items.ts',
      'cache',
      'ufs',
      'cluster',
      'job',
      'files',
      'repair',
      'verify',
      'cached',
      'snapshots',
      'member',
      'obs',
      'http',
    ],
  },
  node: {
    imports: [
      'types:wire',
      'stores',
      'mounts',
      'doctor',
      'services',
      'base',
      'access',
      'raft',
      'cache',
      'ufs',
      'data',
      'cluster',
      'job',
      'files',
      'repair',
      'verify',
      'cached',
      'snapshots',
      'serve',
      'member',
      'config',
      'obs',
      'tls',
      'peer',
      'http',
      's3',
    ],
    packages: [],
  },
  // A client of the cluster, like the command line, whose calls it shares. All of it is io.
  fuse: {
    imports: [
      'base',
      'wire',
      'types:cache',
      'types:http',
      'cache/io/native-crc32c.ts',
      'cache/segment-store.ts',
      'data/io/folding-memory.ts',
      'cli/client/client.ts',
      'cli/client/exchange.ts',
      'cli/client/peers.ts',
      'cli/client/retried.ts',
      'cluster/rule-book.ts',
      'http/conditions.ts',
      'ufs/path.ts',
    ],
    packages: [],
  },
  // A client of the cluster too. It mounts through the command line.
  csi: {
    imports: [
      'base',
      'cli/client/client.ts',
      'fuse/control.ts',
      'fuse/system.ts',
      'job/report/job-status.ts',
      'job/spec/canonical-path.ts',
    ],
    packages: ['@grpc/grpc-js', 'protobufjs'],
  },
  cli: {
    imports: [
      'base',
      'access',
      'config',
      'ring',
      'wire',
      ...FORMS,
      'job/spec/canonical-path.ts',
      'job/spec/path-lines.ts',
      'types:http',
      'http/conditions.ts',
      'http/doors/batch-formats.ts',
      'http/schemas/cluster.ts',
      'http/schemas/files.ts',
      'http/schemas/jobs.ts',
      'http/schemas/setup.ts',
      'http/schemas/snapshots.ts',
      'http/schemas/usage.ts',
      'job/spec/glob.ts',
      'obs/logger.ts',
      's3/buckets.ts',
    ],
    packages: ['commander'],
  },
};

/**
 * The files that describe the kinds of stores. Every group above `base` may import them, so they are
 * pure, and reach the rest of their folder by dynamic import only.
 */
const STORE_KINDS = '^src/stores/(table|kind|settings|secret-text|[^/]+/kind)\\.ts$';

/** Groups that may be reached by dynamic import only, and from where. */
const DYNAMIC_ONLY = [
  { from: 'cli', to: 'node' },
  { from: 'cli', to: 'sample' },
  { from: 'cli', to: 'fuse' },
  { from: 'cli', to: 'csi' },
];

/** Packages that exactly one place may import. */
const SINGLE_IMPORTER = [
  { package: 'hashring', from: '^src/ring/' },
  { package: '@coaty/consensus.raft', from: '^src/raft/' },
  { package: 're2js', from: '^src/job/spec/file-filter\\.ts$' },
];

const CORE_GROUPS = Object.keys(GROUPS).filter((name) => GROUPS[name].core);

module.exports = { GROUPS, DYNAMIC_ONLY, SINGLE_IMPORTER, CORE_GROUPS, STORE_KINDS };
