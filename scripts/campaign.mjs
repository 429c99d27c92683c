/**
 * `npm run campaign -- --minutes N [--seed S] [--only PATTERN]`: the combinations and variants of what
 * `.ci/run` shows once. All parts together need many hours.
 *
 * It stops in time and ends with what it did not reach. The seed decides which random runs are made;
 * without one it is drawn, and printed. `--only` runs the parts whose names match a regular expression.
 */
import { readdirSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { extended, npm, suite, withInstalls } from './part-commands.mjs';
import { runParts } from './parts.mjs';
import { refuse, runBuild } from './steps.mjs';

const { values } = parseArgs({
  options: { minutes: { type: 'string' }, seed: { type: 'string' }, only: { type: 'string' } },
});
const minutes = Number(values.minutes);
const seed = Number(values.seed ?? 1 + Math.floor(Math.random() * 1_000_000));
if (!(minutes > 0) || !Number.isSafeInteger(seed) || seed < 0) {
  refuse(
    'usage: npm run campaign -- --minutes N [--seed S] [--only PATTERN]; N is above 0, S an integer from 0 on',
  );
}

/** Files of `tests/e2e/extended` by what they need; those that no row names need nothing. */
const OTHER_PROGRAMS = {
  'every S3 client': {
    seconds: 400,
    programs: ['s3-clients', 'aws-cli', 'fuse'],
    files: ['s3-clients'],
  },
  'moves of outdated directories': {
    seconds: 200,
    programs: ['seaweedfs', 's3-clients', 'aws-cli', 'fuse'],
    files: ['moves'],
  },
  'clients of the hub and of Alluxio, and libraries of Python': {
    seconds: 400,
    programs: ['hub-clients', 'alluxio-clients', 'python-readers'],
    files: ['hub-clients', 'hub-xet', 'own-models', 'alluxio-clients', 'python-page'],
  },
  'PyTorch on a folder, and the loaders of models': {
    seconds: 300,
    programs: ['hub-libraries', 'model-servers', 'seaweedfs', 'fuse'],
    files: ['fuse-torch', 'model-loaders'],
  },
  'frameworks of training, formats of tables and a real model in a folder': {
    seconds: 600,
    programs: ['frameworks', 'seaweedfs', 'fuse', 'nftables'],
    files: ['fuse-frameworks'],
  },
  'libraries of tables and arrays, on a live store': {
    seconds: 180,
    programs: ['table-libraries', 'minio', 'fuse'],
    files: ['live-tables', 'growing-tables'],
  },
  'Azurite and web servers as stores': {
    seconds: 150,
    programs: ['azurite', 'nginx'],
    files: ['azurite', 'web-servers'],
  },
  'other object stores': {
    seconds: 150,
    programs: ['seaweedfs', 'ceph-rgw', 's3-clients', 'aws-cli', 'fuse'],
    files: [
      'fuse-ceph-rgw',
      'load-ceph-rgw',
      'load-seaweedfs',
      's3-conformance',
      's3-writes',
      'sample-store-likeness',
      'seaweedfs',
      'under-store-ceph-rgw',
      'under-store-seaweedfs',
      'versions-seaweedfs',
    ],
  },
  MinIO: {
    seconds: 120,
    programs: ['minio', 'fuse', 'boto3', 'python-package'],
    files: ['fuse-minio', 'load-minio', 'rebuild-minio', 'resumed-job', 'under-store-minio'],
  },
  'the test of a real bucket': {
    seconds: 150,
    programs: ['minio', 'azurite'],
    files: ['real-bucket'],
  },
  'the emulator of Google Cloud Storage': {
    seconds: 90,
    programs: ['fake-gcs'],
    files: ['fake-gcs-server'],
  },
  'models and data sets in their libraries': {
    seconds: 300,
    programs: ['hub-libraries', 'seaweedfs', 'fuse'],
    files: ['hub-libraries'],
  },
  'a model that is staged, tried and moved in and out of prod': {
    seconds: 150,
    programs: ['hub-libraries', 'minio', 'fuse'],
    files: ['promoted-model'],
  },
  'Ollama on a mount': {
    seconds: 30,
    programs: ['model-servers', 'ollama', 'fuse'],
    files: ['ollama'],
  },
  'from an empty node to the answer of llama.cpp': {
    seconds: 30,
    programs: ['model-servers', 'llama-cpp', 'fuse'],
    files: ['llama-cpp'],
  },
  'llama.cpp at guests, while versions change and the ring fails': {
    seconds: 120,
    programs: ['model-servers', 'llama-cpp', 'fuse'],
    files: ['llama-guests'],
  },
  'programs that write through a folder': {
    seconds: 120,
    programs: ['folder-programs', 'seaweedfs', 'fuse'],
    files: ['fuse-programs'],
  },
  'Orbax and Spark in a folder': {
    seconds: 180,
    programs: ['committers', 'seaweedfs', 'fuse'],
    files: ['fuse-committers'],
  },
  'a folder on other kernels': { seconds: 240, programs: ['kernels'], files: ['fuse-guests'] },
  Hadoop: { seconds: 90, programs: ['hadoop'], files: ['hadoop'] },
  PyTorch: {
    seconds: 400,
    programs: ['python-readers', 'torch', 'newest-python', 'seaweedfs'],
    files: ['python-torch'],
  },
  'the same weights after kills, and from a lock file': {
    seconds: 120,
    programs: ['torch', 'minio', 'fuse'],
    files: ['same-weights'],
  },
  Slurm: { seconds: 90, programs: ['slurm', 'fuse'], files: ['slurm'] },
  'from each way to install to an epoch of PyTorch': {
    seconds: 300,
    programs: ['newest-python', 'minio', 'fuse'],
    files: ['installed-training'],
  },
  'what operators install': {
    seconds: 300,
    programs: ['nftables', 'disk-tools', 'deploy-tools', 'image-base'],
    files: ['containers', 'chart-setup', 'operations-page', 'system-calls'],
  },
  'the release files': { seconds: 540, programs: ['release-tools', 'kernels'], files: ['release'] },
  'volumes in Kubernetes': { seconds: 200, programs: ['kubernetes'], files: ['kubernetes'] },
  'the chart with real peers': {
    seconds: 400,
    programs: ['kubernetes'],
    files: ['kubernetes-page', 'chart-installs', 'chart-ipv6'],
  },
  'the chart under real kubelets': {
    seconds: 1900,
    programs: ['kubernetes', 'node-disk', 'image-base', 'seaweedfs'],
    files: ['kubelet'],
  },
  'disks, memory and clocks that fail': {
    seconds: 150,
    isAlone: true,
    programs: ['disk-tools', 'faketime'],
    files: ['disk-failures', 'disk-frozen', 'disk-frozen-ends', 'disk-power-cut', 'scarce', 'time'],
  },
  'five file systems, and gVisor': {
    seconds: 240,
    isAlone: true,
    programs: ['disk-tools', 'file-systems', 'fuse'],
    files: ['file-systems', 'gvisor'],
  },
  'a slow store, link and disk in `ringload bench`': {
    seconds: 150,
    isAlone: true,
    programs: ['disk-tools'],
    files: ['bench-scenes'],
  },
  'planted defects and known faults, in the model of a shared cluster': {
    seconds: 200,
    programs: [],
    files: ['model-defects'],
  },
};
const named = new Set(Object.values(OTHER_PROGRAMS).flatMap(({ files }) => files));
const others = readdirSync('tests/e2e/extended')
  .filter((name) => name.endsWith('.test.ts'))
  .map((name) => name.slice(0, -'.test.ts'.length))
  .filter((name) => !named.has(name));

const seedsOf = (count) => ['--seeds', `${seed}..${seed + count - 1}`];
const inFull = (config, env, ...paths) => ({
  ...suite(config, ...paths),
  env: { TEST_DEPTH: 'all', ...env },
});
const clusterCount = Math.ceil(minutes * 10);
const historyCount = Math.ceil(minutes / 2);
const modelCount = Math.ceil(minutes * 2);
const hostsCount = Math.ceil(minutes / 2);
const loadsCount = Math.ceil(minutes / 8);
const consensusCount = Math.ceil(minutes * 25);

// Each keeps both cores busy, or has many real peers that are to be heard in time.
const ALONE = [
  // With the seed of `.ci/run`, which has to find them.
  {
    name: 'planted defects',
    command: ['env', '-u', 'SEED', ...npm('trial', 'planted')],
    programs: ['fuse', 'seaweedfs'],
    seconds: 480,
  },
  {
    name: 'unit tests, all cases of this seed',
    programs: ['promtool', 'unit-tools'],
    suite: suite('deep'),
    seconds: 1800,
  },
  { name: 'faults, all variants', suite: inFull('fault'), seconds: 2400 },
  {
    name: 'features, all variants',
    programs: ['fuse', 'seaweedfs', 'boto3', 'python-package'],
    suite: inFull('features'),
    seconds: 900,
  },
  {
    name: 'mounts, all variants',
    programs: ['fuse', 'seaweedfs', 'python-package'],
    suite: inFull('fuse'),
    seconds: 900,
  },
  {
    name: 'the console, all variants',
    programs: ['chromium'],
    suite: inFull('console'),
    seconds: 360,
  },
  {
    name: 'all releases',
    programs: ['python-package', 'fuse'],
    suite: inFull('released'),
    seconds: 1100,
  },
  { name: 'crash points, every hit', command: npm('trial', 'failpoints'), seconds: 750 },
  { name: 'members, crowds and lines that fail', suite: extended(...others), seconds: 1700 },
  { name: 'every kind of partition', programs: ['nftables'], suite: inFull('netns'), seconds: 220 },
  { name: 'reading without sendfile, all stories', suite: inFull('copying'), seconds: 150 },
  { name: 'every way to install', suite: inFull('package'), seconds: 180 },
  { name: 'long stories', suite: suite('long'), seconds: 830 },
  ...Object.entries({
    'without lane threads': { FAULT_LANES: 'off' },
    'with tokens and TLS': { FAULT_TOKENS: 'on', FAULT_TLS: 'on' },
  }).flatMap(([how, env]) => [
    {
      name: `features ${how}`,
      suite: inFull('features', env, 'e2e/features/{open,secured,small}/*'),
      seconds: 400,
    },
    { name: `faults ${how}`, suite: inFull('fault', env), seconds: 2400 },
  ]),
].map((part) => ({ ...part, isAlone: true }));

// Two at a time, the longest first.
const WITH_PROGRAMS = Object.entries(OTHER_PROGRAMS)
  .map(([name, { files, ...part }]) => ({ ...part, name, suite: extended(...files) }))
  .sort((a, b) => b.seconds - a.seconds);

// Their seconds are those of a core of their own.
const SIMULATED = [
  {
    name: 'a simulated fleet of 1,000 peers',
    command: npm('sim', 'fleet', '--seed', String(seed)),
    seconds: 360,
  },
  {
    name: `simulated clusters, ${clusterCount} seeds`,
    command: npm('sim', 'cluster', ...seedsOf(clusterCount), '--workers', '2'),
    seconds: clusterCount / 2,
  },
  {
    name: `simulated histories, ${historyCount} seeds`,
    command: npm('sim', 'history', ...seedsOf(historyCount), '--only', 'drawn'),
    seconds: 12 * historyCount,
  },
  {
    name: `the model of a shared cluster, ${modelCount} seeds`,
    command: npm('sim', 'model', ...seedsOf(modelCount)),
    seconds: 3 * modelCount,
  },
  {
    name: `simulated hosts that come and go, ${hostsCount} seeds`,
    command: npm('sim', 'hosts', ...seedsOf(hostsCount)),
    seconds: 4 * hostsCount,
  },
  {
    name: `simulated loads while hosts come and go, ${loadsCount} seeds`,
    command: npm('sim', 'loads', ...seedsOf(loadsCount)),
    seconds: 8 * loadsCount,
  },
  {
    name: `simulated consensus, ${consensusCount} seeds`,
    command: npm('sim', 'raft', ...seedsOf(consensusCount)),
    seconds: consensusCount / 10,
  },
].map((part) => ({ ...part, isBackground: true }));

const TIMED = ['soak', 'history'].map((name) => ({
  name,
  command: npm(
    'trial',
    name,
    '--seed',
    String(seed),
    ...(name === 'history' ? ['--only', 'drawn'] : []),
  ),
  seconds: Math.max(160, 3 * minutes),
  takesRest: true,
}));

const all = [...ALONE, ...WITH_PROGRAMS, ...SIMULATED, ...TIMED];
const parts = all.filter(({ name }) => new RegExp(values.only ?? '').test(name));
if (parts.length === 0) {
  const names = all.map(({ name }) => `\n  ${name}`).join('');
  refuse(`--only '${values.only}' matches none of the parts:${names}`);
}

process.env.SEED = String(seed);
process.env.S3_CLIENTS_HUGE = 'all';
console.log(`campaign of ${minutes} minutes, seed ${seed}`);
// Parts that begin together would build at the same time.
runBuild('build');
runBuild('test');
await runParts(withInstalls(parts, { seconds: 900, isBackground: true }), {
  limitS: minutes * 60,
  elapsedS: process.uptime(),
  atOnceCount: 2,
});
