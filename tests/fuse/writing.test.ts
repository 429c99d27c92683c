/** Mounts with `--write`. The store is a folder, `$S`, so that a script sees what it has at any moment. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import ava from 'ava';
import { hashOf } from '../../src/access/access-list.ts';
import { Cluster, STEADY } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { startAzure } from '../support/stores/azure.ts';
import { startGcs } from '../support/stores/gcs.ts';
import { startS3 } from '../support/stores/s3.ts';
import { type TempFolder, tempFolder } from '../support/temp-folder.ts';
import { Folder, lacks, NO_FUSE, type Result } from './folder.ts';

const MISSING = NO_FUSE ?? lacks('python3');
const test = requires(MISSING);
const PRELUDE = `
import errno, mmap, os, shutil, signal, subprocess, sys, threading, time, zipfile
M, S = os.environ['M'], os.environ['S']
os.chdir(M)
def read(path):
    with open(path, 'rb') as f: return f.read()
def write(path, data):
    with open(path, 'wb') as f: f.write(data)
def stored(name):
    return read(f'{S}/{name}') if os.path.exists(f'{S}/{name}') else None
def same(got, wanted):
    assert got == wanted, f'{got!r:.200} is not {wanted!r:.200}'
def fails(code, call, *args):
    try: call(*args)
    except OSError as error: return same(errno.errorcode[error.errno], errno.errorcode[code])
    raise AssertionError(f'{call.__name__} has succeeded')
def create(name): return os.open(name, os.O_RDWR | os.O_CREAT | os.O_TRUNC)
def child(work):
    pid = os.fork()
    if pid == 0:
        try: work()
        except BaseException as error: print(repr(error), file=sys.stderr); os._exit(99)
        os._exit(0)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
def die(): os.kill(os.getpid(), signal.SIGKILL)
`;

let store: TempFolder;
let cluster: Cluster;
let folder: Folder;
const env = (token: string) => ({ env: { RINGLOAD_TOKEN: `token-of-${token}` } });
const rootOf = (name: string): string => `file://${store.path}/${name}`;

ava.before(async () => {
  if (MISSING !== undefined) return;
  store = await tempFolder('fuse-store');
  for (const name of ['open/own', 'closed'])
    await mkdir(join(store.path, name), { recursive: true });
  const line = (name: string, rest: string): string =>
    `- {name: ${name}, ${rest}, tokens: ["sha256:${hashOf(`token-of-${name}`)}"]}\n`;
  const accessFile = join(store.path, 'access.yaml');
  const principals = [
    line('admin', 'role: admin'),
    line('reader', 'role: read'),
    line('trainer', `role: load, paths: ["${rootOf('open/own')}"]`),
  ];
  await writeFile(accessFile, principals.join(''), { mode: 0o600 });
  cluster = await Cluster.start({
    peers: 1,
    mounts: [`${rootOf('open')},writes=through`, rootOf('closed')],
    env: { ...STEADY, RINGLOAD_ACCESS_FILE: accessFile },
    token: 'token-of-admin',
  });
  folder = await mount('open', ['--spool-size', '100MiB']);
});

ava.after.always(async () => {
  await (folder as Folder | undefined)?.[Symbol.asyncDispose]();
  await (cluster as Cluster | undefined)?.[Symbol.asyncDispose]();
  await (store as TempFolder | undefined)?.[Symbol.asyncDispose]();
});

function mount(name: string, flags: readonly string[], token = 'admin'): Promise<Folder> {
  return Folder.mount(cluster.peers[0]!.restUrl, rootOf(name), ['--write', ...flags], env(token));
}

/** Scripts run one after the other, because they share the spool. Each has a directory of its own. */
let last: Promise<unknown> = Promise.resolve();
let scriptCount = 0;
function python(source: string, at = folder, below = 'open'): Promise<Result> {
  const name = `case-${++scriptCount}`;
  const script = `mkdir "$S"; M="$M/${name}" python3 -c "$SOURCE"`;
  const variables = { S: join(store.path, below, name), SOURCE: PRELUDE + source };
  const result = last.then(() => at.try(script, { env: variables }));
  last = result;
  return result;
}

function story(title: string, source: string): void {
  test(title, async (t) => {
    t.like(await python(source), { code: 0, stderr: '' }, folder.log());
  });
}

story(
  'a file appears at fsync and at close, which return when the store has it',
  `
fd = create('a'); os.write(fd, b'one')
same((stored('a'), os.listdir('.'), os.stat('a').st_size, read('a')), (None, [], 3, b'one'))
same(child(lambda: fails(errno.ENOENT, read, 'a')), 0)
os.fsync(fd); same((stored('a'), os.listdir('.')), (b'one', ['a']))
os.write(fd, b' two'); same(stored('a'), b'one')
same(child(lambda: same(read('a'), b'one')), 0)
os.close(fd); same((stored('a'), read('a')), (b'one two', b'one two'))
for count in range(10):
    write('a', b'x' * count); same((stored('a'), read('a')), (b'x' * count,) * 2)
write('ä +%41?#&', b''); same(stored('ä +%41?#&'), b'')
with open('ä +%41?#&', 'ab') as f: f.write(b'first')
os.rename('ä +%41?#&', 'b +%42'); same(stored('b +%42'), b'first')
subprocess.run(['bash', '-ec', 'echo builtin > c; /bin/echo program > d; { echo 1; /bin/echo 2; } > e; touch f; cp -p c g'], check=True)
same([stored(name) for name in 'cdefg'], [b'builtin\\n', b'program\\n', b'1\\n2\\n', b'', b'builtin\\n'])
fd = create('twice'); write('twice', b'by name'); same(stored('twice'), b'by name'); os.close(fd)
same(stored('twice'), b'by name')
`,
);

story(
  'a reader keeps its version while the file is replaced',
  `
write('a', b'old' * 1000)
with open('a', 'rb', buffering=0) as reader:
    same(reader.read(), b'old' * 1000)
    write('a', b'new')
    same((os.pread(reader.fileno(), 9000, 0), read('a')), (b'old' * 1000, b'new'))
`,
);

story(
  'writers seek, read back and truncate, and large files go in parts',
  `
with zipfile.ZipFile('a.zip', 'w') as archive:
    for name in 'abc': archive.writestr(name, name * 100_000)
with zipfile.ZipFile(f'{S}/a.zip') as archive:
    same((archive.testzip(), archive.read('b'), archive.getinfo('b').flag_bits & 8), (None, b'b' * 100_000, 0))
data = bytearray(os.urandom(70_000_001))
fd = create('large'); os.pwrite(fd, data[1000:] + b'cut off', 1000); os.ftruncate(fd, len(data))
os.pwrite(fd, b'head', 0); data[:1000] = b'head' + bytes(996)
same(os.pread(fd, 2000, 0), data[:2000])
os.close(fd); assert stored('large') == data
os.rename('large', 'moved'); assert stored('moved') == data and stored('large') is None
`,
);

story(
  'a write beyond the spool fails, and so does the close, which publishes nothing',
  `
write('a', b'old'); same(shutil.disk_usage('.').total, 100 * 2**20)
other = create('other'); os.ftruncate(other, 60 * 2**20)
fd = create('a'); os.write(fd, b'new')
fails(errno.ENOSPC, os.pwrite, fd, b'x', 50 * 2**20)
fails(errno.ENOSPC, os.write, fd, b'x'); fails(errno.ENOSPC, os.fsync, fd); fails(errno.ENOSPC, os.close, fd)
same((stored('a'), read('a')), (b'old', b'old'))
os.unlink('other'); os.close(other); same(stored('other'), None)
while shutil.disk_usage('.').free < 100 * 2**20: time.sleep(0.01)
`,
);

story(
  'fsync, close and rename fail if the store refuses, and the source stays',
  `
write('source', b'bytes'); os.mkdir('d'); directory = os.open('d', os.O_RDONLY)
fd = os.open('a', os.O_WRONLY | os.O_CREAT, dir_fd=directory); os.write(fd, b'x')
write(f'{S}/d', b'a file is in the way')
fails(errno.EIO, os.fsync, fd); fails(errno.EIO, os.close, fd)
os.mkdir(f'{S}/real'); os.symlink('real', f'{S}/link')
fails(errno.EACCES, os.rename, 'source', 'link/target')
same((stored('source'), read('source'), os.listdir(f'{S}/real')), (b'bytes', b'bytes', []))
`,
);

story(
  'a writer that is killed or fails publishes nothing',
  `
write('a', b'old')
def writer(name, end, has_threads=False):
    def work():
        os.write(create(name), b'half')
        for _ in range(3 * has_threads): threading.Thread(target=time.sleep, args=[60]).start()
        end()
    return child(work)
for has_threads in False, True:
    same(writer('a', die, has_threads), -9)
    same(writer('a', lambda: os.kill(os.getpid(), signal.SIGTERM), has_threads), -15)
    same(writer('new', die, has_threads), -9)
    same(writer('a', lambda: os._exit(1), has_threads), 1)
for shell in 'bash', 'sh':
    subprocess.run([shell, '-c', 'sh -c "echo half; kill -9 \\\\$\\\\$" > a; true'], stderr=subprocess.DEVNULL)
    subprocess.run([shell, '-c', 'sh -c "kill -9 \\\\$\\\\$" > a; true'], stderr=subprocess.DEVNULL)
    subprocess.run([shell, '-c', 'exec > a; echo half; kill -9 $$'])
same((stored('a'), read('a'), stored('new'), os.listdir('.')), (b'old', b'old', None, ['a']))
def synced():
    fd = create('a'); os.write(fd, b'synced'); os.fsync(fd); os.write(fd, b' and more'); die()
child(synced); same(stored('a'), b'synced')
same((writer('a', lambda: os._exit(0), True), stored('a')), (0, b'half'))
`,
);

story(
  'a descriptor that a child has inherited publishes nothing',
  `
write('a', b'old'); fd = create('a'); os.write(fd, b'one')
same([child(lambda: os.close(fd)), child(lambda: None), child(die)], [0, 0, -9])
same(child(lambda: fails(errno.EIO, os.fsync, fd)), 0)
subprocess.run(['true']); subprocess.run(['printf', ' two'], stdout=fd)
os.close(os.dup(fd)); same(stored('a'), b'old')
closer = threading.Thread(target=os.close, args=[fd]); closer.start(); closer.join()
same(stored('a'), b'one two')

fd = create('a'); child(lambda: (os.write(fd, b'half'), die()))
fails(errno.EIO, os.close, fd); same(stored('a'), b'one two')

fd = create('a'); os.write(fd, b'all')
late = subprocess.Popen(['cat'], stdin=subprocess.PIPE, stdout=fd, stderr=subprocess.PIPE)
os.close(fd)
assert b'Input/output error' in late.communicate(b'late')[1]
same(stored('a'), b'all')
`,
);

story(
  'rename, unlink and mkdir',
  `
os.makedirs('x/y'); same((os.listdir('.'), os.listdir('x'), os.listdir(S)), (['x'], ['y'], []))
write('x/y/a', b'one'); write('b', b'other'); same(read('b'), b'other')
same((sorted(os.listdir('.')), os.listdir('x')), (['b', 'x'], ['y']))
fails(errno.EEXIST, os.mkdir, 'x'); fails(errno.ENOTEMPTY, os.rmdir, 'x/y')
os.rename('x/y/a', 'b')
same((read('b'), stored('b'), stored('x/y/a'), os.listdir('x/y')), (b'one', b'one', None, []))
os.rename('b', 'c'); write('c', b'two'); same((stored('b'), stored('c')), (None, b'two'))
fd = create('temporary'); os.write(fd, b'open'); os.rename('temporary', 'c'); same(stored('c'), b'open')
os.write(fd, b' still'); os.close(fd); same((stored('temporary'), read('c')), (None, b'open still'))
os.unlink('c'); same(stored('c'), None); fails(errno.ENOENT, read, 'c'); fails(errno.ENOENT, os.unlink, 'c')
os.mkdir('empty'); os.rmdir('empty'); fails(errno.ENOENT, os.stat, 'empty')
names = [f'{count:03}' + 'n' * 200 for count in range(100)]
for name in names: os.mkdir(name)
write('x/z', b'z'); write('z', b'z'); same(sorted(os.listdir('.')), names + ['x', 'z'])
shutil.move('x', 'moved'); same((stored('moved/z'), stored('x/z')), (b'z', None))
`,
);

story(
  'a stored file is continued in a copy, and keeps its inode number while it is open',
  `
large = os.urandom(2_500_000); write('a', large); before = os.stat(S + '/a').st_ino
fd = os.open('a', os.O_RDWR); same(os.pread(fd, 9, len(large) - 4), large[-4:]); os.close(fd)
same(os.stat(S + '/a').st_ino, before)
with open('a', 'ab') as f: f.write(b'end'); f.flush(); same(stored('a'), large)
with open('a', 'r+b') as f: f.write(b'first')
same((stored('a'), read('a')), (b'first' + large[5:] + b'end',) * 2)
same(child(lambda: (os.write(os.open('a', os.O_WRONLY), b'lost'), die())), -9); same(stored('a')[:5], b'first')
inode = os.stat('a').st_ino; fd = os.open('a', os.O_WRONLY | os.O_CREAT); same(os.fstat(fd).st_ino, inode)
os.ftruncate(fd, 0); os.write(fd, b'edited'); copy = os.dup(fd); os.close(fd); same(stored('a')[:5], b'first')
os.close(copy); same(stored('a'), b'edited')
`,
);

story(
  'a writer does not undo another one with old bytes, or with none',
  `
fd = create('a'); subprocess.run(['sh', '-c', 'echo filled > a'], check=True)
same(read('a'), b'filled\\n'); os.close(fd); same(stored('a'), b'filled\\n')
fd = os.open('a', os.O_WRONLY | os.O_APPEND); os.write(fd, b'mine')
subprocess.run(['sh', '-c', 'echo theirs >> a'], check=True)
fails(errno.ESTALE, os.close, fd); same(stored('a'), b'filled\\ntheirs\\n')
`,
);

story(
  'a removed directory leaves the store, and can be made again',
  `
os.makedirs('d/e'); write('d/e/f', b'x'); shutil.rmtree('d'); same((os.listdir(S), os.listdir('.')), ([], []))
os.mkdir('d'); write('d/f', b'x'); shutil.move('d', 'moved'); same((os.listdir(S), os.listdir('.')), (['moved'],) * 2)
`,
);

story(
  'what an object store cannot do has the stated result',
  `
write('a', b'bytes'); os.mkdir('d'); write('d/a', b'a')
fails(errno.ENOTSUP, os.truncate, 'a', 2); fails(errno.EEXIST, open, 'a', 'xb')
fails(errno.EPERM, os.link, 'a', 'b'); fails(errno.EPERM, os.symlink, 'a', 'b'); fails(errno.EPERM, os.mkfifo, 'b')
fails(errno.EXDEV, os.rename, 'd', 'e')
for name in b'\\xff', 'a~ringload-0123456789abcdef': fails(errno.EINVAL, create, name)
os.chmod('a', 0o600); os.utime('a', (1, 1)); same(os.stat('a').st_mode & 0o777, 0o644)
fd = create('mapped'); os.ftruncate(fd, 10); fails(errno.ENODEV, mmap.mmap, fd, 10)
fails(errno.EBUSY, os.rename, 'a', 'mapped'); os.close(fd)
same((stored('a'), stored('d/a')), (b'bytes', b'a'))
`,
);

test('open writers get errors when the daemon is killed, and --keep-written loads', async (t) => {
  await using own = await mount('open/own', ['--keep-written'], 'trainer');
  const source = `
import json
os.mkdir('empty'); os.mkdir('removed'); os.rmdir('removed')
write('a', b'old'); first, second = create('a'), create('b')
os.write(first, b'new'); os.write(second, b'new')
os.kill(json.loads(read(M + '/../~ringload-status'))['daemonPid'], signal.SIGKILL)
fails(errno.EIO, os.write, first, b'more'); fails(errno.EIO, os.fsync, first)
fails(errno.EIO, os.close, first); fails(errno.EIO, os.close, second)
same((stored('a'), read('a'), stored('b')), (b'old', b'old', None))
same(sorted(os.listdir('.')), ['a', 'empty']); write('empty/a', b'')
write('temporary', b'again'); os.rename('temporary', 'kept'); same(stored('kept'), b'again')
print(S)
`;
  const result = await python(source, own, 'open/own');
  t.like(result, { code: 0, stderr: '' }, own.log());
  // The load is submitted although the mount ends at once.
  await own.sh('umount "$M" 2>/dev/null || fusermount3 -u "$M"');
  const path = encodeURIComponent(`file://${result.stdout.trim()}/kept`);
  await cluster.waitFor(async () => {
    const file = (await (await rest('GET', `/v1/files?path=${path}`)).json()) as object;
    return 'loadedBy' in file;
  }, 'the load of the written file');
});

function rest(method: string, target: string, token = 'admin', body?: string): Promise<Response> {
  const headers = { authorization: `Bearer token-of-${token}` };
  return fetch(cluster.peers[0]!.restUrl + target, { method, headers, body: body ?? null });
}

test('writes need the role, the path and writes=through, and right bytes', async (t) => {
  await using refused = await Folder.create();
  const attempt = async (name: string, token: string, flag = '--write'): Promise<string> =>
    (await refused.tryMount(cluster.peers[0]!.restUrl, rootOf(name), [flag], env(token))).stderr;
  t.regex(await attempt('open', 'reader'), /needs the role load/);
  t.regex(await attempt('closed', 'admin'), /writes=through/);
  t.regex(await attempt('open', 'trainer'), /cannot write: [^~]+$/);
  t.regex(await attempt('open', 'admin', '--keep-written'), /need --write/);
  const [own, other] = ['open/own/rest', 'open/rest'].map((name) => `path=${rootOf(name)}`);
  const copy = `/v1/writes/copy?${own}&source=${rootOf('open/rest')}`;
  const statuses: number[] = [];
  for (const [method, target, token, body] of [
    ['PUT', `/v1/writes?${other}`, 'admin', 'bytes'],
    ['PUT', `/v1/writes?${other}`, 'trainer', 'other'],
    ['DELETE', `/v1/writes?${other}`, 'trainer'],
    ['POST', copy, 'trainer'],
    ['POST', `${copy}&match="other"`, 'admin'],
    ['PUT', `/v1/writes?${other}&crc32c=AAAAAA%3D%3D`, 'admin', 'other'],
    ['PUT', `/v1/writes?${other}&part=1`, 'admin', 'other'],
    ['GET', `/v1/files?${own}`, 'admin'],
  ] as const) {
    const response = await rest(method, target, token, body);
    await response.text();
    statuses.push(response.status);
  }
  t.deepEqual(statuses, [200, 403, 403, 403, 409, 400, 400, 404]);
  t.is(await (await rest('GET', `/v1/files/content?${other}`)).text(), 'bytes');
});

for (const [name, start] of Object.entries({ Azure: startAzure, Google: startGcs })) {
  test(`${name} takes small files and parts, renames and deletes`, async (t) => {
    await using server = await start();
    await using peers = await Cluster.start({
      peers: 1,
      mounts: [`${server.mount},writes=through`],
      env: { ...STEADY, ...server.env },
    });
    const peer = peers.peers[0]!.restUrl;
    await using writer = await Folder.mount(peer, server.root, ['--write']);
    await writer.sh(`cd "$M"; head -c 17M /dev/urandom > "$T/large"; mkdir step
      cp "$T/large" step/partial; mv step/partial step/large
      echo old > small; echo new > small; echo gone > gone; rm gone`);
    await using reader = await Folder.mount(peer, server.root);
    const script = `cd "$M"; cmp step/large "${writer.scratch}/large"; find . -type f; cat small`;
    t.is(await reader.sh(script), './small\n./step/large\nnew\n');
  });
}

test('without tokens, key pairs of the S3 port keep unsigned writers out', async (t) => {
  await using bucket = await startS3('');
  await using refused = await Folder.create();
  const keysFile = join(refused.scratch, 'keys');
  await writeFile(keysFile, 'AKIDEXAMPLE:a-secret-of-this-test-only\n', { mode: 0o600 });
  await using guarded = await Cluster.start({
    peers: 1,
    mounts: [`${bucket.mount},writes=through`],
    env: { ...STEADY, RINGLOAD_S3_ACCESS_KEYS_FILE: keysFile },
  });
  const { stderr } = await refused.tryMount(guarded.peers[0]!.restUrl, bucket.root, ['--write']);
  t.regex(stderr, /needs a token/);
});
