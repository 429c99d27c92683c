/** Reads the JSON documents of stores. Nothing in them has a type before it is checked. */
import { MalformedDocument } from './failures.ts';

/**
 * Each takes some 60 bytes of memory, however short its text is. The largest real document is a
 * directory of HDFS with a million names, and has an object for each.
 */
const CONTAINER_MAX_COUNT = 4_000_000;

export type Members = Readonly<Record<string, unknown>>;

/** @throws SyntaxError, which `HttpStore.document` reports as a malformed response */
export function jsonOf({ text }: { readonly text: string }): unknown {
  // Brackets in strings count too: the limit leaves room for them.
  const opening = /[[{]/g;
  for (let count = 1; text.length > CONTAINER_MAX_COUNT && opening.test(text); count++) {
    if (count > CONTAINER_MAX_COUNT)
      throw new MalformedDocument(`it has more than ${CONTAINER_MAX_COUNT} objects and lists`);
  }
  return JSON.parse(text);
}

export function isObject(value: unknown): value is Members {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** What is no object has no members. */
export function membersOf(value: unknown): Members {
  return isObject(value) ? value : {};
}

/** Half of a surrogate pair is no text: no request could name it. */
export function isText(value: unknown): value is string {
  return typeof value === 'string' && !/\p{Cs}/u.test(value);
}

export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** A member that may be missing or null. @throws MalformedDocument if it is of another type */
export function memberOf<T>(
  members: Members,
  name: string,
  isOfType: (value: unknown) => value is T,
): T | undefined {
  const value = members[name] ?? undefined;
  if (value === undefined || isOfType(value)) return value;
  throw new MalformedDocument(`${name} has a wrong type`);
}

export function listOf<T>(
  isItem: (value: unknown) => value is T,
): (value: unknown) => value is readonly T[] {
  return (value): value is readonly T[] => Array.isArray(value) && value.every(isItem);
}
