/** What the tests of a file share, in such a way that one that fails takes no other with it. */
import test, { type ExecutionContext } from 'ava';

type Work = (t: ExecutionContext) => unknown;

/** Longest time for one step of a story. */
const STEP_MAX_MS = 180_000;

/**
 * Opens something, such as a cluster, for all tests of the file. A test that has failed may have left
 * it in any state, so it is closed and opened again for the next one.
 */
export function sharedByTests(open: Work, close: Work): void {
  let isSpoiled = false;
  let reopened: Promise<unknown> | undefined;
  test.before(async (t) => {
    await open(t);
  });
  test.serial.beforeEach(async (t) => {
    if (isSpoiled) {
      reopened = Promise.allSettled([(async () => await close(t))()]).then(() => open(t));
      isSpoiled = false;
    }
    await reopened;
  });
  test.afterEach.always((t) => {
    isSpoiled ||= !t.passed;
  });
  test.after.always(async (t) => {
    await close(t);
  });
}

/**
 * Declares one test whose steps build on each other, and so cannot fail one by one.
 * @returns declares the next step
 */
export function inSteps(title: string): (title: string, work: Work) => void {
  const steps: [title: string, work: Work][] = [];
  test.serial(title, async (t) => {
    for (const [name, work] of steps) {
      t.log(name);
      t.timeout(STEP_MAX_MS);
      await work(t);
    }
  });
  return (name, work) => steps.push([name, work]);
}
