/** Mounts with `--write`. The store is a folder, `$S`, so that a script sees what it has at any moment. */
import { basename, join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { load } from '../../fuse/folder.ts';
import { PRELUDE } from '../../fuse/scripts.ts';
import { cluster, further, sharedWriters, withFuse } from './cluster.ts';

/** A script with hundreds of uploads takes minutes on a busy host. */
const DEADLINE_S = 500;

let scriptCount = 0;

/** Runs a script in a directory of its own, and expects it to succeed. @returns its output */
async function python(t: ExecutionContext, source: string): Promise<string> {
  t.timeout((DEADLINE_S + 100) * 1000);
  const { directory, folder, second } = await sharedWriters();
  const name = `case-${++scriptCount}`;
  const env = { S: join(directory, name), N: join(second.path, name), SOURCE: PRELUDE + source };
  const result = await folder.try(`mkdir "$S"; M="$M/${name}" python3 -c "$SOURCE"`, {
    env,
    deadlineS: DEADLINE_S,
  });
  t.like(result, { code: 0, stderr: '' }, folder.log());
  return result.stdout;
}

function story(title: string, source: string, declare = withFuse): void {
  declare(title, async (t) => {
    await python(t, source);
  });
}

function furtherStory(title: string, source: string): void {
  story(title, source, further);
}

story(
  'all processes see an open file, and the store gets it at fsync and at close',
  `
fd = create('a'); os.write(fd, b'one')
same((stored('a'), os.listdir('.'), os.stat('a').st_size, read('a')), (None, ['a'], 3, b'one'))
same(child(lambda: (os.chmod('a', 0o644), same(read('a'), b'one'))), 0)
os.fsync(fd); same((stored('a'), os.listdir('.')), (b'one', ['a']))
os.write(fd, b' two'); same(stored('a'), b'one')
same(child(lambda: same(read('a'), b'one two')), 0)
os.close(fd); same((stored('a'), read('a')), (b'one two', b'one two'))
os.utime('a', (1, 1)); assert abs(os.stat('a').st_mtime - os.stat(S + '/a').st_mtime) < 0.002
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

furtherStory(
  'a mount closes the pipes of large writes when it has no use for them',
  `
import fcntl, json, time
fds = '/proc/%d/fd/' % json.loads(read('../~ringload-status'))['daemonPid']
def pipes():
    found = set()
    for name in os.listdir(fds):
        try:
            if not os.readlink(fds + name).startswith('pipe:'): continue
            end = os.open(fds + name, os.O_RDONLY | os.O_NONBLOCK)
            try:
                if fcntl.fcntl(end, fcntl.F_GETPIPE_SZ) >= 1 << 20: found.add(name)
            finally: os.close(end)
        except OSError: pass
    return found
data = os.urandom(4 << 20)
for name in 'ab':
    fd = create(name); os.write(fd, data)
    while not pipes(): os.pwrite(fd, data, 0)
    os.close(fd); assert stored(name) == data
    while pipes(): time.sleep(0.05)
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
  'a reader sees appends, also under a new name, until the file is changed in another way',
  `
data = os.urandom(5000); write(S + '/log', data); tail = open('log', 'rb', buffering=0); same(tail.read(), data)
def grows(name, more):
    global data; data += more; append(name, more); same(tail.read(), more)
    same((os.fstat(tail.fileno()).st_size, os.pread(tail.fileno(), 99999, 0)), (len(data), data))
grows('log', b'one'); grows('log', os.urandom(9000))
os.mkdir('d'); os.rename('log', 'd/log'); grows('d/log', b'two'); os.rename('d', 'e'); grows('e/log', b'three')
writer = os.open('e/log', os.O_WRONLY | os.O_APPEND); os.write(writer, b'open'); same(tail.read(), b'open')
with open('e/log', 'r+b') as f: f.write(b'first')
os.write(writer, b'!'); os.close(writer); same(stored('e/log'), b'first' + data[5:] + b'open!')
write('e/log', b'new'); os.posix_fadvise(tail.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
same((os.pread(tail.fileno(), 99999, 0), read('e/log')), (data + b'open', b'new'))
# A closed log gives its room to an open file.
tail.close(); append('rests', bytes(2**20)); until(lambda: shutil.disk_usage('.').used == 0)
fd = create('large'); os.ftruncate(fd, 100 * 2**20); os.unlink('large'); os.close(fd)
until(lambda: shutil.disk_usage('.').used == 0); append('rests', b'!'); same(stored('rests'), bytes(2**20) + b'!')
`,
);

story(
  'link makes a copy, and only one host gets the name',
  `
fd = create('open'); os.write(fd, b'one'); os.link('open', 'copy'); os.write(fd, b' two'); os.close(fd)
same((read('copy'), stored('copy'), stored('open')), (b'one', b'one', b'one two'))
fails(errno.EEXIST, os.link, 'open', 'copy'); assert abs(os.stat('copy').st_mtime - os.stat(S + '/copy').st_mtime) < 0.002
with open('staged#1', 'xb') as f: fails(errno.EEXIST, open, N + '/staged#1', 'xb'); f.write(b'mine')
same(stored('staged#1'), b'mine')
def stage(rank):
    for number in range(4):
        try:
            with open(f'{[M, N][rank % 2]}/raced#{number}', 'xb') as f: return f.write(b'%d' % rank)
        except FileExistsError: pass
together(stage); same(sorted(stored(f'raced#{number}') for number in range(4)), [b'0', b'1', b'2', b'3'])
def commit(rank):
    os.chdir([M, N][rank % 2]); write(f'staged-{rank}', b'%d' % rank)
    for version in range(4):
        try: return os.link(f'staged-{rank}', f'{version}.json')
        except FileExistsError: pass
together(commit); same(sorted(stored(f'{version}.json') for version in range(4)), [b'0', b'1', b'2', b'3'])
`,
);

story(
  'a log keeps its inode number, and a link shares one until either file changes',
  `
def append(name):
    with open(name, 'ab') as file: file.write(b'line'); during = os.stat(name).st_ino
    return {during, os.stat(name).st_ino}
same(len(append('log') | append('log') | append('log')), 1)
os.link('log', 'copy'); assert os.path.samefile('log', 'copy')
append('log'); assert not os.path.samefile('log', 'copy')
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
os.rmdir(f'{S}/d'); write(f'{S}/d', b'a file is in the way')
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
def overlooked():
    os.write(create('a'), b'half'); child(lambda: open('a', 'r+b').close())
    child(lambda: os.write(os.open('a', os.O_WRONLY), b'H')); same(read('a'), b'Half'); die()
same(child(overlooked), -9)
fd = os.open('a', os.O_RDWR); same(writer('a', die), -9); os.close(fd)
same((stored('a'), read('a'), stored('new'), os.listdir('.')), (b'old', b'old', None, ['a']))
def synced():
    fd = create('a'); os.write(fd, b'synced'); os.fsync(fd); os.write(fd, b' and more'); die()
child(synced); same(stored('a'), b'synced')
same((writer('a', lambda: os._exit(0), True), stored('a')), (0, b'half'))
`,
);

story(
  'a child leaves a file to the process that has opened it, until that has closed it',
  `
write('a', b'old'); fd = create('a'); os.write(fd, b'one')
same([child(lambda: os.close(fd)), child(lambda: None), child(die)], [0, 0, -9])
subprocess.run(['true']); child(lambda: os.write(fd, b' two'))
os.close(os.dup(fd)); same(stored('a'), b'old')
closer = threading.Thread(target=os.close, args=[fd]); closer.start(); closer.join()
same(stored('a'), b'one two')

fd = create('a'); child(lambda: (os.write(fd, b'half'), die()))
fails(errno.EIO, os.close, fd); same(stored('a'), b'one two')

fd = create('a'); os.write(fd, b'all')
wake, waker = os.pipe(); late = start(lambda: (os.read(wake, 1), os.write(fd, b' and more')))
os.close(fd); same(stored('a'), b'all')
os.write(waker, b'x'); same((wait(late), stored('a')), (0, b'all and more'))
`,
);

story(
  'rename, unlink and mkdir',
  `
os.makedirs('x/y'); same((os.listdir('.'), os.listdir('x'), os.listdir(S + '/x')), (['x'], ['y'], ['y']))
write('x/y/a', b'one'); write('b', b'other'); same(read('b'), b'other')
same((sorted(os.listdir('.')), os.listdir('x')), (['b', 'x'], ['y']))
fails(errno.EEXIST, os.mkdir, 'x'); fails(errno.ENOTEMPTY, os.rmdir, 'x/y')
os.rename('x/y/a', 'b')
same((read('b'), stored('b'), stored('x/y/a'), os.listdir('x/y')), (b'one', b'one', None, []))
os.rename('b', 'c'); write('c', b'two'); same((stored('b'), stored('c')), (None, b'two'))
fd = create('temporary'); os.write(fd, b'open'); os.rename('temporary', 'c'); same(stored('c'), b'open')
os.write(fd, b' still'); os.close(fd); same((stored('temporary'), read('c')), (None, b'open still'))
fd = create('c'); write('b', b'moved'); same(child(lambda: os.rename('b', 'c')), 0)
os.write(fd, b'replaced'); os.close(fd); same((stored('c'), read('c')), (b'moved', b'moved'))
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
os.close(fd); same(stored('a'), b'filled\\nminetheirs\\n')
`,
);

story(
  'locks exclude the other processes of the mount',
  `
for name, lock in ('flock', fcntl.flock), ('lockf', fcntl.lockf):
    for _ in 'new', 'stored':
        fd = os.open(name, os.O_RDWR | os.O_CREAT); lock(fd, fcntl.LOCK_EX)
        same(child(lambda: fails(errno.EAGAIN, lock, create(name), fcntl.LOCK_EX | fcntl.LOCK_NB)), 0)
        os.close(fd)
write('count', b'0')
def count(rank):
    for _ in range(10):
        fd = create('flock'); fcntl.flock(fd, fcntl.LOCK_EX)
        write('count', b'%d' % (int(read('count')) + 1)); os.close(fd)
together(count); same(stored('count'), b'40')
`,
);

const FLOCKS = `
def locked(name, how=fcntl.LOCK_EX):
    fd = os.open(name, os.O_RDONLY); fcntl.flock(fd, how | fcntl.LOCK_NB); return fd
def refused(name, how=fcntl.LOCK_EX): same(child(lambda: fails(errno.EAGAIN, locked, name, how)), 0)
def waiter(name, held):
    pid = start(lambda: (os.close(held), fcntl.flock(os.open(name, os.O_RDONLY), fcntl.LOCK_EX)))
    until(lambda: read(f'/proc/{pid}/syscall').split()[0] == {'x86_64': b'73'}.get(os.uname().machine, b'32'))
    return pid
`;

story(
  'flock is on a name, whichever version a process has open',
  `${FLOCKS}
write('n', b'0'); fd = locked('n'); write('n', b'1'); refused('n')
writer = create('n'); fails(errno.EAGAIN, fcntl.flock, writer, fcntl.LOCK_SH | fcntl.LOCK_NB); os.close(writer)
killed, patient = waiter('n', fd), waiter('n', fd)
os.kill(killed, signal.SIGKILL); same(wait(killed), -9); same(os.waitpid(patient, os.WNOHANG), (0, 0))
fcntl.flock(fd, fcntl.LOCK_UN); same(wait(patient), 0)
fcntl.flock(fd, fcntl.LOCK_SH); os.close(locked('n', fcntl.LOCK_SH)); refused('n'); os.close(fd)
write('n', b'0'); add = ['flock', 'n', 'sh', '-c', 'n=$(cat n); echo $((n + 1)) > n']
together(lambda rank: [subprocess.run(add, check=True) for _ in range(3)]); same(stored('n'), b'12\\n')
os.mkdir('d'); write('d/a', b'a'); write('d/b', b'b'); fd, replaced = locked('d/a'), locked('d/b')
os.rename('d/a', 'd/b'); os.close(replaced); refused('d/b'); write('d/a', b''); os.close(locked('d/a'))
os.rename('d', 'e'); refused('e/b')
os.unlink('e/b'); write('e/b', b'new'); os.close(locked('e/b'))
`,
);

withFuse(
  'an append goes behind what was written directly into the store over a loaded file',
  async (t) => {
    const directory = (await python(t, `write('a', b'old'); print(S)`)).trim();
    await load(cluster, `file://${directory}/a`);
    const source = `
name, a = '../${basename(directory)}/a', '${directory}/a'
write(a, b'newer'); append(name, b'!'); same(read(a), b'newer!')
`;
    await python(t, source);
  },
);

story(
  'a reader goes on in a file that is renamed',
  `
data = os.urandom(99999); write(S + '/a', data); fd = os.open('a', os.O_RDONLY)
os.rename('a', 'b'); os.rename('b', 'c'); same(stored('a'), None); same(os.read(fd, 1 << 20), data)
`,
);

furtherStory(
  'processes append to one file, while others read it',
  `
def work(rank):
    for line in range(15):
        append('log', b'%d-%d ' % (rank, line)); assert b'%d-%d' % (rank, line) in stored('log').split()
        assert b'%d-%d' % (rank, line) in read('log').split(); os.stat('log'); same(os.listdir('.'), ['log'])
together(work); same(len(stored('log').split()), 60)
with open('followed', 'wb', buffering=0) as f: f.write(b'one'); tail = open('followed', 'rb', buffering=0)
same(tail.read(), b'one'); child(lambda: append('followed', b'two')); same(tail.read(), b'two')
write(N + '/followed', b'other host'); until(lambda: read('followed') == b'other host')
same(os.pread(tail.fileno(), 99, 0), b'onetwo')
`,
);

furtherStory(
  'readers that come and go get every byte of a log that grows quickly',
  `
data, size = os.urandom(3_000_000 + 200 * 777), 3_000_000; write(S + '/log', data[:size])
early = open('log', 'rb', buffering=0); head = early.read()
def work(rank):
    if rank == 0:
        for at in range(size, len(data), 777): append('log', data[at:at + 777])
        return
    if rank > 1: until(lambda: len(stored('log')) > size)
    got = head if rank == 1 else b''
    while len(got) < len(data):
        got = got + early.read() if rank == 1 else read('log')
        assert got == data[:len(got)]; time.sleep(0.02 * rank)
together(work, 3); assert stored('log') == data
`,
);

furtherStory(
  'shared mappings are one memory, and reach the store',
  `
fd = create('a'); os.ftruncate(fd, 8192); view = mmap.mmap(fd, 8192); os.close(fd)
def other():
    with open('a', 'r+b') as f: mmap.mmap(f.fileno(), 0)[5000:5005] = b'other'
view[:3] = b'own'; same(child(other), 0); same((view[5000:5005], read('a')[:3]), (b'other', b'own'))
view.flush(); same(stored('a'), view[:])
view[:4] = b'last'; view.close(); until(lambda: stored('a')[:4] == b'last')
for journal in 'delete', 'wal':
    connect = lambda: sqlite3.connect(journal, timeout=80, isolation_level=None)
    db = connect(); db.execute(f'pragma journal_mode={journal}'); db.execute('create table t(a)'); db.close()
    def insert(rank):
        db = connect()
        for _ in range(3): db.execute('insert into t values (1)')
        db.close()
    together(insert); db = connect(); db.execute('select * from t').fetchall(); db.close()
    copy = shutil.copy(f'{S}/{journal}', os.environ['T'])
    same(sqlite3.connect(copy).execute('select count(*) from t').fetchone(), (12,))
`,
);

story(
  'output is stored whatever becomes of its program, and while it grows',
  `
growing = os.open('growing', os.O_WRONLY | os.O_CREAT | os.O_APPEND); os.write(growing, b'one')
for shell in 'bash', 'sh':
    for script, output in [
        ('sh -c "echo half; kill -9 \\\\$\\\\$" > a; true', b'half\\n'), ('sh -c "exit 1" > a; true', b''),
        ('sh -c "echo failed >&2; exit 1" 2> a; true', b'failed\\n'), ('exec > a; echo half; kill -9 $$', b'half\\n'),
    ]:
        write('a', b'old'); subprocess.run([shell, '-c', script], stderr=subprocess.DEVNULL); same((read('a'), stored('a')), (output, output))
def logs():
    fd = os.open('log', os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    child(lambda: (os.write(fd, b'worker '), die())); os.write(fd, b'end'); die()
same((child(logs), read('log'), stored('log')), (-9, b'worker end', b'worker end'))
with open('launched', 'w') as f: late = subprocess.Popen(['sh', '-c', 'cat; exit 1'], stdin=subprocess.PIPE, stdout=f)
late.communicate(b'late'); same(stored('launched'), b'late')
fd = os.open('full', os.O_WRONLY | os.O_CREAT | os.O_APPEND); os.write(fd, b'fits')
other = create('other'); os.ftruncate(other, shutil.disk_usage('.').free - 2**20)
fails(errno.ENOSPC, lambda: [os.write(fd, bytes(2**16)) for _ in range(99)])
os.close(fd); same(stored('full')[:4], b'fits'); os.unlink('other'); os.close(other)
until(lambda: stored('growing') == b'one')
`,
);

story(
  'a host does not undo what another one has stored',
  `
write('a', b'head '); until(lambda: os.path.exists(N + '/a'))
for name, head in ('a', b'head '), ('new', b''):
    fd = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_APPEND); os.write(fd, b'1 ')
    append(f'{N}/{name}', b'2 '); os.fsync(fd); same(stored(name), head + b'2 1 ')
    os.write(fd, b'3 '); append(f'{N}/{name}', b'4 '); os.rename(name, 'moved'); os.write(fd, b'5'); os.close(fd)
    same((stored(name), stored('moved'), read('moved')), (None,) + (head + b'2 1 4 3 5',) * 2)
write('b', b'old'); fd = os.open('b', os.O_WRONLY | os.O_APPEND); write(N + '/b', b'theirs')
os.write(fd, b' mine'); os.close(fd); same(stored('b'), b'theirs mine')
fd = os.open('b', os.O_WRONLY); os.write(fd, b'T'); write(N + '/b', b'again')
fails(errno.ESTALE, os.close, fd); same((stored('b'), read('b')), (b'again',) * 2)
fd = os.open('c', os.O_WRONLY | os.O_CREAT | os.O_EXCL); os.write(fd, b'mine'); write(N + '/c', b'theirs')
fails(errno.ESTALE, os.close, fd); same(stored('c'), b'theirs')
together(lambda rank: [append(f'{[M, N][rank % 2]}/log', b'%d-%d ' % (rank, line)) for line in range(5)])
same(sorted(stored('log').split()), [b'%d-%d' % (rank, line) for rank in range(4) for line in range(5)])
`,
);

story(
  'an open file without changes hides nothing that another host has stored',
  `
write('a', b'old'); fd = os.open('a', os.O_RDWR); same(read('a'), b'old'); write(N + '/a', b'newer')
same((read('a'), os.pread(fd, 9, 0)), (b'newer', b'old'))
os.write(fd, b'O'); fails(errno.ESTALE, os.close, fd); same(stored('a'), b'newer')
fd = os.open('a', os.O_RDWR); os.write(fd, b'N'); write(N + '/a', b'newest')
fails(errno.ESTALE, os.fsync, fd); same(read('a'), b'newest'); fails(errno.ESTALE, os.close, fd)
fd = os.open('a', os.O_RDWR); os.unlink(N + '/a'); same((os.listdir('.'), os.path.exists('a')), ([], False)); os.close(fd)
fd = os.open('log', os.O_WRONLY | os.O_CREAT | os.O_APPEND); os.write(fd, b'1 '); os.fsync(fd); append(N + '/log', b'2 ')
same(read('log'), b'1 2 '); os.write(fd, b'3'); os.close(fd); same((stored('log'), read('log')), (b'1 2 3',) * 2)
append('own', b'1 '); append('own', b'2'); fd = os.open('own', os.O_RDWR); os.unlink(S + '/own'); same(os.read(fd, 9), b'1 2'); os.close(fd)
def refused_output():
    write('out', b'old'); os.dup2(os.open('out', os.O_RDWR), 1); os.write(1, b'O'); os.unlink(S + '/out')
    fails(errno.ESTALE, os.fsync, 1); same(('out' in os.listdir('.'), os.path.exists('out')), (False, False))
same(child(refused_output), 0)
os.mkdir('race'); write('race/a', b''); write('race/z', b'old'); fd = os.open('race/z', os.O_RDWR); os.write(fd, b'O'); os.unlink(S + '/race/z')
fails(errno.ESTALE, os.fsync, fd); listing = os.scandir('race'); same(next(listing).name, 'a')
fails(errno.ESTALE, os.close, fd); same([it.name for it in listing], [])
def is_dropped(name): return name in read('../~ringload-status').partition(b'"dropped"')[2].partition(b']')[0]
until(lambda: is_dropped(b'/race/z')); fd = os.open('race/z', os.O_WRONLY | os.O_CREAT); os.write(fd, b'mine'); write(S + '/race/z', b'theirs')
fails(errno.ESTALE, os.fsync, fd); assert is_dropped(b'/race/z'), 'a refused upload has ended a loss'; fails(errno.ESTALE, os.close, fd)
def add(db, value): db.execute('insert into t values (?)', (value,)); db.commit()
older = sqlite3.connect('db'); older.execute('create table t (v)'); add(older, 1)
newer = sqlite3.connect(N + '/db'); add(newer, 2); newer.close()
try: add(older, 0); raise AssertionError('the older connection has written')
except sqlite3.OperationalError: older.close()
for host, value in (M, 3), (N, 4): db = sqlite3.connect(host + '/db'); add(db, value); db.close()
same(sqlite3.connect('db').execute('select v from t').fetchall(), [(1,), (2,), (3,), (4,)])
`,
);

story(
  'no journal of SQLite rolls back what another host has committed',
  `
def connect(path, *pragmas):
    db = sqlite3.connect(path)
    for pragma in pragmas: db.execute('pragma ' + pragma)
    return db
def rows(path):
    db = connect(path); same(db.execute('pragma integrity_check').fetchall(), [('ok',)])
    try: return [v for v, in db.execute('select v from t')]
    finally: db.close()
for name, sync in ('delete', 'full'), ('delete', 'normal'), ('persist', 'full'):
    pragmas = f'journal_mode={name}', f'synchronous={sync}'; name += sync
    loser = connect(name, *pragmas); loser.execute('create table t (v)'); loser.execute('insert into t values (0)')
    winner = connect(f'{N}/{name}', *pragmas); winner.execute('insert into t values (1)'); winner.commit(); winner.close()
    try: loser.commit(); raise AssertionError('both have committed')
    except sqlite3.OperationalError: loser.close()
    same((rows(f'{N}/{name}'), rows(name)), ([1], [1]))
def spill():
    db = connect(name, 'cache_size=1'); db.execute('update t set v = 2')
    db.executemany('insert into t values (?)', [(bytes(4000),)] * 30); return db
db = spill(); assert read(name + '-journal')[0] and not (stored(name + '-journal') or [0])[0]; db.close()
for end in (lambda db: os._exit(0)), (lambda db: die()):
    child(lambda: end(spill())); same(rows(f'{N}/{name}'), [1])
    other = connect(name); child(lambda: end(spill()))
    same(other.execute('select v from t').fetchall(), [(1,)]); other.close(); same(rows(f'{N}/{name}'), [1])
`,
);

story(
  'of two hosts that create a file with O_EXCL, one gets an error',
  `
for count, (flags, data) in enumerate([(0, b''), (os.O_TRUNC, b''), (os.O_APPEND, b''), (os.O_APPEND, b'pid')]):
    name = f'lock-{count}'
    first, second = (os.open(f'{host}/{name}', os.O_WRONLY | os.O_CREAT | os.O_EXCL | flags) for host in (M, N))
    if flags == os.O_TRUNC: os.ftruncate(second, 0)
    for fd in first, second: os.write(fd, data)
    os.close(first); fails(errno.ESTALE, os.fsync, second); same(stored(name), data)
    os.unlink(name); fails(errno.ESTALE, os.close, second); same(stored(name), None)
first, second = (os.open(f'{host}/touched', os.O_WRONLY | os.O_CREAT) for host in (M, N))
os.close(first); os.close(second)
assert b'/lock-' not in read(os.path.dirname(N) + '/~ringload-status').partition(b'"dropped"')[2].partition(b']')[0]
`,
);

story(
  'a directory that one host has made is there for the others',
  `
assert not os.path.exists(N + '/step'); os.makedirs('step/empty')
write(N + '/step/rank-1', b'weights'); same(read('step/rank-1'), b'weights'); os.unlink('step/rank-1')
fails(errno.ENOTEMPTY, os.rmdir, N + '/step'); os.rmdir(N + '/step/empty'); os.rmdir(N + '/step')
same(os.listdir(S), [])
`,
);

furtherStory(
  'a listing is whole while files in it are closed, and files below it are deleted',
  `
names = [f'{count:04}' for count in range(1100)]
for name in names: os.mkdir(f'{S}/{name}')
write(f'{S}/1099/a', b''); first, last = create('0000-open'), create('0900-open')
listing = os.scandir('.'); listed = [next(listing).name]
os.unlink('1099/a'); os.close(first); os.close(last)
same(sorted(listed + [entry.name for entry in listing]), sorted(names + ['0000-open', '0900-open']))
`,
);

story(
  'a removed directory leaves the store, and can be made again',
  `
os.makedirs('d/e'); write('d/e/f', b'x'); held = open('d/e/f'); shutil.rmtree('d'); same((os.listdir(S), os.listdir('.')), ([], []))
os.mkdir('d'); write('d/f', b'x'); shutil.move('d', 'moved'); same((os.listdir(S), os.listdir('.')), (['moved'],) * 2)
`,
);

story(
  'what an object store cannot do has the stated result',
  `
write('a', b'bytes'); os.mkdir('d'); write('d/a', b'a')
fails(errno.ENOTSUP, os.truncate, 'a', 2); fails(errno.EEXIST, open, 'a', 'xb')
fails(errno.EPERM, os.symlink, 'a', 'b'); fails(errno.EPERM, os.mkfifo, 'b')
for name in b'\\xff', 'a~ringload-0123456789abcdef': fails(errno.EINVAL, create, name)
os.chmod('a', 0o600); os.utime('a', (1, 1)); same(os.stat('a').st_mode & 0o777, 0o644)
same((stored('a'), stored('d/a')), (b'bytes', b'a'))
`,
);
