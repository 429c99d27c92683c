import test from 'ava';
import { PathLines } from '../../../../../src/load/job/spec/path-lines.ts';

/** `line:path` of each path. */
function read(bytes: Uint8Array, chunkBytes = bytes.length): string[] {
  const found: string[] = [];
  const lines = new PathLines('list', (root, line) => found.push(`${line}:${root}`));
  for (let at = 0; at < bytes.length; at += chunkBytes)
    lines.take(bytes.subarray(at, at + chunkBytes));
  lines.end();
  return found;
}

function pathsIn(text: string): string[] {
  return read(Buffer.from(text)).map((each) => each.replace(/^\d+:/, ''));
}

/** `A` and `B` stand for two paths. */
const FORMS: Readonly<Record<string, string>> = {
  'plain lines': 'A\n\nB',
  'a declared separator': 'sep=;\npath;size\nA;1,5\nB;2\n',
  'a declared separator and no header': 'sep=;\nA;1\nB;2\n',
  'a title': 'Files, January;;\n;;\npath;size;\nA;1,5;\n;;\nB;2;\n',
  'properties above the header':
    'source: s3://b\nFrom:,s3://b\ndate: 31/01/2026\n\npath,n\nA,1\nB,2',
  'a header of two rows': 'file,size\npath,bytes\nA,1\nB,2\n',
  'a header with a line break': '"size\nin bytes",path\n1,A\n2,B\n',
  'paths in the second column': 'label,path,size\ncat,A,1\n"dog, big", B ,2\nnone,,3\n',
  'paths in the last column and no header': '1,5;cat;A\n2;dog;"B"\n',
  'a comma in a header with semicolons': 'size, bytes;path\n1,5;A\n2;B\n',
  'a comma in a header with tabs': 'label, short\tpath\nx,y\tA\nz\tB\n',
  'a tab in a cell before the path': 'label,path\nx\ty,A\nz,B\n',
  'a tab behind a path': 'path,size\nA\tx,1\nB,2\n',
  'addresses in other columns': 'url,path\nhttps://example.org/1,A\nhttps://example.org/2,B\n',
  'line breaks in a cell behind the path': 'path,note\nA,"one\n\n# two ""2""\ns3://b/not"\nB,x\n',
  'line breaks in a cell before the path': 'note,path\n"one\ntwo",A\n"x\ny",B\n',
  'line breaks and no header': '"A","one\ntwo"\n"B",x\n',
  'quotes that mean nothing': 'A\t"one\nB\ta disk of 5"\n',
  'a quote that never ends': 'path,note\nA,"one\nB,two\n',
  'a quote that ends within a cell': 'path,note\nA,"one\nB,"two"\n',
  'a long cell before the path': `note,path\n${'x'.repeat(5000)},A\nx,B\n`,
  'first cells that begin with #': 'colour,path\n#ff0000,A\n# a remark, and more\n#N/A,B\n',
  'a column of row numbers': '#,path\n#1,A\n#2,B\n',
  'rows that are commented out': 'path,mask\n#s3://b/x,s3://b/y\nA,\n#old,s3://b/z\nB,\n',
  'a fence of Markdown': 'Here is the list, as promised:\n\n```text\nA\nB\n```\n',
  'a table of Markdown': '| label | path |\n|---|---|\n| cat | A |\n| dog | B |\n',
};

for (const [name, form] of Object.entries(FORMS)) {
  test(`path lines: ${name}`, (t) => {
    const text = form.replace(/\bA\b/, 's3://b/a').replace(/\bB\b/, 's3://b/ü b');
    t.deepEqual(pathsIn(text), ['s3://b/a', 's3://b/ü b']);
    // The same paths in the same lines, whatever ends a line and wherever a chunk ends.
    for (const end of ['\n', '\r\n', '\r']) {
      const saved = text.replaceAll('\n', end);
      t.deepEqual(read(Buffer.from(saved), 1), read(Buffer.from(text)));
      t.deepEqual(read(Buffer.from(`\ufeff${saved}`, 'utf16le').swap16()), read(Buffer.from(text)));
      t.deepEqual(read(Buffer.from(`\ufeff${saved}`, 'utf16le'), 3), read(Buffer.from(text)));
    }
  });
}

test('path lines: a comma belongs to the path unless a header has one', (t) => {
  for (const above of ['', 'path\n', 'Files, January\n\npath\n', 'Date: May 3, 2026\n']) {
    t.deepEqual(pathsIn(`${above}s3://b/a,1\ns3://b/c;2|3`), ['s3://b/a,1', 's3://b/c;2|3']);
  }
});

test('path lines: a web address is the path of a row that has no other', (t) => {
  const [a, b] = ['https://host:8443/a', 'https://host:8443/b'];
  for (const text of [
    `${a}\n${b}`,
    `url,label\n${a},cat\n${b},dog`,
    `label;url\ncat;${a}\ndog;${b}`,
  ]) {
    t.deepEqual(pathsIn(text), [a, b], text);
  }
  t.deepEqual(pathsIn(`${a},1\n${b}`), [`${a},1`, b]);
  t.deepEqual(pathsIn(`${a},s3://b/a\n${b},s3://b/b`), ['s3://b/a', 's3://b/b']);
  t.deepEqual(pathsIn(`Report,${a}\n\nn,path\n1,s3://b/a`), ['s3://b/a']);
});

test('path lines: only the path has to be UTF-8', (t) => {
  t.deepEqual(read(Buffer.from('Größe;path\ngroß;s3://b/a', 'latin1')), ['2:s3://b/a']);
});

test('path lines: paths in two columns are refused with the names of both', (t) => {
  t.throws(() => pathsIn('label,mask,image\ncat,,s3://b/1\ndog,s3://b/m,s3://b/2'), {
    message:
      "list line 3: the columns 2 ('mask') and 3 ('image') both have paths: make the one to load the first column",
  });
  t.throws(() => pathsIn('label,path\ncat,s3://b/1\ndog'), {
    message: "list line 3: has no column 2 ('path'), in which the paths are",
  });
});

test('path lines: what was meant as a path is passed on, to be refused', (t) => {
  t.deepEqual(pathsIn('path\ns3:/b/a\ns3://b/c\nd'), ['s3:/b/a', 's3://b/c', 'd']);
  t.deepEqual(pathsIn('name,size\na.jpg,1\nb.jpg,2'), ['a.jpg', 'b.jpg']);
  t.is(pathsIn(`name\n${'a.jpg\n'.repeat(500)}s3://b/c`).length, 501);
});

test('path lines: UTF-16 without a byte order mark is refused by name', (t) => {
  const saved = Buffer.from('s3://b/a\ns3://b/c\n', 'utf16le');
  for (const bytes of [saved, Buffer.from(saved).swap16()])
    t.throws(() => read(bytes), { message: /line 1: .*UTF-16 without a byte order mark/ });
  t.throws(() => read(Buffer.from('路径\ns3://b/a', 'utf16le')), { message: /line 2: .*UTF-16/ });
});
