/**
 * `.ci/run`: the README's test command first, then what needs other programs, root or more time.
 * Every part is needed: one that cannot run, or skips a test, has failed.
 *
 * Everything else that can be tested is in `npm run campaign`.
 */
import { runParts } from './parts.mjs';
import { npm, suite, withPrograms } from './part-commands.mjs';

const LIMIT_S = 85 * 60;

const namespaces = (name) => withPrograms(['nftables'], suite('netns', `extended/netns-${name}`));
const clients = (programs, names) =>
  withPrograms(programs, suite('extended', ...names.map((name) => `extended/${name}`)));

// The fault stories keep up to ten peers busy, and the checks two cores: each of them runs alone.
// Of the other parts, two run at a time.
const PARTS = [
  { name: 'npm cit', command: ['npm', 'cit'], seconds: 190, maySkip: true, isAlone: true },
  { name: 'checks', command: npm('check'), seconds: 170, isAlone: true },
  { name: 'more fault stories', command: suite('fault-more'), seconds: 360, isAlone: true },
  { name: 'stories of operation', command: suite('fault-operation'), seconds: 230, isAlone: true },
  { name: 'network namespaces', command: namespaces('partition'), seconds: 170 },
  { name: 'trust between network namespaces', command: namespaces('trust'), seconds: 90 },
  {
    name: 'clients of the hub, and the Python package',
    command: clients(
      ['hub-clients', 'python-readers'],
      ['hub-clients', 'python-package', 'python-page'],
    ),
    seconds: 160,
  },
  { name: 'beside the released builds', command: npm('test:released'), seconds: 150 },
  { name: 'more unit tests', command: suite('unit-more'), seconds: 130 },
  {
    name: 'foreign clients',
    command: clients(['s3-clients', 'fuse', 'alluxio-clients'], ['s3-clients', 'alluxio-clients']),
    seconds: 190,
  },
  { name: 'Azurite', command: clients(['azurite'], ['azurite']), seconds: 70 },
  { name: 'web servers as stores', command: clients(['nginx'], ['web-servers']), seconds: 30 },
  {
    name: 'mounted folders',
    command: withPrograms(['fuse', 'seaweedfs'], suite('fuse')),
    seconds: 300,
  },
  {
    name: 'a peer and a folder on the newest Node',
    command: withPrograms(
      ['newest-node'],
      ['PATH="$PWD/.cache/newest-node:$PATH"', ...suite('fuse', 'fuse/first-mount')],
    ),
    seconds: 20,
  },
  { name: 'reading without sendfile', command: suite('copying'), seconds: 150 },
  { name: 'installed as people install', command: npm('test:package'), seconds: 150 },
  {
    name: 'the console in a browser',
    command: withPrograms(['chromium'], suite('console')),
    seconds: 45,
  },
  {
    name: 'what npm cit skips without other programs',
    command: withPrograms(
      ['promtool', 'unit-tools'],
      suite('unit', 'tooling/deploy', 'cache/io/preallocator'),
    ),
    seconds: 20,
  },
  {
    name: 'simulated clusters',
    command: npm('sim', '--seeds', '1..60', '--workers', '1'),
    seconds: 25,
  },
  { name: 'simulated histories', command: npm('sim:history', '--seeds', '1..6'), seconds: 45 },
  {
    name: 'crash points, first hits',
    command: npm('failpoints', '--hits', 'first', '--only', 'job.batch'),
    seconds: 25,
  },
];

await runParts(PARTS, { limitS: LIMIT_S, atOnceCount: 2, areAllNeeded: true });
