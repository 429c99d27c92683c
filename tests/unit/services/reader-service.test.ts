import test from 'ava';
import { ReaderService, READER_CALLS } from '../../../src/services/reader-service.ts';
import {
  callBinder,
  type CallTransport,
  type RequestHandler,
} from '../../../src/base/calls/peer-call.ts';
import { RingloadError } from '../../../src/base/errors.ts';
import { peerId } from '../../../src/base/ids.ts';
import { bucketOf, type Activity } from '../../../src/base/waits/activity.ts';
import { UsagePaths } from '../../../src/base/model/reports/read-tally.ts';
import { WaitBook } from '../../../src/base/waits/wait-book.ts';
import { screenOf } from '../../../src/cli/commands/cluster/top.ts';
import { ANYONE, type Principal } from '../../../src/read/rights/principal.ts';
import { activityOf, entry } from '../../support/activities.ts';
import { ManualClock } from '../../support/memory/manual-clock.ts';

const MISSING = activityOf([entry('read', 4600), entry('store', 4500, { durations: [9] })]);
const REPORT = { name: 'gpu7:/mnt/val', path: 's3://data/val', recent: MISSING, total: MISSING };
const addressed = (address: string) => ({ id: peerId(address), address });

/** All guests follow the member `a`. The peers `hung` and `starting` are what their names say. */
function clusterOf(
  members: readonly string[],
  guests: readonly string[],
  activities: Record<string, Activity> = {},
  books: Record<string, WaitBook> = {},
) {
  const clock = new ManualClock();
  const handlers = new Map<string, RequestHandler>();
  const asked: string[] = [];
  const open = (name: string): ReaderService => {
    const transport: Pick<CallTransport, 'request' | 'onRequest'> = {
      onRequest: (type, handler) => handlers.set(`${name} ${type}`, handler),
      request: (to, type, payload) => {
        asked.push(to);
        if (to === 'hung') throw new RingloadError('deadline_exceeded', 'late');
        if (to === 'starting') throw new RingloadError('method_not_allowed', 'unknown');
        return handlers.get(`${to} ${type}`)!(peerId(name), payload);
      },
    };
    const activity = (): Activity => activities[name] ?? activityOf([]);
    return new ReaderService({
      limit: undefined,
      silentGuests: () => (name === 'host' ? ['vanished'] : []),
      troubles: () => ({}),
      behind: { judgeOf: () => () => Promise.resolve(undefined) },
      self: { ...addressed(name), kind: members.includes(name) ? 'member' : 'guest' },
      calls: callBinder(peerId(name), transport as CallTransport)(READER_CALLS),
      book: books[name] ?? { recent: activity, total: activity, last: activity },
      members: () => members.map(addressed),
      guests: () => (name === 'a' ? guests.map(addressed) : []),
      causeOf: ({ directory }) =>
        Promise.resolve(['not-loaded', `${directory} is not loaded`, `ringload load ${directory}`]),
      clock,
    });
  };
  const [a, b] = [...members, ...guests].map(open);
  return { a: a!, b: b!, clock, asked };
}

test('readers: among 500 guests the one that waits comes first, and two viewers ask it once', async (t) => {
  const guests = [...Array.from({ length: 499 }, (_, at) => `gpu${at}`), 'hung'];
  const { a, b, asked } = clusterOf(['a', 'b'], guests, { gpu321: MISSING });
  const [view] = await Promise.all([b.view(ANYONE), a.view(ANYONE)]);
  t.is(asked.filter((name) => name === 'gpu321').length, 1);
  const lines = screenOf(view, '12:00:00', { columns: 80, rows: 24 });
  t.regex(lines.join('\n'), /^gpu321 waits 92%[^]*\ngpu321 +92%.*not-loaded\nhung +\?/);
  t.is(lines[22], '12:00:00  0 FUSE mounts, 500 guests, 2 members: 1 waiting; 485 not shown');
});

test('readers: with silent or starting peers, it is not said that nobody waits', async (t) => {
  t.regex((await clusterOf(['a', 'b'], []).a.view(ANYONE)).sentence, /^Nobody waits/);
  t.regex(
    (await clusterOf(['a', 'host'], []).a.view(ANYONE)).sentence,
    /vanished does not respond/,
  );
  const { sentence, readers } = await clusterOf(['a', 'hung', 'starting'], []).a.view(ANYONE);
  t.regex(sentence, /^It is not known/);
  t.deepEqual(
    readers.flatMap(({ name, figures }) => (figures ? [] : name)),
    ['hung', 'starting'],
  );
});

test('readers: a mount that changes its peer is shown once, and goes only when it says so', async (t) => {
  const { a, b, clock } = clusterOf(['a', 'b'], []);
  const causes = async () =>
    (await a.view(ANYONE)).readers.flatMap(({ kind, cause }) => (kind === 'fuse' ? cause : []));
  a.report(ANYONE, REPORT);
  clock.advance(1000);
  b.report(ANYONE, { ...REPORT, recent: activityOf([entry('read', 7)]) });
  t.deepEqual(await causes(), ['program']);
  clock.advance(6000);
  t.regex((await a.view(ANYONE)).sentence, /^It is not known.*gpu7:.* does not respond/);
  a.report(ANYONE, { ...REPORT, recent: activityOf([]) });
  t.deepEqual(await causes(), []);
});

test('readers: a principal sees only its own paths', async (t) => {
  const team = (path: string): Principal => ({ name: 'team', role: 'read', paths: [path] });
  const { a } = clusterOf(['a'], ['gpu'], { a: MISSING, gpu: MISSING });
  a.report(ANYONE, REPORT);
  t.deepEqual(
    (await a.view(team('s3://data'))).readers.map(({ cause }) => cause),
    Array(3).fill('not-loaded'),
  );
  const other = team('s3://data/train');
  t.notRegex(JSON.stringify([await a.view(other), await a.explain(other)]), /val|92/);
});

test('readers: a run is not explained by what the peers did before it', async (t) => {
  const time = { ms: 0 };
  const book = new WaitBook({ nowMs: () => time.ms, lagMs: 0, cpuMs: () => 0 });
  book.meter.paths = new UsagePaths({ named: [REPORT.path], mounts: [] });
  const checkFor = (seconds: number, foundCount: number): void => {
    for (let count = 0; count < seconds; count++) {
      const wait = book.meter.begin('check', `${REPORT.path}/file`);
      wait.amount = foundCount;
      time.ms += 1000;
      wait.end();
      book.step();
    }
  };
  const durations = [...Array<number>(bucketOf(5)).fill(0), 300];
  const total = activityOf([entry('read', 4000), entry('lookup', 4000, { durations, amount: 5 })]);
  const sentenceBy = async (members: string[], guests: string[]): Promise<string> => {
    const { a } = clusterOf(members, guests, {}, { [[...members, ...guests].at(-1)!]: book });
    return (await a.explain(ANYONE, { ...REPORT, total }, 5000)).sentence;
  };
  checkFor(1000, 1);
  t.regex(await sentenceBy(['a', 'b'], []), /asks the store for the version/);
  checkFor(9, 0);
  t.regex(await sentenceBy(['a'], []), /names that are no files there/);
  t.regex(await sentenceBy(['a', 'b'], []), /names that are no files there/);
  t.regex(await sentenceBy(['a'], ['gpu']), /names that are no files there/);
});
