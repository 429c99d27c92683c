/**
 * `demo`: a load survives the death of the peer that leads it.
 *
 * Three peers load a sample store with two copies of everything, and the leader is killed half way. Then
 * the store is stopped too, and files are read through the two peers that are left, also as a folder.
 */
import { shell } from '../../base/text/shell.ts';
import { mkdir, mkdtemp, readdir, readFile, rm, rmdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { errorText, RingloadError } from '../../base/errors.ts';
import { formatSize } from '../../base/units.ts';
import type { CliContext } from '../context.ts';
import type { CommandInput } from '../input.ts';
import { Processes, requireAlive, type Started, textOf } from '../processes.ts';
import {
  type DemoPeer,
  freePorts,
  leaderOf,
  MOUNT,
  newestJob,
  peerFlag,
  type SampleFile,
  sampleFiles,
  sha256Of,
  startPeers,
  startStore,
  THROTTLE,
} from './stage.ts';

interface Scene {
  readonly processes: Processes;
  readonly folder: string;
  readonly say: (...lines: string[]) => Promise<void>;
}

const INSECURE = 'RINGLOAD_CLUSTER_INSECURE';
const LOAD_MAX_MS = 180_000;
const EXIT_UNFIT_HOST = new RingloadError('config_invalid', '').exitCode;

export async function runDemo(context: CliContext, input: CommandInput): Promise<number> {
  const firstPort = input.integer('port', { min: 1, max: 65_533 });
  if (process.platform !== 'linux' && context.env[INSECURE] === undefined) {
    const message = `this system does not tell which user has made a connection, so every user of this host could use the demo's peers: accept that with ${INSECURE}=true`;
    throw new RingloadError('config_invalid', message);
  }
  const folder = await mkdtemp(join(tmpdir(), 'ringload-demo-'));
  // The demo is about its own store and its own peers.
  const isForeign = (name: string): boolean =>
    name !== INSECURE && /^(AWS_|RINGLOAD_|https?_proxy$)/i.test(name);
  const env = Object.fromEntries(Object.entries(context.env).filter(([name]) => !isForeign(name)));
  const processes = new Processes(folder, env, context.interrupt());
  const say: Scene['say'] = (...lines) => context.print({ lines }, () => lines);
  let failure: string | undefined;
  try {
    await play({ processes, folder, say }, await freePorts(firstPort));
  } catch (thrown) {
    failure = errorText(thrown);
  }
  await processes.endAll();
  const hasFailed = failure !== undefined && context.interruptExitCode === undefined;
  // The logs of a failure stay.
  for (const name of await readdir(folder)) {
    if (name === 'mounted') await rmdir(join(folder, name));
    else if (!hasFailed || !name.endsWith('.log'))
      await rm(join(folder, name), { recursive: true });
  }
  const hasLogs = (await readdir(folder)).length > 0;
  if (!hasLogs) await rmdir(folder);
  if (!hasFailed) return context.interruptExitCode ?? 0;
  context.terminal.message(`The demo failed: ${failure}${hasLogs ? `\nLogs: ${folder}` : ''}`);
  return 1;
}

async function play(scene: Scene, ports: readonly number[]): Promise<void> {
  const { processes, folder, say } = scene;
  await say('', '1. A store with sample data, and three peers', '');
  const store = await startStore(processes);
  await say(`sample store  ${store.endpoint}  (sends ${THROTTLE}/s at most)`);
  const peers = await startPeers(processes, { folder, ports, store });
  await say(...peers.map(({ number, address }) => `peer ${number}        http://${address}`));

  await say('', `2. Load ${MOUNT}, two copies of everything`, '');
  const words = ['load', MOUNT, '--snapshot', '--replicas', '2', ...peerFlag(peers)];
  const load = processes.start(words, { isLive: true });
  const killed = await killLeaderHalfWay(processes, peers, load);
  await processes.until('the load to end', () => load.exit !== undefined, LOAD_MAX_MS);
  if (load.exit !== 0) requireAlive(load, 'the load');
  const left = peers.filter((peer) => peer !== killed);
  const leader = await leaderOf(processes, left);
  await say(`peer ${killed.number} led when it died; peer ${leader.number} led the job to its end`);

  await say('', '3. Stop the store too, and read through the two peers that are left', '');
  const files = await sampleFiles(store);
  await processes.end(store.started);
  await say('the store has ended: every byte below comes from the disks of the peers');
  const numbers = left.map(({ number }) => number).join(' and ');
  for (const file of files) {
    for (const peer of left) await readBack(processes, file, peer);
    await say(`✔ ${file.key} (${formatSize(file.sizeBytes)}) through peers ${numbers}`);
  }

  await say('', '4. The same files as a FUSE mount', '');
  await readAsFolder(scene, files, left);

  await say('', '5. The report of the load', '', ...textOf(load.stdout).trimEnd().split('\n'));
}

async function killLeaderHalfWay(
  processes: Processes,
  peers: readonly DemoPeer[],
  load: Started,
): Promise<DemoPeer> {
  const isHalfWay = async (): Promise<boolean> => {
    requireAlive(load, 'before its leader was killed, the load');
    const job = await newestJob(peers);
    return job?.listingDone === true && 2 * job.counters.loadedBytes >= job.counters.listedBytes;
  };
  await processes.until('half of the load', isHalfWay, LOAD_MAX_MS);
  const leader = await leaderOf(processes, peers);
  await processes.end(leader.started, 'SIGKILL');
  if ((await newestJob(peers))?.state === 'SUCCEEDED') {
    throw new Error('the load was over before its leader could be killed');
  }
  // The progress bar of the load draws on stderr.
  const erase = process.stderr.isTTY ? '\r\x1b[K' : '';
  process.stderr.write(`${erase}>>> peer ${leader.number}, the leader, was killed (kill -9)\n`);
  return leader;
}

async function readBack(processes: Processes, file: SampleFile, peer: DemoPeer): Promise<void> {
  const what = `${file.key} through peer ${peer.number}`;
  const cat = await processes.run(['cat', `${MOUNT}/${file.key}`, ...peerFlag([peer])]);
  if (cat.exit !== 0) throw new Error(`read ${what}: ${textOf(cat.stderr)}`);
  const found = sha256Of(Buffer.concat(cat.stdout));
  if (found !== file.sha256)
    throw new Error(`${what}: sha256 ${found}, the store has ${file.sha256}`);
}

/** A host without FUSE is told what it lacks. */
async function readAsFolder(
  { processes, folder, say }: Scene,
  files: readonly SampleFile[],
  peers: readonly DemoPeer[],
): Promise<void> {
  const mounted = join(folder, 'mounted');
  await mkdir(mounted);
  const words = ['fuse', 'mount', MOUNT, mounted];
  const mount = processes.start([...words, '--foreground', ...peerFlag(peers)], {
    log: 'fuse.log',
  });
  await processes.until('the mount', () => mount.stdout.length > 0 || mount.exit !== undefined);
  if (mount.exit === EXIT_UNFIT_HOST) {
    await say(`not on this host: ${textOf(mount.stderr).trim()}`);
    return;
  }
  requireAlive(mount, 'the mount');
  await say(
    shell`$ ringload ${words}`,
    shell`$ ls ${mounted}`,
    (await readdir(mounted)).join('  '),
  );
  for (const { key, sha256 } of files) {
    if (sha256Of(await readFile(join(mounted, key))) === sha256) continue;
    throw new Error(`${key} in the FUSE mount has other bytes than in the store`);
  }
  await say(`✔ the ${files.length} files, with open() and read()`);
  await processes.end(mount);
}
