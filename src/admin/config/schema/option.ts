/**
 * Functions that create options. An option is a zod schema with extra facts; flags, environment
 * variables, the reference page and `describeOrigins` are generated from these facts. The options
 * themselves are in `schema.ts`.
 */
import { parseBytes, parseDurationMs } from '../../../base/units.ts';
import * as z from 'zod';

/** Determines how text from a flag or the environment is parsed, and how a value is printed. */
export type OptionKind =
  | 'text'
  | 'integer'
  | 'number'
  | 'bytes'
  | 'duration'
  | 'boolean'
  | 'choice'
  | 'list';

/**
 * Sources that may set an option. A secret comes from the environment, or from a file that another
 * option names.
 */
export type OptionSource = 'flag' | 'env' | 'file';

export interface OptionFacts {
  /** One or two sentences: what the option does, and the reason for its default. */
  readonly description: string;
  readonly kind: OptionKind;
  /** Shown between angle brackets in the help text, such as `ms`. */
  readonly placeholder: string;
  /** Shown instead of the default value. */
  readonly defaultText?: string | undefined;
  /** A description of the allowed values; empty when all are allowed. */
  readonly range: string;
  /** The flag name without `--`. Default: made from section and key. */
  readonly flag?: string | undefined;
  readonly sources: readonly OptionSource[];
  readonly secret: boolean;
  /** Tuning that nobody should need. The reference page and the help list it apart. */
  readonly advanced: boolean;
  /** Parses one item of a list. */
  readonly parseItem?: (text: string) => unknown;
  /** Parses the texts within an item that the file has as a map. */
  readonly parseMembers?: ((item: unknown) => unknown) | undefined;
  /** Formats one item of a list, without secrets. */
  readonly formatItem?: (item: unknown) => string;
  /**
   * Whether commas separate list items, also within one flag. In the environment, blanks always
   * separate them.
   */
  readonly splitCommas?: boolean;
}

export const SECOND_MS = 1_000;
export const MINUTE_MS = 60 * SECOND_MS;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;

export const optionFacts = z.registry<OptionFacts>();

const EVERYWHERE: readonly OptionSource[] = ['flag', 'env', 'file'];

interface Described {
  readonly description: string;
  readonly flag?: string;
  readonly defaultText?: string;
  readonly advanced?: boolean;
}

interface Bounded extends Described {
  readonly min: number;
  readonly max: number;
  readonly default: number;
}

/** A whole number without unit: a count, a port, a number of ticks. */
export function integer(option: Bounded & { readonly placeholder?: string }) {
  const schema = z.int().min(option.min).max(option.max).default(option.default);
  const range = rangeOf(option, String);
  return schema.register(optionFacts, facts(option, 'integer', option.placeholder ?? 'n', range));
}

export function fraction(option: Bounded) {
  const schema = z.number().min(option.min).max(option.max).default(option.default);
  return schema.register(optionFacts, facts(option, 'number', 'number', rangeOf(option, String)));
}

/** A size in bytes; text may have a unit (`64MiB`). */
export function bytes(option: Bounded) {
  const schema = bytesValue(option.min, option.max).default(option.default);
  const range = rangeOf(option, showBytes);
  return schema.register(optionFacts, facts(option, 'bytes', 'size', range));
}

/** A duration in milliseconds; text may have a unit (`30s`). */
export function durationMs(option: Bounded) {
  const schema = z
    .preprocess(fromText(parseDurationMs), z.int().min(option.min).max(option.max))
    .default(option.default);
  const range = rangeOf(option, showDurationMs);
  return schema.register(optionFacts, facts(option, 'duration', 'duration', range));
}

export function bytesValue(min: number, max: number) {
  return z.preprocess(fromText(parseBytes), z.int().min(min).max(max));
}

export function text(
  option: Described & {
    readonly default: string;
    readonly placeholder: string;
    readonly schema?: z.ZodString;
    readonly range?: string;
  },
) {
  const schema = (option.schema ?? z.string()).default(option.default);
  const made = facts(option, 'text', option.placeholder, option.range ?? '');
  return schema.register(optionFacts, made);
}

/** A secret. It is read from the environment and then kept only in the secrets object. */
export function secretText(option: Described & { readonly schema: z.ZodString; range: string }) {
  const made = facts(option, 'text', 'secret', option.range);
  return option.schema
    .exactOptional()
    .register(optionFacts, { ...made, secret: true, sources: ['env'], defaultText: 'none' });
}

export function toggle(option: Described & { readonly default: boolean }) {
  const schema = z.boolean().default(option.default);
  return schema.register(optionFacts, facts(option, 'boolean', '', 'true or false'));
}

export function choice<const Value extends string>(
  option: Described & {
    readonly values: readonly [Value, ...Value[]];
    readonly default: NoInfer<Value>;
  },
) {
  const schema = z.enum(option.values).default(option.default as never);
  const range = option.values.join(', ');
  return schema.register(optionFacts, facts(option, 'choice', option.values.join('|'), range));
}

/** Several values: a repeatable flag, a separated list in the environment, a YAML sequence. */
export function list<Item extends z.ZodType>(
  option: Described & {
    readonly item: Item;
    readonly maxCount: number;
    readonly placeholder: string;
    readonly range: string;
    readonly defaultText: string;
    readonly splitCommas?: boolean;
    readonly parseItem: (text: string) => unknown;
    readonly parseMembers?: (item: unknown) => unknown;
    readonly formatItem: (item: unknown) => string;
  },
) {
  const schema = z.array(option.item).max(option.maxCount).default([]);
  const { splitCommas = false, parseItem, parseMembers, formatItem } = option;
  const made = facts(option, 'list', option.placeholder, option.range);
  return schema.register(optionFacts, {
    ...made,
    splitCommas,
    parseItem,
    parseMembers,
    formatItem,
  });
}

const SIZE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'] as const;

/** Prints a size in the largest unit that divides it: 8388608 is `8MiB`. */
export function showBytes(size: number): string {
  let value = size;
  let unit = 0;
  while (value >= 1024 && value % 1024 === 0 && unit < SIZE_UNITS.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${value}${SIZE_UNITS[unit] ?? 'B'}`;
}

const DURATION_UNITS = [
  ['d', DAY_MS],
  ['h', HOUR_MS],
  ['m', MINUTE_MS],
  ['s', SECOND_MS],
] as const;

/** Prints a duration in the largest unit that divides it: 30000 is `30s`. */
export function showDurationMs(milliseconds: number): string {
  for (const [unit, size] of DURATION_UNITS) {
    if (milliseconds >= size && milliseconds % size === 0) return `${milliseconds / size}${unit}`;
  }
  return `${milliseconds}ms`;
}

function rangeOf({ min, max }: Bounded, show: (value: number) => string): string {
  return `${show(min)} to ${show(max)}`;
}

function facts(
  option: Described,
  kind: OptionKind,
  placeholder: string,
  range: string,
): OptionFacts {
  const { description, flag, defaultText, advanced = false } = option;
  const access = { sources: EVERYWHERE, secret: false };
  return { description, flag, defaultText, advanced, kind, placeholder, range, ...access };
}

/** Converts text with a unit to a number. Other values go unchanged to the check of the number. */
function fromText(parse: (text: string) => number) {
  return (value: unknown, context: z.RefinementCtx): unknown => {
    if (typeof value !== 'string') return value;
    try {
      return parse(value.trim());
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error);
      context.addIssue({ code: 'custom', message, input: value });
      return z.NEVER;
    }
  };
}
