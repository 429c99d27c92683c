/**
 * The parent of all mounts of a node. A container's processes end with it, so the mounts cannot be the
 * driver's children: this runs in a pod of its own, which no upgrade restarts.
 *
 * Each target has its own `fuse mount --foreground`, with its own token, and shares nothing. What is
 * mounted is asked of the kernel. Targets are never touched by this process, since a mount may hang.
 *
 * A pod for each mount would need the right to create privileged pods, and a sidecar would need a webhook.
 * Separate mounts let tokens change while pods run, at the price of a page cache that pods do not share.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, realpath, rename, rm, rmdir, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { basename, dirname, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import {
  fromWireError,
  invalidArgument,
  RingloadError,
  toWireError,
  type WireError,
} from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import { snapshotPlaceOf } from '../base/model/snapshots/snapshot-path.ts';
import {
  type MounterCalls,
  type MounterResponse,
  type VolumeOrder,
  type DriverPaths,
  TargetQueue,
} from './link.ts';

/** After an unmount, a daemon may still have to submit the load of written files. */
const END_WAIT_MS = 10_000;

/** The FUSE mounts of this node, as the kernel lists them. */
export interface NodeMounts {
  has(target: string): boolean;
  /** Of the topmost mount at the target. */
  statusOf(target: string): Promise<{ path: string; readOnly: boolean; state: string } | undefined>;
  /** Fails all its requests. It stays mounted. */
  abort(target: string): void;
  /** Unmounts the topmost one, also while it is in use. */
  detach(target: string): void;
}

export interface MounterOptions {
  readonly mounts: NodeMounts;
  readonly places: DriverPaths;
  /** For the tokens of the volumes. It belongs into memory. */
  readonly tokenDir: string;
  readonly allowsWrite: boolean;
  /** Flags for every mount, and extra flags for writable ones. */
  readonly flags: readonly string[];
  readonly writeFlags: readonly string[];
  readonly logger: Logger;
}

/** Serves until `stopped`. It unmounts nothing then: a pod must not find an empty folder. */
export async function runMounter(options: MounterOptions, stopped: AbortSignal): Promise<void> {
  const { places, tokenDir, logger } = options;
  const mounter = new Mounter(options);
  const server = createServer((incoming, outgoing) => {
    void mounter
      .serve(incoming)
      .catch((thrown: unknown) => ({ error: toWireError(thrown) }))
      .then((response) => outgoing.end(JSON.stringify(response)));
  });
  try {
    for (const folder of [tokenDir, dirname(places.mounterSocket)]) {
      await mkdir(folder, { recursive: true, mode: 0o700 });
    }
    await rm(places.mounterSocket, { force: true });
    await once(server.listen(places.mounterSocket), 'listening');
  } catch (cause) {
    throw new RingloadError('config_invalid', `start: ${(cause as Error).message}`, { cause });
  }
  logger.info('the mounter is ready', { socket: places.mounterSocket });
  if (!stopped.aborted) await once(stopped, 'abort');
  server.close().closeAllConnections();
  mounter.release();
}

class Mounter {
  readonly #options: MounterOptions;
  readonly #mounts: NodeMounts;
  readonly #queue = new TargetQueue();
  /** By target, while they run. */
  readonly #keepers = new Map<string, ChildProcess>();

  constructor(options: MounterOptions) {
    this.#options = options;
    this.#mounts = options.mounts;
  }

  async serve(incoming: IncomingMessage): Promise<MounterResponse> {
    // The readiness probe of the pod.
    if (incoming.method === 'GET') return {};
    const given = JSON.parse(await text(incoming)) as VolumeOrder;
    const target = await this.#resolved(given.target);
    const order = { ...given, target };
    return this.#queue.run(target, async () => {
      if (incoming.url === '/refresh') await this.#refresh(order);
      else if (incoming.url === '/unmount') await this.#unmount(target);
      else if (incoming.url !== '/mount') {
        throw new RingloadError('method_not_allowed', 'the mounter of this node is too old');
      } else if (!(await this.#refresh(order))) await this.#mount(order);
      return { isMounted: this.#mounts.has(target) };
    });
  }

  /**
   * Leaves each mount dead. The end of the container would kill all its processes at once, and could not
   * finish while a thread of a daemon waits for a request. A keeper that lives would unmount.
   */
  release(): void {
    for (const [target, keeper] of this.#keepers) {
      keeper.kill('SIGKILL');
      if (this.#mounts.has(target)) this.#mounts.abort(target);
    }
  }

  /** As the kernel lists it. */
  async #resolved(given: string): Promise<string> {
    const real = (path: string): Promise<string> => realpath(path).catch(() => path);
    const { pods } = this.#options.places;
    const absolute = resolve('/', given);
    const target = join(await real(dirname(absolute)), basename(absolute));
    if ([pods, await real(pods)].some((folder) => target.startsWith(`${folder}/`))) return target;
    throw invalidArgument(`the target ${given} is not below ${pods}: check csi.kubeletDir`);
  }

  /** @returns false if nothing is mounted at the target */
  async #refresh(order: MounterCalls['refresh']): Promise<boolean> {
    const { target, path, write } = order;
    const { allowsWrite, logger } = this.#options;
    if (write && !allowsWrite) {
      const message =
        'this node has no writable volumes: the mounter needs the process ids of the host. Set csi.write=true in the chart, and restart the pod of the mounter';
      throw new RingloadError('config_invalid', message);
    }
    const mount = await this.#mounts.statusOf(target);
    if (!mount) return false;
    const place = order.snapshot === undefined ? undefined : snapshotPlaceOf(mount.path);
    const isSame = path === (order.snapshot === undefined ? mount.path : place?.livePath);
    if (!isSame || mount.readOnly === write) {
      const how = mount.readOnly ? 'read-only' : 'writable';
      throw new RingloadError('conflict', `the target has ${mount.path}, ${how}`);
    }
    if (mount.state === 'dead' || (mount.state === 'unresponsive' && !this.#keepers.has(target))) {
      // A thread of its dead daemon may wait for a request, and so keep the connection open.
      this.#mounts.abort(target);
      logger.warn('a mount has died: another one covers it', { target });
      // The dead one stays: only a mount on top of it propagates into running containers.
      // The pod stays on its snapshot, whichever is current by now.
      await this.#start({ ...order, snapshot: place?.id });
    } else if (order.keepsToken !== true) {
      // The daemon follows the file.
      await this.#storeToken(order);
    }
    return true;
  }

  async #mount(order: VolumeOrder): Promise<void> {
    try {
      await mkdir(order.target, { mode: 0o750 }).catch((cause: unknown) => {
        const { code, message } = cause as NodeJS.ErrnoException;
        if (code !== 'EEXIST') throw invalidArgument(`create the target: ${message}`, { cause });
      });
      await this.#start(order);
    } catch (thrown) {
      // Kubelet does not unpublish what has failed.
      await this.#unmount(order.target).catch(() => undefined);
      throw thrown;
    }
  }

  /** Resolves when the mount serves requests. */
  async #start(order: VolumeOrder): Promise<void> {
    const { target, path, write, keepWritten, maxLogPause, snapshot, fileMode, dirMode } = order;
    const { flags, writeFlags } = this.#options;
    await this.#endKeeper(target);
    await this.#storeToken(order);
    const words = [
      ...['fuse', 'mount', ...flags, '--foreground', '--json', '--allow-other', '--cover'],
      ...(write ? ['--write', '--any-writer', ...writeFlags] : ['--needs-files']),
      ...(write && keepWritten ? ['--keep-written'] : []),
      ...(write && maxLogPause ? [`--max-log-pause=${maxLogPause}`] : []),
      ...(snapshot === undefined ? [] : [`--snapshot=${snapshot}`]),
      ...(fileMode === undefined ? [] : [`--file-mode=${fileMode}`]),
      ...(dirMode === undefined ? [] : [`--dir-mode=${dirMode}`]),
      ...['--token-file', this.#tokenFile(target), '--', path, target],
    ];
    const program = [...process.execArgv, resolve(process.argv[1] ?? '')];
    const { RINGLOAD_TOKEN: _own, ...env } = process.env;
    const keeper = spawn(process.execPath, [...program, ...words], {
      cwd: '/',
      env,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    // A daemon that hangs keeps the pipes open, also without its keeper.
    for (const part of [keeper, keeper.stdout, keeper.stderr]) (part as Socket).unref();
    this.#keepers.set(target, keeper);
    const forget = (): void => {
      if (this.#keepers.get(target) === keeper) this.#keepers.delete(target);
    };
    keeper.once('exit', forget).on('error', forget);
    await new Promise<void>((ready, fail) => {
      createInterface({ input: keeper.stderr }).on('line', (line) => {
        process.stderr.write(`${line}\n`);
        const error = errorIn(line);
        if (error) fail(fromWireError(error));
      });
      keeper.stdout.once('data', () => ready());
      keeper.once('error', fail).once('close', () => {
        fail(new RingloadError('internal', 'the mount has ended: the log of the mounter says why'));
      });
    });
  }

  async #unmount(target: string): Promise<void> {
    if (this.#mounts.has(target) && !this.#keepers.has(target)) this.#mounts.abort(target);
    while (this.#mounts.has(target)) this.#mounts.detach(target);
    try {
      // This also detaches the copies of the mount that other mount namespaces have.
      await rmdir(target);
    } catch (thrown) {
      if ((thrown as NodeJS.ErrnoException).code !== 'ENOENT') throw thrown;
    } finally {
      await this.#endKeeper(target);
      // The keeper needs the token to release its snapshot.
      await rm(this.#tokenFile(target), { force: true });
    }
  }

  /** A keeper that ends late could take the next mount of its target for its own, and unmount it. */
  async #endKeeper(target: string): Promise<void> {
    const keeper = this.#keepers.get(target);
    if (!keeper) return;
    const exited = new Promise((done) => keeper.once('exit', done));
    for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
      await Promise.race([exited, delay(END_WAIT_MS, undefined, { ref: false })]);
      keeper.kill(signal);
    }
  }

  async #storeToken({ target, token }: VolumeOrder): Promise<void> {
    const file = this.#tokenFile(target);
    await writeFile(`${file}.new`, token, { mode: 0o600 });
    await rename(`${file}.new`, file);
  }

  #tokenFile(target: string): string {
    return join(this.#options.tokenDir, createHash('sha256').update(target).digest('hex'));
  }
}

/** The error of a command with `--json`. */
function errorIn(line: string): WireError | undefined {
  try {
    return (JSON.parse(line) as { error?: WireError }).error;
  } catch {
    return undefined;
  }
}
