/**
 * Loads the configuration. For each option the strongest source wins: flags > environment > file >
 * preset > default. The result is checked against the schema, the relations between options, and
 * the rules for open addresses, and then frozen. Every error is a `config_invalid` that names the
 * option and the place where its value was set.
 */
import type * as z from 'zod';
import { GIB } from '../../base/units.ts';
import {
  CONFIG_PATH_ENV,
  configPathFlag,
  type Environment,
  envValue,
  type Flags,
  readEnvLayer,
  readFlagLayer,
} from './sources/text-sources.ts';
import { SETTING_NAMES } from '../../stores/settings.ts';
import { findConfigFile, readConfigFile, standardPaths, exists } from './sources/files.ts';
import { sizedDirectories, takePercentages } from './disk-shares.ts';
import {
  configInvalid,
  type Layer,
  lowerFirst,
  printable,
  type SourcedValue,
  type SourceResult,
} from './sources/layer.ts';
import {
  CONFIG_OPTIONS,
  configSchema,
  OPTION_BY_KEY,
  type ParsedConfig,
  type RingloadConfig,
  showValue,
} from './schema/schema.ts';
import { presetLayer, type PresetName, presetOf } from './schema/presets.ts';
import { checkPorts, checkRelations } from './schema/relations.ts';
import { type ConfigSecrets, readSecrets } from './secrets.ts';
import { advertisedHost, checkExposure } from './trust.ts';
import { readYamlLayer } from './sources/yaml-source.ts';
import { nearest } from './nearest.ts';
import { sizesOfSmallCache } from './small-caches.ts';

export interface ConfigSources {
  readonly flags?: Flags;
  /** The result of {@link readEnv}. Default: empty. */
  readonly env?: Environment;
  /** The configuration file, which must exist. Wins over `--config` and RINGLOAD_CONFIG. */
  readonly configPath?: string;
  /** Paths to search when no file is named. Default: the standard paths. */
  readonly searchPaths?: readonly string[];
  /** Whether the kernel tells which user has made a connection. Default: it does. */
  readonly namesCallers?: () => boolean;
}

/** The final value of one option and its source, as text for users. */
export interface OptionOrigin {
  readonly key: string;
  /** The value as text; `(hidden)` for a secret. */
  readonly value: string;
  readonly origin: string;
}

export interface LoadedConfig {
  readonly config: RingloadConfig;
  readonly secrets: ConfigSecrets;
  readonly preset: PresetName;
  /** The configuration file that was read; undefined when there was none. */
  readonly configPath: string | undefined;
  /** Whether a flag, a variable or the file has given the option its value: no default and no preset. */
  isSet(key: string): boolean;
  /** Lists every option with its value and source, in the order of the reference page. */
  describeOrigins(): OptionOrigin[];
}

/** Size of the cache directory that is used when none is configured. */
const DEFAULT_CACHE_BYTES = 10 * GIB;

/** @throws config_invalid */
export async function loadConfig(sources: ConfigSources = {}): Promise<LoadedConfig> {
  const { flags = {}, env = {}, namesCallers = () => true } = sources;
  const fromFlags = readFlagLayer(flags);
  const fromEnv = readEnvLayer(env);
  const file = await readFileLayer(sources, flags, env);
  const preset = presetOf(fromFlags.preset ?? fromEnv.preset ?? file?.result.preset);
  const layers = [presetLayer(preset), file?.result.layer, fromEnv.layer, fromFlags.layer];
  // A later layer is the stronger one.
  const given = new Map(layers.flatMap((layer) => [...(layer ?? [])]));
  const merged = await expandHomePaths(given, envValue(env, 'HOME'));

  const { layer, percentages } = takePercentages(merged);
  const parsed = parse(layer);
  const { cache, peer } = parsed;
  cache.directories = await sizedDirectories({ ...cache, ...peer }, percentages);
  const secrets = await readSecrets(parsed);
  const isSet = (key: string): boolean => layers.slice(1).some((each) => each?.has(key));
  const config = complete(parsed, isSet);
  check(config, merged);
  checkExposure({ config, secrets }, namesCallers);
  return {
    config: deepFreeze(config),
    secrets,
    preset,
    configPath: file?.path,
    isSet,
    describeOrigins: () => describeOrigins(config, merged),
  };
}

async function readFileLayer(
  sources: ConfigSources,
  flags: Flags,
  env: Environment,
): Promise<{ path: string; result: SourceResult } | undefined> {
  const named = sources.configPath ?? configPathFlag(flags) ?? envValue(env, CONFIG_PATH_ENV);
  if (named !== undefined) {
    return { path: named, result: readYamlLayer(await readConfigFile(named), named) };
  }
  const homes = standardPaths(envValue(env, 'XDG_CONFIG_HOME'), envValue(env, 'HOME'));
  const found = await findConfigFile(sources.searchPaths ?? homes);
  return found && { path: found.path, result: readYamlLayer(found.text, found.path) };
}

function parse(merged: Layer): ParsedConfig {
  const sections: Record<string, Record<string, unknown>> = {};
  for (const { section, name, key } of CONFIG_OPTIONS) {
    const values = (sections[section] ??= {});
    const sourced = merged.get(key);
    if (sourced) values[name] = sourced.value;
  }
  const result = configSchema.safeParse(sections);
  if (result.success) return result.data;
  const faults = result.error.issues.map((issue) => describeIssue(issue, merged));
  throw configInvalid(listFaults(faults), { key: keyOf(result.error.issues[0]?.path ?? []) });
}

/** Sets the defaults that depend on other values, and removes the secrets. */
function complete(parsed: ParsedConfig, isSet: (key: string) => boolean): RingloadConfig {
  const { secret: _secret, previousSecret: _previous, ...cluster } = parsed.cluster;
  const { dataDir } = parsed.peer;
  const path = `${dataDir.replace(/(?<=[^/])\/+$/, '')}/cache`;
  const { directories } = parsed.cache;
  const { accessKeys: _, ...s3 } = parsed.s3;
  const { regionSizeBytes, segmentSizeBytes } = sizesOfSmallCache(parsed, isSet);
  return {
    ...parsed,
    load: { ...parsed.load, segmentSizeBytes },
    s3: { ...s3, host: s3.host === '' ? parsed.peer.host : s3.host },
    peer: { ...parsed.peer, advertiseHost: advertisedHost(parsed.peer) },
    cluster,
    cache: {
      ...parsed.cache,
      regionSizeBytes,
      directories:
        directories.length > 0 ? directories : [{ path, capacityBytes: DEFAULT_CACHE_BYTES }],
    },
  };
}

function check(config: RingloadConfig, merged: Layer): void {
  const violations = [...checkRelations(config), ...checkPorts(config)];
  if (violations.length > 0) {
    const faults = violations.map(({ key, message }) => {
      const sourced = merged.get(key);
      return sourced ? `${message} (${sourced.origin})` : message;
    });
    throw configInvalid(listFaults(faults), { key: violations[0]?.key ?? '' });
  }
}

function describeOrigins(config: RingloadConfig, merged: Layer): OptionOrigin[] {
  const sections = config as unknown as Readonly<Record<string, Readonly<Record<string, unknown>>>>;
  return CONFIG_OPTIONS.map((option) => {
    const sourced = merged.get(option.key);
    const value = option.secret ? sourced?.value : sections[option.section]?.[option.name];
    return {
      key: option.key,
      value: showValue(option, value),
      origin: sourced?.origin ?? 'default',
    };
  });
}

function deepFreeze<T>(value: T): T {
  if (typeof value === 'object' && value !== null && !Object.isFrozen(value)) {
    Object.freeze(value);
    Object.values(value).forEach(deepFreeze);
  }
  return value;
}

const PATH_OPTION = /(?:Dir|File|\.file)$/;
const DIRECTORIES = 'cache.directories';

/**
 * Replaces `~/` at the beginning of paths by the home directory.
 * @throws config_invalid when there is no home directory, or when a directory named `~` has the data
 * of a peer that took the path literally.
 */
async function expandHomePaths(layer: Layer, home: string | undefined): Promise<Layer> {
  const expanded = new Map<string, SourcedValue>();
  for (const [key, sourced] of layer) {
    const expand = (path: unknown): Promise<unknown> => expandPath(path, { key, home, sourced });
    const { value } = sourced;
    if (key === DIRECTORIES && Array.isArray(value)) {
      const items = value.map(async (item: unknown) =>
        isDirectory(item) ? { ...item, path: await expand(item.path) } : item,
      );
      expanded.set(key, { ...sourced, value: await Promise.all(items) });
    } else {
      expanded.set(
        key,
        PATH_OPTION.test(key) ? { ...sourced, value: await expand(value) } : sourced,
      );
    }
  }
  return expanded;
}

async function expandPath(
  path: unknown,
  { key, home, sourced }: { key: string; home: string | undefined; sourced: SourcedValue },
): Promise<unknown> {
  if (typeof path !== 'string' || !path.startsWith('~/')) return path;
  if (home === undefined) {
    throw configInvalid(`${key}: '${path}' needs HOME, which is not set (${sourced.origin})`, {
      key,
    });
  }
  const meant = `${home.replace(/\/+$/, '')}${path.slice(1)}`;
  if (await exists(`./${path}`)) {
    const message = `${key}: '${path}' means ${meant}, but ./${path} has data of an earlier start. Move it: mv './${path}' '${meant}'`;
    throw configInvalid(`${message} (${sourced.origin})`, { key });
  }
  return meant;
}

function isDirectory(item: unknown): item is { readonly path: unknown } {
  return typeof item === 'object' && item !== null && 'path' in item;
}

/** Most faults that one error message lists. */
const FAULT_MAX_COUNT = 10;

/** Describes a fault in one line: the option, the value, the rule, and where the value was set. */
function describeIssue(issue: z.core.$ZodIssue, merged: Layer): string {
  const key = keyOf(issue.path);
  const sourced = merged.get(key);
  const inner = issue.path
    .slice(2)
    .map((part) => (typeof part === 'number' ? `[${part}]` : `.${String(part)}`))
    .join('');
  const place = sourced ? ` (${sourced.origin})` : '';
  if (issue.code === 'unrecognized_keys') {
    return `${key}${inner} has the unknown key ${suggest(issue.keys)}${place}`;
  }
  const shown = shownInput(key, issue.path.slice(2), sourced?.value);
  return `${key}${inner}${shown}: ${lowerFirst(issue.message)}${place}`;
}

/** Keys of the objects inside lists; used to suggest the right name for an unknown key. */
const INNER_KEYS = [
  'path',
  'capacityBytes',
  'maxBytes',
  ...SETTING_NAMES,
  'kind',
  'accessKeyIdName',
  'secretAccessKeyName',
  'sessionTokenName',
  'accessKeyIdPath',
  'secretAccessKeyPath',
  'sessionTokenPath',
  'tokenName',
  'tokenPath',
];

function suggest(keys: readonly string[]): string {
  return keys
    .map((key) => {
      const near = nearest(key, INNER_KEYS);
      return near === undefined ? printable(key) : `${printable(key)}; did you mean ${near}?`;
    })
    .join(', ');
}

/** The refused value as text; empty when it is secret or not a simple value. */
function shownInput(key: string, path: readonly PropertyKey[], value: unknown): string {
  if (OPTION_BY_KEY.get(key)?.secret !== false) return '';
  let found: unknown = value;
  for (const part of path) {
    found = typeof found === 'object' && found !== null ? Reflect.get(found, part) : undefined;
  }
  const plain = ['string', 'number', 'boolean'].includes(typeof found) || found === null;
  return plain ? ` is '${printable(String(found))}'` : '';
}

export function keyOf(path: readonly PropertyKey[]): string {
  return path.slice(0, 2).map(String).join('.');
}

function listFaults(faults: readonly string[]): string {
  const more = faults.length - FAULT_MAX_COUNT;
  const shown = faults.slice(0, FAULT_MAX_COUNT);
  return (more > 0 ? [...shown, `and ${more} more`] : shown).join('; ');
}

/** Addresses, disks, log and paths of files belong to one host; mounts are compared one by one. */
const OF_ONE_HOST =
  /^(?:peer|log)\.|^(?:cache\.directories|http\.hosts|s3\.host|ufs\.mounts)$|[Pp]ort$|[Ff]iles?$/;
const HIDDEN = '(hidden)';

/** Settings that are meant to be the same on all peers, so that `cluster status` can compare them. */
export function sharedSettings(options: readonly OptionOrigin[]): Record<string, string> {
  return Object.fromEntries(
    options
      .filter(({ key, value }) => !OF_ONE_HOST.test(key) && value !== HIDDEN)
      .map(({ key, value }) => [key, value]),
  );
}
