/**
 * `.ci/run`: the README's test command first, then what needs other programs, root or more time.
 * Every part is needed: one that cannot run, or skips a test, has failed.
 *
 * Everything else that can be tested is in `npm run campaign`.
 */
import { resolve } from 'node:path';
import { runParts } from './parts.mjs';
import { extended, npm, suite, withInstalls } from './part-commands.mjs';

const LIMIT_S = 85 * 60;
const FIRST = 'npm cit';

// The fault stories keep up to ten peers busy.
const ALONE = [
  { name: FIRST, command: ['npm', 'cit'], seconds: 260, maySkip: true },
  { name: 'more fault stories', command: suite('fault-more'), seconds: 700 },
  { name: 'stories of operation', command: suite('fault-operation'), seconds: 165 },
].map((part) => ({ ...part, isAlone: true }));

// They compute, and no process of theirs has to be heard in time.
const [CHECKS, ...SIMULATED] = [
  { name: 'checks', command: npm('check'), seconds: 400 },
  {
    name: 'simulated clusters',
    command: npm('sim', '--seeds', '1..60', '--workers', '1'),
    seconds: 100,
  },
  { name: 'simulated histories', command: npm('sim:history', '--seeds', '1..6'), seconds: 100 },
].map((part) => ({ ...part, isBackground: true, after: FIRST }));

// Two at a time. The short ones are last, so that none is left to run alone for long.
const OTHERS = [
  { name: 'beside the released builds', command: npm('test:released'), seconds: 350 },
  {
    name: 'network namespaces',
    programs: ['nftables'],
    command: suite('netns', 'extended/netns-partition'),
    seconds: 165,
  },
  { name: 'more unit tests', command: suite('unit-more'), seconds: 210 },
  {
    name: 'mounted folders',
    programs: ['fuse', 'seaweedfs'],
    command: suite('fuse'),
    seconds: 365,
  },
  { name: 'installed as people install', command: npm('test:package'), seconds: 180 },
  { name: 'reading without sendfile', command: suite('copying'), seconds: 150 },
  {
    name: 'clients of the hub, and the Python package',
    programs: ['hub-clients', 'python-readers'],
    command: extended('hub-clients', 'python-package', 'python-page'),
    seconds: 105,
  },
  {
    name: 'foreign clients',
    programs: ['s3-clients', 'fuse', 'alluxio-clients'],
    command: extended('s3-clients', 'alluxio-clients'),
    seconds: 90,
  },
  {
    name: 'PyTorch on a folder',
    programs: ['hub-libraries', 'seaweedfs', 'fuse'],
    command: extended('fuse-torch'),
    seconds: 75,
  },
  {
    name: 'the console in a browser',
    programs: ['chromium'],
    command: suite('console'),
    seconds: 60,
  },
  {
    name: 'trust between network namespaces',
    programs: ['nftables'],
    command: suite('netns', 'extended/netns-trust'),
    seconds: 50,
  },
  {
    name: 'crash points, first hits',
    command: npm('failpoints', '--hits', 'first', '--only', 'job.batch'),
    seconds: 35,
  },
  { name: 'Azurite', programs: ['azurite'], command: extended('azurite'), seconds: 20 },
  {
    name: 'web servers as stores',
    programs: ['nginx'],
    command: extended('web-servers'),
    seconds: 20,
  },
  {
    name: 'a peer and a folder on the newest Node',
    programs: ['newest-node'],
    command: [
      ...['env', `PATH=${resolve('.cache/newest-node')}:${process.env.PATH}`],
      ...suite('fuse', 'fuse/first-mount'),
    ],
    seconds: 10,
  },
  {
    name: 'what npm cit skips without other programs',
    programs: ['promtool', 'unit-tools'],
    command: suite('unit', 'tooling/deploy', 'cache/io/preallocator'),
    seconds: 5,
  },
];

// The checks precede the installers, since the formatter walks through every file of `.cache`.
const PARTS = [...ALONE, CHECKS, ...withInstalls([...SIMULATED, ...OTHERS], 500)];
await runParts(PARTS, { limitS: LIMIT_S, atOnceCount: 2, areAllNeeded: true });
