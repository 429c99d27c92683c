/** Google Cloud Storage. */
import { bucketFault, ENDPOINT, ownBucket, percentDecoded } from '../kind.ts';
import { RESPONSE_CHECKSUMS, OLD_VERSIONS, WRITES, type MountOf, type StoreKind } from '../kind.ts';

const settings = {
  endpoint: ENDPOINT,
  billingProject: {
    description: 'the Google Cloud project that pays for requests to a bucket with requester pays',
    pattern: /^[a-z0-9][a-z0-9.:-]{0,127}$/,
    expected: 'the id or number of a project',
  },
  responseChecksums: RESPONSE_CHECKSUMS,
  writes: WRITES,
  oldVersions: OLD_VERSIONS,
} as const;

export type GcsMount = MountOf<typeof settings>;

export const GCS: StoreKind<typeof settings> = {
  title: 'Google Cloud Storage',
  schemes: ['gs'],
  keepsReplaced: 'silently',
  form: 'gs://bucket[/prefix]',
  pathFault: bucketFault,
  respell,
  bucketOf: ownBucket,
  endpointOf: (mount, env) => originOf(mount, env) ?? 'STORAGE_EMULATOR_HOST',
  settings,
  credentials: {
    absent: 'application default credentials',
    one: 'a credentials file of Google (JSON), or an access token',
  },
  variables: [
    'GOOGLE_APPLICATION_CREDENTIALS',
    'CLOUDSDK_CONFIG',
    'HOME',
    'GCE_METADATA_HOST',
    'METADATA_SERVER_DETECTION',
    'STORAGE_EMULATOR_HOST',
  ],
  secrets: [
    ['ya29.', /(\bya29\.)[\w.~+/=-]+/g],
    ['x-goog-signature', /(x-goog-signature=)[^&\s"']+/gi],
    ['private_key', /(private_key\\?"\s*:\s*\\?")[^"]+/g],
    ['refresh_token', /(refresh_token(?:=|\\?"\s*:\s*\\?"))[^&\s"]+/g],
    ['client_secret', /(client_secret(?:=|\\?"\s*:\s*\\?"))[^&\s"]+/g],
  ],
  advice: {
    ufs_credentials:
      'give each peer an identity: workload identity, a service account of its machine, GOOGLE_APPLICATION_CREDENTIALS or credentials=file:/PATH; a public bucket needs credentials=anonymous',
    ufs_forbidden:
      'grant the identity roles/storage.objectViewer on the bucket, or roles/storage.objectUser for a store that takes writes; a bucket with requester pays needs billingProject=PROJECT',
    ufs_not_found: 'check the name of the bucket in the path of the store',
  },
};

/** Undefined if the variable of the emulator is malformed. */
export function originOf(
  { endpoint }: { readonly endpoint?: string },
  env: Readonly<Record<string, string | undefined>>,
): string | undefined {
  const given = endpoint ?? (env['STORAGE_EMULATOR_HOST'] || 'https://storage.googleapis.com');
  const url = /^https?:\/\//.test(given) ? given : `http://${given}`;
  return URL.canParse(url) ? new URL(url).origin : undefined;
}

const SCHEME = /^gc?s:\/\//i;
/** The addresses of the XML API, with the bucket in the host or the path, and those for browsers. */
const ADDRESS =
  /^https?:\/\/(?:(?:([a-z0-9][a-z0-9._-]*)\.)?storage\.googleapis\.com|storage\.cloud\.google\.com|console\.cloud\.google\.com\/storage\/browser(?:\/_details)?)(?::443)?\/([^?#]*)/i;

function respell(text: string): string | undefined {
  if (SCHEME.test(text)) return text.replace(SCHEME, 'gs://');
  const [, bucket, path] = ADDRESS.exec(text) ?? [];
  if (path === undefined) return undefined;
  // The console adds its state behind a semicolon.
  const name = percentDecoded(/^\w+:\/\/console/i.test(text) ? path.replace(/;.*/, '') : path);
  return name === undefined ? undefined : `gs://${bucket === undefined ? '' : `${bucket}/`}${name}`;
}
