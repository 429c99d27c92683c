/**
 * Checks the settings of a mount that shall belong to the cluster. They come from requests and are
 * stored on every peer, so two rules are stricter than those of a configuration file: nothing that
 * looks like a key is accepted, and directories of the hosts cannot be mounted.
 *
 * No message of this file repeats a refused value, because it may be a secret.
 */
import { invalidArgument, type RingloadError } from '../base/errors.ts';
import { lowerFirst, printable } from './sources/layer.ts';
import { nearest } from './nearest.ts';
import { mount as mountSchema } from './schema/data-options.ts';
import { MOUNT_KEYS, parseMountSetting } from './schema/list-items.ts';
import type { MountOptions } from './schema/schema.ts';

/** Settings by name; null: back to the default. */
export type GivenSettings = Readonly<Record<string, unknown>>;

const SECRET_NAME =
  /^(?:aws[-_]?)?(?:(?:access|secret|private|api)[-_]?(?:access[-_]?)?keys?(?:[-_]?id)?|secret|session[-_]?token|token|pass(?:word|wd)?|user(?:name)?)$/i;
const VARIABLE = /^[A-Za-z_][A-Za-z0-9_]*$/;
const OWN_VARIABLE = /^RINGLOAD_/i;
const AWS_KEY_ID = /^A[A-Z]IA[A-Z0-9]{12,}$/;
/** Random text of letters and digits, as stores make it. Names of variables have words and `_`. */
const RANDOM_TEXT = /^(?=.*\d)(?=.*[A-Za-z])[A-Za-z0-9]{16,}$/;

const REMEDY =
  'the state of the cluster keeps no keys; tell where each peer finds them: credentials=env:ID_VARIABLE:SECRET_VARIABLE or credentials=file:/ID_FILE:/SECRET_FILE';

/**
 * Parses `key=value` texts as the command line takes them. Nothing behind the `=` gives the default
 * back.
 * @throws invalid_argument
 */
export function parseMountSettings(texts: readonly string[]): GivenSettings {
  const settings = new Map<string, unknown>();
  for (const text of texts) {
    const equals = text.indexOf('=');
    if (equals <= 0) {
      const message = `setting ${settings.size + 1} is not <name>=<value>: use ${MOUNT_KEYS.join(', ')}`;
      throw invalidArgument(message);
    }
    const [name, value] = [text.slice(0, equals), text.slice(equals + 1)];
    checkName(name);
    if (settings.has(name)) throw invalidArgument(`setting ${name} is given twice`);
    settings.set(name, value === '' ? null : parsed(name, value));
  }
  return Object.fromEntries(settings);
}

function parsed(name: string, value: string): unknown {
  try {
    return parseMountSetting(name, value);
  } catch {
    throw refused(
      name,
      'expected anonymous, env:ID_VARIABLE:SECRET_VARIABLE or file:/ID_FILE:/SECRET_FILE',
    );
  }
}

/** The path of a mount of the cluster. @throws invalid_argument */
export function checkClusterMountPath(path: string): void {
  if (/^s3:\/\/[^/]*@/.test(path)) {
    throw invalidArgument(`the path of the mount has a user or key before the bucket: ${REMEDY}`);
  }
  if (path.startsWith('file://')) {
    const rule =
      'directories of the hosts are mounted by the configuration of the peers (ufs.mounts)';
    throw invalidArgument(`mount ${printable(path)}: ${rule}`);
  }
  const result = mountSchema.shape.path.safeParse(path);
  if (result.success) return;
  const rule = result.error.issues.map(({ message }) => lowerFirst(message)).join('; ');
  throw invalidArgument(`mount '${printable(path)}': ${rule}`);
}

/**
 * The settings of the mount at `path`, checked one by one. Those that are null stay null.
 * @throws invalid_argument naming the setting and the rule
 */
export function checkMountSettings(
  mountPath: string,
  settings: GivenSettings,
): {
  readonly [Key in keyof Omit<MountOptions, 'path'>]?: MountOptions[Key] | null;
} {
  const given = Object.entries(settings).filter(([, value]) => value !== undefined);
  for (const [name] of given) checkName(name);
  const present = Object.fromEntries(given.filter(([, value]) => value !== null));
  const result = mountSchema.safeParse({ path: mountPath, ...present });
  if (!result.success) {
    const [issue] = result.error.issues;
    const name = String(issue?.path[0] ?? 'credentials');
    const isUrl = name === 'endpoint' && String(present['endpoint']).includes('@');
    throw refused(name, isUrl ? REMEDY : lowerFirst(issue?.message ?? 'it is malformed'));
  }
  const { path: _path, ...checked } = result.data;
  if (checked.credentials) checkCredentials(checked.credentials);
  const removed = given.filter(([, value]) => value === null);
  return { ...checked, ...Object.fromEntries(removed) };
}

function checkName(name: string): void {
  if (MOUNT_KEYS.includes(name)) return;
  if (SECRET_NAME.test(name)) throw refused(name, REMEDY);
  const near = nearest(name, MOUNT_KEYS);
  const hint = near === undefined ? `use ${MOUNT_KEYS.join(', ')}` : `did you mean ${near}?`;
  throw invalidArgument(`setting ${printable(name)} of a mount is unknown: ${hint}`);
}

function checkCredentials(source: NonNullable<MountOptions['credentials']>): void {
  const { kind, ...names } = source;
  for (const name of Object.values(names)) {
    if (looksLikeKey(name)) throw refused('credentials', REMEDY);
    if (kind === 'file' && !name.startsWith('/')) {
      throw refused('credentials', 'each file needs its whole path, from / on');
    }
    if (kind.startsWith('env') && !VARIABLE.test(name)) {
      throw refused('credentials', `a name is no name of a variable: ${REMEDY}`);
    }
    if (kind.startsWith('env') && OWN_VARIABLE.test(name)) {
      throw refused('credentials', 'variables that begin with RINGLOAD_ are for Ringload itself');
    }
  }
}

function looksLikeKey(name: string): boolean {
  return AWS_KEY_ID.test(name) || RANDOM_TEXT.test(name);
}

function refused(name: string, rule: string): RingloadError {
  return invalidArgument(`setting ${printable(name)} of a mount is refused: ${rule}`);
}
