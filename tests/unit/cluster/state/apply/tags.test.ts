/** Tags of snapshots, and the pins of versioned paths, which keep a snapshot in the same way. */
import test from 'ava';
import { jobId } from '../../../../../src/base/ids.ts';
import { snapshotPathOf } from '../../../../../src/base/model/snapshots/snapshot-path.ts';
import {
  DATA_SETS_FORMAT,
  startsOf,
  TAGS_FORMAT,
} from '../../../../../src/cluster/state/cluster-format.ts';
import { parseState, serializeState } from '../../../../../src/cluster/state/cluster-state.ts';
import type { Command, CommandOf } from '../../../../../src/cluster/state/commands.ts';
import { keptItems, sumOfBytes } from '../../../../../src/cluster/state/kept-bytes.ts';
import { resolveSnapshot } from '../../../../../src/cluster/state/snapshots/snapshot-ids.ts';
import { checkVersionedPins } from '../../../../../src/findings/pin-checks.ts';
import { World } from '../support.ts';

const ROOT = 's3://b/ds';
const BYTES = 30;

/** Each version is named by its files, and `pub` publishes it. */
class Versions extends World {
  #loadCount = 0;

  constructor(format = TAGS_FORMAT) {
    super();
    this.found('p1');
    this.state = { ...this.state, format };
  }

  get kept(): string {
    return (this.state.snapshots.get(ROOT)?.snapshots ?? []).map(({ digest }) => digest).join('');
  }

  named(name: string) {
    return resolveSnapshot(this.state.snapshots.get(ROOT), name)?.snapshot;
  }

  pathOf(name: string): string {
    return snapshotPathOf(ROOT, this.named(name)?.id ?? '');
  }

  begin(): string {
    const id = `job-${String(++this.#loadCount)}`;
    const plain = this.submit(id, ROOT) as CommandOf<'job.submit'>;
    this.value({
      ...plain,
      spec: { ...plain.spec, snapshot: true, keepSnapshots: 2, owner: 'pub' },
    });
    return id;
  }

  end(id: string, digest: string): void {
    const plain = this.finish(id, 1, 1, 'SUCCEEDED') as CommandOf<'job.finish'>;
    this.value({ ...plain, listed: { fileCount: 3, bytes: BYTES, digest } });
  }

  publish(digests: string): this {
    for (const digest of digests) this.end(this.begin(), digest);
    return this;
  }

  refusal(command: Command): string {
    const result = this.give(command);
    return result.ok ? '' : result.error.message;
  }

  bytesOf(owner: string): number {
    return sumOfBytes(keptItems(this.state, owner));
  }
}

const tag = (name: string, by = 'ann', id = 'current') =>
  ({ kind: 'snapshot.tag', root: ROOT, id, name, by }) as const;
const untag = (name: string, by = 'ann') =>
  ({ kind: 'snapshot.untag', root: ROOT, name, by }) as const;
const pin = (path: string, pinned: true | null = true) =>
  ({ kind: 'rule.set', path, changes: { pinned } }) as const;
const limited = (command: Command, owner: string, maxKept: number): Command => ({
  ...command,
  limits: { owner, maxKept },
});

test('tags: loads pass over a tagged snapshot, which goes with its last tag', (t) => {
  const world = new Versions().publish('a');
  world.value(tag('paper'));
  world.value(tag('other', 'bob'));
  t.is(world.publish('bcd').kept, 'acd');
  t.is(world.named('paper')?.digest, 'a');
  t.deepEqual(parseState(serializeState(world.state)).snapshots, world.state.snapshots);
  const id = world.named('paper')?.id ?? '';
  world.value({ kind: 'snapshot.release', root: ROOT, id, name: 'paper', by: 'ann' });
  world.value(untag('paper', 'bob'));
  world.value(untag('other', 'bob'));
  t.is(world.kept, 'acd');
  world.value(untag('paper'));
  t.is(world.kept, 'cd');
});

test('tags: a name stays on its files, also through repeats and the renewal by a schedule', (t) => {
  const world = new Versions().publish('a');
  const id = world.value(tag('paper'));
  t.is(world.publish('a').value(tag('paper')), id, 'a script may run twice');
  t.regex(world.refusal(tag('paper', 'bob')), /ann has made it/);
  t.regex(world.publish('b').refusal(tag('paper')), /has the tag paper already.* with --move$/);

  world.value(tag('next'));
  const run = world.begin();
  const jobs = new Map(world.state.jobs);
  jobs.set(jobId(run), { ...jobs.get(jobId(run))!, scheduleId: 's' });
  world.state = { ...world.state, jobs };
  world.end(run, 'b');
  t.is(world.named('next')?.jobId, jobId(run));
});

test('tags: only force removes a tagged snapshot', (t) => {
  const world = new Versions().publish('a');
  const id = world.value(tag('paper')) as string;
  const remove = { kind: 'snapshot.remove', root: ROOT, force: false, atMs: 1 } as const;
  world.publish('b');
  for (const command of [remove, { ...remove, id }])
    t.regex(world.refusal(command), /the tag paper keeps it.* untag s3:\/\/b\/ds paper$/);
  world.value({ ...remove, id, force: true });
  t.is(world.named('paper'), undefined);
});

test('tags: one counts toward its maker from the start, and toward no publisher or reader', (t) => {
  const world = new Versions().publish('a');
  t.regex(world.refusal(limited(tag('paper'), 'ann', BYTES - 1)), /for the tag paper of/);
  world.value(limited(tag('paper'), 'ann', BYTES));
  world.value(limited(tag('again'), 'ann', BYTES));
  world.publish('b');
  t.is(world.code(limited(tag('old', 'bob', 'paper'), 'bob', 0)), 'limit_exceeded');

  const run = world.begin();
  const claim = { kind: 'job.claim', jobId: jobId(run), run: 1, bytes: BYTES } as const;
  world.value(limited(claim, 'pub', 2 * BYTES));
  world.end(run, 'c');
  world.publish('d');
  const holder = { name: 'host', by: 'bob', leaseMs: 1000, renewedAtMs: 1 };
  world.value(limited({ kind: 'snapshot.hold', root: ROOT, id: 'paper', holder }, 'bob', 0));
  t.deepEqual(
    ['ann', 'bob', 'pub'].map((name) => world.bytesOf(name)),
    [BYTES, 0, 2 * BYTES],
  );
  world.value(untag('paper'));
  world.value(untag('again'));
  t.deepEqual(
    ['ann', 'bob'].map((name) => world.bytesOf(name)),
    [0, BYTES],
  );
});

test('tags: the 1,001st of a directory is refused, but not the share of another principal', (t) => {
  const world = new Versions().publish('a');
  for (let at = 0; at < 1000; at++) world.value(tag(`t${String(at)}`));
  t.regex(world.refusal(tag('more')), /has 1000 tags, which is the limit/);
  t.is(world.refusal(tag('more', 'bob')), '');
});

test('tags: a pin of a versioned path keeps its snapshot for as long as it lasts', (t) => {
  const world = new Versions().publish('a');
  const file = `${world.pathOf('current')}/file`;
  world.value(pin(file));
  const path = world.publish('b').pathOf('current');
  const keep = { kind: 'rule.keep', path, untilMs: 100, atMs: 1, owner: 'ann' } as const;
  t.regex(world.refusal(limited(keep, 'ann', 1)), /for the pin of .*\.snapshot/);
  world.value(limited(keep, 'ann', BYTES));
  t.is(world.publish('cde').kept, 'abde');
  t.deepEqual(checkVersionedPins(world.state), []);
  t.is(world.named(path), undefined, 'a pin is no name');
  world.value({ kind: 'rule.keep', path, untilMs: null, atMs: 100 });
  t.is(world.kept, 'ade');
  world.value(pin(file, null));
  t.is(world.kept, 'de');
  world.value(pin(file));
  t.regex(checkVersionedPins(world.state)[0]?.text ?? '', /that snapshot is gone/);
});

test('tags: the pin of an id that has outlasted its snapshot follows the files', (t) => {
  const world = new Versions().publish('a');
  const path = world.pathOf('current');
  world.publish('aaa').value(pin(path));
  const { id = '' } = world.named('1') ?? {};
  world.value({ kind: 'snapshot.remove', root: ROOT, id, force: true, atMs: 1 });
  t.is(world.publish('bcd').named('1')?.digest, 'a');
});

test('tags: format 10 keeps its rules, and the pins of that time count from format 11 on', (t) => {
  const world = new Versions(DATA_SETS_FORMAT).publish('a');
  const first = pin(world.pathOf('current'));
  world.value(first);
  t.is(world.publish('bc').kept, 'bc');
  world.value(pin(world.pathOf('current')));
  const starts = startsOf(world.state);
  world.value({ kind: 'cluster.useFormat', format: TAGS_FORMAT, starts, advice: '' });
  t.is(world.publish('def').kept, 'cef');
});
