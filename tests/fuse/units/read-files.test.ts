import { constants } from 'node:fs';
import test from 'ava';
import { MOUNT_READS_HEADER, mountReadsIn } from '../../../src/base/http/mount-reads.ts';
import { ReadFiles } from '../../../src/fuse/writing/read-files.ts';

const { O_RDONLY, O_RDWR, O_TRUNC, O_WRONLY } = constants;

function open(isRestart = false, refreshMs = 3_600_000) {
  const files = new ReadFiles({ mountId: 'm', settings: { refreshMs }, isRestart });
  return {
    files,
    told: (path: string) => mountReadsIn(files.headersFor(path)[MOUNT_READS_HEADER]!),
  };
}

test('read files: only an open that can read the stored bytes counts', (t) => {
  const { files } = open();
  const flags = [O_RDONLY, O_RDWR, O_WRONLY, O_RDWR | O_TRUNC];
  for (const each of flags) files.found(`s3://b/${each}`, each, 'v');
  t.deepEqual(
    flags.map((each) => files.mayHaveRead(`s3://b/${each}`)),
    [true, true, false, false],
  );
});

test('read files: an open file is being read, and its version is named while the mount may show it', (t) => {
  const [long, short] = [open(), open(false, 0)];
  const node = { id: 7, path: 's3://b/f', version: 'a&b=ü' };
  for (const { files } of [long, short]) files.opened(node, O_RDONLY);
  t.like(short.told(node.path), { mount: 'm', agoMs: 0, opened: { version: node.version } });
  for (const { files } of [long, short]) files.released(node.id, O_RDONLY);
  t.deepEqual(
    [long.told(node.path)?.opened?.version, short.told(node.path)?.opened],
    [node.version, undefined],
  );
});

test('read files: what is forgotten counts as read', (t) => {
  const { files } = open();
  for (let at = 0; at < 40_000; at++) files.found(`s3://b/d/${at}`, O_RDONLY, 'v');
  t.deepEqual([files.mayHaveRead('s3://b/d/0'), files.mayHaveRead('s3://b/e/0')], [true, false]);
  t.is(open(true).told('s3://b/e/0')?.agoMs, 0, 'after a restart');
});

test('read files: a malformed header is refused with its form', (t) => {
  for (const text of ['x', 'mount=m&agoMs=-1', `mount=${'m'.repeat(65)}`])
    t.throws(() => mountReadsIn(text), { message: /must be mount=ID/ });
});
