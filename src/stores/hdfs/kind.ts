/**
 * HDFS, by the REST protocol of its name nodes and data nodes.
 *
 * Paths in `/.reserved` are refused.
 */
import type { StoreKind } from '../kind.ts';

const HOST = String.raw`\w[\w.-]*(?::[1-9]\d{0,4})?`;
const AUTHORITY = new RegExp(`^${HOST}$`);

const settings = {
  nameNodes: {
    description:
      'the HTTP addresses of all name nodes, joined by +; then the path of the store has the name of the service instead of a host',
    pattern: { test: (text: string) => text.split('+').every(isAddress) },
    expected: 'host[:port], several joined by +',
  },
  basePath: {
    description: 'the path at which a gateway such as Knox has /webhdfs/v1: /gateway/default',
    pattern: /^(?:\/(?!\.\.?(?:\/|$))[\w.~-]+)+$/,
    expected: 'a path such as /gateway/default, without a slash at its end',
  },
  user: {
    description: 'the user name for a cluster without Kerberos; the default is HADOOP_USER_NAME',
    pattern: /^[A-Za-z_][\w.-]*\$?$/,
    expected: 'a user name',
  },
} as const;

export type HdfsSettings = typeof settings;

export const HDFS: StoreKind<HdfsSettings> = {
  title: 'HDFS, by WebHDFS',
  schemes: ['webhdfs', 'swebhdfs'],
  form: 'webhdfs://namenode[:port][/directory]',
  pathFault: ({ authority, key }) => {
    if (authority.startsWith('[')) return 'has an IPv6 address, but needs a host name';
    if (!AUTHORITY.test(authority) || Number(authority.split(':')[1]) > 65_535) {
      return 'needs host[:port] of a name node, or the name of a service, after the scheme';
    }
    // Below it every file has a second path, to which no rule of its own path would apply.
    if (/^\.reserved(?:\/|$)/.test(key)) return 'lies in /.reserved';
    const isOdd = /(?:^|\/)(?:\.\.?(?:\/|$)|\/)/.test(key);
    return isOdd ? "has an empty, '.' or '..' segment" : undefined;
  },
  refusal: (text) =>
    /^hdfs:\/\//i.test(text)
      ? 'is an address for the RPC of Hadoop: write webhdfs:// with the HTTP port of the name node, usually 9870'
      : undefined,
  settings,
  mountFault: ({ user, credentials }) =>
    user !== undefined && (credentials?.kind ?? 'anonymous') !== 'anonymous'
      ? 'user and credentials exclude each other: the credentials name the user'
      : undefined,
  credentials: {
    absent:
      'the delegation token in the file that HADOOP_TOKEN_FILE_LOCATION names, or the user name',
    one: "a delegation token: its URL-safe text, or Hadoop's token file",
    two: 'a user name and its password, for a gateway such as Knox',
  },
  variables: ['HADOOP_USER_NAME', 'HADOOP_TOKEN_FILE_LOCATION'],
  secrets: [['delegation=', /(delegation=)[^&\s"']+/gi]],
  caveats: [
    'WebHDFS has no checksum that can be compared: the data nodes check their blocks as they read them',
  ],
  advice: {
    ufs_credentials:
      'fetch a new delegation token (hdfs fetchdt) into the file that credentials=file:/PATH names',
    ufs_forbidden: 'check user= or credentials= of the store, and the permissions in HDFS',
    ufs_not_found: 'check the directory in the path of the store',
    ufs_unavailable:
      'check that nameNodes= names the HTTP ports of all name nodes, and that this host reaches the data nodes by their names',
  },
};

function isAddress(text: string): boolean {
  return AUTHORITY.test(text) && URL.canParse(`http://${text}`);
}
