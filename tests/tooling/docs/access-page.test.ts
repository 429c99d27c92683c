/** The page on access: its examples are access files. */
import { readFile } from 'node:fs/promises';
import test from 'ava';
import { parseAccessFile } from '../../../src/auth/access-file.ts';

const page = await readFile('docs/access.md', 'utf8');
const namesIn = (text: string): string[] =>
  parseAccessFile(Buffer.from(text), 'access.yaml').map(({ name }) => name);

test('access page: its lists are access files', (t) => {
  const lists = [...page.matchAll(/^```yaml\n(- [^]*?)^```$/gm)];
  t.deepEqual(
    lists.map(([, text = '']) => namesIn(text)),
    [['ann'], ['vision']],
  );
});
