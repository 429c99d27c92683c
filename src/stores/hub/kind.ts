/**
 * The Hugging Face hub, or a mirror of it. Its paths are `hf://[type/]org/name[@revision]/file`. A
 * slash within a revision is written `%2F`, as the hub's own clients do.
 *
 * A store with a token has a bucket at the S3 port only with `bucket=NAME`. So has a store around it.
 */
import { bucketFault, ENDPOINT_WITH_PATH, RESPONSE_CHECKSUMS, type StoreKind } from '../kind.ts';

const settings = { endpoint: ENDPOINT_WITH_PATH, responseChecksums: RESPONSE_CHECKSUMS } as const;

/**
 * The file of a repository that has its commit and the names of all its files. The hub has no such file:
 * it is made from the hub's responses, and cached like the others.
 */
export const HUB_INDEX_FILE = '.ringload-hub.json';
/** A record without bytes: which index was read last, where no load has brought one. */
export const HUB_NOTE_FILE = '.ringload-hub.seen';

export const DEFAULT_REVISION = 'main';

/** The types of repositories besides `models`. Their paths and addresses begin with the type. */
export const PREFIXED_TYPES: readonly string[] = ['datasets', 'kernels', 'spaces'];
/** For regular expressions. */
export const TYPE_PREFIX = `(?:(?:${PREFIXED_TYPES.join('|')})/)`;
/** The one question to the hub's API that is about an organisation, and not a repository. */
export const OVERVIEW = '/overview';

const PLACE = new RegExp(
  `^(hf://((?:${TYPE_PREFIX}|(?!${TYPE_PREFIX}))([^/@]+/[^/@]+))(?:@([^/]+))?)(?:/(.*))?$`,
  's',
);
/** The web page of an owner or a repository, or one below it. */
const PAGE = new RegExp(
  String.raw`^https?://(?:huggingface|hf)\.co/(${TYPE_PREFIX}?[\w.-]+(?:/[\w.-]+)?)`,
);

/** The hub's library names the type of models too, and leaves the slashes in these revisions. */
const OF_MODELS = /^hf:\/\/models(?:\/|$)/;
const WITH_SLASHES = new RegExp(
  String.raw`(?<=^hf://${TYPE_PREFIX}?[^/@]+/[^/@]+@)refs/(?:convert/[\w.-]+|pr/\d+)(?=/|$)`,
);

/** The canonical path for a spelling of the hub's library. Undefined for all other texts. */
export function respell(text: string): string | undefined {
  if (!text.startsWith('hf://')) return undefined;
  const path = text
    .replace(OF_MODELS, 'hf://')
    .replace(WITH_SLASHES, (revision) => revision.replaceAll('/', '%2F'));
  return path === text ? undefined : path;
}

export interface HubPlace {
  /** `hf://org/name@revision`, as in the paths of its files. */
  readonly root: string;
  /** `org/name` or `type/org/name`. */
  readonly name: string;
  /** `org/name`. */
  readonly id: string;
  /** A branch, a tag or a commit. */
  readonly revision: string;
  /** Empty for the repository itself. */
  readonly file: string;
}

/** Undefined for a path above the repositories. */
export function placeOf(path: string): HubPlace | undefined {
  const [, root, name = '', id = '', revision = DEFAULT_REVISION, file = ''] =
    PLACE.exec(path) ?? [];
  return root ? { root, name, id, revision: revision.replaceAll(/%2F/gi, '/'), file } : undefined;
}

/** Whether it is `org/name` or `name`. */
export function isRepositoryId(id: string): boolean {
  return /^(?:(?!\.\.?\/)[\w.-]{1,96}\/)?(?!\.\.?$)[\w.-]{1,96}$/.test(id);
}

export const HUB: StoreKind<typeof settings> = {
  title: 'the Hugging Face hub',
  schemes: ['hf'],
  form: 'hf://org[/name]',
  pathFault: (path) => (path.authority + path.key === '' ? undefined : bucketFault(path)),
  respell,
  meantBy(address) {
    const name = PAGE.exec(address)?.[1];
    return name === undefined ? undefined : `hf://${name}`;
  },
  revisionOf(path) {
    const place = placeOf(path);
    return place && { plain: `hf://${place.name}`, root: place.root };
  },
  isOwnFile(path) {
    const name = path.includes('/.ringload-hub.') ? placeOf(path)?.file : undefined;
    return name === HUB_INDEX_FILE || name === HUB_NOTE_FILE;
  },
  mountOf: ({ authority, key }) =>
    PREFIXED_TYPES.includes(authority)
      ? `hf://${authority}/${key.split('/')[0] ?? ''}`
      : `hf://${authority}`,
  settings,
  credentials: { absent: 'the token in HF_TOKEN, if it is set', one: 'an access token' },
  ignores: ['region', 'forcePathStyle', 'requestPayer', 'writes'],
  variables: ['HF_TOKEN'],
  hasNoListing: (path) => !PLACE.test(path),
  isPrivate: ({ credentials }, env) =>
    credentials ? credentials.kind !== 'anonymous' : Boolean(env['HF_TOKEN']?.trim()),
  secrets: [['hf_', /(\bhf_)[A-Za-z0-9]{30,}/g]],
  advice: { ufs_forbidden: 'give the token access to the repository' },
};
