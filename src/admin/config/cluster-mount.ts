/**
 * Checks the settings of a mount that shall belong to the cluster. They come from requests and are
 * stored on every peer, so two rules are stricter than those of a configuration file: nothing that
 * looks like a key is accepted, and directories of the hosts cannot be mounted.
 *
 * No message of this file repeats a refused value, because it may be a secret.
 */
import { invalidArgument, type RingloadError } from '../../base/errors.ts';
import { SETTING_NAMES } from '../../stores/settings.ts';
import { withoutRetired } from '../../stores/retired-settings.ts';
import { kindOf, respelled } from '../../stores/table.ts';
import { lowerFirst, printable } from './sources/layer.ts';
import { nearest } from './nearest.ts';
import { mount as mountSchema, mountPath } from './schema/mount.ts';
import { parseMountSetting, SECRET_NAME } from './schema/list-items.ts';
import type { MountOptions } from './schema/schema.ts';
import { withoutCredentials } from '../../stores/secret-text.ts';

/** Settings by name; null: back to the default. */
export type GivenSettings = Readonly<Record<string, unknown>>;

const USER_NAME = /^user(?:name)?$/i;
const VARIABLE = /^[A-Za-z_][A-Za-z0-9_]*$/;
const OWN_VARIABLE = /^RINGLOAD_/i;
const AWS_KEY_ID = /^A[A-Z]IA[A-Z0-9]{12,}$/;
/** Random text of letters and digits, as stores make it. Names of variables have words and `_`. */
const RANDOM_TEXT = /^(?=.*\d)(?=.*[A-Za-z])[A-Za-z0-9]{16,}$/;

/** Base64 with padding, a JSON web token, or a query. */
const ENCODED_TEXT = /[=&]|^eyJ/;

const REMEDY =
  'the state of the cluster keeps no keys; say where each peer finds them: credentials=env:ID_VARIABLE:SECRET_VARIABLE or credentials=file:/ID_FILE:/SECRET_FILE, and for a single secret env:VARIABLE or file:/FILE';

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
      const message = `setting ${settings.size + 1} is not <name>=<value>: use ${SETTING_NAMES.join(', ')}`;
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
      'expected anonymous, env:ID_VARIABLE:SECRET_VARIABLE, file:/ID_FILE:/SECRET_FILE, env:VARIABLE or file:/FILE',
    );
  }
}

/** The path of a mount of the cluster, in its canonical spelling. @throws invalid_argument */
export function checkClusterMountPath(typed: string): string {
  const path = respelled(typed);
  if (/^[^/]*\/\/[^/]*@/.test(path)) {
    throw invalidArgument(
      `the path of the store has a user or key before the bucket or host: ${REMEDY}`,
    );
  }
  if (kindOf(path)?.isDirectory) {
    const rule =
      'a local directory can be a store only through the configuration of the peers (ufs.mounts)';
    throw invalidArgument(`store ${printable(path)}: ${rule}`);
  }
  const result = mountPath.safeParse(path);
  if (result.success) return path;
  const rule = result.error.issues.map(({ message }) => lowerFirst(message)).join('; ');
  throw invalidArgument(`store '${printable(path)}': ${rule}`);
}

/**
 * The settings of the mount at `path`, checked. Those that are null stay null.
 * @param known the settings that the mount has so far
 * @throws invalid_argument naming the setting and the rule
 */
export function checkMountSettings(
  path: string,
  settings: GivenSettings,
  known: GivenSettings = {},
): GivenSettings {
  const given = Object.entries(settings).filter(([, value]) => value !== undefined);
  for (const [name] of given) checkName(name);
  const all: GivenSettings = { ...withoutRetired(known), ...Object.fromEntries(given), path };
  const present = Object.fromEntries(Object.entries(all).filter(([, value]) => value !== null));
  const result = mountSchema.safeParse(present);
  if (!result.success) {
    const [issue] = result.error.issues;
    const name = issue?.path[0]?.toString();
    const rule = lowerFirst(issue?.message ?? 'it is malformed');
    if (name === undefined) throw invalidArgument(`store ${printable(path)}: ${rule}`);
    const isUrl = name === 'endpoint' && /[@?]/.test(String(present['endpoint']));
    throw refused(name, isUrl ? REMEDY : rule);
  }
  const { data } = result;
  for (const [name, value] of given) {
    if (typeof value === 'string' && withoutCredentials(value) !== value)
      throw refused(name, REMEDY);
  }
  if (settings['credentials'] && data.credentials) checkCredentials(data.credentials);
  return Object.fromEntries(given.map(([name]) => [name, data[name] ?? null]));
}

function checkName(name: string): void {
  if (SETTING_NAMES.includes(name)) return;
  if (SECRET_NAME.test(name) || USER_NAME.test(name)) throw refused(name, REMEDY);
  const near = nearest(name, SETTING_NAMES);
  const hint = near === undefined ? `use ${SETTING_NAMES.join(', ')}` : `did you mean ${near}?`;
  throw invalidArgument(`setting ${printable(name)} of a store is unknown: ${hint}`);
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
  if (withoutCredentials(name) !== name) return true;
  if (name.startsWith('/')) return false;
  return AWS_KEY_ID.test(name) || RANDOM_TEXT.test(name) || ENCODED_TEXT.test(name);
}

function refused(name: string, rule: string): RingloadError {
  return invalidArgument(`setting ${printable(name)} of a store is refused: ${rule}`);
}
