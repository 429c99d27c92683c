/**
 * What driver and mounter share: their places on the node, and the requests between them, which are JSON
 * over HTTP at a Unix socket. A new driver talks to an old mounter, so fields may only be added, as
 * optional ones.
 */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { fromWireError, invalidArgument, RingloadError, type WireError } from '../base/errors.ts';

const SOCKET_MAX_BYTES = 107;

export interface DriverPaths {
  readonly name: string;
  /** Every target lies below this folder. */
  readonly pods: string;
  readonly driverSocket: string;
  readonly mounterSocket: string;
  readonly registrationSocket: string;
}

/** @throws invalid_argument */
export function placesOf(kubeletDir: string, name: string): DriverPaths {
  if (!/^[a-z\d](?:[a-z\d.-]{0,61}[a-z\d])?$/.test(name)) {
    throw invalidArgument(`--name must be up to 63 of a-z, 0-9, '-' and '.', not '${name}'`);
  }
  const sockets = {
    driverSocket: join(kubeletDir, 'plugins', name, 'csi.sock'),
    mounterSocket: join(kubeletDir, 'plugins', name, 'mounter.sock'),
    registrationSocket: join(kubeletDir, 'plugins_registry', `${name}-reg.sock`),
  };
  const long = Object.values(sockets).find((path) => Buffer.byteLength(path) > SOCKET_MAX_BYTES);
  if (long) throw invalidArgument(`${long} is too long for a socket: choose a shorter --name`);
  return { name, pods: join(kubeletDir, 'pods'), ...sockets };
}

export interface VolumeOrder {
  readonly target: string;
  readonly path: string;
  /** Empty: none. */
  readonly token: string;
  readonly write: boolean;
  readonly keepWritten: boolean;
  /** A duration with its unit. */
  readonly maxLogPause?: string | undefined;
  /** `current`, a tag, or an id. */
  readonly snapshot?: string | undefined;
  /** In octal digits. */
  readonly fileMode?: string | undefined;
  readonly dirMode?: string | undefined;
}

export interface MounterCalls {
  /** Checks the order, and brings a mount that is at the target up to date. It makes no first mount. */
  refresh: VolumeOrder & { readonly keepsToken?: boolean };
  mount: VolumeOrder;
  unmount: { readonly target: string };
}

export interface MounterResponse {
  readonly isMounted?: boolean;
  readonly error?: WireError;
}

/** @returns whether the target has a mount afterwards */
export async function askMounter<Name extends keyof MounterCalls>(
  socketPath: string,
  name: Name,
  body: MounterCalls[Name],
  signal: AbortSignal,
): Promise<boolean> {
  let response: MounterResponse;
  try {
    const outgoing = request({
      socketPath,
      path: `/${name}`,
      method: 'POST',
      agent: false,
      signal,
    });
    outgoing.on('error', () => undefined).end(JSON.stringify(body));
    const [incoming] = (await once(outgoing, 'response')) as [IncomingMessage];
    response = (await json(incoming)) as MounterResponse;
  } catch (cause) {
    signal.throwIfAborted();
    const message = `the mounter of this node does not respond (${(cause as Error).message}): check its pod`;
    throw new RingloadError('peer_unreachable', message, { cause });
  }
  if (response.error) throw fromWireError(response.error);
  return response.isMounted === true;
}

/** Runs the work for one target in the order of its arrival. */
export class TargetQueue {
  readonly #tails = new Map<string, Promise<unknown>>();

  run<T>(target: string, work: () => Promise<T>): Promise<T> {
    const result = Promise.resolve(this.#tails.get(target)).then(work);
    const leave = (): void => {
      if (this.#tails.get(target) === tail) this.#tails.delete(target);
    };
    const tail = result.then(leave, leave);
    this.#tails.set(target, tail);
    return result;
  }
}
