/**
 * The settings of mounts, gathered from the table of kinds. The configuration, `mount add`, the record
 * in Raft, OpenAPI and the help all take their names and rules from here.
 */
import { parseFreshness } from '../base/model/path-rule.ts';
import type { CredentialSource, MountSettings } from './mounts.ts';
import { BUCKET_NAME, type Setting, type Settings, type StoreKind } from './kind.ts';
import { STORE_KINDS } from './table.ts';

/** What every mount may have, besides `credentials`. */
export const COMMON_SETTINGS = {
  freshness: {
    description:
      'how long cached files are served without asking the store for their version: immutable (until the file is loaded again; files that were never loaded are looked up only once, and not again after a restart), always (the store is asked for each read), skip (files are never cached), or a duration such as 30s. If it is not set, loaded files follow the store, a little late. It must be the same on all peers; a rule set by `ringload cache rule` for the same path wins over it',
    pattern: { test: isFreshness },
    expected: 'immutable, always, skip or a duration',
  },
  bucket: {
    description:
      'the bucket name of the store at the S3 port, instead of the name derived from its path',
    pattern: BUCKET_NAME,
    expected: 'a name of letters, digits, . _ -',
  },
} as const satisfies Settings;

/** The settings of cluster format 2, in the order of their stored bytes. This list never changes. */
const FORMAT_2_SETTINGS: readonly string[] = [
  'endpoint',
  'region',
  'forcePathStyle',
  'credentials',
  'responseChecksums',
  'requestPayer',
  'freshness',
  'writes',
];

/** The order in which settings are stored and shown. It does not depend on the kinds of a version. */
export function inOrder(names: readonly string[]): string[] {
  const later = new Set(names.filter((name) => !FORMAT_2_SETTINGS.includes(name)));
  return [...FORMAT_2_SETTINGS.filter((name) => names.includes(name)), ...[...later].sort()];
}

/** Of all kinds together. */
export const SETTING_NAMES: readonly string[] = inOrder(STORE_KINDS.flatMap(settingNamesOf));

export function settingNamesOf({ settings, credentials }: StoreKind): string[] {
  const names = Object.keys({ ...settings, ...COMMON_SETTINGS });
  return inOrder(credentials ? [...names, 'credentials'] : names);
}

/** The different forms that the kinds give a setting. None for `credentials`. */
export function settingsNamed(name: string): Setting[] {
  const all: Settings[] = [COMMON_SETTINGS, ...STORE_KINDS.map(({ settings }) => settings)];
  return [...new Set(all.flatMap((each) => ownSetting(each, name) ?? []))];
}

/** How the values of a setting are written, after the word "expected". */
export function expectedOf(setting: Setting): string {
  if ('values' in setting) return anyOf(setting.values);
  return 'isFlag' in setting ? 'true or false' : setting.expected;
}

/** `a, b or c`. */
export function anyOf(words: readonly string[]): string {
  return words.length < 2 ? words.join('') : `${words.slice(0, -1).join(', ')} or ${words.at(-1)}`;
}

/** The ways to write `credentials=` for this kind, with their meaning. */
export function credentialForms({ credentials }: StoreKind): string[] {
  return [
    'anonymous',
    ...(credentials?.one ? [`env:NAME or file:/PATH for ${credentials.one}`] : []),
    ...(credentials?.two ? [`env:NAME:NAME or file:/PATH:/PATH for ${credentials.two}`] : []),
  ];
}

export interface SettingFault {
  /** Absent if the settings are wrong only together. */
  readonly name?: string;
  /** It never repeats a value, which may be a secret. */
  readonly rule: string;
}

/** The first fault of a mount of this kind: of a single setting, or else of all together. */
export function settingFault(
  kind: StoreKind,
  mount: MountSettings & { readonly path: string },
): SettingFault | undefined {
  for (const [name, value] of Object.entries(mount)) {
    const rule = name === 'path' || value === undefined ? undefined : ruleOf(kind, name, value);
    if (rule !== undefined) return { name, rule };
  }
  const rule = kind.mountFault?.(mount);
  return rule === undefined ? undefined : { rule };
}

function ruleOf(kind: StoreKind, name: string, value: unknown): string | undefined {
  const names = settingNamesOf(kind);
  const isIgnored = !names.includes(name);
  if (isIgnored && kind.ignores?.includes(name) !== true) {
    return `a store of ${kind.title} has no ${name}; it has ${names.join(', ')}`;
  }
  if (name === 'credentials') {
    return isIgnored ? undefined : credentialsRule(kind, value as CredentialSource);
  }
  const setting = ownSetting(kind.settings, name) ?? settingsNamed(name)[0];
  return !setting || fits(setting, value) ? undefined : `expected ${expectedOf(setting)}`;
}

function credentialsRule(kind: StoreKind, source: CredentialSource): string | undefined {
  if (source.kind === 'anonymous') return undefined;
  const meaning = kind.credentials?.[source.kind.endsWith('-token') ? 'one' : 'two'];
  return meaning === undefined ? `expected ${credentialForms(kind).join(', or ')}` : undefined;
}

function fits(setting: Setting, value: unknown): boolean {
  if ('isFlag' in setting) return typeof value === 'boolean';
  if (typeof value !== 'string') return false;
  return 'values' in setting ? setting.values.includes(value) : setting.pattern.test(value);
}

function ownSetting(settings: Settings, name: string): Setting | undefined {
  return Object.hasOwn(settings, name) ? settings[name] : undefined;
}

function isFreshness(text: string): boolean {
  try {
    parseFreshness(text);
    return true;
  } catch {
    return false;
  }
}
