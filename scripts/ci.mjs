/**
 * `.ci/run`: the README's test command first, then what needs other programs, root or more time, the
 * most important part first. On two quiet cores all of it takes a quarter of an hour. No host works
 * on it for longer than three quarters: what does not fit is left out by name.
 *
 * Everything else that can be tested is in `npm run campaign`.
 */
import { runParts } from './parts.mjs';
import { npm, suite, withPrograms } from './part-commands.mjs';

const LIMIT_S = 45 * 60;

// Two parts run at a time. Those that mostly wait come early, beside the long one that computes.
await runParts(
  [
    { name: 'npm cit', command: ['npm', 'cit'], seconds: 210 },
    { name: 'more fault stories', command: suite('fault-more'), seconds: 400 },
    {
      name: 'network namespaces',
      command: withPrograms(
        ['nftables'],
        suite('netns', 'extended/netns-partition', 'extended/netns-trust'),
      ),
      seconds: 230,
    },
    { name: 'beside the released build', command: npm('test:released'), seconds: 80 },
    { name: 'checks', command: npm('check'), seconds: 190 },
    {
      name: 'foreign clients',
      command: withPrograms(
        ['s3-clients commands', 'alluxio-clients', 'hub-clients small', 'python-package'],
        suite(
          'extended',
          'extended/s3-clients',
          'extended/alluxio-clients',
          'extended/hub-clients',
          'extended/python-package',
        ),
      ),
      seconds: 140,
    },
    { name: 'more unit tests', command: suite('unit-more'), seconds: 130 },
    { name: 'installed as people install', command: npm('test:package'), seconds: 50 },
    {
      name: 'the console in a browser',
      command: withPrograms(['chromium'], suite('console')),
      seconds: 40,
    },
    {
      name: 'simulated clusters',
      command: npm('sim', '--seeds', '1..60', '--workers', '1'),
      seconds: 25,
    },
    {
      name: 'crash points, first hits',
      command: npm('failpoints', '--hits', 'first', '--only', 'job.batch'),
      seconds: 20,
    },
  ],
  { limitS: LIMIT_S, atOnceCount: 2 },
);
