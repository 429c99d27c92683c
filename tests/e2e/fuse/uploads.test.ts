/**
 * A folder on S3. The store is the S3 port of another peer, whose files and open uploads a script sees
 * in `$S`. `$M` reaches its peer through relays that can lose a response: the one that it is given, and
 * another that it takes for the peer. So it has no way around them, whichever has failed last.
 */
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { mkdir, rename } from 'node:fs/promises';
import {
  createServer,
  request,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import ava from 'ava';
import { inCampaignWith } from '../../support/campaign.ts';
import { Cluster } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { seedOf } from '../../support/seed.ts';
import { type TempFolder, tempFolder } from '../../support/temp-folder.ts';
import { Folder, lacks, NO_FUSE, ringload, SHORT_TIMEOUT } from './folder.ts';
import { DRAWN_WRITES, PRELUDE } from './scripts.ts';

const MISSING = NO_FUSE ?? lacks('python3');
const test = requires(MISSING);
const further = inCampaignWith(MISSING);
const HELPERS = `
import glob
T, PART = os.environ['T'], 16 * 2**20
def uploads(): return glob.glob(S + '/../.ringload-unfinished-uploads/.*')
def parts(): return len(glob.glob(S + '/../.ringload-unfinished-uploads/.*/.*-part-*'))
def sent(name): return read(T + '/sent').decode().split().count(name)
`;

let disk: TempFolder;
let store: Cluster;
let cluster: Cluster;
const relays: Server[] = [];
let folder: Folder;
let second: Folder;
const addressOf = (relay: Server): string => `127.0.0.1:${(relay.address() as AddressInfo).port}`;
const relayed = (): string => `http://${addressOf(relays[0]!)}`;
const opened: AsyncDisposable[] = [];

async function kept<T extends AsyncDisposable>(opening: Promise<T>): Promise<T> {
  const value = await opening;
  opened.unshift(value);
  return value;
}

/**
 * Notes the file of each part, and of each write that inherits, in `$T/sent`.
 * While `$T/lose` exists, the next response to a change is lost;
 * the script that it holds runs before the connection breaks. That of `$T/delay` runs before the next delete,
 * and until then the peer seems unable to rename. While `$T/overtaken` exists, the next
 * end of an upload is treated as AWS treats it after another write of its key. Requests wait while `$T/hold` exists,
 * if it had their method when they came; `$T/held` then has their URLs. While `$T/unlent` exists, a pattern
 * in it and its replacement change the URL of each loan.
 */
function startRelay(target: string): Server {
  // An idle connection that it closes could meet a request, whose part would be sent twice.
  return createServer({ keepAliveTimeout: 0 }, (incoming, outgoing) => {
    const { method, headers, url = '' } = incoming;
    if (url.startsWith('/v1/writes/rename') && existsSync(join(folder.scratch, 'delay'))) {
      outgoing.writeHead(405, { 'content-type': 'application/problem+json' });
      outgoing.end(JSON.stringify({ code: 'method_not_allowed', detail: 'cannot rename' }));
      return;
    }
    const query = new URL(url, target).searchParams;
    const name = query.get('path')?.split('/').at(-1) ?? '';
    if (query.has('part')) writeFileSync(join(folder.scratch, 'sent'), `${name} `, { flag: 'a' });
    if (query.has('part') && !query.has('loan'))
      writeFileSync(join(folder.scratch, 'sent'), `bytes-${name} `, { flag: 'a' });
    if (headers['x-ringload-inherit'] === 'true' && !query.has('part'))
      writeFileSync(join(folder.scratch, 'sent'), `inherits-${name} `, { flag: 'a' });
    const overtaken = url.includes('/complete') ? join(folder.scratch, 'overtaken') : '';
    if (existsSync(overtaken)) {
      rmSync(overtaken);
      const isConditional = 'if-match' in headers || 'if-none-match' in headers;
      const result = isConditional
        ? { code: 'ufs_changed', detail: 'conflict' }
        : { etag: '"0-2"' };
      request(target + url.replace('/complete', ''), { method: 'DELETE' }, (aborted) => {
        aborted.resume();
        outgoing.writeHead(isConditional ? 409 : 200, { 'content-type': 'application/json' });
        outgoing.end(JSON.stringify(result));
      }).end();
      return;
    }
    const changes =
      (method === 'PUT' && !query.has('part')) ||
      url.includes('/complete') ||
      query.has('exclusive');
    const unlent = query.has('loan') ? join(folder.scratch, 'unlent') : '';
    const [pattern = '', replacement = ''] = existsSync(unlent)
      ? readFileSync(unlent, 'utf8').split(' ')
      : [];
    const passed = request(
      target + url.replace(new RegExp(pattern), replacement),
      { method, headers },
      (response) => {
        const lose = changes ? join(folder.scratch, 'lose') : '';
        if (!existsSync(lose)) {
          outgoing.writeHead(response.statusCode ?? 500, response.headers).flushHeaders();
          if (url.startsWith('/v1/files/changes')) passChanges(response, outgoing);
          else response.pipe(outgoing);
          return;
        }
        const script = readFileSync(lose, 'utf8');
        rmSync(lose);
        response.resume();
        void second.sh(script).finally(() => outgoing.destroy());
      },
    );
    passed.on('error', () => outgoing.destroy());
    // The first requests come while the folder is being mounted.
    const hold = join((folder as Folder | undefined)?.scratch ?? disk.path, 'hold');
    const isHeld = existsSync(hold) && readFileSync(hold, 'utf8') === method;
    if (isHeld) writeFileSync(join(folder.scratch, 'held'), decodeURIComponent(url), { flag: 'a' });
    const pass = (): void => {
      if (isHeld && existsSync(hold)) setTimeout(pass, 20);
      else incoming.pipe(passed);
    };
    const delay = method === 'DELETE' ? join(folder.scratch, 'delay') : '';
    if (existsSync(delay)) {
      const script = readFileSync(delay, 'utf8');
      rmSync(delay);
      void second.sh(script).finally(pass);
    } else pass();
  }).listen(0, '127.0.0.1');
}

/** The ring in them names the second relay. */
function passChanges(changes: IncomingMessage, outgoing: ServerResponse): void {
  const [own, relay] = [cluster.peers[0]!.advertisedAddress, addressOf(relays[1]!)];
  outgoing.once('close', () => changes.destroy());
  createInterface(changes)
    .on('line', (line) => outgoing.write(`${line.replaceAll(`"${own}"`, `"${relay}"`)}\n`))
    .on('error', () => outgoing.destroy())
    .on('close', () => outgoing.end());
}

ava.before(async () => {
  if (MISSING !== undefined) return;
  disk = await kept(tempFolder('fuse-s3'));
  await mkdir(join(disk.path, 'bucket'));
  const start = (mount: string) => kept(Cluster.start({ peers: 1, mounts: [mount] }));
  store = await start(`file://${disk.path}/bucket,writes=live`);
  const endpoint = `endpoint=${store.peers[0]!.s3Url},region=local,credentials=anonymous`;
  cluster = await start(`s3://bucket,${endpoint},writes=live`);
  const peer = cluster.peers[0]!.restUrl;
  relays.push(startRelay(peer), startRelay(peer));
  await Promise.all(relays.map((relay) => once(relay, 'listening')));
  folder = await kept(Folder.mount(relayed(), 's3://bucket', ['--write']));
  second = await kept(Folder.mount(peer, 's3://bucket', ['--write']));
});

ava.after.always(async () => {
  for (const each of opened) await each[Symbol.asyncDispose]();
  for (const relay of relays) relay.close().closeAllConnections();
});

/** Stories run one after the other, because they count the store's uploads. */
let last: Promise<unknown> = Promise.resolve();
let storyCount = 0;
function inTurn<T>(work: () => Promise<T>): Promise<T> {
  const result = last.then(work);
  last = result.catch(() => undefined);
  return result;
}

function python(source: string, at: Folder, more: NodeJS.ProcessEnv = {}) {
  const name = `case-${++storyCount}`;
  const [S, N] = [join(disk.path, 'bucket', name), join(second.path, name)];
  const env = { ...more, S, N, SOURCE: PRELUDE + HELPERS + source };
  return at.try(`M="$M/${name}"; mkdir "$M"; python3 -c "$SOURCE"`, { env, deadlineS: 170 });
}

function story(title: string, source: string, declare = test): void {
  declare(title, async (t) => {
    t.like(await inTurn(() => python(source, folder)), { code: 0, stderr: '' }, folder.log());
  });
}

function furtherStory(title: string, source: string): void {
  story(title, source, further);
}

story(
  'parts go to the store while the program writes, and only changed ones go again',
  `
data = bytearray(os.urandom(2 * PART + 5)); write('a', b'old')
fd = create('a'); os.write(fd, data); until(lambda: parts() == 2); same(stored('a'), b'old')
os.pwrite(fd, b'head', 3); data[3:7] = b'head'; os.close(fd)
assert stored('a') == data; same((sent('a'), uploads()), (4, []))

fd = create('cut'); os.write(fd, data); until(lambda: parts() == 2)
os.ftruncate(fd, PART + 9); os.ftruncate(fd, len(data)); os.close(fd)
assert stored('cut') == data[:PART + 9].ljust(len(data), b'\\0'); same(sent('cut'), 4)

data = data[:PART + 1]
fd = create('expired'); os.write(fd, data); until(parts); shutil.rmtree(uploads()[0]); os.close(fd)
assert stored('expired') == data
fd = create('from'); os.write(fd, data); until(parts); os.rename('from', 'to'); os.close(fd)
assert stored('to') == data and stored('from') is None; until(lambda: not uploads())
same((sent('from'), sent('to')), (2, 0))
`,
);

test('a peer on this host reads the spool, and one that cannot gets the bytes', async (t) => {
  const source = `
data = os.urandom(2 * PART); name = 'lent' + os.environ['CASE']; write(T + '/unlent', os.environb[b'UNLENT'])
try: write(name, data)
finally: os.unlink(T + '/unlent')
assert stored(name) == data; print(sent('bytes-' + name))
`;
  // As it is, at a peer that lacks the parameter, with another socket, and with another ticket.
  const changes = [
    '',
    'loan= unknown=',
    `loan=.{32} loan=${'0'.repeat(32)}`,
    `.{32}&length ${'0'.repeat(32)}&length`,
  ];
  for (const [index, UNLENT] of changes.entries()) {
    await using own = await Folder.mount(relayed(), 's3://bucket', ['--write']);
    const env = { UNLENT, CASE: String(index), T: folder.scratch };
    const result = await inTurn(() => python(source, own, env));
    t.like(result, { code: 0, stderr: '', stdout: UNLENT === '' ? '0\n' : '2\n' }, own.log());
  }
});

furtherStory(
  'a file that is only written leaves the page cache of the mount, and can still be read',
  `
import ctypes
data = os.urandom(2 * PART + 5); writer = os.open('a', os.O_WRONLY | os.O_CREAT); os.write(writer, data)
with open('a', 'rb') as reader, mmap.mmap(reader.fileno(), 0, access=mmap.ACCESS_COPY) as view:
    def cached():
        pages = ctypes.create_string_buffer(2 * PART // mmap.PAGESIZE)
        same(ctypes.CDLL(None).mincore(ctypes.byref(ctypes.c_char.from_buffer(view)), ctypes.c_size_t(2 * PART), pages), 0)
        return any(pages.raw)
    until(lambda: not cached()); assert view[:] == data
os.close(writer); assert stored('a') == data
`,
);

story(
  'only a change of a stored file inherits, and a new directory shows the names of others at once',
  `
write('first', b'1'); append('first', b'2'); write('first', b'3'); same(sent('inherits-first'), 2)
for name in 'file0', 'below/file', 'firs':
    os.makedirs(os.path.dirname(f'{S}/{name}'), exist_ok=True); write(f'{S}/{name}', b'theirs')
    write('first', b''); same(read(name), b'theirs')
`,
);

furtherStory(
  'parts that went ahead do not lose against a write that came before the close',
  `
data = os.urandom(PART + 1)
def overtaken(name, fd, meanwhile):
    os.write(fd, data); until(parts); meanwhile(); write(T + '/overtaken', b''); os.close(fd)
    assert stored(name) == data and not os.path.exists(T + '/overtaken'); until(lambda: not uploads())
write('a', b'old'); overtaken('a', create('a'), lambda: write(N + '/a', b'theirs'))
fd = os.open('b', os.O_WRONLY | os.O_CREAT | os.O_EXCL)
overtaken('b', fd, lambda: (write(N + '/b', b'theirs'), os.unlink(N + '/b')))
`,
);

const WAITING = `
import ctypes, json
def status(): return json.loads(read(os.path.dirname(M) + '/~ringload-status'))
def failed(): return status()['counters']['failedRequests']
def hold(method): hold.failed = failed(); write(T + '/held', b''); write(T + '/hold', method)
def waiting(name, work):
    pid = start(work); until(lambda: f'{os.path.basename(M)}/{name}'.encode() in read(T + '/held')); return pid
def kill(pid, how=signal.SIGKILL): os.kill(pid, how); same(wait(pid), -how)
def go_on(): same(failed(), hold.failed); os.unlink(T + '/hold')
signal.signal(signal.SIGUSR1, lambda *_: None)
`;

story(
  'a reader that waits can be killed, and a signal that it handles fails no call',
  `${WAITING}
# The report of a mkdir may come late. Its notifications would wait for the first lookup, and all others for them.
M += '-unreported'; S += '-unreported'; os.makedirs(S + '/listed')
# An open would fetch a small file at once.
for name in 'paged', 'mapped', 'direct', 'patient', 'listed/a': write(f'{S}/{name}', b'bytes'.ljust(2 * 2**20))
os.chdir(M)
paged, mapped, direct = os.open('paged', 0), os.open('mapped', 0), os.open('direct', os.O_DIRECT)
listed = os.open('listed', 0); hold(b'GET')
# Python itself would repeat a call after EINTR.
patient = waiting('patient', lambda: same(ctypes.CDLL(None).access(b'patient', 0), 0))
for how in signal.SIGUSR1, signal.SIGTSTP, signal.SIGCONT: os.kill(patient, how)
pids = [waiting(*each) for each in [
    ('missing', lambda: os.stat('missing')), ('listed', lambda: os.listdir(listed)),
    ('paged', lambda: os.read(paged, 5)), ('direct', lambda: os.readv(direct, [mmap.mmap(-1, 4096)])),
    ('mapped', lambda: mmap.mmap(mapped, 0, prot=mmap.PROT_READ)[0]),
]]
# Lookups that hang keep no further one from reaching the peer.
more = [waiting(f'more-{at}', lambda: fails(errno.ENOENT, os.stat, f'more-{at}')) for at in range(20)]
other = start(lambda: same(os.pread(paged, 5, 0), b'bytes'))
for pid in pids: kill(pid)
late = waiting('late', lambda: os.stat('late')); os.kill(late, signal.SIGUSR1); kill(late, signal.SIGTERM)
go_on(); same({wait(pid) for pid in [patient, other, *more]}, {0})
`,
);

story(
  'a writer that waits can be killed, and its change overtakes no later one',
  `${WAITING}
def then(work):
    write(T + '/hold', b''); pid = start(work)
    # Time to overtake, if it can.
    time.sleep(0.5); go_on(); same(wait(pid), 0)
write('a', b'old'); hold(b'DELETE'); kill(waiting('a', lambda: os.unlink('a')))
then(lambda: write('a', b'new'))
def syncs(): fd = create('b'); os.write(fd, b'first'); os.fsync(fd)
hold(b'PUT'); kill(waiting('b', syncs)); then(lambda: write('b', b'second'))
whole = b'whole'.ljust(2 * 2**20); write(S + '/c', whole); fd = os.open('c', os.O_RDWR); hold(b'GET')
kill(waiting('c', lambda: os.write(fd, b'ha'))); threading.Timer(0.5, go_on).start()
fails(errno.EIO, os.close, fd)
def logs(): os.write(os.open('log', os.O_WRONLY | os.O_CREAT | os.O_APPEND), b'last words'); die()
hold(b'PUT'); same(child(logs), -9); same(len(status()['unstored']), 1)
then(lambda: same(read('log'), b'last words'))
same([stored(name) for name in ('a', 'b', 'c', 'log')], [b'new', b'second', whole, b'last words'])
os.mkdir('d'); write('d/f', b'1'); hold(b'POST'); kill(waiting('e', lambda: os.rename('d', 'e')))
then(lambda: same((read('e/f'), os.path.exists('d')), (b'1', False)))
`,
);

furtherStory(
  'a file that is given up leaves the old object, and no open upload',
  `
write('a', b'old'); data = bytes(PART + 1)
def begin(name):
    fd = create(name); os.write(fd, data); until(parts); return fd
writer = start(lambda: (begin('a'), time.sleep(90))); until(parts)
with open('a', 'rb'):
    os.kill(writer, signal.SIGKILL); wait(writer); until(lambda: not uploads())
same((stored('a'), read('a')), (b'old', b'old'))
fd = begin('b'); os.unlink('b'); os.close(fd); until(lambda: not uploads()); same(stored('b'), None)
fd = begin('c'); os.ftruncate(fd, 1); os.close(fd); until(lambda: not uploads()); same(stored('c'), b'\\0')
`,
);

furtherStory(
  'a file or its directory is renamed while its parts go ahead',
  `
head, tail = os.urandom(PART + 1), os.urandom(PART)
def begin(name):
    until(lambda: not uploads()); fd = create(name); os.write(fd, head); until(parts); return fd
write('to', b'old'); fd = begin('from'); os.rename('from', 'to'); os.write(fd, tail); os.close(fd)
assert stored('to') == head + tail; same(stored('from'), None)
os.mkdir('d'); write('d/small', b'1'); fd = begin('d/a'); os.rename('d', 'e'); os.write(fd, tail)
same(stored('e/a'), None); os.close(fd)
assert stored('e/a') == head + tail == read('e/a'); same(stored('e/small'), b'1')
until(lambda: not uploads()); same((sorted(os.listdir('.')), stored('d/a')), (['e', 'to'], None))
`,
);

furtherStory(
  'a mount that renames by itself deletes only the version that it has copied',
  `
def before_delete(name): write(T + '/delay', f'printf 2 >> "{N}/{name}"'.encode())
write(S + '/a', b'1'); before_delete('a'); os.rename('a', 'b'); same((stored('a'), stored('b')), (b'12', b'1'))
fd = create('c'); os.write(fd, b'1'); os.fsync(fd); before_delete('c'); os.rename('c', 'd'); os.close(fd)
same((stored('c'), stored('d')), (b'12', b'1'))
`,
);

for (const signal of ['SIGHUP', 'SIGTERM']) {
  further(`${signal} to the keeper leaves no parts of an open file in the store`, async (t) => {
    const source = `
import json
write('a', b'old'); fd = create('a'); os.write(fd, bytes(PART + 1)); until(parts)
os.kill(json.loads(read(M + '/../~ringload-status'))['pid'], signal.${signal})
until(lambda: not uploads()); same(stored('a'), b'old')
try: os.close(fd); assert False
except OSError: pass
if '${signal}' == 'SIGHUP': write('a', b'new'); same(stored('a'), b'new')
`;
    const result = await inTurn(async () => {
      await using own = await Folder.mount(cluster.peers[0]!.restUrl, 's3://bucket', ['--write']);
      return await python(source, own);
    });
    t.like(result, { code: 0, stderr: '' });
  });
}

test('output that waits for the store is named, and keeps the folder mounted', async (t) => {
  await inTurn(async () => {
    const flags = ['--write', '--timeout', SHORT_TIMEOUT];
    await using own = await Folder.mount(cluster.peers[0]!.restUrl, 's3://bucket', flags);
    const [bucket, away] = [join(disk.path, 'bucket'), join(disk.path, 'away')];
    const source = `
fd = os.open('log', os.O_WRONLY | os.O_CREAT | os.O_APPEND)
os.rename('${bucket}', '${away}'); os.write(fd, b'line'); fails(errno.EIO, os.close, fd); print(S)
`;
    const result = await python(source, own);
    const refused = await ringload(['fuse', 'unmount', own.path]);
    await rename(away, bucket);
    t.like(result, { code: 0, stderr: '' });
    t.regex(refused.stderr, /\/log is not stored yet/);
    await own.until(`test "$(cat '${result.stdout.trim()}/log')" = line`);
    await cluster.waitFor(async () => (await own.status()).unstored?.length === 0, 'the upload');
  });
});

function lostStory(title: string, source: string, declare = test): void {
  const helpers = `
def lose(then=''): write(T + '/lose', then.encode())
def synced(fd): os.fsync(fd); assert not os.path.exists(T + '/lose')`;
  story(`after a lost response, ${title}`, helpers + source, declare);
}

lostStory(
  'an append is stored once, also if another host has appended to it',
  `
write('a', b'1 '); fd = os.open('a', os.O_WRONLY | os.O_APPEND)
os.write(fd, b'2 '); lose(f'printf "3 " >> "{N}/a"'); synced(fd)
os.write(fd, b'4'); os.close(fd); same(stored('a'), b'1 2 3 4')
`,
);

lostStory(
  'a link does not take its own file for that of another host',
  `
write('a', b'1'); lose(); fails(errno.EIO, os.link, 'a', 'b'); same(stored('b'), b'1')
`,
);

lostStory(
  'an append in parts is stored once',
  `
write('a', bytes(PART)); fd = os.open('a', os.O_WRONLY | os.O_APPEND)
os.write(fd, b'1'); lose(); synced(fd); os.close(fd); same(stored('a')[PART:], b'1')
`,
  further,
);

lostStory(
  'a changed file is not taken for that of another host',
  `
write('a', b'old'); fd = os.open('a', os.O_RDWR)
os.write(fd, b'O'); lose(); synced(fd); os.write(fd, b'L'); os.close(fd); same(stored('a'), b'OLd')
`,
  further,
);

lostStory(
  'the file of another host stays',
  `
write('a', b'old'); fd = os.open('a', os.O_RDWR)
os.write(fd, b'O'); lose(f'printf theirs > "{N}/a"'); fails(errno.ESTALE, os.fsync, fd)
fails(errno.ESTALE, os.close, fd); same(stored('a'), b'theirs')
`,
  further,
);

furtherStory(
  'S3 refuses to continue a version that another host has replaced',
  `
for name, head in ('small', b'head '), ('large', bytes(PART - 1)):
    write(name, head); fd = os.open(name, os.O_WRONLY | os.O_APPEND); os.write(fd, b'mine')
    append(f'{N}/{name}', b't'); os.close(fd); assert stored(name) == head + b'tmine'
    fd = os.open(name, os.O_WRONLY); os.write(fd, b'changed'); write(f'{N}/{name}', b'again')
    fails(errno.ESTALE, os.close, fd); same(stored(name), b'again')
until(lambda: not uploads())
`,
);

further('drawn calls of several processes give the results of a local directory', async (t) => {
  const env = { DRAWN_SEED: String(seedOf(t)) };
  t.like(await inTurn(() => python(DRAWN_WRITES, second, env)), { code: 0, stderr: '' });
});
