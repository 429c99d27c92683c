/** Azure Blob Storage, also with a hierarchical namespace (ADLS Gen2). */
import {
  OLD_VERSIONS,
  ENDPOINT_WITH_PATH,
  percentDecoded,
  RESPONSE_CHECKSUMS,
  WRITES,
} from '../kind.ts';
import type { MountOf, PathParts, StoreKind } from '../kind.ts';

const ID = { pattern: /^[A-Za-z0-9.-]{1,253}$/, expected: 'an id of Microsoft Entra' };

const settings = {
  endpoint: ENDPOINT_WITH_PATH,
  identity: {
    description: 'managed: use the managed identity of the host, whatever the variables say',
    values: ['managed'],
  },
  tenantId: { description: 'the Entra tenant; the default is AZURE_TENANT_ID', ...ID },
  clientId: { description: 'the Entra identity; the default is AZURE_CLIENT_ID', ...ID },
  responseChecksums: RESPONSE_CHECKSUMS,
  writes: WRITES,
  oldVersions: OLD_VERSIONS,
} as const;

export type AzureMount = MountOf<typeof settings>;

export const AZURE: StoreKind<typeof settings> = {
  title: 'Azure Blob Storage or ADLS Gen2',
  schemes: ['az'],
  keepsReplaced: 'silently',
  form: 'az://account/container[/prefix]',
  pathFault,
  respell,
  mountOf: ({ authority, key }) => `az://${authority}/${key.split('/', 1).join()}`,
  bucketOf({ path }) {
    const [, , account = '', name = ''] = path.split('/');
    return { base: `az://${account}/${name}/`, ...(!name.startsWith('$') && { name }) };
  },
  settings,
  mountFault: ({ identity, credentials }) =>
    identity && credentials ? 'identity=managed takes no credentials' : undefined,
  credentials: {
    absent: 'what the variables AZURE_… name',
    one: 'an account key, a SAS or a connection string',
    two: 'the client id and secret of a service principal',
  },
  variables: ['AZURE_', 'IDENTITY_ENDPOINT', 'IDENTITY_HEADER', 'MSI_ENDPOINT'],
  secrets: [
    ['sig', /((?:\b|%26|%3f)sig(?:=|%3d))[^&\s"',;]+/gi],
    ['accountkey=', /(accountkey=)[^\s"',;]+/gi],
    ['sharedkey ', /(sharedkey \w+:)[^\s"',;]+/gi],
    ['client_', /(client_(?:secret|assertion)=)[^&\s"',;]+/gi],
  ],
  sumCaveat:
    'a client may have set a false Content-MD5, which Azure does not check: correct it, or set responseChecksums=ignore',
  advice: {
    ufs_credentials:
      'give every peer a valid key, SAS or identity: credentials=env:NAME, credentials=file:/PATH, identity=managed, or the variables AZURE_…; if it is valid, let the firewall of the account admit the peers',
    ufs_forbidden:
      "give the identity the role Storage Blob Data Reader (Contributor for writes), or the SAS the permissions rl (rlcwd), and let the account's firewall admit the peers",
    ufs_not_found: 'check the account and the container in az://account/container',
    ufs_throttled: 'the account is at its limit of requests or egress: load with less bandwidth',
  },
};

const CONTAINER = /^(?:[a-z0-9][a-z0-9-]{1,61}[a-z0-9]|\$[a-z]+)(?:\/|$)/;
const SIGNATURE = /[?&]sig=/i;

function pathFault({ authority, key }: PathParts): string | undefined {
  if (SIGNATURE.test(key)) {
    return 'has a SAS: leave out the query, and give the SAS by credentials=env:NAME or credentials=file:/PATH';
  }
  if (!/^[a-z0-9]{3,24}$/.test(authority)) {
    return `names no storage account (3 to 24 lower-case letters and digits): write ${AZURE.form}`;
  }
  if (CONTAINER.test(key)) return undefined;
  return `names no container (3 to 63 lower-case letters, digits and -): write ${AZURE.form}`;
}

const HOST = String.raw`([a-z0-9]+)\.(?:blob|dfs)\.core\.windows\.net(?::443)?`;
/** Hadoop's `abfss://container@account.dfs.core.windows.net/key`. Its key is not encoded. */
const HADOOP = new RegExp(`^(?:abfs|wasb)s?://([^@/]+)@${HOST}([/?].*)?$`, 'is');
const ADDRESS = new RegExp(`^https?://${HOST}(/[^?#]*|(?=\\?))(.*)$`, 'is');

/** A SAS loses its text here. The mark that is left of it makes `pathFault` refuse the path. */
function respell(text: string): string | undefined {
  const path = text.startsWith('az://') ? text : (fromHadoop(text) ?? fromAddress(text));
  return path !== undefined && SIGNATURE.test(path) ? path.replace(/\/?[?&].*/s, '/?sig=') : path;
}

function fromHadoop(text: string): string | undefined {
  const [, container, account = '', key = ''] = HADOOP.exec(text) ?? [];
  return container && `az://${account.toLowerCase()}/${container}${key}`;
}

/** An address with another query, such as that of a snapshot, names something else than the blob. */
function fromAddress(text: string): string | undefined {
  const [, account, path = '', query = ''] = ADDRESS.exec(text) ?? [];
  if (account === undefined) return undefined;
  if (SIGNATURE.test(query)) return `az://${account.toLowerCase()}${path}${query}`;
  const key = query === '' ? percentDecoded(path) : undefined;
  return key === undefined ? undefined : `az://${account.toLowerCase()}${key}`;
}
