/**
 * `FAULT_TOKENS=on`: the peers of a cluster have an access file, and what tests ask of their REST ports
 * carries the token of an administrator. So any suite of real processes also runs with tokens.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hashOf } from '../../src/auth/access-list.ts';

export const SUITE_TOKEN =
  process.env['FAULT_TOKENS'] === 'on' ? 'the-token-of-this-suite' : undefined;

/** For programs that a test runs beside its peers. */
export const SUITE_CLIENT: Readonly<Record<string, string>> =
  SUITE_TOKEN === undefined ? {} : { RINGLOAD_TOKEN: SUITE_TOKEN };

/** For requests that are not made with `fetch`. */
export const SUITE_HEADERS: Readonly<Record<string, string>> =
  SUITE_TOKEN === undefined ? {} : { authorization: `Bearer ${SUITE_TOKEN}` };

/** The same as lines of a request that a test writes itself. */
export const SUITE_LINES = Object.entries(SUITE_HEADERS)
  .map((field) => `${field.join(': ')}\r\n`)
  .join('');

const restPorts = new Set<string>();

/** Makes `fetch` send the token to this port, unless a request has an Authorization header. */
export function sendTokenTo(port: number): void {
  if (SUITE_TOKEN === undefined) return;
  if (restPorts.size === 0) wrapFetch(SUITE_TOKEN);
  restPorts.add(String(port));
}

/** Settings of peers that know the token. The role lets S3 clients read and write without a key pair. */
export async function suiteAccess(folder: string): Promise<Readonly<Record<string, string>>> {
  if (SUITE_TOKEN === undefined) return {};
  const file = join(folder, 'access.yaml');
  const principal = `- {name: suite, role: admin, tokens: ["sha256:${hashOf(SUITE_TOKEN)}"]}\n`;
  await writeFile(file, principal, { mode: 0o600 });
  return { RINGLOAD_ACCESS_FILE: file, RINGLOAD_ACCESS_ANONYMOUS_ROLE: 'load' };
}

function wrapFetch(token: string): void {
  const plain = globalThis.fetch;
  globalThis.fetch = (input, init = {}) => {
    const url = new URL(input instanceof Request ? input.url : input);
    const headers = new Headers(init.headers);
    const isMeant = restPorts.has(url.port) && !headers.has('authorization');
    if (!isMeant) return plain(input, init);
    headers.set('authorization', `Bearer ${token}`);
    return plain(input, { ...init, headers });
  };
}
