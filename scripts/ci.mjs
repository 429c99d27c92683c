/**
 * `.ci/run`: the README's test command first, then each feature and each kind of fault once. Every part
 * is needed: one that cannot run, or skips a test, has failed. Combinations are in `npm run campaign`.
 *
 * The three lists run side by side, each with one test file at a time, and are about equally long.
 */
import { runParts } from './parts.mjs';
import { inTurn, npm, suite, withInstalls } from './part-commands.mjs';

const LIMIT_S = 88 * 60;
const FIRST = { name: 'npm cit', command: ['npm', 'cit'], isAlone: true };

const FAULTS = [
  { name: 'faults of peers and stores', suite: suite('fault', 'e2e/fault/!(leader)') },
  { name: 'faults of mounts', programs: ['fuse', 'seaweedfs'], suite: suite('fuse', 'e2e/fuse/*') },
  {
    name: 'a partition',
    programs: ['nftables'],
    suite: suite('netns', 'e2e/netns/partition'),
  },
  {
    name: 'a frozen disk',
    programs: ['disk-tools'],
    suite: suite('extended', 'e2e/extended/disk-frozen'),
  },
];

const FEATURES = [
  {
    name: 'features on shared clusters',
    programs: ['fuse', 'seaweedfs', 'boto3', 'python-package'],
    suite: suite('features'),
  },
  {
    name: 'the console in a browser',
    programs: ['chromium'],
    suite: suite('console', 'e2e/console/*'),
  },
  { name: 'an install', suite: suite('package') },
  // They end the run, so they may take all cores.
  { name: 'simulations', suite: suite('unit-more', 'sim/**/*') },
];

const OTHERS = [
  { name: 'checks', command: npm('check') },
  {
    name: 'more unit tests',
    programs: ['promtool', 'unit-tools'],
    suite: { ...suite('unit-more', '!(sim)/**/*'), concurrency: 1 },
  },
  {
    name: 'releases and an upgrade',
    programs: ['python-package', 'fuse'],
    suite: suite('released', 'e2e/released/*'),
  },
];

const PARTS = [FIRST, ...withInstalls([FAULTS, FEATURES, OTHERS].flatMap(inTurn))];
await runParts(PARTS, { limitS: LIMIT_S, atOnceCount: Infinity, areAllNeeded: true });
