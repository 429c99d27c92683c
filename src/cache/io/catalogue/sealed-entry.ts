/**
 * A JSON value after a checksum that covers the value and its key. A value that is damaged or
 * stored under another key does not pass the check.
 */
import { crc32c } from '@node-rs/crc32';

export const SEAL_LENGTH = 8;

export function sealEntry(key: string, value: unknown): string {
  const text = JSON.stringify(value);
  return sealOf(key, text) + text;
}

/** Undefined when the checksum does not match. */
export function openEntry(key: string, sealed: string): unknown {
  const text = sealed.slice(SEAL_LENGTH);
  return sealed.startsWith(sealOf(key, text)) ? (JSON.parse(text) as unknown) : undefined;
}

function sealOf(key: string, text: string): string {
  // The zero byte separates key and text, so that moving characters from one to the other changes
  // the checksum.
  const crc = crc32c(`${key}\0${text}`);
  return crc.toString(16).padStart(SEAL_LENGTH, '0');
}
