/** The secrets of a peer. They come from the environment or from files that the configuration names. */
import { textOf } from '../../base/text/saved-text.ts';
import type { AccessList } from '../../auth/access-list.ts';
import { configInvalid, lowerFirst } from './sources/layer.ts';
import { KEY_PAIR, parseAccessList } from '../../auth/access-file.ts';
import { readPrivateFile, readSecretFile } from './sources/files.ts';
import { configSchema, type ParsedConfig } from './schema/schema.ts';

/**
 * Holds the secrets in a separate object that neither JSON nor `util.inspect` prints. So logging a
 * configuration, or an object that contains one, cannot reveal secrets.
 */
export class ConfigSecrets {
  readonly #clusterSecret: string | undefined;
  readonly #previousClusterSecret: string | undefined;
  readonly #s3AccessKeys: ReadonlyMap<string, string>;
  readonly #access: AccessList | undefined;

  constructor(
    clusterSecret?: string,
    previousClusterSecret?: string,
    s3AccessKeys: ReadonlyMap<string, string> = new Map(),
    access?: AccessList,
  ) {
    this.#clusterSecret = clusterSecret;
    this.#previousClusterSecret = previousClusterSecret;
    this.#s3AccessKeys = s3AccessKeys;
    this.#access = access;
    Object.freeze(this);
  }

  /** Undefined when peers do not authenticate each other. */
  get clusterSecret(): string | undefined {
    return this.#clusterSecret;
  }

  /**
   * An old secret that this peer accepts but does not send, so that the secret can be changed while
   * the cluster runs.
   */
  get previousClusterSecret(): string | undefined {
    return this.#previousClusterSecret;
  }

  /** The secret in use and, while the secret changes, the previous one. */
  get clusterSecrets(): readonly string[] {
    return [this.#clusterSecret, this.#previousClusterSecret].filter(
      (secret) => secret !== undefined,
    );
  }

  /** Secrets of S3 clients by access key id. */
  get s3AccessKeys(): ReadonlyMap<string, string> {
    return this.#s3AccessKeys;
  }

  /** The principals of `access.file` at the start. Undefined: there is no such file. */
  get access(): AccessList | undefined {
    return this.#access;
  }

  /** All secret values, so that the logger can remove them. */
  values(): string[] {
    const ofPrincipals = [...(this.#access?.keys.values() ?? [])].map(({ secret }) => secret);
    return [...this.clusterSecrets, ...this.#s3AccessKeys.values(), ...ofPrincipals];
  }

  toJSON(): string {
    return '(hidden)';
  }
}

/**
 * @throws config_invalid when a secret is given twice, is too short, is in a file that others can
 *   read, or when there is a previous secret but no current one.
 */
export async function readSecrets({
  cluster,
  s3,
  access,
}: Pick<ParsedConfig, 'cluster' | 's3' | 'access'>): Promise<ConfigSecrets> {
  const current = await readSecret('secret', cluster.secret, cluster.secretFile);
  const previous = await readSecret(
    'previousSecret',
    cluster.previousSecret,
    cluster.previousSecretFile,
  );
  if (previous !== undefined && current === undefined) {
    throw configInvalid('cluster.previousSecret is given without cluster.secret', {
      key: 'cluster.previousSecret',
    });
  }
  const principals = access.file === '' ? undefined : await readAccess(access.file);
  return new ConfigSecrets(current, previous, await readAccessKeys(s3), principals);
}

/** Reads the file of `access.file`. @throws config_invalid with the line and the rule. */
export async function readAccess(path: string): Promise<AccessList> {
  return parseAccessList(await readPrivateFile(path, 'access.file'), path);
}

async function readSecret(
  name: 'secret' | 'previousSecret',
  given: string | undefined,
  path: string,
): Promise<string | undefined> {
  const key = `cluster.${name}File`;
  if (path === '') return given;
  if (given !== undefined) {
    throw configInvalid(`cluster.${name} and ${key} are both given: keep one`, { key });
  }
  const content = await readSecretFile(path, key);
  const result = configSchema.shape.cluster.shape[name].safeParse(content);
  if (result.success) return result.data;
  const rule = result.error.issues.map((issue) => lowerFirst(issue.message)).join('; ');
  throw configInvalid(`${key}: the content of ${path} is not a valid secret: ${rule}`, { key });
}

async function readAccessKeys(s3: ParsedConfig['s3']): Promise<ReadonlyMap<string, string>> {
  const { accessKeys: given, accessKeysFile: path } = s3;
  const key = 's3.accessKeysFile';
  if (path === '') return parseAccessKeys(given ?? '', 's3.accessKeys');
  if (given !== undefined) {
    throw configInvalid(`s3.accessKeys and ${key} are both given: keep one`, { key });
  }
  const content = await readPrivateFile(path, key);
  const keys = parseAccessKeys(textOf(content), key);
  // Why an error: without key pairs the endpoint would serve everybody.
  if (keys.size === 0) throw configInvalid(`${key}: ${path} has no key pair`, { key });
  return keys;
}

/**
 * Parses key pairs, one per line or separated by commas.
 * @throws config_invalid. The message does not repeat the text, because the text may be a secret.
 */
function parseAccessKeys(text: string, key: string): ReadonlyMap<string, string> {
  const keys = new Map<string, string>();
  const lines = text.split('\n').filter((line) => !line.trimStart().startsWith('#'));
  const pairs = lines.flatMap((line) => line.split(/[\s,]+/)).filter((pair) => pair !== '');
  for (const [position, pair] of pairs.entries()) {
    const [, id = '', secret = ''] = KEY_PAIR.exec(pair) ?? [];
    const where = `${key}: pair ${String(position + 1)}`;
    if (id === '') {
      throw configInvalid(
        `${where} is not id:secret. The id needs 3 or more letters, digits, . _ -; the secret needs 8 or more printable characters`,
        { key },
      );
    }
    if (keys.has(id)) throw configInvalid(`${where} repeats the id ${id}`, { key });
    keys.set(id, secret);
  }
  return keys;
}
