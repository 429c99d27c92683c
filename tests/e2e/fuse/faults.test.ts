/** Faults while programs read a mount. */
import { randomBytes } from 'node:crypto';
import { copyFile, mkdir, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inCampaignWith } from '../../support/campaign.ts';
import { Cluster, DEFAULT_PROGRAM } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { startS3 } from '../../support/stores/s3.ts';
import type { StoreServer } from '../../support/stores/store-server.ts';
import { TcpProxy } from '../../support/tcp-proxy.ts';
import { Folder, isRunning, load, NO_FUSE, ringload, run, SHORT_TIMEOUT } from './folder.ts';

const withFuse = requires(NO_FUSE);
const further = inCampaignWith(NO_FUSE);
const FILE_COUNT = 24;

/** Fills `data` in the store and at `$T/copy`. */
async function fill(store: StoreServer, { scratch }: Folder): Promise<void> {
  await mkdir(join(scratch, 'copy'));
  for (let count = 0; count < FILE_COUNT; count++) {
    const bytes = randomBytes(count % 8 === 0 ? 2_500_000 : 20_000);
    await store.put(`data/${count}`, bytes);
    await writeFile(join(scratch, 'copy', String(count)), bytes);
  }
}

/**
 * Three readers that keep their files open and go past the page cache, so that each read needs the daemon
 * and a peer. `goOn` resolves when each has finished two more rounds, `stop` with what has gone wrong.
 */
async function startReaders(folder: Folder) {
  const readers = [0, 1, 2].map((reader) =>
    folder.js(`
      const files = fs.readdirSync(M + '/data').map((name) =>
        [fs.openSync(M + '/data/' + name, fs.constants.O_DIRECT), fs.readFileSync(T + '/copy/' + name)]);
      const bytes = Buffer.alloc(20000);
      for (let round = 0; !fs.existsSync(T + '/stop'); round++) {
        for (const [fd, own] of files) {
          const at = (round * 300007) % (own.length - bytes.length + 1);
          try {
            fs.readSync(fd, bytes, 0, bytes.length, at);
            if (!bytes.equals(own.subarray(at, at + bytes.length))) console.log('other bytes');
          } catch ({ code }) { console.log(code); }
        }
        if (fs.readdirSync(M + '/data').length !== ${FILE_COUNT}) console.log('other names');
        fs.appendFileSync(T + '/rounds-${reader}', '.');
        await new Promise((go) => setTimeout(go, 100));
      }`),
  );
  const ended = Promise.all(readers);
  const goOn = async (): Promise<void> => {
    await folder.sh('rm -f "$T"/rounds-*');
    await Promise.race([ended, folder.until('test $(grep -l ... "$T"/rounds-* | wc -l) = 3')]);
  };
  const stop = async (): Promise<string> => {
    await writeFile(join(folder.scratch, 'stop'), '');
    return (await ended).join('');
  };
  await goOn();
  return { goOn, stop };
}

/** One peer with loaded data, behind a proxy. Only the proxy's address leads to it. */
async function onePeer() {
  const store = await startS3('d/');
  const folder = await Folder.create();
  const parts: AsyncDisposable[] = [folder, store];
  const dispose = async (): Promise<void> => {
    for (const part of parts) await part[Symbol.asyncDispose]();
  };
  try {
    const env = { RINGLOAD_CACHE_LOCAL_SOCKET: 'off' };
    const options = { peers: 1, mounts: [store.mount], env };
    const cluster = await Cluster.start({ ...options, advertiseHostOf: () => '127.0.1.1' });
    parts.push(cluster);
    const { restPort: port, restUrl } = cluster.peers[0]!;
    const proxy = await TcpProxy.start({
      host: '127.0.1.1',
      port,
      target: { host: '127.0.0.1', port },
    });
    parts.push(proxy);
    await fill(store, folder);
    await load(cluster, `${store.root}/data`);
    const peer = restUrl.replace('127.0.0.1', '127.0.1.1');
    return { store, folder, cluster, proxy, peer, [Symbol.asyncDispose]: dispose };
  } catch (thrown) {
    await dispose();
    throw thrown;
  }
}

withFuse('readers go on across kill -9 of the daemon, with requests under way', async (t) => {
  await using world = await onePeer();
  const { folder, store, cluster, proxy, peer } = world;
  {
    // Each new daemon has only the address that the first one has learnt.
    const { restPort: port } = cluster.peers[0]!;
    await using _named = await TcpProxy.start({
      host: '127.0.1.2',
      port,
      target: { host: '127.0.0.1', port },
    });
    await folder.tryMount(peer.replace('127.0.1.1', '127.0.1.2'), store.root);
    await folder.until(`grep -F '"127.0.1.1:' "$M/~ringload-status"`);
  }
  const readers = await startReaders(folder);
  for (let count = 0; count < 3; count++) {
    proxy.set('down', { silent: true });
    await folder.until(`grep '"pendingRequests":[1-9]' "$M/~ringload-status"`);
    process.kill((await folder.status()).daemonPid, 'SIGKILL');
    proxy.heal();
    await readers.goOn();
  }
  const { restarts, kernel } = await folder.status();
  t.is(restarts, 3);
  t.regex(await readers.stop(), kernel.resends ? /^$/ : /^(E[A-Z]+\n)+$/);
});

further('without resending, requests of a dead daemon fail, and the rest goes on', async (t) => {
  await using world = await onePeer();
  const { folder, store, proxy, peer } = world;
  await folder.tryMount(peer, store.root, [], { env: { RINGLOAD_FUSE_RESEND: 'off' } });
  const readers = await startReaders(folder);
  proxy.set('down', { silent: true });
  await folder.until(`grep '"pendingRequests":[1-9]' "$M/~ringload-status"`);
  process.kill((await folder.status()).daemonPid, 'SIGKILL');
  proxy.heal();
  await readers.goOn();
  t.regex(await readers.stop(), /^(E[A-Z]+\n){1,3}$/);
  await folder.sh('diff -r "$M/data" "$T/copy"');
});

further('a program can be killed while a crowd has waited for longer', async (t) => {
  await using world = await onePeer();
  const { folder, store, proxy, peer } = world;
  await folder.tryMount(peer, store.root, ['--timeout', '10m']);
  proxy.set('down', { silent: true });
  const said = await folder.sh(`
    waiting() { until grep -q "\\"pendingRequests\\":$1," "$M/~ringload-status"; do sleep 0.1; done; }
    for name in $(seq 100); do test -e "$M/$name" & done; waiting 100
    test -e "$M/last" & waiting 101
    kill -9 $!; wait $! || echo $?
    waiting 100; kill -9 $(jobs -p); wait`);
  t.is(said, '137\n');
});

further('the log tells a restart by SIGHUP from a crash', async (t) => {
  await using world = await onePeer();
  const { folder, store, peer } = world;
  t.is((await folder.tryMount(peer, store.root)).code, 0);
  process.kill(folder.pid!, 'SIGHUP');
  await folder.until(`grep '"restarts":1' "$M/~ringload-status"`);
  t.regex(folder.log(), /"info".*SIGHUP/);
  t.notRegex(folder.log(), /"warn"/);
  process.kill((await folder.status()).daemonPid, 'SIGKILL');
  await folder.until(`grep '"restarts":2' "$M/~ringload-status"`);
  t.regex(folder.log(), /"warn".*the daemon has ended/);
});

further('an upgrade keeps open files, and a program that does not start is EIO', async (t) => {
  await using world = await onePeer();
  const { folder, store, peer } = world;
  const program = join(folder.scratch, 'ringload.mjs');
  await symlink(DEFAULT_PROGRAM, program);
  const flags = ['--peer', peer, '--log-file', folder.logFile, '--timeout', '4s', '--json'];
  const { stdout } = await run([
    process.execPath,
    program,
    'fuse',
    'mount',
    store.root,
    folder.path,
    ...flags,
  ]);
  folder.pid = (JSON.parse(stdout) as { pid: number }).pid;
  const install = async (source: string): Promise<void> => {
    await rm(program);
    await writeFile(program, source);
    process.kill(folder.pid!, 'SIGHUP');
  };
  const working = `console.error('the new build'); await import(${JSON.stringify(DEFAULT_PROGRAM)});`;
  const readers = await startReaders(folder);
  await install(working);
  await folder.until(`grep '"restarts":1' "$M/~ringload-status"`);
  await readers.goOn();
  t.regex(await readers.stop(), (await folder.status()).kernel.resends ? /^$/ : /^(E[A-Z]+\n)*$/);
  t.regex(folder.log(), /the new build/);

  await install('process.exit(1)');
  await folder.until(
    `cat "$M/data/none" 2>&1 | grep 'Input/output error' || test "\${PIPESTATUS[1]}" = 0`,
  );
  t.regex(folder.log(), /no daemon runs/);
  await install(working);
  await folder.until('diff -r "$M/data" "$T/copy"');

  // The daemon serves without its keeper. Without both, the mount can be made again.
  const { daemonPid } = await folder.status();
  process.kill(folder.pid, 'SIGKILL');
  await folder.until(`! grep '"pid"' "$M/~ringload-status"; diff -r "$M/data" "$T/copy"`);
  process.kill(daemonPid, 'SIGKILL');
  await world.cluster.waitFor(() => !isRunning(daemonPid), 'the daemon to end');
  const status = await ringload(['fuse', 'status', folder.path]);
  t.is(status.code, 1);
  t.regex(status.stdout, / dead\n/);
  t.is((await folder.tryMount(peer, store.root)).code, 0);
  await folder.sh('diff -r "$M/data" "$T/copy"');
});

withFuse(
  'a cut network is EIO after the deadline, and missed changes show afterwards',
  async (t) => {
    await using world = await onePeer();
    const { folder, store, proxy, peer, cluster } = world;
    await folder.tryMount(peer, store.root, ['--timeout', SHORT_TIMEOUT, '--refresh', '1h']);
    await folder.sh('ls "$M/data"; cmp "$M/data/1" "$T/copy/1"; cmp "$M/data/2" "$T/copy/2"');
    proxy.set('both', { silent: true });
    const failures = await Promise.all(
      ['cat "$M/data/3"', 'ls "$M"', 'stat "$M/data/none"'].map((script) => folder.try(script)),
    );
    for (const { stderr } of failures) t.regex(stderr, /Input\/output error/);
    t.regex(folder.log(), /a request has failed.*(no answer in time|no peer)/);
    await folder.sh('cmp "$M/data/1" "$T/copy/1"');
    await folder.until(`grep '"state":"disconnected"' "$M/~ringload-status"`);

    await copyFile(join(folder.scratch, 'copy/3'), join(folder.scratch, 'copy/1'));
    await store.put('data/1', await cluster.readFile(`${store.root}/data/3`));
    await load(cluster, `${store.root}/data`);
    proxy.resetAll();
    proxy.heal();
    await folder.until('cmp "$M/data/1" "$T/copy/1"');
    const { counters } = await folder.status();
    t.true(counters.resets > 0);
    await folder.sh('cmp "$M/data/2" "$T/copy/2"');
    t.is(
      (await folder.status()).counters.reads,
      counters.reads,
      'unchanged files keep their pages',
    );
  },
);

withFuse('readers go on while peers stand still or die, without store and leader', async (t) => {
  await using store = await startS3('d/');
  await using cluster = await Cluster.start({ peers: 3, mounts: [store.mount] });
  await using folder = await Folder.create();
  await fill(store, folder);
  await store.put('unloaded/file', Buffer.from('x'));
  await load(cluster, `${store.root}/data`, 3);
  const leader = await cluster.waitForLeader();
  const [owner, last] = cluster.peers.filter((peer) => peer !== leader);
  await folder.tryMount(leader.restUrl, store.root);
  const readers = await startReaders(folder);
  await store.stop();
  leader.pause();
  await readers.goOn();
  await leader.kill();
  await readers.goOn();
  await owner!.kill();
  await readers.goOn();
  t.is(await readers.stop(), '');

  await using fresh = await Folder.mount(last!.restUrl, store.root, ['--timeout', '20s']);
  await fresh.sh(`diff -r "$M/data" "${folder.scratch}/copy"; ! test -e "$M/data/none"`);
  t.regex((await fresh.try('ls "$M"')).stderr, /Input\/output error/, 'never a part of the names');
  t.regex(fresh.log(), /ufs_unavailable/);
  await store.start();
});

further('a mount above a loaded directory finds it while the store is silent', async (t) => {
  await using store = await startS3('d/');
  const [address = '', port = ''] = /127\.0\.0\.1:(\d+)/.exec(store.mount) ?? [];
  await using proxy = await TcpProxy.start({ target: { host: '127.0.0.1', port: Number(port) } });
  const mounts = [store.mount.replace(address, `127.0.0.1:${proxy.port}`)];
  await using cluster = await Cluster.start({ peers: 1, mounts });
  await store.put('above/data/file', Buffer.from('bytes'));
  await load(cluster, `${store.root}/above/data`);
  proxy.set('both', { silent: true });
  const peer = cluster.peers[0]!.restUrl;
  await using folder = await Folder.create();
  const { stderr } = await folder.tryMount(peer, `${store.root}/other`, ['--timeout', '4s']);
  t.regex(stderr, /the store of \S+ does not respond/);
  t.is((await folder.tryMount(peer, store.root)).code, 0);
  t.is(await folder.sh('cat "$M/above/data/file"'), 'bytes');
});
