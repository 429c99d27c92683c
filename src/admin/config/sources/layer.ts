/**
 * A layer holds the values that one source sets, by option key, each with the place where it was
 * set. When layers are merged, a stronger layer replaces whole values; lists are never joined.
 */
import { RingloadError } from '../../../base/errors.ts';
import { nearest } from '../nearest.ts';
import { withoutCredentials } from '../../../stores/secret-text.ts';

export interface SourcedValue {
  readonly value: unknown;
  /** Shown to users: `flag --host`, `environment RINGLOAD_PEER_HOST`, `ringload.yaml line 3`. */
  readonly origin: string;
}

/** Values by option key. A Map, because keys come from outside the program. */
export type Layer = ReadonlyMap<string, SourcedValue>;

export interface SourceResult {
  readonly layer: Layer;
  /** The preset that this source names. */
  readonly preset: SourcedValue | undefined;
}

export function configInvalid(
  message: string,
  details: Readonly<Record<string, string | number>> = {},
  cause?: unknown,
): RingloadError {
  return new RingloadError('config_invalid', message, { details, cause });
}

export function unknownName(
  what: string,
  name: string,
  known: readonly string[],
  where = '',
): RingloadError {
  const near = nearest(name, known);
  const hint = near === undefined ? '' : `; did you mean ${near}?`;
  return configInvalid(`unknown ${what} ${printable(name)}${where}${hint}`, {
    key: printable(name),
  });
}

const SHOWN_MAX_LENGTH = 80;

/**
 * Makes text from outside the program safe for a message: removes control characters and
 * credentials, and cuts long text.
 */
export function printable(text: string): string {
  const plain = withoutCredentials(
    text.replace(/[^\P{C}]/gu, '?').replace(/(?<=:\/\/)[^/@\s]*@/g, '***@'),
  );
  return plain.length > SHOWN_MAX_LENGTH ? `${plain.slice(0, SHOWN_MAX_LENGTH)}...` : plain;
}

export function lowerFirst(text: string): string {
  return text.slice(0, 1).toLowerCase() + text.slice(1);
}
