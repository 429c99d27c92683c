/**
 * Parses list items from flags and environment variables. (The configuration file has list items as
 * YAML.)
 *
 * A mount is `URI[,key=value…]`. A comma separates only when a known key follows it, because a path
 * may contain commas.
 */
import type { RingloadError } from '../../../base/errors.ts';
import { SETTING_NAMES, settingsNamed } from '../../../stores/settings.ts';
import { nearest } from '../nearest.ts';
import { configInvalid, printable } from '../sources/layer.ts';

/** What people try as settings for the secrets themselves. */
export const SECRET_NAME =
  /^(?:aws[-_]?)?(?:(?:access|account|secret|private|api)[-_]?(?:access[-_]?)?keys?(?:[-_]?id)?|(?:client[-_]?)?secret|(?:session|sas|access)[-_]?token|token|sas|connection[-_]?string|pass(?:word|wd)?)$/i;

const MOUNT_SPLIT = new RegExp(`,(?=(?:${SETTING_NAMES.join('|')})=)`);

/**
 * The path of a mount, and its settings as `key=value`.
 * @throws config_invalid for a mistyped setting
 */
export function splitMount(text: string): readonly [path: string, ...settings: string[]] {
  const [path = '', ...settings] = text.split(MOUNT_SPLIT);
  // Behind a setting it would be repeated as a part of that one, and behind the path stored with it.
  const secret = [...text.matchAll(/,([\w-]+)=/g)].find(([, name = '']) => SECRET_NAME.test(name));
  if (secret) {
    const rule = `has the setting ${secret[1] ?? ''}, but the settings of a store hold no secret: name its variable or file in credentials=`;
    throw malformed(text.slice(0, secret.index), rule);
  }
  for (const [, name = ''] of [path, ...settings].join(' ').matchAll(/,([A-Za-z]+)=/g)) {
    const meant = nearest(name, SETTING_NAMES);
    if (meant !== undefined) {
      throw malformed(text, `has the unknown setting ${name}: did you mean ${meant}?`);
    }
  }
  return [path, ...settings];
}

/** `s3://bucket/prefix,endpoint=http://127.0.0.1:9000,credentials=anonymous`. */
export function parseMount(text: string): unknown {
  const [path, ...settings] = splitMount(text);
  const mount: Record<string, unknown> = { path };
  for (const setting of settings) {
    const equals = setting.indexOf('=');
    const [key, value] = [setting.slice(0, equals), setting.slice(equals + 1)];
    if (Object.hasOwn(mount, key)) throw malformed(text, `sets ${key} twice`);
    mount[key] = parseMountSetting(key, value);
  }
  return mount;
}

/** A mount of the configuration file may have its credentials as `--mount` writes them. */
export function parseMountMembers(item: unknown): unknown {
  const { credentials } = (item ?? {}) as { readonly credentials?: unknown };
  if (typeof credentials !== 'string') return item;
  return { ...(item as object), credentials: parseCredentials(credentials) };
}

/** The value of one setting, as the configuration file would have it. @throws config_invalid */
export function parseMountSetting(key: string, value: string): unknown {
  if (key === 'credentials') return parseCredentials(value);
  const isFlag = settingsNamed(key).some((setting) => 'isFlag' in setting);
  if (isFlag && (value === 'true' || value === 'false')) return value === 'true';
  return value;
}

/**
 * `anonymous`, `env:ID_NAME:SECRET_NAME[:TOKEN_NAME]` or `file:ID_PATH:SECRET_PATH[:TOKEN_PATH]`, or
 * the one name of a single secret.
 */
function parseCredentials(text: string): unknown {
  const [kind, id, secret, token, ...rest] = text.split(':');
  if (kind === 'anonymous' && id === undefined) return { kind };
  if (id && secret === undefined) {
    if (kind === 'env') return { kind: 'env-token', tokenName: id };
    if (kind === 'file') return { kind: 'file-token', tokenPath: id };
  }
  if ((kind !== 'env' && kind !== 'file') || !id || !secret || rest.length > 0) {
    // The text may be the secret itself.
    throw configInvalid(
      'credentials is not anonymous, env:NAME[:NAME[:NAME]] or file:PATH[:PATH[:PATH]]',
    );
  }
  if (kind === 'env') {
    const names = { kind, accessKeyIdName: id, secretAccessKeyName: secret };
    return token ? { ...names, sessionTokenName: token } : names;
  }
  const paths = { kind, accessKeyIdPath: id, secretAccessKeyPath: secret };
  return token ? { ...paths, sessionTokenPath: token } : paths;
}

export function formatMount(item: unknown): string {
  const mount = item as Readonly<Record<string, unknown>>;
  return [String(mount['path']), ...formatMountSettings(mount)].join(',');
}

/** The settings of a mount, each as `key=value`. */
export function formatMountSettings(mount: Readonly<Record<string, unknown>>): string[] {
  return SETTING_NAMES.filter((key) => mount[key] !== undefined).map(
    (key) => `${key}=${key === 'credentials' ? formatCredentials(mount[key]) : String(mount[key])}`,
  );
}

/**
 * Names and paths of credentials may be shown; the secrets that they refer to are not read here.
 */
function formatCredentials(item: unknown): string {
  const [kind = '', ...names] = Object.values(item as Readonly<Record<string, string>>);
  return [kind.replace('-token', ''), ...names].join(':');
}

/** `/mnt/disk1=100GiB`. The last `=` separates path and size. */
export function parseCacheDirectory(text: string): unknown {
  const equals = text.lastIndexOf('=');
  if (equals <= 0) throw malformed(text, 'is not <path>=<size>');
  return { path: text.slice(0, equals), capacityBytes: text.slice(equals + 1) };
}

export function formatCacheDirectory(item: unknown): string {
  const { path, capacityBytes } = item as { path: string; capacityBytes: number | string };
  return `${path}=${capacityBytes}`;
}

function malformed(text: string, rule: string): RingloadError {
  return configInvalid(`'${printable(text)}' ${rule}`);
}
