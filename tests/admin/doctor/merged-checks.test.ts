import test from 'ava';
import { mergedChecks, type FoundCheck } from '../../../src/cli/commands/cluster/doctor.ts';

test('doctor: a fault of a store is one line, whatever the ids of the requests', (t) => {
  const found = (peer: string, status: number): FoundCheck => ({
    level: 'wrong',
    subject: 'mount',
    at: [peer],
    text: `cannot list it: Refused (HTTP ${status}, request id-${peer}); why`,
  });
  const merged = mergedChecks([found('a', 403), found('b', 403), found('c', 401)]);
  t.deepEqual(
    merged.map(({ at }) => at),
    [['a', 'b'], ['c']],
  );
});
