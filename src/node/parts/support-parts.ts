/** Opens the service behind `ringload support`, and tells it which secrets this peer knows. */
import { readFile } from 'node:fs/promises';
import type { SupportService } from '../../http/services.ts';
import type { AccessWatch } from '../../access/io/access-watch.ts';
import type { NodeOptions } from '../node-options.ts';
import { NodeSupportService } from '../../doctor/support-service.ts';
import type { ClusterParts } from '../../member/cluster-parts.ts';
import type { OpenedLocalParts } from './local-parts.ts';

const SECRET_VARIABLE = /secret|token|password|access_?key|credential/i;

type Context = Pick<NodeOptions, 'loaded' | 'metrics' | 'version' | 'recentLog' | 'env'> & {
  readonly local: OpenedLocalParts;
  readonly cluster: ClusterParts;
  readonly access: AccessWatch;
};

export function openSupport(context: Context): SupportService {
  const { local, cluster, loaded, metrics, version, recentLog } = context;
  return new NodeSupportService({
    ...cluster,
    loaded,
    metrics,
    version,
    recentLog,
    usage: () => local.store.usage(),
    secrets: () => secretsOf(context),
  });
}

/** Those of the cluster and its clients, and the keys of the under stores. */
async function secretsOf({ loaded, local, access, env }: Context): Promise<readonly string[]> {
  const { secrets } = loaded;
  const mounts = local.mounted.inForce;
  const files: string[] = [];
  const named = new Set<string>();
  for (const { credentials } of mounts) {
    for (const [field, place] of Object.entries(credentials ?? {})) {
      if (field.endsWith('Path')) files.push(place);
      if (field.endsWith('Name')) named.add(place);
    }
  }
  const variables = Object.entries(env(mounts)).flatMap(([name, value]) => {
    if (value === undefined) return [];
    if (named.has(name) || SECRET_VARIABLE.test(name)) return [value];
    return URL.canParse(value) ? [decodeURIComponent(new URL(value).password)] : [];
  });
  const read = await Promise.all(files.map((file) => readFile(file, 'utf8').catch(() => '')));
  return [
    ...secrets.values(),
    ...secrets.s3AccessKeys.keys(),
    ...[...(access.list?.keys ?? [])].flatMap(([id, { secret }]) => [id, secret]),
    ...variables,
    ...read.map((text) => text.trim()),
  ];
}
