/**
 * `npm run campaign -- --minutes N [--seed S]`: what `.ci/run` has no time for, ordered by worth. It
 * stops in time and ends with what it did not reach. The seed decides which random runs are made;
 * without one it is drawn, and printed.
 */
import { readdirSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { npm, suite, withPrograms } from './part-commands.mjs';
import { runParts } from './parts.mjs';

const { values } = parseArgs({
  options: { minutes: { type: 'string' }, seed: { type: 'string' } },
});
const minutes = Number(values.minutes);
const seed = Number(values.seed ?? 1 + Math.floor(Math.random() * 1_000_000));
if (!(minutes > 0) || !Number.isSafeInteger(seed) || seed < 0) {
  console.error(
    'usage: npm run campaign -- --minutes N [--seed S]; N is above 0, S an integer from 0 on',
  );
  process.exit(2);
}

/** Files of `tests/extended` by what they need; those that no row names need nothing. */
const OTHER_PROGRAMS = {
  'other object stores': {
    seconds: 150,
    programs: ['seaweedfs', 'ceph-rgw', 's3-clients'],
    files: [
      'load-ceph-rgw',
      'load-seaweedfs',
      's3-conformance',
      's3-writes',
      'sample-store-likeness',
      'seaweedfs',
      'under-store-ceph-rgw',
      'under-store-seaweedfs',
    ],
  },
  'the emulator of Google Cloud Storage': {
    seconds: 90,
    programs: ['fake-gcs'],
    files: ['fake-gcs-server'],
  },
  'models and data sets in their libraries': {
    seconds: 420,
    programs: ['hub-libraries', 'seaweedfs', 'fuse'],
    files: ['fuse-torch', 'hub-libraries'],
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
    seconds: 300,
    programs: ['python-readers', 'torch', 'seaweedfs'],
    files: ['python-torch'],
  },
  'what operators install': {
    seconds: 300,
    programs: ['nftables', 'disk-tools', 'deploy-tools'],
    files: ['containers', 'chart-setup', 'operations-page', 'system-calls'],
  },
  'volumes in Kubernetes': { seconds: 200, programs: ['kubernetes'], files: ['kubernetes'] },
  'disks, memory and clocks that fail': {
    seconds: 150,
    programs: ['disk-tools', 'faketime'],
    files: ['disk-failures', 'disk-power-cut', 'scarce', 'time'],
  },
};
const IN_CI = [
  'alluxio-clients',
  'azurite',
  'hub-clients',
  'python-package',
  'python-page',
  's3-clients',
  'web-servers',
];
const named = new Set([...IN_CI, ...Object.values(OTHER_PROGRAMS).flatMap(({ files }) => files)]);
const others = readdirSync('tests/extended')
  .filter((name) => name.endsWith('.test.ts') && !name.startsWith('netns-'))
  .map((name) => name.slice(0, -'.test.ts'.length))
  .filter((name) => !named.has(name));
const extended = (names) => suite('extended', ...names.map((name) => `extended/${name}`));

const seedCount = Math.ceil(minutes * 25);
const soakMinutes = Math.max(1, Math.floor(minutes / 6));
const historyCount = Math.ceil(minutes / 2);
/** An hour in a campaign of four. */
const historyMinutes = Math.min(60, Math.max(1, Math.floor(minutes / 4)));

process.env.SEED = String(seed);
console.log(`campaign of ${minutes} minutes, seed ${seed}`);
await runParts(
  [
    // With the seed of `npm cit`, which has to find them.
    { name: 'planted defects', command: ['env', '-u', 'SEED', ...npm('planted')], seconds: 130 },
    {
      name: 'random tests, all cases of this seed',
      command: suite('deep'),
      seconds: 220,
    },
    { name: 'crash points, every hit', command: npm('failpoints'), seconds: 330 },
    {
      name: `simulated clusters, ${seedCount} seeds`,
      command: npm('sim', '--seeds', `${seed}..${seed + seedCount - 1}`, '--workers', '2'),
      seconds: seedCount / 4,
    },
    {
      name: `soak of ${soakMinutes} minutes`,
      command: npm('soak', '--minutes', String(soakMinutes), '--seed', String(seed)),
      seconds: 60 * soakMinutes + 40,
      isTimed: true,
    },
    {
      name: `simulated histories, ${historyCount} seeds`,
      command: npm('sim:history', '--seeds', `${seed}..${seed + historyCount - 1}`),
      seconds: 8 * historyCount,
    },
    {
      name: `history of ${historyMinutes} minutes`,
      command: npm('history', '--minutes', String(historyMinutes), '--seed', String(seed)),
      seconds: 60 * historyMinutes + 40,
      isTimed: true,
    },
    { name: 'members, crowds and lines that fail', command: extended(others), seconds: 330 },
    ...Object.entries(OTHER_PROGRAMS).map(([name, { seconds, programs, files }]) => ({
      name,
      command: withPrograms(programs, extended(files)),
      seconds,
    })),
    {
      name: 'every S3 client reads 5 GiB',
      command: withPrograms(
        ['s3-clients', 'fuse'],
        ['env', 'S3_CLIENTS_HUGE=all', ...extended(['s3-clients'])],
      ),
      seconds: 400,
    },
    {
      name: 'faults without lane threads',
      command: ['env', 'FAULT_LANES=off', ...npm('test:fault')],
      seconds: 240,
    },
    {
      name: 'faults with tokens and TLS',
      command: ['env', 'FAULT_TOKENS=on', 'FAULT_TLS=on', ...npm('test:fault')],
      seconds: 240,
    },
    { name: 'long stories', command: npm('test:long'), seconds: 460 },
    {
      name: 'a simulated fleet of 1,000 peers',
      command: npm('sim:fleet', '--seed', String(seed)),
      seconds: 360,
    },
    {
      name: 'simulated consensus',
      command: npm('sim:raft', '--seeds', `${seed}..${seed + 50 * minutes}`),
      seconds: 5 * minutes,
    },
  ],
  { limitS: minutes * 60 },
);
