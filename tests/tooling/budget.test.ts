import { setImmediate as turn } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import test from 'ava';

const { Budget } = await import(pathToFileURL('scripts/budget.mjs').href);

test('budget: work never takes more than it has, the lowest rank is next, and none is passed', async (t) => {
  const budget = new Budget();
  budget.cores = 1.5;
  const running = new Map<string, () => void>();
  const claim = (name: string, cores: number, rank: number): void =>
    void budget.run({ cores, rank }, () => new Promise<void>((end) => running.set(name, end)));
  const runningAfter = async (ended = ''): Promise<string> => {
    running.get(ended)?.();
    running.delete(ended);
    await turn();
    await turn();
    return [...running.keys()].join(' ');
  };
  claim('last', 0.5, 3);
  claim('all', Infinity, 2);
  for (const name of ['a', 'b', 'c', 'd']) claim(name, 0.5, 1);
  t.is(await runningAfter(), 'a b c');
  t.is(await runningAfter('b'), 'a c d');
  t.is(await runningAfter('a'), 'c d');
  t.is(await runningAfter('c'), 'd');
  t.is(await runningAfter('d'), 'all');
  t.is(await runningAfter('all'), 'last');
});
