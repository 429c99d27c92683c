/** Small files in a directory that peers mount with writes, and what S3 clients read of them. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Peer } from '../../support/peer-process.ts';
import { sendChange } from '../../support/living-client.ts';

export const GONE = 'gone';

export function writableMount(folder: string): string {
  return `file://${folder},bucket=data,writes=live`;
}

/** @returns the keys of new files that hold `old` */
export async function oldFiles(folder: string, name: string, count: number): Promise<string[]> {
  await mkdir(join(folder, name));
  const keys = Array.from({ length: count }, (_, at) => `${name}/${String(at)}`);
  for (const key of keys) await writeFile(join(folder, key), 'old');
  return keys;
}

/**
 * Deletes the file if the text is {@link GONE}.
 * @throws unless the peer acknowledges it
 */
export async function write({ s3Url }: Peer, key: string, text: string): Promise<void> {
  const request = text === GONE ? { method: 'DELETE' } : { method: 'PUT', body: text };
  const response = await sendChange(`${s3Url}/data/${key}`, request);
  const body = await response.text();
  if (!response.ok) throw new Error(`write ${key}: ${String(response.status)} ${body}`);
}

export async function read({ s3Url }: Peer, key: string): Promise<string> {
  const response = await fetch(`${s3Url}/data/${key}`);
  const text = await response.text();
  return response.status === 404 ? GONE : text;
}

/** The different texts that the peer has for these keys. */
export async function textsAt(peer: Peer, keys: readonly string[]): Promise<string[]> {
  return [...new Set(await Promise.all(keys.map((key) => read(peer, key))))];
}
