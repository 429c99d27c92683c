/**
 * The private folder of a job on one host, in TMPDIR. It has the secrets, the peer's data, the socket of the
 * steward, and a list of what the job has made elsewhere. So any later `run` of the user can clean up after
 * a job whose processes were all killed: that is a workspace whose socket refuses.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, constants, fstatSync, openSync, renameSync, writeFileSync } from 'node:fs';
import { mkdir, readdir, readFile, rm } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { hostname, tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { RingloadError } from '../../base/errors.ts';
import { diskSpace } from '../../base/io/disk-space.ts';
import { MIB } from '../../base/units.ts';
import { formatSize, systemWords } from '../text/format.ts';
import { isPrivate, leaveMeeting, type Seat } from './hosts/meeting.ts';
import type { PlaceInJob } from './hosts/place.ts';

/** What a job has made outside its workspace. */
export interface Traces {
  readonly mounts: { readonly mountpoint: string }[];
  seat?: Seat;
}

const SOCKET = 'socket';
const TRACES = 'traces.json';
/** For the data directory of a peer that starts. */
const FREE_MIN_BYTES = 16 * MIB;

/** Hosts may share TMPDIR, and a socket refuses on every host but its own. */
function prefix(): string {
  return `ringload-run-${digestOf([hostname(), process.getuid?.()]).slice(0, 8)}-`;
}

function digestOf(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 16);
}

export function workspaceOf({ job, hostIndex }: PlaceInJob): string {
  return resolve(tmpdir(), prefix() + digestOf([job, hostIndex]));
}

/** @throws conflict, config_invalid */
export async function openWorkspace(
  folder: string,
  onTask: (socket: Socket) => void,
): Promise<void> {
  const full = await whyTooFull();
  if (full !== undefined) throw new RingloadError('config_invalid', full);
  await mkdir(folder, { mode: 0o700 }).catch((cause: unknown) => {
    if ((cause as NodeJS.ErrnoException).code === 'EEXIST') {
      const message = `this job runs on this host already (${folder}): name another one with --job`;
      throw new RingloadError('conflict', message, { cause });
    }
    const message = `create ${folder}: ${systemWords(cause)}; name another directory in TMPDIR`;
    throw new RingloadError('config_invalid', message, { cause });
  });
  // The socket gets its name when it listens, so that it never looks abandoned.
  const draft = shortPath(openSync(folder, constants.O_DIRECTORY), `${SOCKET}.new`);
  await once(createServer(onTask).listen(draft).unref(), 'listening');
  renameSync(draft, join(folder, SOCKET));
}

/** Undefined: TMPDIR has room for a workspace. */
export async function whyTooFull(): Promise<string | undefined> {
  const disk = await diskSpace(tmpdir()).catch(() => undefined);
  // Some file systems tell no sizes.
  if (!disk?.usableBytes || disk.freeBytes >= FREE_MIN_BYTES) return undefined;
  const sizes = `${formatSize(disk.freeBytes)} are free, and a job needs ${formatSize(FREE_MIN_BYTES)} there beside its cache`;
  return `TMPDIR (${tmpdir()}) is full: ${sizes}; free some space, or name another directory in TMPDIR`;
}

/** The path of a socket has at most 107 bytes. */
function shortPath(folderFd: number, name: string): string {
  return `/proc/self/fd/${folderFd}/${name}`;
}

/** @throws if the folder is not this user's alone, or nobody listens */
async function connectTo(folder: string): Promise<Socket> {
  const fd = openSync(folder, constants.O_DIRECTORY | constants.O_NOFOLLOW);
  try {
    if (!isPrivate(fstatSync(fd))) throw new Error(`${folder} is not private`);
    const socket = connect(shortPath(fd, SOCKET));
    await once(socket, 'connect');
    return socket;
  } finally {
    closeSync(fd);
  }
}

export function reachSteward(folder: string): Promise<Socket | undefined> {
  return connectTo(folder).catch(() => undefined);
}

export function noteTraces(folder: string, traces: Traces): void {
  writeFileSync(join(folder, `${TRACES}.new`), JSON.stringify(traces));
  renameSync(join(folder, `${TRACES}.new`), join(folder, TRACES));
}

/**
 * The processes of the job have ended. Mount points stay: in a shared directory, their removal would take
 * the mounts of other hosts and jobs away.
 */
export async function removeWorkspace(folder: string, { mounts, seat }: Traces): Promise<void> {
  for (const { mountpoint } of mounts.toReversed()) {
    const { mountpointOf, statusOfFuseMounts, unmount } = await import('../../fuse/control.ts');
    // A mount that works is that of another job.
    for (const there of await statusOfFuseMounts(mountpointOf(mountpoint))) {
      if (there.state === 'dead') unmount(there.mountpoint, { isLazy: true, isForced: false });
    }
  }
  if (seat) await leaveMeeting(seat);
  await rm(folder, { recursive: true, force: true, maxRetries: 5 });
}

/** Never fails: what cannot be removed is left to the next job. */
export async function removeAbandoned(): Promise<void> {
  const names = await readdir(tmpdir()).catch(() => []);
  for (const name of names.filter((each) => each.startsWith(prefix()))) {
    const folder = resolve(tmpdir(), name);
    try {
      (await connectTo(folder)).destroy();
    } catch (thrown) {
      if ((thrown as NodeJS.ErrnoException).code !== 'ECONNREFUSED') continue;
      await readFile(join(folder, TRACES), 'utf8')
        .catch(() => '{"mounts":[]}')
        .then((text) => removeWorkspace(folder, JSON.parse(text) as Traces))
        .catch(() => undefined);
    }
  }
}
