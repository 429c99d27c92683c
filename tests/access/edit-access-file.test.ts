import test from 'ava';
import { type Credential, parseAccessFile, withCredential } from '../../src/access/access-file.ts';

const TOKEN = `sha256:${'a'.repeat(64)}`;
const OTHER = `sha256:${'b'.repeat(64)}`;

function edited(text: string, credential: Partial<Credential>): string {
  const given = { name: 'ops', paths: [], field: 'tokens', item: TOKEN, ...credential } as const;
  const after = withCredential(Buffer.from(text), 'access.yaml', given);
  parseAccessFile(Buffer.from(after), 'access.yaml');
  return after;
}

test('edit: a first principal, a second one, and a second token', (t) => {
  const first = edited('', { role: 'admin' });
  t.is(first, `- name: ops\n  role: admin\n  tokens:\n  - ${TOKEN}\n`);
  const second = edited(first, {
    ...{ name: 'trainer', role: 'load', paths: ['s3://data/train'] },
    ...{ field: 'keys', item: 'ABC:12345678' },
  });
  t.true(second.startsWith(first));
  const entries = parseAccessFile(Buffer.from(edited(second, { item: OTHER })), 'access.yaml');
  t.deepEqual(entries[0]?.tokenHashes, ['a'.repeat(64), 'b'.repeat(64)]);
  t.deepEqual(entries[1]?.paths, ['s3://data/train']);
  t.deepEqual([...(entries[1]?.keys ?? [])], [['ABC', '12345678']]);
});

test('edit: comments and other principals stay', (t) => {
  const text = `# ours\r\n- name: ops # Anna\r\n  role: admin\r\n  tokens: ${TOKEN}\r\n\r\n# guests\r\n- {name: guest, role: read}\r\n`;
  const after = edited(text, { item: OTHER });
  for (const kept of ['# ours', '# Anna', '# guests', 'name: guest', TOKEN, OTHER]) {
    t.true(after.includes(kept), `${kept} in ${after}`);
  }
});

test('edit: rights of a known principal are not changed on the way', (t) => {
  const text = '- name: ops\n  role: read\n  paths: [s3://a]\n';
  t.throws(() => edited(text, { role: 'admin' }), {
    message: 'ops has the role read in access.yaml: change it there',
  });
  t.throws(() => edited(text, { paths: ['s3://b'] }), {
    message: 'ops has the paths s3://a in access.yaml: change them there',
  });
  t.throws(() => edited(text, { name: 'new' }), { message: /^--role is missing/ });
  t.true(edited(text, { role: 'read', paths: ['s3://a'] }).includes(TOKEN));
});
