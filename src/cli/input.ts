/** The arguments and options that the user typed for a command, with checks. */
import { invalidArgument, toRingloadError } from '../base/errors.ts';
import { parseBytes } from '../base/units.ts';

/** Options are stored by their long names in camel case. */
export class CommandInput {
  readonly args: readonly string[];
  readonly #values: ReadonlyMap<string, unknown>;

  constructor(args: readonly string[], values: Readonly<Record<string, unknown>>) {
    this.args = args;
    this.#values = new Map(Object.entries(values));
  }

  /** True when the flag was given or is on by default (`--no-…`). */
  flag(name: string): boolean {
    return this.#values.get(name) === true;
  }

  text(name: string): string | undefined {
    const value = this.#values.get(name);
    return typeof value === 'string' ? value : undefined;
  }

  /** All values of an option that may be given more than once. */
  list(name: string): readonly string[] {
    const value = this.#values.get(name);
    return Array.isArray(value) ? (value as string[]) : [];
  }

  /** @throws invalid_argument with the option, the value and the range. */
  integer(name: string, bounds: { min: number; max: number; or?: string }): number | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    const value = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN;
    if (value >= bounds.min && value <= bounds.max) return value;
    throw invalidArgument(
      `${flagName(name)} takes a whole number from ${bounds.min} to ${bounds.max}${bounds.or ? ` or ${bounds.or}` : ''}, not '${text}'`,
    );
  }

  /** A size such as `64MiB`, in bytes. @throws invalid_argument with the option and the value. */
  bytes(name: string): number | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    try {
      return parseBytes(text);
    } catch (thrown) {
      throw invalidArgument(`${flagName(name)}: ${toRingloadError(thrown).message}`);
    }
  }

  /** The argument at `index`. The parser has already checked that required arguments exist. */
  argument(index: number): string {
    const value = this.args[index];
    if (value === undefined) throw invalidArgument(`argument ${index + 1} is missing`);
    return value;
  }

  /** All given options, for commands whose options are generated. */
  entries(): readonly (readonly [string, unknown])[] {
    return [...this.#values];
  }
}

export function withoutSlash(path: string): string {
  return path.length > 1 && path.endsWith('/') && !path.endsWith('://') ? path.slice(0, -1) : path;
}

/** `fileFilterRegx` → `--file-filter-regx` */
export function flagName(name: string): string {
  return `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}
