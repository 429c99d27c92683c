/**
 * What describes a kind of store. Paths, the configuration, `mount add`, OpenAPI, help, doctor, health,
 * the console and the redaction of logs all follow from these values: `table.ts` lists them, and no
 * other file names a scheme.
 *
 * Every thread and the console import the table. So a kind is plain data and pure functions.
 */
import type { ErrorCode } from '../base/errors.ts';
import type { MountConfig } from './mounts.ts';
import type { UnderStoreDependencies } from './dependencies.ts';

/** `scheme://authority/key`. */
export interface PathParts {
  readonly scheme: string;
  readonly authority: string;
  /** Without the slash after the authority. */
  readonly key: string;
}

/** A setting of a mount: one of some words, true or false, or a text. It never holds a secret. */
export type Setting = { readonly description: string } & (
  | { readonly values: readonly string[] }
  | { readonly isFlag: true }
  /** `expected` follows the word "expected" in the message about a text that does not match. */
  | { readonly pattern: Pick<RegExp, 'test'>; readonly expected: string }
);

export type Settings = Readonly<Record<string, Setting>>;

/** A mount with the settings of its kind, which have been checked. */
export type MountOf<Own extends Settings> = MountConfig & {
  readonly [Name in keyof Own as string extends Name ? never : Name]?: Own[Name] extends {
    readonly values: readonly (infer Value)[];
  }
    ? Value
    : Own[Name] extends { readonly isFlag: true }
      ? boolean
      : string;
};

/** Where the S3 port shows a mount: the path of a key is `base` and the key. */
export interface BucketPlace {
  /** Absent: the mount is a bucket only by `bucket=NAME`. */
  readonly name?: string;
  /** Ends with a slash. */
  readonly base: string;
}

/** A word in lower case that all matches have, and a global pattern whose first group is no secret. */
export type SecretPattern = readonly [hint: string, pattern: RegExp];

type Environment = UnderStoreDependencies['env'];

export interface StoreKind<Own extends Settings = Settings> {
  /** For people: `Azure Blob Storage`. */
  readonly title: string;
  readonly schemes: readonly string[];
  /** How a mount is written, for messages and help: `az://account/container[/prefix]`. */
  readonly form: string;
  /** Why this can be no path of the store, as the rest of a sentence that begins with the path. */
  pathFault(path: PathParts): string | undefined;
  /** The canonical path, if the text is another spelling of a path of this kind. */
  respell?(text: string): string | undefined;
  /** Why this text, a name of the kind's service, cannot be mounted, and what to mount in its place. */
  refusal?(text: string): string | undefined;
  /** The path of this kind that is probably meant by an address of its service outside every mount. */
  meantBy?(address: string): string | undefined;
  /**
   * For a store whose directories have revisions, and whose versions are hashes. `root` is the directory
   * that contains the path: `plain` itself, or `plain@revision`.
   */
  revisionOf?(path: string): { readonly plain: string; readonly root: string } | undefined;
  /** Whether Ringload makes this file. No filter drops it, and no directory shows it. */
  isOwnFile?(path: string): boolean;
  /** The usual mount for a path, such as its bucket. Absent: `scheme://authority`. */
  mountOf?(path: PathParts): string;
  /** Absent: named after the last segment of the mount's path, with keys relative to that path. */
  bucketOf?(mount: MountOf<Own>, env: Environment): BucketPlace;
  /** True: the mount is a bucket only by `bucket=NAME`, because released versions kept it from S3 clients. */
  isPrivate?(mount: MountOf<Own>, env: Environment): boolean;
  /** True: some stores of this kind keep a version for other bytes, and its ranges obey `timed-versions.ts`. */
  readonly mayKeepVersions?: true;
  /** The store can keep replaced objects. `silently`: by soft delete, which no response to a write shows. */
  readonly keepsReplaced?: 'with version ids' | 'silently';
  /** Released versions have its buckets, so no mount of a later kind takes their names. */
  readonly keepsBucketNames?: boolean;
  /** Where the peer reaches the store, without secrets. Absent: the setting `endpoint`. */
  endpointOf?(mount: MountOf<Own>, env: Environment): string;

  /** Besides `credentials`, `freshness` and `bucket`. Kinds may share a setting, and its values. */
  readonly settings: Own;
  /** Settings of other kinds that released versions accept for this one. They have no effect. */
  readonly ignores?: readonly string[];
  /** Why the mount cannot work, although each setting is well-formed. It never repeats a value. */
  mountFault?(mount: MountOf<Own>): string | undefined;
  /** What `credentials=` may name besides `anonymous`: descriptions, by the number of secrets. */
  readonly credentials?: {
    /** Who the peer is without the setting. */
    readonly absent: string;
    /** `env:NAME`, `file:/PATH`. */
    readonly one?: string;
    /** `env:NAME:NAME`, `file:/PATH:/PATH`. */
    readonly two?: string;
  };
  /** The environment variables that the store reads. A name that ends with `_` is a prefix. */
  readonly variables?: readonly string[];
  /** They are removed from logs and messages, and refused in paths and settings. */
  readonly secrets?: readonly SecretPattern[];

  /** True for a file system of the hosts: it has links, and only the configuration mounts it. */
  readonly isDirectory?: boolean;
  /** Promises of a load that the store's protocol cannot keep. A report repeats these sentences. */
  readonly caveats?: readonly string[];
  /** True if a listing may leave out files that exist, so that a load has not seen all names. */
  readonly listsPartly?: boolean;
  /** True if a mount is sound although its listing is refused, as by a policy that allows only reads. */
  readonly mayRefuseListing?: boolean;
  /** Whether the path lies above what the store can list. Such a store has a `probe`. */
  hasNoListing?(path: string): boolean;
  /** Why a checksum of the store may be wrong itself. It follows the message about a mismatch. */
  readonly sumCaveat?: string;
  /** What `ringload doctor` advises for an error of the store. */
  readonly advice?: Readonly<Partial<Record<ErrorCode, string>>>;
  /** What it advises for an object without a checksum. Absent: it does not look for checksums. */
  readonly checksumAdvice?: string;
}

/** Also refuses a host or a port that no URL can have. */
function urlLike(form: RegExp): Pick<RegExp, 'test'> {
  return { test: (text) => form.test(text) && URL.canParse(text) };
}

export const ENDPOINT = {
  description: 'the URL of the store, if it is not the usual address of its service',
  pattern: urlLike(/^https?:\/\/[^/?#@\s]+\/?$/),
  expected: 'http(s)://host[:port]',
} as const satisfies Setting;

/** For services that may stand below a path of their host. */
export const ENDPOINT_WITH_PATH = {
  ...ENDPOINT,
  pattern: urlLike(/^https?:\/\/[^/?#@\s]+(?:\/[\w.~-]+)*\/?$/),
  expected: 'http(s)://host[:port][/path]',
} as const satisfies Setting;

export const WRITES = {
  description:
    'what happens when programs write: refused (the default), or live (they write to the store, and readers always see the store as it is)',
  values: ['refused', 'live'],
} as const satisfies Setting;

export const OLD_VERSIONS = {
  description:
    'the role that a load from a lock file needs to fetch versions that the store has replaced or deleted: admin (the default), or load',
  values: ['admin', 'load'],
} as const satisfies Setting;

export const RESPONSE_CHECKSUMS = {
  description:
    "which of the store's checksums are compared with the bytes: verify (the default), thorough (also those that cost further requests), or ignore",
  values: ['verify', 'thorough', 'ignore'],
} as const satisfies Setting;

/** Undefined if the percent-encoding is broken. */
export function percentDecoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}

/** {@link StoreKind.bucketOf} of a store whose authority is the name of a bucket. */
export function ownBucket({ path }: MountConfig): BucketPlace {
  const [scheme = '', , name = ''] = path.split('/');
  return { name, base: `${scheme}//${name}/` };
}

export const BUCKET_NAME = /^(?!\.\.?$)[A-Za-z0-9._-]{1,255}$/;

/** {@link StoreKind.pathFault} of a store whose authority is the name of a bucket. */
export function bucketFault({ authority }: PathParts): string | undefined {
  if (authority === '') return 'has an empty bucket name';
  if (authority.includes('@')) return "has user information ('@') before the bucket";
  if (BUCKET_NAME.test(authority)) return undefined;
  return 'has a bucket name with characters other than letters, digits, . _ -';
}
