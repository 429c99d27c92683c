/** Opens the port for Alluxio's Python clients. */
import { readFile } from 'node:fs/promises';
import { createHttpApp } from '../../http/app.ts';
import type { UfsInfo, WorkerServices } from '../../http/alluxio/worker/directory.ts';
import { pathsOf } from '../../contract/buckets.ts';
import type { ClientServer } from '../../read/server/io/client-server.ts';
import type { MountConfig } from '../../stores/mounts.ts';
import { restCallers } from '../parts/access-parts.ts';
import { httpPortOf } from './http-port.ts';
import type { LiveMounts } from '../../admin/mounts/live-mounts.ts';
import { S3 } from '../../stores/s3/kind.ts';
import { kindOf } from '../../stores/table.ts';
import { hostAndPort } from '../../base/text/host-port.ts';
import { ownNames } from '../../admin/config/trust.ts';
import type { Host } from '../host/host.ts';
import type { Peer } from '../open-peer.ts';

interface Context extends Pick<Peer, 'wiring' | 'services'> {
  readonly host: Host;
  readonly threads: ClientServer;
}

/** Returns `http://host:port`, or undefined when the port stays closed. @throws address_in_use */
export async function openWorkerPort(context: Context): Promise<string | undefined> {
  const { services } = context;
  const { settings, local, closer, logger, metrics } = context.wiring;
  const { worker, peer } = settings.config;
  if (!worker.enabled) return undefined;
  const port = httpPortOf('worker', {
    settings,
    logger,
    metrics,
    closer,
    descriptors: context.host.descriptors,
  });
  const doors: WorkerServices = {
    ...pathsOf(local.stores),
    mounts: () => local.stores.mounts,
    ufsInfo: () => ufsInfoOf(local.mounted, worker.tellCredentials),
    pageSizeBytes: worker.pageSizeBytes,
    missingStatus: worker.missingStatus === 'internal' ? 500 : 404,
    port: () => port.port,
  };
  const app = createHttpApp(services, {
    logger,
    clock: local.clock,
    port: 'worker',
    worker: doors,
    version: context.wiring.platform.version,
    hosts: ownNames(settings.config),
    callers: restCallers(settings, context.wiring.access, context.wiring.platform.clock),
    onExchange: (exchange) => {
      metrics.httpRequest(exchange);
    },
  });
  const respond = app.callback();
  port.respondWith((request, response) => void respond(request, response));
  await port.listen(peer.host, worker.port);
  closer.addPort('worker port', () => port.close());
  port.handTo(context.threads);
  return `http://${hostAndPort(peer.host, port.port)}`;
}

async function ufsInfoOf(
  mounted: LiveMounts,
  tellsCredentials: boolean,
): Promise<ReadonlyMap<string, UfsInfo>> {
  const { alluxioPathOf } = pathsOf(mounted);
  const sorted = [...mounted.inForce].sort((left, right) => right.path.length - left.path.length);
  const entries = sorted.map(async (mount): Promise<[string, UfsInfo]> => {
    // The clients of Alluxio sign requests to S3 with them, and know no other store's secrets.
    const isReported = tellsCredentials && kindOf(mount.path) === S3;
    const access = isReported ? await credentialsOf(mount) : undefined;
    return [
      mount.path,
      {
        alluxioPath: alluxioPathOf(mount.path) ?? mount.path,
        endpoint: mount.endpoint ?? '',
        accessKey: access?.accessKey ?? '',
        secretKey: access?.secretKey ?? '',
      },
    ];
  });
  return new Map(await Promise.all(entries));
}

/**
 * Returns the credentials that the mount names. Credentials that the AWS chain finds are never sent
 * to clients.
 */
async function credentialsOf({
  credentials,
}: MountConfig): Promise<{ accessKey: string; secretKey: string } | undefined> {
  if (credentials?.kind === 'file') {
    const [accessKey, secretKey] = await Promise.all(
      [credentials.accessKeyIdPath, credentials.secretAccessKeyPath].map(async (path) =>
        (await readFile(path, 'utf8')).trim(),
      ),
    );
    return { accessKey: accessKey ?? '', secretKey: secretKey ?? '' };
  }
  if (credentials?.kind !== 'env') return undefined;
  const { env } = process;
  const accessKey = env[credentials.accessKeyIdName]?.trim() ?? '';
  return { accessKey, secretKey: env[credentials.secretAccessKeyName]?.trim() ?? '' };
}
