/**
 * Gets tokens of Microsoft Entra through `@azure/identity`, which is loaded when the first is needed.
 *
 * The mount and the variables choose one identity. The library's own chain is not used: it starts other
 * programs, and it probes the metadata address on hosts outside Azure.
 */
import { Agent } from 'node:http';
import type * as Library from '@azure/identity';
import { RingloadError } from '../../base/errors.ts';
import { Scope } from '../cancel.ts';
import { UFS_DEFAULT_LIMITS } from '../mounts.ts';
import type { TokenSource } from '../kit/bearer-tokens.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import type { Secrets } from '../kit/secrets.ts';
import { createSockets } from '../kit/requests/sockets.ts';
import type { AzureMount } from './kind.ts';

const SCOPE = 'https://storage.azure.com/.default';
/** Shorter than the timeout of a request, whose message would not name the identity. */
const TOKEN_TIMEOUT_MS = 15_000;
const MANAGED_VARIABLES = [
  'IDENTITY_ENDPOINT',
  'MSI_ENDPOINT',
  'AZURE_POD_IDENTITY_AUTHORITY_HOST',
];
const TRANSIENT =
  /temporarily_unavailable|server_error|network_error|Network un|endpoints_resolution|\bE(?!NOENT|ACCES)[A-Z_]{5,}\b/;
const CAUSES: Readonly<Record<string, string>> = {
  AADSTS7000215: 'the secret is wrong',
  AADSTS7000222: 'the secret has expired',
  AADSTS700016: 'the tenant has no such client id',
  AADSTS90002: 'there is no such tenant',
  AADSTS700024: 'the federated token has expired',
  AADSTS700213: 'no federated credential matches the service account',
};

type Create = (library: typeof Library, options: object) => Library.TokenCredential;

/** @param secrets the client id and secret, if the mount has `credentials` */
export function entraSource(
  mount: AzureMount,
  secrets: Secrets,
  dependencies: UnderStoreDependencies,
): { readonly name: string; readonly source: TokenSource } {
  const { env, clock } = dependencies;
  const [name, create] = choose(mount, secrets, env);
  const source: TokenSource = async () => {
    if (!create) {
      const message = `store ${mount.path} has no credentials: set credentials=env:NAME or credentials=file:/PATH (key, SAS or connection string), identity=managed, credentials=anonymous, or the variables AZURE_…`;
      throw new RingloadError('ufs_credentials', message);
    }
    const scope = new Scope(`get a token for ${name}`, []);
    // With the mount's proxies and certificate authorities.
    const agent = createSockets(UFS_DEFAULT_LIMITS, dependencies).https;
    try {
      const library = await import('@azure/identity');
      scope.limit(clock, TOKEN_TIMEOUT_MS);
      // A new credential has no cached token, and reads its files again.
      const credential = create(library, {
        agent,
        authorityHost: env['AZURE_AUTHORITY_HOST'],
        disableInstanceDiscovery: true,
        retryOptions: { maxRetries: 0 },
      });
      const token = await scope.race(credential.getToken(SCOPE));
      return { value: token?.token ?? '', expiresAtMs: token?.expiresOnTimestamp ?? 0 };
    } catch (thrown) {
      throw thrown instanceof RingloadError ? thrown : failure(scope.action, String(thrown));
    } finally {
      scope.release();
      agent.destroy();
    }
  };
  return { name, source };
}

function choose(
  mount: AzureMount,
  secrets: Secrets,
  env: UnderStoreDependencies['env'],
): [name: string, create?: Create] {
  const clientId = mount.clientId ?? env['AZURE_CLIENT_ID'] ?? '';
  const tenant = (): string => {
    const id = mount.tenantId ?? env['AZURE_TENANT_ID'];
    if (id) return id;
    const message = `store ${mount.path} has no tenant: set tenantId or AZURE_TENANT_ID`;
    throw new RingloadError('ufs_credentials', message);
  };
  const own = mount.identity ? {} : env;
  const { AZURE_CLIENT_SECRET: secret, AZURE_FEDERATED_TOKEN_FILE: tokenFilePath } = own;
  const { AZURE_CLIENT_CERTIFICATE_PATH: certificatePath } = own;
  if (mount.credentials ?? secret) {
    return [
      `the service principal of ${mount.credentials ? 'credentials' : 'AZURE_CLIENT_SECRET'}`,
      ({ ClientSecretCredential }, options) => {
        const [id = clientId, value = secret ?? ''] = secrets.values();
        return new ClientSecretCredential(tenant(), id, value, options);
      },
    ];
  }
  if (certificatePath) {
    const certificatePassword = env['AZURE_CLIENT_CERTIFICATE_PASSWORD'];
    const certificate = { certificatePath, ...(certificatePassword && { certificatePassword }) };
    return [
      'the service principal of AZURE_CLIENT_CERTIFICATE_PATH',
      ({ ClientCertificateCredential }, options) =>
        new ClientCertificateCredential(tenant(), clientId, certificate, options),
    ];
  }
  if (tokenFilePath) {
    return [
      'the workload identity of AZURE_FEDERATED_TOKEN_FILE',
      ({ WorkloadIdentityCredential }, options) =>
        new WorkloadIdentityCredential({ ...options, tenantId: tenant(), clientId, tokenFilePath }),
    ];
  }
  if (!mount.identity && !clientId && !MANAGED_VARIABLES.some((name) => env[name])) return ['none'];
  // The host's own endpoint of tokens is never behind a proxy.
  const direct = !env['IDENTITY_ENDPOINT']?.startsWith('https:') && { agent: new Agent() };
  return [
    `the managed identity of the host (${clientId ? `clientId=${clientId}` : 'no clientId'})`,
    ({ ManagedIdentityCredential }) =>
      new ManagedIdentityCredential({
        retryOptions: { maxRetries: 0 },
        ...direct,
        ...(clientId && { clientId }),
      }),
  ];
}

/** Only a code of the library's message is repeated: the rest is text of a server. */
function failure(action: string, text: string): RingloadError {
  const [code] = /AADSTS\d+/.exec(text) ?? /\b(?:E[A-Z]{5,}|[a-z]+(?:_[a-z]+)+)\b/.exec(text) ?? [];
  const isTransient = TRANSIENT.test(text);
  const why = CAUSES[code ?? ''] ?? (isTransient ? 'its source is unreachable' : 'it is refused');
  const message = `cannot ${action}: ${why}${code === undefined ? '' : ` (${code})`}`;
  return new RingloadError(isTransient ? 'ufs_unavailable' : 'ufs_credentials', message);
}
