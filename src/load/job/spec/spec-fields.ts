/** The fields of a load request, with one reader for each kind of value. */
import { EVERY_PEER, parseSelectors, type Copies } from '../../../base/model/copies.ts';
import { utf8Length } from '../../../stores/path.ts';
import { invalidArgument, type RingloadError } from '../../../base/errors.ts';
import { isUuid } from '../../../base/ids.ts';
import { RULE_TIME_MAX_MS } from '../../../base/model/path-rule.ts';
import { parseIsoTimeMs } from '../../../base/text/iso-time.ts';
import { parseDurationMs, parseBytes } from '../../../base/units.ts';
import { canonicalLoadPath, canonicalRoot, quoted, refuseWildcard } from './canonical-path.ts';
import { compileGlobs, compileNameFilter } from './file-filter.ts';
import { canonicalPaths } from './path-list.ts';
import {
  JOB_DEFAULTS,
  JOB_LIMITS,
  JOB_PRIORITIES,
  UNPINNED_INDEX,
  SPEC_FIELDS,
  specFieldOf,
  type JobPriority,
  type JobSpec,
  type SpecField,
} from './spec.ts';

/** Alluxio's requests are read with its rules, see `parse-spec.ts`. */
export type SpecDialect = 'ringload' | 'alluxio';

export interface Given {
  /** As the caller spelled it. */
  readonly name: string;
  readonly value: unknown;
}

export interface IntegerRule {
  readonly fallback: number;
  readonly min: number;
  readonly max: number;
}

function text(given: Given): string {
  if (typeof given.value !== 'string') throw refused(given, 'must be text');
  return given.value;
}

/** A list of texts. One text counts as a list of one. */
export function texts(given: Given): readonly string[] {
  const { value } = given;
  const list: readonly unknown[] = Array.isArray(value) ? value : [value];
  if (!list.every((item) => typeof item === 'string'))
    throw refused(given, 'must be a list of text');
  return list;
}

function wholeNumber(value: unknown): number | undefined {
  const number = typeof value === 'string' && /^-?\d{1,15}$/.test(value) ? Number(value) : value;
  return typeof number === 'number' && Number.isSafeInteger(number) ? number : undefined;
}

function within(given: Given, value: number, rule: { min: number; max: number }): number {
  if (value < rule.min || value > rule.max) {
    throw refused(given, `must be between ${rule.min} and ${rule.max}`);
  }
  return value;
}

/** A whole number of bytes, or a size as text (`64MiB`). */
function bytes(given: Given): number {
  const value = wholeNumber(given.value);
  if (value !== undefined) {
    if (value < 0) throw refused(given, 'must not be negative');
    return value;
  }
  if (typeof given.value !== 'string') throw refused(given, 'must be a size in bytes');
  try {
    return parseBytes(given.value);
  } catch (cause) {
    throw refused(given, 'must be a size such as 1048576 or 1MiB', cause);
  }
}

export function refused(given: Given, rule: string, cause?: unknown): RingloadError {
  const shown =
    typeof given.value === 'string' ? quoted(given.value) : quoted(JSON.stringify(given.value));
  return invalidArgument(`${given.name} ${shown} ${rule}`, { cause });
}

/** Milliseconds since 1970. Accepts that number, or a date with a time zone. */
function timeMs(given: Given): number {
  const { value } = given;
  const number = wholeNumber(value);
  if (number !== undefined && number >= 0) return number;
  const ms = typeof value === 'string' ? parseIsoTimeMs(value) : undefined;
  if (ms !== undefined && ms >= 0) return ms;
  throw refused(
    given,
    'must be a time such as 2026-01-31, 2026-01-31T12:00:00Z or milliseconds since 1970',
  );
}

function pathsFrom(given: Given, dialect: SpecDialect): Pick<JobSpec, 'path' | 'paths'> {
  const { pathsMaxCount, pathsMaxBytes } = JOB_LIMITS;
  const listed = texts(given);
  const hint = 'put a longer list into the under store and name it as index';
  if (listed.length > pathsMaxCount) {
    const rule = `${given.name} has ${listed.length} paths: at most ${pathsMaxCount} are taken; ${hint}`;
    throw invalidArgument(rule);
  }
  if (dialect === 'alluxio') listed.forEach(refuseWildcard);
  const paths = canonicalPaths(listed);
  const byteCount = paths.reduce((sum, path) => sum + utf8Length(path), 0);
  if (byteCount > pathsMaxBytes) {
    const rule = `${given.name} has ${byteCount} bytes of paths: at most ${pathsMaxBytes} are taken; ${hint}`;
    throw invalidArgument(rule);
  }
  const [path] = paths;
  if (path === undefined) throw refused(given, 'must name a path');
  return paths.length === 1 ? { path } : { path, paths };
}

/** The values that were given, by field. */
export class SpecFields {
  readonly #given = new Map<SpecField, Given>();
  readonly #dialect: SpecDialect;

  constructor(input: Readonly<Record<string, unknown>>, dialect: SpecDialect) {
    this.#dialect = dialect;
    for (const name of Object.keys(input)) {
      const field = specFieldOf(name);
      if (field === undefined) {
        if (dialect === 'ringload') throw unknownField(name);
        continue;
      }
      const value = input[name];
      if (value === undefined || value === null) continue;
      if (value === '' && dialect === 'alluxio' && field !== 'path') continue;
      this.#add(field, { name, value });
    }
  }

  /** @throws invalid_argument unless one of path, paths and index is given. */
  roots(): Pick<JobSpec, 'path' | 'paths' | 'index'> {
    const all = (['path', 'paths', 'index'] as const).flatMap((field) => {
      const given = this.#given.get(field);
      return given === undefined ? [] : [{ field, given }];
    });
    const [first, second] = all;
    if (first === undefined) throw invalidArgument('path is missing');
    if (second !== undefined) {
      throw refused(second.given, `is given beside ${first.given.name}: name one of them`);
    }
    if (first.field === 'paths') return pathsFrom(first.given, this.#dialect);
    const canonicalOf = this.#dialect === 'alluxio' ? canonicalLoadPath : canonicalRoot;
    const path = canonicalOf(text(first.given));
    return first.field === 'path' ? { path } : { path, index: UNPINNED_INDEX };
  }

  alias(): string | undefined {
    const given = this.#given.get('alias');
    if (given === undefined) return undefined;
    const alias = text(given);
    if (alias.length < 1 || alias.length > JOB_LIMITS.aliasMaxLength) {
      throw refused(given, `must have 1 to ${JOB_LIMITS.aliasMaxLength} characters`);
    }
    if (isUuid(alias.toLowerCase())) throw refused(given, "must not look like a job's id");
    return alias;
  }

  /** `replicas: all` selects every peer, unless `on` selects some. */
  copies(): Copies & { readonly hasOneCopy?: true } {
    const replicas = this.#given.get('replicas');
    const isAll = typeof replicas?.value === 'string' && replicas.value.toLowerCase() === 'all';
    if (replicas && !isAll && wholeNumber(replicas.value) === undefined) {
      throw refused(replicas, 'must be a whole number, or all');
    }
    const rule = { fallback: JOB_DEFAULTS.replicaCount, min: 1, max: JOB_LIMITS.replicaMaxCount };
    const replicaCount = isAll ? rule.fallback : this.integer('replicas', rule);
    const given = this.#given.get('on');
    const isOne = replicas && !isAll && replicaCount === 1;
    const count = { replicaCount, ...(isOne && { hasOneCopy: true as const }) };
    if (!given) return isAll ? { ...count, on: [EVERY_PEER] } : count;
    return { ...count, on: parseSelectors(given.name, texts(given)) };
  }

  priority(): JobPriority | undefined {
    const given = this.#given.get('priority');
    if (given === undefined) return undefined;
    const priority = JOB_PRIORITIES.find((known) => known === text(given).toLowerCase());
    if (priority === undefined) throw refused(given, `must be ${JOB_PRIORITIES.join(', ')}`);
    return priority;
  }

  /** @throws invalid_argument also for an index file, whose paths no rule can name */
  keepMs(): number | undefined {
    const given = this.#given.get('keep');
    if (given === undefined) return undefined;
    if (this.#given.has('index')) throw refused(given, 'needs path or paths, not index');
    const keepMs = typeof given.value === 'number' ? given.value : durationOf(text(given));
    if (keepMs >= 1000 && keepMs <= RULE_TIME_MAX_MS) return Math.round(keepMs);
    throw refused(given, 'must be a duration from 1s to 366d');
  }

  /** @throws invalid_argument also for fields that do not go with a snapshot, or need one */
  snapshot(): Pick<JobSpec, 'snapshot' | 'keepSnapshots' | 'when'> {
    const { path } = this.roots();
    const marker = this.#given.get('when');
    if (this.boolean('snapshot') !== true) {
      const stray = marker ?? this.#given.get('keepSnapshots');
      if (stray) throw refused(stray, 'needs snapshot');
      return {};
    }
    const several = this.#given.get('index') ?? (this.roots().paths && this.#given.get('paths'));
    if (several) throw refused(several, 'does not go with snapshot, which is of one path');
    for (const field of ['metadataOnly', 'keepDeleted'] as const) {
      if (this.boolean(field)) throw invalidArgument(`snapshot and ${field} exclude each other`);
    }
    const max = JOB_LIMITS.keptSnapshotMaxCount;
    const rule = { fallback: JOB_DEFAULTS.keepSnapshots, min: 1, max };
    const fields = { snapshot: true, keepSnapshots: this.integer('keepSnapshots', rule) } as const;
    if (!marker) return fields;
    const name = text(marker);
    const when = name.startsWith(`${path}/`) ? name.slice(path.length + 1) : name;
    if (when.split('/').some((part) => /^\.{0,2}$/.test(part))) {
      throw refused(marker, `must name a file below ${path}, such as _SUCCESS`);
    }
    canonicalRoot(`${path}/${when}`);
    return { ...fields, when };
  }

  /** @throws invalid_argument also for fields that do not go with it */
  fit(): JobSpec['fit'] {
    const given = this.#given.get('fit');
    if (given === undefined) return undefined;
    const { value } = given;
    const isFlag =
      typeof value === 'boolean' || (typeof value === 'string' && /^(?:true|false)$/i.test(value));
    const fit = isFlag ? this.boolean('fit') : bytes(given);
    if (fit === 0) throw refused(given, 'must be true, or a size above 0');
    if (!fit) return undefined;
    for (const field of ['snapshot', 'metadataOnly'] as const) {
      if (this.boolean(field)) throw invalidArgument(`fit and ${field} exclude each other`);
    }
    return fit;
  }

  globs(field: 'include' | 'exclude'): readonly string[] | undefined {
    const given = this.#given.get(field);
    if (given === undefined) return undefined;
    const globs = texts(given);
    if (globs.length > JOB_LIMITS.globMaxCount) {
      throw refused(
        given,
        `has ${globs.length} globs: at most ${JOB_LIMITS.globMaxCount} are taken`,
      );
    }
    if (globs.length === 0) return undefined;
    compileGlobs(globs, field);
    return globs;
  }

  sizeBytes(field: 'minSize' | 'maxSize'): number | undefined {
    const given = this.#given.get(field);
    return given === undefined ? undefined : bytes(given);
  }

  timeMs(field: 'modifiedAfter' | 'modifiedBefore'): number | undefined {
    const given = this.#given.get(field);
    return given === undefined ? undefined : timeMs(given);
  }

  boolean(field: SpecField): boolean | undefined {
    const given = this.#given.get(field);
    if (given === undefined) return undefined;
    const { value } = given;
    if (typeof value === 'boolean') return value;
    if (typeof value !== 'string') throw refused(given, 'must be true or false');
    const lower = value.toLowerCase();
    if (lower !== 'true' && lower !== 'false' && this.#dialect === 'ringload') {
      throw refused(given, 'must be true or false');
    }
    return lower === 'true';
  }

  integer(field: SpecField, rule: IntegerRule): number {
    const given = this.#given.get(field);
    if (given === undefined) return rule.fallback;
    const value = wholeNumber(given.value);
    if (value === undefined) throw refused(given, 'must be a whole number');
    return within(given, value, rule);
  }

  segmentSizeBytes(fallback: number): number {
    const given = this.#given.get('segmentSize');
    if (given === undefined) return fallback;
    return within(given, bytes(given), {
      min: JOB_LIMITS.segmentSizeMinBytes,
      max: JOB_LIMITS.segmentSizeMaxBytes,
    });
  }

  /** Undefined means unlimited. */
  bandwidthBps(): number | undefined {
    const given = this.#given.get('bandwidth');
    if (given === undefined) return undefined;
    const value = bytes(given);
    return value === 0 ? undefined : value;
  }

  fileFilterRegex(): string | undefined {
    const given = this.#given.get('fileFilterRegex');
    if (given === undefined || given.value === '') return undefined;
    const pattern = text(given);
    compileNameFilter(pattern);
    return pattern;
  }

  #add(field: SpecField, given: Given): void {
    const earlier = this.#given.get(field);
    if (earlier !== undefined && earlier.value !== given.value) {
      throw refused(given, `contradicts ${earlier.name}, another spelling of the same field`);
    }
    this.#given.set(field, given);
  }
}

function unknownField(name: string): RingloadError {
  return invalidArgument(`field ${quoted(name)} is unknown: use ${SPEC_FIELDS.join(', ')}`);
}

/** NaN for other text. */
export function durationOf(text: string): number {
  try {
    return parseDurationMs(text);
  } catch {
    return Number.NaN;
  }
}
