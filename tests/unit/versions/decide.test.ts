/** The table at the head of the module is the specification of `decide`. */
import { readFileSync } from 'node:fs';
import test from 'ava';
import { decide, type FileFacts } from '../../../src/versions/decide.ts';

const VALUES: { readonly [Name in keyof FileFacts]-?: readonly FileFacts[Name][] } = {
  record: [undefined, 'holds', 'doubted', 'corrupt'],
  snapshot: [undefined, 'shown', 'overwritten'],
  freshness: [undefined, 'immutable', 'skip', { revalidateAfterMs: 0 }, { revalidateAfterMs: 9 }],
};

test('decide: all facts get the decision of the first row that fits them', (t) => {
  const page = readFileSync('src/versions/decide.ts', 'utf8').replaceAll(/^ \* /gm, '');
  const rows = [...page.matchAll(/^\| (?:`(\w+): (\w+)`|none) \|[^|]*\| `([a-z ]+)` \|/gm)];
  const all = Object.entries(VALUES).reduce<FileFacts[]>(
    (some, [name, values]) =>
      some.flatMap((facts) => values.map((it) => ({ ...facts, [name]: it }))),
    [{}],
  );
  const used = new Set<unknown>();
  for (const facts of all) {
    const row = rows.find(([, name, text]) => {
      const value = facts[name as keyof FileFacts];
      return (
        name === undefined || text === (typeof value === 'object' ? 'duration' : String(value))
      );
    });
    used.add(row);
    t.is(row?.[3], decide(facts), JSON.stringify(facts));
  }
  t.is(used.size, rows.length, 'each row applies to some facts');
});
