/** Amazon S3, and stores that speak its protocol. */
import {
  bucketFault,
  ENDPOINT,
  ownBucket,
  RESPONSE_CHECKSUMS,
  OLD_VERSIONS,
  WRITES,
  type MountOf,
  type StoreKind,
} from '../kind.ts';

const settings = {
  endpoint: ENDPOINT,
  region: {
    description: 'the region of the bucket; the default is that of the AWS chain, or us-east-1',
    pattern: /^[a-z0-9-]{1,63}$/,
    expected: 'a region such as us-east-1',
  },
  forcePathStyle: {
    description:
      'whether the bucket is in the path of the URL, and not in the host name; the default is true for every endpoint that is not the usual one of AWS',
    isFlag: true,
  },
  responseChecksums: RESPONSE_CHECKSUMS,
  requestPayer: {
    description: 'agrees to pay for the requests to a bucket with requester pays',
    values: ['requester'],
  },
  writes: WRITES,
  oldVersions: OLD_VERSIONS,
  serverSideEncryption: {
    description:
      'the encryption that writes ask for unless their client names one, for a bucket whose policy demands it',
    values: ['AES256', 'aws:kms', 'aws:kms:dsse'],
  },
  kmsKeyId: {
    description: 'the KMS key for serverSideEncryption, written as the policy of the bucket has it',
    pattern: /^[\w:/.-]{1,2048}$/,
    expected: 'the ARN, id or alias of a KMS key',
  },
} as const;

export type S3Mount = MountOf<typeof settings>;

export const S3: StoreKind<typeof settings> = {
  title: 'Amazon S3, or a store that speaks S3',
  schemes: ['s3'],
  mayKeepVersions: true,
  keepsReplaced: 'with version ids',
  form: 's3://bucket[/prefix]',
  mayRefuseListing: true,
  pathFault: bucketFault,
  respell,
  refusal,
  bucketOf: ownBucket,
  keepsBucketNames: true,
  /** As the client chooses it; the profile of the AWS configuration is not looked at. */
  endpointOf({ endpoint }, env) {
    const given = [endpoint, env['AWS_ENDPOINT_URL_S3'], env['AWS_ENDPOINT_URL']];
    const found = given.find((text) => text !== undefined && text !== '') ?? '';
    // Without a password that a variable may contain.
    return URL.canParse(found) ? new URL(found).origin : 'the endpoint of AWS';
  },
  settings,
  mountFault: ({ serverSideEncryption = '', kmsKeyId }) =>
    kmsKeyId !== undefined && !serverSideEncryption.startsWith('aws:kms')
      ? 'kmsKeyId needs serverSideEncryption=aws:kms or aws:kms:dsse'
      : undefined,
  credentials: { absent: 'the standard AWS chain', two: 'a key id and its secret' },
  variables: ['AWS_', 'KUBERNETES_SERVICE_HOST'],
  secrets: [
    [
      'x-amz-',
      /(x-amz-(?:signature|credential|security-token)(?:=|%3d|["']?:\s*["']?))[^&\s"',;]+/gi,
    ],
  ],
  advice: {
    ufs_forbidden: 'allow these keys to list the bucket and to read its objects',
  },
  checksumAdvice:
    'if the store supports checksums, upload with one, such as --checksum-algorithm CRC32C, which costs a load the least CPU time',
};

const S3_SCHEME = /^s3[an]?:\/\//i;
/** `https://bucket.s3.region.amazonaws.com/key`, also with `s3-region`, `dualstack` and without region. */
const BUCKET_ADDRESS =
  /^https?:\/\/(?:([a-z0-9][a-z0-9.-]*)\.)?s3(?:[.-](?:dualstack\.)?[a-z0-9-]+)?\.amazonaws\.com(?:\.cn)?(?::443)?\/([^?#]*)/i;
/** `https://region.console.aws.amazon.com/s3/buckets/bucket?prefix=key`. */
const CONSOLE_ADDRESS =
  /^https:\/\/[a-z0-9.-]*console\.aws\.amazon\.com\/s3\/(?:buckets|object)\/([^/?#]+)[^?]*\??([^#]*)/i;

/** `arn:aws:s3:::bucket/key`, also of the partitions `aws-cn` and `aws-us-gov`. */
const RESOURCE_NAME = /^arn:aws[a-z-]*:s3:::/i;

/**
 * Other ways to write an S3 path: those of Hadoop, of S3's own addresses, and of AWS's console. An
 * address whose percent-encoding is broken is none.
 */
function respell(text: string): string | undefined {
  if (text.startsWith('s3://')) return text;
  if (RESOURCE_NAME.test(text)) return text.replace(RESOURCE_NAME, 's3://');
  if (S3_SCHEME.test(text)) return text.replace(S3_SCHEME, 's3://');
  try {
    return fromConsole(text) ?? fromAddress(text);
  } catch {
    return undefined;
  }
}

function fromAddress(text: string): string | undefined {
  const [, bucket, path] = BUCKET_ADDRESS.exec(text) ?? [];
  if (path === undefined) return undefined;
  return `s3://${bucket === undefined ? '' : `${bucket}/`}${decodeURIComponent(path)}`;
}

function fromConsole(text: string): string | undefined {
  const [, bucket, query] = CONSOLE_ADDRESS.exec(text) ?? [];
  if (bucket === undefined) return undefined;
  const prefix = new URLSearchParams(query).get('prefix') ?? '';
  return `s3://${decodeURIComponent(bucket)}/${prefix}`;
}

const ARN =
  /^(?:s3:\/\/)?arn:[^:]*:(?<service>s3[a-z-]*):(?<region>[^:]*):(?<account>[^:]*):(?<resource>.*)$/;

/** See "Access point aliases" and "General purpose bucket naming rules" in the user guide of S3. */
function refusal(path: string): string | undefined {
  if (/^s3:\/\/[^/]*--xa?-s3(?:\/|$)/.test(path)) {
    const remedy =
      'use a general purpose bucket, or a directory (file:///…) where Mountpoint for Amazon S3 shows the bucket';
    return `is a directory bucket (S3 Express One Zone), which is not supported: ${remedy}`;
  }
  const { account, region, resource = '' } = ARN.exec(path)?.groups ?? {};
  if (account === undefined) return undefined;
  if (account === '') return `is the ARN of a bucket: write s3://${resource}`;
  if (region === '') {
    return 'is a multi-region access point, which is not supported: use one of its buckets';
  }
  const name = /accesspoint[/:]([^/:]+)/.exec(resource)?.[1] ?? 'name';
  const remedy = `write its alias in place of a bucket, s3://${name}-…-s3alias`;
  return `is the ARN of an access point: ${remedy} (aws s3control get-access-point shows it)`;
}
