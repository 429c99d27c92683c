import test from 'ava';
import { UsagePaths } from '../../../src/base/model/reports/read-tally.ts';
import { MIB } from '../../../src/base/units.ts';
import {
  bucketOf,
  entriesOf,
  ENTRY_MAX_COUNT,
  joined,
  LISTING,
  since,
  quantileMs,
  sumOf,
} from '../../../src/base/waits/activity.ts';
import type { Station, StoreFacts, Surroundings } from '../../../src/base/waits/cause.ts';
import { rowOf } from '../../../src/findings/reader-row.ts';
import { WaitBook } from '../../../src/base/waits/wait-book.ts';
import { WaitMeter } from '../../../src/base/waits/wait-meter.ts';
import { activityOf, entry } from '../../support/activities.ts';
import { judge } from '../../../src/findings/reader-cause.ts';

function threads() {
  const time = { ms: 0 };
  const book = new WaitBook({ nowMs: () => time.ms, lagMs: 140, cpuMs: () => 0 });
  const other = new WaitMeter(() => time.ms);
  book.meter.paths = other.paths = new UsagePaths({ named: [], mounts: ['s3://b'] });
  const stepAt = (ms: number): void => {
    time.ms = ms;
    book.add(structuredClone(other.take()));
    book.step();
  };
  return { time, book, other, stepAt };
}

test('waits: those of two threads overlap, and a source counts only beside a reader of its path', (t) => {
  const { book, other, stepAt } = threads();
  book.meter.begin('read', 's3://b/set/val/a/1', '', 0).end(420);
  other.begin('read', 's3://b/set/val/ab/2', '', 210).end(630);
  other.begin('store', 's3://b/set/val/a/3', '', 560).end(770);
  other.begin('store', 's3://b/other/4', '', 0).end(140);
  stepAt(1000);
  t.is(book.recent().waitMs, 630);
  t.like(entriesOf(book.recent(), 'read'), [{ directory: 's3://b/set/val', waitMs: 630 }]);
  t.like(entriesOf(book.recent(), 'store'), [
    { busyMs: 210, waitMs: 70 },
    { busyMs: 140, waitMs: 0 },
  ]);
});

test('waits: a read that never ends counts, unless its client is not taking its bytes', (t) => {
  const { book, other, stepAt } = threads();
  const wait = other.begin('read', 's3://b/set/1');
  for (let step = 1; step <= 7; step++) stepAt(700 * step);
  t.like(book.recent(), { spanMs: 3500, waitMs: 3500 });
  wait.pause();
  for (let step = 8; step <= 14; step++) stepAt(700 * step);
  t.is(book.recent().waitMs, 0);
  wait.resume();
  wait.end(9870);
  wait.end(9940);
  stepAt(10_500);
  t.is(book.total().waitMs, 4970);
  t.deepEqual(other.take(), []);
});

test('waits: reads that are far shorter than a tick add up, and have their percentiles', (t) => {
  const { book, other, stepAt } = threads();
  for (let count = 0; count < 10_000; count++)
    other
      .begin('read', 's3://b/set/1', '', 0.37 * count)
      .end(0.37 * count + (count % 50 ? 0.1 : 0.3));
  stepAt(4000);
  const reads = entriesOf(book.recent(), 'read');
  t.true(Math.abs(book.recent().waitMs - 1040) < 100);
  t.deepEqual([quantileMs(reads, 0.5), quantileMs(reads, 0.99)], [0.101, 0.32]);
});

test('waits: a thousand peers make a bounded report with the same sum', (t) => {
  const many = Array.from({ length: 1000 }, (_, at) =>
    entry('remote', 0, { subject: `p${at}`, amount: 3 }),
  );
  const { entries } = joined([activityOf(many)]);
  t.deepEqual([entries.length, sumOf(entries, 'amount')], [ENTRY_MAX_COUNT, 3000]);
});

const taking = (ms: number) => ({ durations: [...Array<number>(bucketOf(ms)).fill(0), 9] });
const READ = entry('read', 4600);
const fetching = (ms: number, amount = 5 * MIB) =>
  activityOf([READ, entry('store', 4000, { ...taking(ms), amount })]);
const failed = (subject: string, amount: number) =>
  entry('failed', 0, { subject, amount, message: 'why' });
const lookingUp = (subject = '') =>
  activityOf([READ, entry('lookup', 4500, { ...taking(3), subject })]);
const checking = (amount: number) => ({ checks: [entry('check', 4000, { ...taking(3), amount })] });
const asking = (subject: string) => activityOf([READ, entry('peer', 4400, { subject })]);

/** A FUSE mount reads from a guest, and that from a member. */
type Scene = Partial<Record<'mount' | 'guest' | 'member', Station['activity']>> & {
  around?: Partial<Surroundings>;
  store?: StoreFacts;
  leftOutBytes?: number;
  failing?: string;
};
const SCENES: Record<string, readonly [Scene, cause: string, RegExp]> = {
  'a path that is not loaded': [
    { guest: fetching(60) },
    'not-loaded',
    /^gpu7 waits 92% of the time: s3:\/\/data\/val is not loaded\. Run: ringload load s3:\/\/data\/val$/,
  ],
  'long requests to a fast store': [{ guest: fetching(900, 4000 * MIB) }, 'not-loaded', /load/],
  'a slow store': [{ guest: fetching(2000) }, 'store', /slow \(1\.25 MiB\/s, 2\.1 s a request\)/],
  'a store that hangs': [
    { guest: activityOf([READ, entry('store', 4600)]) },
    'store',
    /no request has ended/,
  ],
  'a store that refuses connections': [
    { guest: fetching(1300, 0), failing: 'guest' },
    'store',
    /guest cannot use the store of \S+$/,
  ],
  'a store that fails only elsewhere': [
    { guest: fetching(60), failing: 'member' },
    'not-loaded',
    /load/,
  ],
  'a guest without room': [
    { guest: activityOf([READ, entry('peer', 4400, { amount: MIB })]), leftOutBytes: 48 * MIB },
    'room',
    /guest has no room for 48/,
  ],
  'a store that throttles': [
    { guest: fetching(60), store: { setback: 'limits requests' } },
    'store',
    /store limits requests, and .* not loaded/,
  ],
  'a limit of bandwidth': [
    { guest: fetching(2000), store: { limit: ['ufs.bandwidthBps', MIB] } },
    'setting',
    /ufs.bandwidthBps allows 1.00 MiB/,
  ],
  'an owner that hangs': [
    { guest: fetching(2000), around: { silent: 'member' } },
    'peer',
    /member does not respond/,
  ],
  'reads that fail at once': [
    { mount: activityOf([entry('read', 9, taking(1)), failed('ufs_forbidden', 9)]) },
    'failing',
    /^gpu7 has 9 failed requests: why\.$/,
  ],
  'reads that the mount repeats': [
    { guest: activityOf([entry('read', 9), failed('ufs_unavailable', 9)]) },
    'failing',
    /its peer guest has 9 failed/,
  ],
  'an outage that has ended': [
    {
      mount: activityOf([entry('read', 9, taking(1)), failed('ufs_unavailable', 9)]),
      store: { isBack: true },
    },
    'failing',
    /^gpu7 has had 9 failed requests while a store was away, which has responded since\.$/,
  ],
  'a file that need not exist': [
    { mount: activityOf([entry('read', 9, taking(1)), failed('ufs_not_found', 2)]) },
    'program',
    /pace/,
  ],
  'a checkpoint that fails among many writes': [
    { mount: activityOf([entry('write', 5000, { durations: [900] }), failed('cache_full', 1)]) },
    'failing',
    /1 failed request: why/,
  ],
  'a checkpoint': [
    { mount: activityOf([entry('write', 5000)]) },
    'writing',
    /100% .* writes to .* none has ended/,
  ],
  'a run that has only looked into its mount': [
    {
      mount: since(
        asking('guest'),
        activityOf([entry('read', 4700, taking(9)), entry('lookup', 99, taking(9))]),
      ),
      around: { isPast: true },
    },
    'idle',
    /had no reads/,
  ],
  'a run whose write has waited for the store': [
    {
      mount: activityOf([entry('write', 4700, { ...taking(9), waitMs: 0 })]),
      around: { isPast: true, storeOf: () => ({ failsAt: 'guest' }) },
    },
    'store',
    /waited 94% .* writes to .* cannot use that store/,
  ],
  'a run whose cluster ends': [
    { guest: fetching(60), around: { isPast: true } },
    'not-loaded',
    /is not loaded\.$/,
  ],
  'a slow link': [{}, 'link', /from member to guest/],
  'a slow link beside misses of another path': [
    {
      guest: activityOf([...asking('member').entries, entry('store', 5000, { path: 's3://x/y' })]),
    },
    'link',
    /network/,
  ],
  'a slow link of the mount': [
    { guest: activityOf([entry('read', 90)]) },
    'link',
    /from guest to gpu7/,
  ],
  'a slow disk': [
    { member: activityOf([entry('disk', 4000, { subject: '/nvme1', path: '', waitMs: 0 })]) },
    'disk',
    /\/nvme1 at member/,
  ],
  'a wait that has just begun': [
    { guest: { ...asking('member'), waitingSeconds: 2 } },
    'unknown',
    /may be the network/,
  ],
  'a busy thread': [{ member: activityOf([], 4800) }, 'cpu', /CPU at member/],
  'a thread that is half busy': [{ member: activityOf([], 2800) }, 'unknown', /not known/],
  'a slow program': [
    { mount: activityOf([entry('read', 100)]), guest: fetching(2000) },
    'program',
    /2% .* program itself/,
  ],
  listings: [{ mount: lookingUp(LISTING), around: checking(9) }, 'metadata', /lists directories/],
  'cached files that are not loaded': [
    { mount: lookingUp(), around: checking(9) },
    'not-loaded',
    /version of each file.* ringload load/,
  ],
  'absent names that the peers know of': [
    {
      mount: {
        ...lookingUp(),
        entries: lookingUp().entries.map((it) => ({ ...it, amount: 1000 })),
      },
    },
    'metadata',
    /100% of these names do not exist/,
  ],
  'the first listing of a program': [
    { mount: { ...lookingUp(LISTING), waitingSeconds: 2 } },
    'metadata',
    /at its start\.$/,
  ],
  'lookups beside a slow member': [
    { mount: lookingUp(), around: { slow: ['member'] } },
    'peer',
    /member hardly gets/,
  ],
  'bytes from a slow member': [{ around: { slow: ['member'] } }, 'peer', /member hardly gets/],
  'a busy thread beside a silent member': [
    { mount: activityOf([READ], 4800), around: { silent: 'third' } },
    'peer',
    /third does not respond/,
  ],
  'a thread that is mostly idle': [
    { mount: activityOf([entry('read', 1800)], 1200) },
    'unknown',
    /not known/,
  ],
  'fetches that queue': [
    {
      guest: activityOf([
        READ,
        entry('store', 4000, {
          durations: taking(400).durations.map((it) => 25 * it),
          amount: MIB,
        }),
      ]),
    },
    'not-loaded',
    /reads from the store \(2\d at once/,
  ],
  'names that do not exist': [
    { mount: lookingUp(), around: checking(0) },
    'metadata',
    /no files there\.$/,
  ],
  'lookups that the caches answer': [{ mount: lookingUp() }, 'metadata', /a request\)\.$/],
  'a daemon without CPU': [
    { mount: activityOf([entry('read', 400)], 4000) },
    'unknown',
    /8% of the time, or more/,
  ],
  'a peer that hangs': [{ member: 'silent' }, 'peer', /member does not respond/],
  'a peer that has left': [{ guest: asking('gone') }, 'unknown', /no figures of gone/],
  'no reads': [{ mount: activityOf([]) }, 'idle', /no reads/],
};

function stationsOf(scene: Scene): Parameters<typeof judge> {
  const { mount = asking('guest'), around, store, leftOutBytes, failing, ...given } = scene;
  const peers = { guest: asking('member'), member: activityOf([]), ...given };
  const peerAt = (name: string): Station | undefined =>
    name === 'guest' || name === 'member'
      ? { kind: name, name, activity: peers[name], leftOutBytes }
      : undefined;
  return [
    { kind: 'fuse', name: 'gpu7', activity: mount },
    {
      peerAt,
      causeOf: ({ directory }) =>
        Promise.resolve(['not-loaded', `${directory} is not loaded`, `ringload load ${directory}`]),
      storeOf: () => ({ failsAt: failing, ...store }),
      ...around,
    },
  ];
}

for (const [name, [scene, cause, pattern]] of Object.entries(SCENES)) {
  test(`waits: the cause with ${name}`, async (t) => {
    const judged = await judge(...stationsOf(scene));
    t.is<string, string>(judged.cause, cause, judged.sentence);
    t.regex(judged.sentence, pattern);
  });
}

test('waits: the bytes of a mount have the origins of those of its peer, where fetched bytes are no hits', async (t) => {
  const mount = activityOf([READ, entry('hit', 0, { subject: 'guest', amount: 500 })]);
  const guest = activityOf([
    entry('hit', 0, { amount: 5 }),
    entry('store', 0, { amount: 6 }),
    entry('peer', 0, { amount: 9 }),
    entry('remote', 0, { amount: 3 }),
    entry('miss', 0, { amount: 2 }),
  ]);
  t.like((await rowOf(...stationsOf({ mount, guest: 'silent' }))).figures, {
    bytesPerSecond: 100,
    from: { host: 0, peer: 0, store: 0 },
  });
  t.deepEqual((await rowOf(...stationsOf({ mount, guest }))).figures?.from, {
    host: 10,
    peer: 30,
    store: 60,
  });
});

test('waits: a span of any length has all that was done in it, and at most a quarter more', (t) => {
  const { book, other, stepAt } = threads();
  for (let step = 1; step <= 3000; step++) {
    other.entryOf('check', 's3://b/set/1').amount++;
    stepAt(1000 * step);
  }
  for (const seconds of [1, 2, 7, 60, 555, 2999, 5000]) {
    const count = sumOf(book.last(1000 * seconds).entries, 'amount');
    t.true(count >= Math.min(3000, seconds) && count <= 1.25 * seconds, `${count} in ${seconds} s`);
  }
});
