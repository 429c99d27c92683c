/**
 * The CSI node driver: it registers with kubelet, checks each volume, waits for its load, and has the
 * mounter mount it. It holds no mount and no token of its own, so it may be restarted at any time.
 *
 * Kubelet repeats NodePublishVolume while a pod runs (`requiresRepublish`). Those calls repair a dead
 * mount and bring a changed token, and wait for no load.
 */
import { once } from 'node:events';
import { errorFields, RingloadError, toRingloadError } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import { RingloadClient } from '../client/client.ts';
import { type Caller, type PublishRequest, serveGrpc, type UnpublishRequest } from './grpc.ts';
import { Kubernetes, type PodEvent } from './kubernetes.ts';
import { askMounter, type DriverPaths, TargetQueue } from './link.ts';
import { Loads } from './loads.ts';
import { checkIds, type Volume, volumeOf } from './volume.ts';

/** Kubelet's deadline. */
const CALL_MAX_MS = 120_000;
/** Of a call's time, this part is spent waiting for a load. The rest is for the mount. */
const LOAD_SHARE = 0.8;
const PEER_TIMEOUT_MS = 20_000;
/** Kubelet publishes a mounted volume again about every minute, which renews its pin. */
const [PIN_TIME, RENEW_MS] = ['15m', 5 * 60_000];
const EXIT_GRACE_MS = 2000;

export interface DriverOptions {
  readonly places: DriverPaths;
  readonly node: string;
  readonly version: string;
  readonly peers: readonly string[];
  readonly ca: string | undefined;
  /** Undefined: this is no pod. */
  readonly api: { readonly origin: string; readonly accountDir: string } | undefined;
  readonly logger: Logger;
}

/** Serves until `stopped`. @throws config_invalid, also if kubelet refuses the registration */
export async function runDriver(options: DriverOptions, stopped: AbortSignal): Promise<void> {
  const { places, node, version, logger } = options;
  const { name, driverSocket: endpoint } = places;
  const volumes = new Volumes(options);
  const refusal = new AbortController();
  const driver = await serveGrpc(endpoint, {
    '/csi.v1.Identity/GetPluginInfo': () => ({ name, version }),
    '/csi.v1.Identity/GetPluginCapabilities': () => ({}),
    '/csi.v1.Identity/Probe': () => ({ ready: { value: true } }),
    '/csi.v1.Node/NodeGetInfo': () => ({ id: node }),
    '/csi.v1.Node/NodeGetCapabilities': () => ({}),
    '/csi.v1.Node/NodePublishVolume': volumes.publish.bind(volumes),
    '/csi.v1.Node/NodeUnpublishVolume': volumes.unpublish.bind(volumes),
  });
  try {
    // Kubelet watches for this socket, and calls the other one at once.
    const registration = await serveGrpc(places.registrationSocket, {
      '/pluginregistration.Registration/GetInfo': () => ({
        type: 'CSIPlugin',
        name,
        endpoint,
        versions: ['1.0.0'],
      }),
      '/pluginregistration.Registration/NotifyRegistrationStatus': (status: {
        readonly isRegistered: boolean;
        readonly error: string;
      }) => {
        if (status.isRegistered) logger.info('kubelet has registered the driver');
        else setImmediate(() => refusal.abort(status.error));
        return {};
      },
    });
    logger.info('the driver is ready', { name, socket: endpoint });
    const ended = AbortSignal.any([stopped, refusal.signal]);
    if (!ended.aborted) await once(ended, 'abort');
    registration.forceShutdown();
  } finally {
    driver.forceShutdown();
    // A connection that both sides close at once can stay open, and would keep the container running.
    setTimeout(() => process.exit(), EXIT_GRACE_MS).unref();
  }
  if (!refusal.signal.aborted) return;
  const message = `kubelet has refused the driver: ${String(refusal.signal.reason)}`;
  throw new RingloadError('config_invalid', message);
}

class Volumes {
  readonly #options: DriverOptions;
  readonly #kubernetes: Kubernetes | undefined;
  readonly #queue = new TargetQueue();
  readonly #events = new TargetQueue();
  readonly #loads = new Loads();
  /** By target, the last token that a peer has accepted. */
  readonly #tokens = new Map<string, string>();
  /** By target, when its path was last pinned. */
  readonly #pinnedMs = new Map<string, number>();
  /** The calls that publish. An unpublish ends those of its target, and does not wait for their load. */
  readonly #calls = new Map<AbortController, string>();

  constructor(options: DriverOptions) {
    const { api, places, node } = options;
    this.#options = options;
    this.#kubernetes = api && new Kubernetes({ ...api, driverName: places.name, node });
  }

  async publish(request: PublishRequest, { deadlineMs, gone }: Caller): Promise<object> {
    const { target } = request;
    const untilMs = performance.now() + Math.min(CALL_MAX_MS, deadlineMs - Date.now()) * LOAD_SHARE;
    const call = new AbortController();
    this.#calls.set(call, target);
    gone.addEventListener('abort', () => call.abort(gone.reason));
    try {
      const volume = volumeOf(request);
      await this.#queue.run(target, () => this.#publish(volume, untilMs, call.signal));
      return {};
    } catch (thrown) {
      const { code } = toRingloadError(thrown);
      this.#options.logger.warn('a volume is not published', { target, ...errorFields(thrown) });
      if (code !== 'unauthenticated' || Object.keys(request.secrets).length > 0) throw thrown;
      throw new RingloadError(
        code,
        'the cluster needs a token: name a Secret in nodePublishSecretRef',
      );
    } finally {
      this.#calls.delete(call);
    }
  }

  async unpublish(request: UnpublishRequest, { gone }: Caller): Promise<object> {
    const { places, logger } = this.#options;
    const { target } = request;
    checkIds(request);
    for (const [call, its] of this.#calls) {
      if (its === target) call.abort(new RingloadError('cancelled', 'the volume is unpublished'));
    }
    await this.#queue.run(target, async () => {
      this.#loads.forget(target);
      this.#tokens.delete(target);
      this.#pinnedMs.delete(target);
      await askMounter(places.mounterSocket, 'unmount', { target }, gone);
    });
    logger.info('unpublished', { target });
    return {};
  }

  async #publish(volume: Volume, untilMs: number, signal: AbortSignal): Promise<void> {
    const { places, logger } = this.#options;
    const { order, load, pod } = volume;
    const { target, path, token } = order;
    const keepsToken = this.#tokens.get(target) !== token;
    if (await askMounter(places.mounterSocket, 'refresh', { ...order, keepsToken }, signal)) {
      if (keepsToken && (await this.#isAccepted(volume, signal))) {
        this.#tokens.set(target, token);
        await askMounter(places.mounterSocket, 'refresh', order, signal);
      }
      // Kubelet would remove the target after an error.
      await this.#pin(volume, signal).catch((thrown: unknown) => {
        const message = `the pin of ${path} is not renewed: ${toRingloadError(thrown).message}`;
        this.#record(volume, { type: 'Warning', reason: 'NotKept', message });
      });
      return;
    }
    if (!volume.isInline) await this.#checkSecret(volume);
    await this.#pin(volume, signal);
    if (load) {
      await using client = this.#clientOf(volume, signal);
      const report = (event: PodEvent): void => this.#record(volume, event);
      await this.#loads.wait({
        target,
        load,
        client,
        untilMs,
        report,
        ifMissing: volume.loadsIfMissing,
      });
    }
    await askMounter(places.mounterSocket, 'mount', order, signal);
    this.#loads.forget(target);
    this.#tokens.set(target, token);
    logger.info('published', { target, path, pod: pod && `${pod.namespace}/${pod.name}` });
  }

  /** Other pods may share the pin, so it ends only by its time. */
  async #pin(volume: Volume, signal: AbortSignal): Promise<void> {
    const [{ target, path }, nowMs] = [volume.order, performance.now()];
    if (!volume.keeps || nowMs < (this.#pinnedMs.get(target) ?? -Infinity) + RENEW_MS) return;
    await using client = this.#clientOf(volume, signal);
    await client.setRule({ path, keep: PIN_TIME });
    this.#pinnedMs.set(target, nowMs);
  }

  /** A wrong token must not break a volume that works. It fails no call: kubelet would remove the target. */
  async #isAccepted(volume: Volume, signal: AbortSignal): Promise<boolean> {
    await using client = this.#clientOf(volume, signal);
    try {
      await client.listFiles({ root: volume.order.path, limit: 1 });
      return true;
    } catch (thrown) {
      const { code, details } = toRingloadError(thrown);
      if (code !== 'unauthenticated') return 'httpStatus' in details;
      const message =
        'the cluster does not know the token of the Secret: the volume keeps its last one';
      this.#record(volume, { type: 'Warning', reason: 'TokenRefused', message });
      return false;
    }
  }

  #clientOf({ order: { token } }: Volume, signal: AbortSignal): RingloadClient {
    const { peers, ca } = this.#options;
    const access = { peers, ca, token: token === '' ? undefined : token };
    return new RingloadClient({ ...access, timeoutMs: PEER_TIMEOUT_MS, signal });
  }

  /** The Secret that a persistent volume names cannot be changed, so it is checked before the mount only. */
  async #checkSecret(volume: Volume): Promise<void> {
    if (this.#kubernetes) await this.#kubernetes.checkSecret(volume);
    else if (volume.order.token !== '') {
      const message = 'the Secret of a persistent volume cannot be checked without an API server';
      throw new RingloadError('config_invalid', message);
    }
  }

  /** No pod waits for its events. */
  #record({ pod, order: { target } }: Volume, event: PodEvent): void {
    const kubernetes = this.#kubernetes;
    if (!pod || !kubernetes) return;
    this.#events
      .run(target, () => kubernetes.record(pod, target, event))
      .catch((thrown: unknown) => {
        this.#options.logger.warn('an event is not recorded', errorFields(thrown));
      });
  }
}
