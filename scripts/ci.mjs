/**
 * `.ci/run`: the README's test command first, then what needs other programs, root or more time.
 * Every part is needed: one that cannot run, or skips a test, has failed.
 *
 * Everything else that can be tested is in `npm run campaign`.
 */
import { resolve } from 'node:path';
import { runParts } from './parts.mjs';
import { extended, npm, suite, withInstalls } from './part-commands.mjs';

const LIMIT_S = 88 * 60;
const FIRST = { name: 'npm cit', command: ['npm', 'cit'], isAlone: true, maySkip: true };

// First those whose files take turns, last those that are short or only compute: none is left to run
// alone for long.
const OTHERS = [
  {
    name: 'network namespaces',
    programs: ['nftables'],
    suite: suite('netns'),
  },
  { name: 'installed as people install', suite: suite('package') },
  {
    name: 'beside the released builds',
    programs: ['python-readers', 'fuse'],
    suite: suite('released'),
  },
  { name: 'checks', command: npm('check') },
  { name: 'more unit tests', suite: suite('unit-more') },
  { name: 'mounted folders', programs: ['fuse', 'seaweedfs'], suite: suite('fuse') },
  {
    name: 'clients of the hub, and the Python package',
    programs: ['hub-clients', 'python-readers'],
    suite: extended('hub-clients', 'hub-xet', 'python-package', 'python-page'),
  },
  {
    name: 'foreign clients',
    programs: ['s3-clients', 'fuse', 'alluxio-clients'],
    suite: extended('s3-clients', 'alluxio-clients'),
  },
  {
    name: 'PyTorch on a folder, and the loaders of models',
    programs: ['hub-libraries', 'model-servers', 'seaweedfs', 'fuse'],
    suite: extended('fuse-torch', 'model-loaders'),
  },
  { name: 'the console in a browser', programs: ['chromium'], suite: suite('console') },
  { name: 'more fault stories', suite: suite('fault-more') },
  { name: 'simulated clusters', command: npm('sim', '--seeds', '1..24', '--workers', '1') },
  { name: 'simulated histories', command: npm('sim:history', '--seeds', '1..3') },
  {
    name: 'reading without sendfile',
    suite: suite('copying', 'read/server/**/*', 'http/s3/known-objects', 'fault/reuse'),
  },
  { name: 'Azurite', programs: ['azurite'], suite: extended('azurite') },
  { name: 'web servers as stores', programs: ['nginx'], suite: extended('web-servers') },
  {
    name: 'a peer and a folder on the newest Node',
    programs: ['newest-node'],
    command: [
      ...['env', `PATH=${resolve('.cache/newest-node')}:${process.env.PATH}`],
      ...npm('test:fuse', '--', 'build/tests/fuse/first-mount.test.js'),
    ],
  },
  {
    name: 'the local socket on the Node of the image',
    programs: ['image-node'],
    command: [
      ...['env', `PATH=${resolve('.cache/image-node/bin')}:${process.env.PATH}`],
      ...npm('test:fuse', '--', 'build/tests/fuse/places.test.js', '--match=*at a guest*'),
    ],
  },
  {
    name: 'what npm cit skips without other programs',
    programs: ['promtool', 'unit-tools'],
    suite: suite('unit', 'tooling/deploy', 'cache/io/preallocator'),
  },
];

const PARTS = [FIRST, ...withInstalls(OTHERS)];
await runParts(PARTS, { limitS: LIMIT_S, atOnceCount: Infinity, areAllNeeded: true });
