import test from 'ava';
import { jobId } from '../../../../../src/base/ids.ts';
import { KIB, MIB } from '../../../../../src/base/units.ts';
import type { Demand } from '../../../../../src/transfer/control/request-control.ts';
import { Intake } from '../../../../../src/load/job/owner/intake.ts';
import { TaskQueue, type Order } from '../../../../../src/load/job/owner/task-queue.ts';
import type { Task, TaskBatch, TaskOptions } from '../../../../../src/load/job/protocol.ts';

const SEGMENT_BYTES = 8 * MIB;
const OPTIONS = { segmentSizeBytes: SEGMENT_BYTES } as TaskOptions;

/** @param isSet an operator has set the concurrency and the windows */
function open(concurrency: number, isSet = false) {
  const demand: { -readonly [K in keyof Demand]: Demand[K] } = {
    ...{ requestCount: 0, requestRate: 0, byteRate: 0 },
    ...{ isLate: false, bottleneck: 'store' },
  };
  const intake = new Intake({
    demands: { value: 0 },
    limits: {
      ...{ parallelTasks: 8 * concurrency, parallelBytes: concurrency * SEGMENT_BYTES },
      ...{ windowTasks: 512, windowBytes: 256 * MIB },
      grows: { parallel: !isSet, windowTasks: !isSet, windowBytes: !isSet },
    },
    control: { demand: () => demand },
    bandwidth: { holds: (group) => group === 'held', settingOf: () => '--bandwidth' },
  });
  const running: { order: Order; task: Task }[] = [];
  const startCounts: number[] = [];
  const queue = new TaskQueue(intake, (order, _batch, tasks) => {
    startCounts.push(tasks.length);
    for (const task of tasks) running.push({ order, task });
  });
  const add = (
    name: string,
    count: number,
    options: Partial<TaskOptions> = {},
    length = SEGMENT_BYTES,
  ): Order => {
    const pass = { jobId: jobId(name) };
    const order = { pass, abandoned: false } as Order;
    const tasks = Array.from({ length: count }, (_, id) => ({ id, file: 0, length }) as Task);
    const files = [{ sizeBytes: length }];
    queue.add(order, { ...pass, files, tasks, options } as unknown as TaskBatch);
    return order;
  };
  const countOf = (name: string): number =>
    running.filter(({ order }) => order.pass.jobId === name).length;
  /** Ends so many tasks, the oldest first. */
  const end = (count: number): void => {
    for (let n = 0; n < count; n += 1) {
      const first = running.shift();
      if (first) queue.ended(first.order, first.task);
      queue.startTasks();
    }
  };
  return { demand, intake, queue, running, startCounts, add, countOf, end };
}

test('task queue: a batch starts whole, whatever the size of its segments', (t) => {
  const { add, startCounts } = open(64);
  for (const length of [KIB, 330_000, SEGMENT_BYTES]) add('job', 20, {}, length);
  t.deepEqual(startCounts, [20, 20, 20]);
});

test('task queue: places that become free together go to the jobs by their shares', (t) => {
  const { queue, running, add, countOf } = open(20, true);
  add('low', 1000, { priority: 'low' });
  add('medium', 1000);
  for (const { order, task } of running.splice(0)) queue.ended(order, task);
  queue.startTasks();
  t.deepEqual(['medium', 'low'].map(countOf), [16, 4]);
});

for (const isSet of [false, true]) {
  test(`task queue: priorities share the places 16 to 4 to 1, ${isSet ? 'under a' : 'without a'} bound`, (t) => {
    const { add, countOf, end } = open(42, isSet);
    for (const priority of ['low', 'medium', 'high'] as const) add(priority, 1000, { priority });
    end(300);
    t.deepEqual(['high', 'medium', 'low'].map(countOf), [32, 8, 2]);
  });
}

test('task queue: an urgent job does not wait for the tasks of another one to end', (t) => {
  const { add, countOf } = open(17);
  add('low', 100, { priority: 'low' });
  add('high', 100, { priority: 'high' });
  t.deepEqual(['low', 'high'].map(countOf), [17, 16]);
});

test('task queue: a job with a limit of bandwidth takes no place of another', (t) => {
  const { add, countOf } = open(4);
  for (let n = 0; n < 20; n += 1) add(`slow-${n}`, 10, { bandwidthBps: KIB, priority: 'high' });
  add('other', 10, { priority: 'low' });
  t.deepEqual(['slow-0', 'slow-19', 'other'].map(countOf), [2, 2, 4]);
});

for (const length of [SEGMENT_BYTES, 64 * KIB]) {
  test(`task queue: slow jobs with tasks of ${length} bytes leave a part of a set concurrency free`, (t) => {
    const { add, countOf } = open(4, true);
    for (let n = 0; n < 20; n += 1) add(`slow-${n}`, 10, { bandwidthBps: KIB }, length);
    add('other', 1, {}, length);
    t.is(countOf('other'), 1);
  });
}

test('task queue: a set concurrency bounds all jobs together, whatever the demand', (t) => {
  const { demand, queue, running, add, countOf, end } = open(4, true);
  demand.requestCount = 500;
  add('low', 100, { priority: 'low' });
  add('high', 100, { priority: 'high' });
  add('limited', 100, { bandwidthBps: 1000 * MIB });
  t.is(running.length, 4);
  t.true(queue.isHeldBySetting(jobId('high')));
  end(1);
  t.deepEqual([running.length, countOf('high')], [4, 1]);
});

test('task queue: the first place that a set concurrency has free goes to an urgent small object', (t) => {
  const { add, countOf, end } = open(16, true);
  add('low', 1000, { priority: 'low' }, 64 * KIB);
  add('high', 1, { priority: 'high' }, KIB);
  t.is(countOf('high'), 0);
  end(1);
  t.is(countOf('high'), 1);
});

test('task queue: tasks that no leader waits for do not start', (t) => {
  const { queue, running, add, end } = open(2);
  add('gone', 10).abandoned = true;
  end(2);
  t.deepEqual([running.length, queue.pendingCount], [0, 0]);
});

test('intake: places and windows grow with the demand, unless they are set', (t) => {
  const [free, set] = [open(16), open(16, true)];
  const start = { windowTasks: 512, windowBytes: 256 * MIB };
  t.deepEqual(free.intake.windowFor(OPTIONS), start);
  for (const { demand, add } of [free, set]) {
    demand.requestCount = 400;
    add('job', 1000);
  }
  t.true(free.running.length >= 400);
  const grown = free.intake.windowFor(OPTIONS);
  t.true(grown.windowTasks > free.intake.room.count);
  t.true(grown.windowBytes > free.running.length * SEGMENT_BYTES);
  t.is(set.running.length, 16);
  t.deepEqual(set.intake.windowFor(OPTIONS), start);
});

test('intake: a bound is the bottleneck, unless the disk or the processor would be', (t) => {
  const { demand, intake } = open(16);
  const of = (name: string, isHeld: boolean) =>
    intake.paceOf(jobId(name), OPTIONS, isHeld).bottleneck;
  t.deepEqual(
    [of('job', false), of('job', true), of('held', false)],
    ['store', 'setting', 'setting'],
  );
  const settingOf = (name: string) => intake.paceOf(jobId(name), OPTIONS, true).setting;
  t.deepEqual(['job', 'held'].map(settingOf), ['load.concurrency', '--bandwidth']);
  demand.bottleneck = 'setting';
  t.is(settingOf('job'), 'ufs.connectionMaxCount');
  demand.bottleneck = 'disk';
  t.is(of('job', true), 'disk');
});

test('task queue: principals get equal shares, however many jobs they have', (t) => {
  const { add, countOf, end } = open(24);
  for (const name of ['a1', 'a2', 'a3']) add(name, 1000, { principal: 'a' });
  add('b', 1000, { principal: 'b' });
  end(300);
  t.deepEqual(['a1', 'a2', 'a3', 'b'].map(countOf), [4, 4, 4, 12]);
});
