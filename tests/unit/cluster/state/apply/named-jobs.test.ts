/** Training jobs with a name. Snapshots are named by their loads, and starts by host and count. */
import test from 'ava';
import {
  NAMED_JOB_MAX_COUNT,
  type NamedJobStart,
} from '../../../../../src/cluster/state/snapshots/apply-named-job.ts';
import { apply } from '../../../../../src/cluster/state/apply/apply.ts';
import {
  DECISIONS_FORMAT,
  startsOf,
  TEAMS_FORMAT,
} from '../../../../../src/cluster/state/cluster-format.ts';
import { parseState, serializeState } from '../../../../../src/cluster/state/cluster-state.ts';
import type { CommandOf } from '../../../../../src/cluster/state/commands.ts';
import { snapshotItems } from '../../../../../src/cluster/state/kept-bytes.ts';
import { ROOT, Snapshots } from './snapshot-world.ts';

type Start = CommandOf<'namedJob.start'>;

const JOB = { name: 'train', by: 'me', root: ROOT, choice: 'current' };
const TWO_HOSTS = { hostCount: 2, attempt: { holder: 'hosts', leaseMs: 1000 } };

const hostOf = (start: string) => ({ host: 'AB'.indexOf(start[0]!), start });

function startOf(start: string, more: Partial<Start> = {}): Start {
  const fields = { job: JOB, id: 'current', hostCount: 1, keepMs: 1000, atMs: 1 };
  return { kind: 'namedJob.start', ...fields, ...hostOf(start), ...more };
}

/**
 * Steps: `+x` publishes, `<x` rolls back, `&x` tags, `#x` removes by force. `A1=x` starts and gets x, is told of a rollback (`x!`)
 * or of other files (`x*`), must wait (`?`) or is refused (`-`). `^A1` begins its program, `~A1` shows life,
 * `-A1` succeeds, `!A1` fails. `@n` is the next job of Slurm.
 */
function play(
  story: string,
  options: Partial<Start> = {},
  format = DECISIONS_FORMAT,
): { story: string; world: Snapshots } {
  const world = new Snapshots().found('p1');
  world.value({ kind: 'cluster.useFormat', format, starts: startsOf(world.state), advice: '' });
  world.publish('a');
  const idOf = (name: string) => world.set.snapshots.find(({ jobId }) => jobId === name)!.id;
  const ids = new Map<string, string>();
  let more = options;
  const told = story.split(' ').map((step) => {
    const [sign = '', rest] = [step[0], step.slice(1)];
    const outcome = ({ '^': 'running', '~': 'running', '-': 'succeeded', '!': 'failed' } as const)[
      sign
    ];
    if (sign === '+') world.publish(rest);
    else if (sign === '@') more = { ...more, batch: rest };
    else if (sign === '<')
      world.value({ kind: 'snapshot.rollback', root: ROOT, id: idOf(rest), atMs: 1 });
    else if (sign === '&')
      world.value({ kind: 'snapshot.tag', root: ROOT, id: idOf(rest), name: 'kept', by: 'me' });
    else if (sign === '#')
      world.value({ kind: 'snapshot.remove', root: ROOT, id: idOf(rest), force: true, atMs: 1 });
    else if (step === 'expire') world.value({ kind: 'namedJob.expire', job: JOB, seenAtMs: 1 });
    else if (step === 'forget') world.value({ kind: 'namedJob.forget', jobs: [JOB] });
    else if (outcome) {
      const own = { job: JOB, id: ids.get(rest)!, ...hostOf(rest), outcome, atMs: 1 };
      world.value({ kind: 'namedJob.report', ...own, ...(sign === '^' && { hasRun: true }) });
      const left = { name: 'hosts', by: 'me', start: rest, hasFailed: sign === '!' };
      if (outcome !== 'running')
        world.value({ kind: 'snapshot.release', root: ROOT, id: 'current', ...left });
    } else {
      const command = startOf(step.slice(0, 2), more);
      if (!apply(world.state, command).result.ok) return `${step.slice(0, 3)}-`;
      const { id = '', rolledBack, earlier } = world.value(command) as NamedJobStart;
      ids.set(command.start, id);
      const name = world.set.snapshots.find((it) => it.id === id)?.jobId ?? '?';
      return `${step.slice(0, 3)}${name}${rolledBack ? '!' : earlier ? '*' : ''}`;
    }
    return step;
  });
  return { story: told.join(' '), world };
}

const STORIES: Record<string, readonly [string, Partial<Start>?]> = {
  'it keeps its snapshot until it has succeeded': ['A1=a +b +c +d A2=a !A2 A3=a -A3 A4=d* -A4'],
  'a rollback of its snapshot ends that, and is told': ['+b A1=b <a A2=a! ^A2 +c A3=a -A3'],
  'so does one that passes over it': ['&a +b A1=b +c <a A2=a! -A2'],
  'a rollback of a later snapshot does not': ['A1=a +b +c <b A2=a -A2'],
  'nor does a step forward': ['+b <a A1=a <b A2=a -A2'],
  'nor a rollback that was undone': ['+b A1=b <a <b +c +d A2=b -A2'],
  'a late start is refused until the job is forgotten': [
    'A1=a expire +b +c A2=- A3=- forget A4=c -A4',
  ],
  'unless its snapshot is still there': ['A1=a expire +b A2=a +c +d A3=a -A3'],
  'a removal by force refuses it too': ['A1=a +b #a A2=- forget'],
  'a replaced start does not outlast the success': ['A1=a A2=a ~A1 -A2 ~A1 +b !A1 A3=b* -A3'],
  'nor does its own success end the job': ['A1=a A2=a -A1 +b +c !A2 A3=a -A3'],
  'but a step of its batch job that runs on counts': ['@1 A1=a A2=a ~A1 -A2 ~A1 +b +c @2 A3=a -A3'],
  'unless that step has ended before': ['@1 A1=a A2=a !A1 -A2 +b @2 A3=b* -A3'],
  'other files are told until a program has run on them': [
    'A1=a -A1 +b A2=b* !A2 A3=b* ^A3 A4=b -A4 A5=b -A5',
  ],
  'so is a rollback after its success': ['+b A1=b -A1 <a A2=a! A3=a! -A3'],
  'a rollback to the files that it had last is not': ['A1=a -A1 +b A2=b* <a A3=a -A3'],
  'in Slurm, later steps get it after a success': ['@1 A1=a -A1 +b A2=a -A2 @2 A3=b* -A3'],
  'but that success has ended the hold': ['@1 A1=a -A1 +b +c A2=- forget'],
  'and another job of Slurm resumes one that has failed': ['@1 A1=a !A1 +b +c @2 A2=a -A2'],
  'it has succeeded when all hosts have': [
    'A1=a B1=a -A1 !B1 +b +c B2=a -B2 A2=c* B3=c* -A2 -B3',
    TWO_HOSTS,
  ],
  'a host that never came counts as failed': ['A1=a -A1 +b A2=a B2=a -A2 -B2', TWO_HOSTS],
  'all hosts switch after a rollback': ['+b A1=b B1=b !A1 !B1 <a B2=a! A2=a! -A2 -B2', TWO_HOSTS],
  'forgetting it ends the hold of its hosts': ['A1=a B1=a +b forget A2=b B2=b -A2 -B2', TWO_HOSTS],
};

for (const [name, [story, options]] of Object.entries(STORIES)) {
  test(`a named job: ${name}`, (t) => {
    const { story: told, world } = play(story, options);
    t.is(told, story);
    t.deepEqual(
      world.set.snapshots.flatMap(({ holders }) => holders),
      [],
    );
  });
}

test('a named job: format 12 counts a replaced start that shows life, and tells only of a rollback', (t) => {
  const story = 'A1=a A2=a ~A1 -A2 +b +c !A1 A3=a -A3 A4=c <b A5=b! A6=b -A6';
  t.is(play(story, {}, TEAMS_FORMAT).story, story);
});

test('a named job: its name is of one principal, whose limit the snapshot counts toward', (t) => {
  const { world } = play('A1=a +b +c');
  world.state = parseState(serializeState(world.state));
  const other = world.value(startOf('A1', { job: { ...JOB, by: 'you' } })) as NamedJobStart;
  t.is(other.id, world.set.current);
  t.like(snapshotItems(world.state, 'me'), [{ kind: 'held snapshot' }]);
  t.like(world.value(startOf('A2')), { id: world.set.snapshots[0]!.id, isResumed: true });
});

test('a named job: many are one holder, and no record of an open one makes room', (t) => {
  const { world } = play('A1=a');
  const [first] = world.state.namedJobs!;
  const others = Array.from({ length: NAMED_JOB_MAX_COUNT - 1 }, (_, at) => ({
    ...first!,
    name: String(at),
  }));
  world.state = { ...world.state, namedJobs: [...others, first!] };
  const next = startOf('A1', { job: { ...JOB, name: 'next' } });
  t.like(apply(world.state, next).result, { error: { code: 'conflict' } });
  world.value({ kind: 'namedJob.expire', job: JOB, seenAtMs: 1 });
  world.value(next);
  t.like(world.set.snapshots[0]!.holders, [{ name: 'job next and 9999 more' }]);
  t.is(world.set.snapshots[0]!.holders.length, 1);
});
