/** The sources whose values are text: flags and environment variables. */
import { RingloadError } from '../../../base/errors.ts';
import { STORE_KINDS } from '../../../stores/table.ts';
import {
  configInvalid,
  type Layer,
  printable,
  type SourcedValue,
  type SourceResult,
  unknownName,
} from './layer.ts';
import { CONFIG_OPTIONS, type ConfigOption, type MountOptions } from '../schema/schema.ts';

// Reads options from command-line flags. The input is the result of a command-line parser: names
// with or without dashes, in kebab or camel case; values are text, true for a flag without a value,
// or an array for a repeated flag.

export type FlagValue = string | number | boolean | readonly string[] | undefined;
export type Flags = Readonly<Record<string, FlagValue>>;

const PRESET_FLAG = '--preset';
const CONFIG_PATH_FLAG = '--config';

/**
 * @throws config_invalid for an unknown flag, a malformed value, or a repeated flag that takes
 *   one value.
 */
export function readFlagLayer(flags: Flags): SourceResult {
  const byName = new Map(
    CONFIG_OPTIONS.flatMap((option) => (option.flagName ? [[option.flagName, option]] : [])),
  );
  const layer = new Map<string, SourcedValue>();
  let preset: SourcedValue | undefined;
  for (const [given, value] of Object.entries(flags)) {
    if (value === undefined) continue;
    const name = flagName(given);
    const origin = `flag ${name}`;
    const option = byName.get(name);
    if (option) layer.set(option.key, { value: parseFlag(option, value, origin), origin });
    else if (name === PRESET_FLAG) preset = { value, origin };
    else if (name !== CONFIG_PATH_FLAG) throw unknownName('flag', name, [...byName.keys()]);
  }
  return { layer, preset };
}

/** The value of `--config`. */
export function configPathFlag(flags: Flags): string | undefined {
  const value = flags['config'] ?? flags[CONFIG_PATH_FLAG];
  if (value === undefined || typeof value === 'string') return value;
  throw configInvalid(`${CONFIG_PATH_FLAG} needs a path`);
}

/** Returns the same name for `dataDir`, `data-dir` and `--data-dir`. */
function flagName(given: string): string {
  const kebab = given.replace(/^--/, '').replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  return `--${kebab}`;
}

function parseFlag(option: ConfigOption, value: NonNullable<FlagValue>, origin: string): unknown {
  if (typeof value === 'boolean' && option.kind === 'boolean') return value;
  if (typeof value === 'boolean')
    throw configInvalid(`${origin} needs a value`, { key: option.key });
  if (option.kind === 'list') {
    return parseItems(option, typeof value === 'object' ? value : [String(value)], origin);
  }
  if (typeof value !== 'object') return parseText(option, String(value), origin);
  throw configInvalid(`${origin} is given ${value.length} times`, { key: option.key });
}

// Reads options from environment variables. Only `readEnv` and `readMountEnv` use `process.env`;
// apart from them, only the libraries of the clouds read their own variables.

export type Environment = Readonly<Record<string, string | undefined>>;

const PREFIX = 'RINGLOAD_';

const PRESET_ENV = 'RINGLOAD_PRESET';
export const CONFIG_PATH_ENV = 'RINGLOAD_CONFIG';
export const FAILPOINTS_ENV = 'RINGLOAD_FAILPOINTS';

/**
 * Variables that begin with `RINGLOAD_` but are not options. The command line reads them, or they
 * are needed to find the configuration.
 */
export const OTHER_ENV_NAMES: Readonly<Record<string, string>> = {
  [CONFIG_PATH_ENV]: 'Configuration file, like `--config`.',
  [PRESET_ENV]: 'Preset, like `--preset`.',
  [FAILPOINTS_ENV]: 'Faults to inject at named steps of `serve`, only for testing Ringload itself.',
  RINGLOAD_PEER: 'Peers that the client commands ask, like `--peer`: `host:port[,host:port…]`.',
  RINGLOAD_TOKEN: 'Bearer token that the client commands send with each request.',
  RINGLOAD_CA_FILE:
    'File with the CA certificates that the client commands trust for `https://` peers, like `--ca-file`.',
  RINGLOAD_SNAPSHOT: '`ringload run --cluster` sets it for its command: the id of the snapshot.',
  RINGLOAD_SNAPSHOT_PATH:
    '`ringload run --cluster` sets it for its command: the versioned path of `--load`, or its ordinary path if it has no snapshot.',
  RINGLOAD_FUSE_RESEND: '`off`: a FUSE mount behaves as it does on a kernel before Linux 6.9.',
};

/** Variables without the prefix that help to find the configuration file. */
const LOCATION_ENV_NAMES = ['XDG_CONFIG_HOME', 'HOME'];

/**
 * Variables that Kubernetes adds to every pod for each service of its namespace. Their names begin
 * with the name of the service, so a service called `ringload` creates `RINGLOAD_…` variables that
 * are not options. They are ignored, so that the peers can start.
 */
const KUBERNETES_LINK =
  /^RINGLOAD_(?:[A-Z0-9_]+_)?(?:SERVICE_HOST|SERVICE_PORT(?:_[A-Z0-9_]+)?|PORT_\d+_(?:TCP|UDP|SCTP)(?:_(?:PROTO|PORT|ADDR))?)$/;
const KUBERNETES_URL = /^(?:tcp|udp|sctp):\/\//;

/** The names by which the chart sets these options. */
const NAMES_IN_CHART = {
  POD_MACHINE: 'RINGLOAD_PEER_MACHINE',
  POD_REJOINS_AFTER_REMOVAL: 'RINGLOAD_PEER_REJOIN_AFTER_REMOVAL',
  POD_REVISION: 'RINGLOAD_PEER_REVISION',
};

/** A copy of the variables that the program uses. */
export function readEnv(): Environment {
  const env: Record<string, string> = {};
  for (const [inChart, name] of Object.entries(NAMES_IN_CHART)) {
    const value = process.env[inChart];
    if (value !== undefined) env[name] = value;
  }
  for (const [name, value] of Object.entries(process.env)) {
    if (value === undefined) continue;
    if (name.startsWith(PREFIX) || LOCATION_ENV_NAMES.includes(name)) env[name] = value;
  }
  return env;
}

const NETWORK_ENV_NAMES = ['HTTP_PROXY', 'HTTPS_PROXY', 'NO_PROXY'].flatMap((name) => [
  name,
  name.toLowerCase(),
]);

/**
 * A copy of the variables that mounts use: those of the kinds of stores, proxies, certificate
 * authorities, and the variables that the mounts' credentials name.
 */
export function readMountEnv(mounts: readonly MountOptions[]): Environment {
  const ofKinds = STORE_KINDS.flatMap(({ variables = [] }) => variables);
  const prefixes = ofKinds.filter((name) => name.endsWith('_'));
  const named = new Set<string>(['SSL_CERT_FILE', ...ofKinds, ...NETWORK_ENV_NAMES]);
  for (const { credentials } of mounts) {
    const { kind, ...names } = credentials ?? { kind: 'anonymous' };
    if (kind.startsWith('env')) for (const name of Object.values(names)) named.add(name);
  }
  return Object.fromEntries(
    Object.entries(process.env).filter(
      ([name]) => named.has(name) || prefixes.some((prefix) => name.startsWith(prefix)),
    ),
  );
}

/**
 * Removes the white space around the variables of stores, as around a secret in a file: a Secret of
 * Kubernetes often ends in a newline. The libraries of the clouds read these variables themselves.
 */
export function trimMountEnv(): void {
  for (const [name, value = ''] of Object.entries(readMountEnv([])))
    process.env[name] = value.trim();
}

/**
 * Reads the options from the environment. An empty variable counts as not set, because compose
 * files and unit files often leave a variable empty.
 * @throws config_invalid for an unknown `RINGLOAD_…` variable or a malformed value.
 */
export function readEnvLayer(env: Environment): SourceResult {
  const byName = new Map(CONFIG_OPTIONS.map((option) => [option.envName, option]));
  const layer = new Map<string, SourcedValue>();
  let preset: SourcedValue | undefined;
  for (const [name, value] of Object.entries(env)) {
    if (!name.startsWith(PREFIX) || value === undefined || value === '') continue;
    const origin = `environment ${name}`;
    const option = byName.get(name);
    if (option) {
      const text = option.secret ? value.trim() : value;
      layer.set(option.key, { value: parseText(option, text, origin), origin });
    } else if (name === PRESET_ENV) {
      preset = { value, origin };
    } else if (!isForeign(name, value)) {
      throw unknownName('environment variable', name, [
        ...byName.keys(),
        ...Object.keys(OTHER_ENV_NAMES),
      ]);
    }
  }
  return { layer: layer satisfies Layer, preset };
}

function isForeign(name: string, value: string): boolean {
  if (Object.hasOwn(OTHER_ENV_NAMES, name) || KUBERNETES_LINK.test(name)) return true;
  return name.endsWith('_PORT') && KUBERNETES_URL.test(value);
}

/** The value of a variable; undefined when it is empty. */
export function envValue(env: Environment, name: string): string | undefined {
  const value = env[name];
  if (value?.includes('\0')) throw configInvalid(`${printable(name)} contains a NUL character`);
  return value === '' ? undefined : value;
}

// Converts the text of a flag or an environment variable to the type of its option. The schema
// handles units, limits and formats.

const NUMBER = /^[+-]?\d+(?:\.\d+)?$/;
const YES = /^(?:true|yes|on)$/i;
const NO = /^(?:false|no|off)$/i;
/** Blanks separate items, but not a size from its unit: `/a=10 GB /b=10 GB` has two items. */
const BETWEEN_ITEMS = /(?<!\d)\s+|\s+(?!(?:b|bytes?|[kmgtp](?:b|i|ib)?)(?:\s|$))/i;

/** @throws config_invalid. For a secret option the message does not contain the text. */
function parseText(option: ConfigOption, text: string, origin: string): unknown {
  switch (option.kind) {
    case 'integer':
    case 'number':
      if (!NUMBER.test(text.trim())) throw malformed(option, text, 'a number', origin);
      return Number(text);
    case 'boolean':
      if (!YES.test(text) && !NO.test(text)) throw malformed(option, text, 'true or false', origin);
      return YES.test(text);
    case 'list':
      return parseItems(option, text.split(BETWEEN_ITEMS), origin);
    case 'text':
    case 'choice':
    case 'bytes':
    case 'duration':
      return text;
  }
}

/**
 * The value in a file: numbers may be in quotes, one value may stand for a list of one, and an item
 * may have the form that its flag takes.
 */
export function parseYamlValue(option: ConfigOption, value: unknown, origin: string): unknown {
  const isPlain =
    option.kind === 'integer' || option.kind === 'number' || option.kind === 'boolean';
  if (typeof value === 'string' && isPlain) return parseText(option, value, origin);
  if (option.kind !== 'list' || value === null) return value;
  const items: readonly unknown[] = Array.isArray(value) ? value : [value];
  return items.flatMap((item) =>
    typeof item === 'string'
      ? parseItems(option, [item], origin)
      : [withOrigin(option, origin, () => option.parseMembers?.(item) ?? item)],
  );
}

/**
 * Parses list items. Each text holds one item, or several where commas separate them.
 * @throws config_invalid
 */
function parseItems(option: ConfigOption, texts: readonly string[], origin: string): unknown[] {
  const items = option.splitCommas ? texts.flatMap((text) => text.split(',')) : texts;
  return items.filter((item) => item.trim() !== '').map((item) => parseItem(option, item, origin));
}

function parseItem(option: ConfigOption, text: string, origin: string): unknown {
  return withOrigin(option, origin, () =>
    option.parseItem ? option.parseItem(text.trim()) : text,
  );
}

/** @throws the error of `parse`, with the option and where it is set */
function withOrigin(option: ConfigOption, origin: string, parse: () => unknown): unknown {
  try {
    return parse();
  } catch (error) {
    if (!(error instanceof RingloadError)) throw error;
    throw configInvalid(`${option.key}: ${error.message} (${origin})`, { key: option.key }, error);
  }
}

function malformed(option: ConfigOption, text: string, what: string, origin: string) {
  const shown = option.secret ? 'the value' : `'${text}'`;
  return configInvalid(`${option.key}: ${shown} is not ${what} (${origin})`, { key: option.key });
}
