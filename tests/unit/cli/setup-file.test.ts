/** The file of `cluster apply`, as people save it. */
import { readFileSync } from 'node:fs';
import test from 'ava';
import { formatSetupFile, SetupFile } from '../../../src/admin/config/sources/setup-file.ts';

const TEXT = readFileSync('tests/unit/cli/setup.yaml', 'utf8');
const read = (saved: string | Buffer): SetupFile => new SetupFile(Buffer.from(saved), 'f');
const { content } = read(TEXT);

test('setup file: encodings, line ends and other spellings give the same content', (t) => {
  const forms = [
    `\ufeff${TEXT}`,
    Buffer.from(`\ufeff${TEXT}`, 'utf16le'),
    Buffer.from(`\ufeff${TEXT}`, 'utf16le').swap16(),
    TEXT.replaceAll('\n', '\r\n'),
    TEXT.replaceAll('\n', '\r'),
    TEXT.replaceAll('\n', ' \t\n'),
    `---\n${TEXT}...\n`,
    `---\n${TEXT}---\n`,
    JSON.stringify(content, undefined, '\t'),
    TEXT.replace('path: s3://data/train', 'path: &train s3://data/train').replace(
      /path: s3:\/\/data\/train/,
      'path: *train',
    ),
    TEXT.replace('    replicas: 2', '    <<: { replicas: 2 }'),
    formatSetupFile(content),
  ];
  for (const form of forms) t.deepEqual(read(form).content, content);
  t.deepEqual(read('a: [1.10, 0755]').content, { a: ['1.10', '0755'] });
});

test('setup file: what is no YAML, or not what was meant, is refused with line and cause', (t) => {
  const faults: readonly (readonly [string | Buffer, RegExp])[] = [
    ['# nothing\n', /^f is empty/],
    ['- path: s3://data\n', /^f has no sections/],
    [TEXT.replace('    ttl', '\tttl'), /^f line 13: .* a tab/],
    [TEXT.replace('    ttl', '\u00a0\u00a0\u00a0\u00a0ttl'), /^f line 13: .* no-break/],
    [TEXT.replace("'*.tmp'", '‘*.tmp’'), /^f line 20: .* typographic quotes/],
    [TEXT.replace("'*.tmp'", '*.tmp'), /^f line 20: .* in quotes/],
    [TEXT.replace('quota', 'ttl'), /^f line 14: .* unique/],
    [`\`\`\`yaml\n${TEXT}\`\`\`\n`, /^f line 1: .* Markdown/],
    [`${TEXT}---\nrules: []\n`, /^f line 21: a second document/],
    [Buffer.from(TEXT.replace('data/tmp', 'data/ü'), 'latin1'), /^f line 12: .* UTF-8/],
    ['a: &a [*a]', /cannot be expanded/],
  ];
  for (const [saved, message] of faults) t.throws(() => read(saved), { message });
});

test('setup file: a fault gets the line of its field, entry or section', (t) => {
  const faults = ['rules[1].quota: x', 'rules[1]: x', 'rules[1].absent: x', 'rules: x', 'other'];
  t.deepEqual(
    faults.map((fault) => read(TEXT).placed(fault).split(':')[0]),
    ['f line 14', 'f line 12', 'f line 12', 'f line 8', 'f'],
  );
});
