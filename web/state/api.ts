/**
 * Requests to the peer that the page came from. Their paths are relative, so that the console works behind
 * a proxy that puts it below a folder. A token is kept until the tab is closed, and is sent as a header.
 */
import { Cell } from './cell.ts';

const TOKEN_KEY = 'ringload.token';

/** What stands between the page and the answers: nothing, a missing token, or a refused one. */
export type Entry = 'open' | 'wants-token' | 'refuses-token';

export const entry = new Cell<Entry>('open');

/** An answer other than 2xx, a part of an answer, or none at all. */
export class Refusal extends Error {
  /** As in `Problem.code`; `unreachable` if no whole answer came. */
  readonly code: string;
  readonly status: number;

  constructor(code: string, status: number, message: string) {
    super(message);
    this.code = code;
    this.status = status;
  }

  static of(thrown: unknown): Refusal {
    return thrown instanceof Refusal ? thrown : new Refusal('internal', 0, String(thrown));
  }

  /** It is an answer about what was asked, such as "not found", and no failure to give one. */
  get isFinal(): boolean {
    return this.status >= 400 && this.status < 500 && ![408, 429].includes(this.status);
  }
}

export interface Request {
  readonly method?: 'GET' | 'POST' | 'DELETE';
  readonly body?: object;
  readonly signal?: AbortSignal;
}

let reads = new AbortController();

/** Fails the reads that wait for a silent peer. They would use up the browser's connections to it. */
export function giveUpReads(): void {
  reads.abort(new Error('the peer is silent'));
  reads = new AbortController();
}

/** Why the text cannot be a token. A browser refuses to send it. */
export function tokenFaultOf(token: string): string | undefined {
  const [odd] = /[^ -~]/u.exec(token) ?? [];
  if (odd === undefined) return undefined;
  const code = (odd.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0');
  return `No token contains ${odd} (U+${code}). Copy it again, without quotes around it.`;
}

export function hasToken(): boolean {
  return sessionStorage.getItem(TOKEN_KEY) !== null;
}

/** An empty token is forgotten. */
export function useToken(token: string): void {
  if (token === '') sessionStorage.removeItem(TOKEN_KEY);
  else sessionStorage.setItem(TOKEN_KEY, token);
  entry.set('open');
}

/** @throws Refusal */
export async function ask<T>(path: string, request: Request = {}): Promise<T> {
  const response = await send(path, request);
  return JSON.parse(await response.text().catch(unreachable)) as T;
}

/** The values of an answer that is a stream of JSON lines. @throws Refusal, also for an `error` line */
export async function* askLines<T extends object>(
  path: string,
  request: Request = {},
): AsyncGenerator<T, void, undefined> {
  const response = await send(path, request);
  for await (const line of textLines(response)) {
    const value = JSON.parse(line) as object;
    if ('error' in value) {
      const { code, detail } = value.error as { code: string; detail: string };
      throw new Refusal(code, response.status, detail);
    }
    yield value as Awaited<T>;
  }
}

/** @param key the same for all attempts of a change @throws Refusal */
export async function send(path: string, request: Request, key = newKey()): Promise<Response> {
  const { method = 'GET', body, signal } = request;
  const token = sessionStorage.getItem(TOKEN_KEY);
  const response = await fetch(path, {
    method,
    headers: {
      ...(token !== null && { Authorization: `Bearer ${token}` }),
      ...(method !== 'GET' && { 'Idempotency-Key': key }),
      ...(body && { 'Content-Type': 'application/json' }),
    },
    cache: 'no-store',
    ...(body && { body: JSON.stringify(body) }),
    signal: AbortSignal.any([signal ?? [], method === 'GET' ? reads.signal : []].flat()),
  }).catch(unreachable);
  if (response.ok) return response;
  if (response.status === 401) {
    // The refusal says nothing about a token that was entered while the request was under way.
    if (sessionStorage.getItem(TOKEN_KEY) !== token) return send(path, request, key);
    entry.set(token === null ? 'wants-token' : 'refuses-token');
  }
  const refusal = await refusalOf(response);
  if (refusal.code === 'peer_paused') return send(path, request, key);
  throw refusal;
}

/** A page without TLS has no `crypto.randomUUID`. */
function newKey(): string {
  return crypto.getRandomValues(new Uint32Array(4)).join('-');
}

/** For a connection that fails, before the answer or within it. */
function unreachable(thrown: unknown): never {
  if (isAbort(thrown)) throw thrown;
  throw new Refusal('unreachable', 0, 'this peer does not answer');
}

/** Whether the page itself has ended the request. */
export function isAbort(thrown: unknown): boolean {
  return thrown instanceof DOMException && thrown.name === 'AbortError';
}

async function refusalOf(response: Response): Promise<Refusal> {
  const { status, statusText } = response;
  try {
    const { code, detail } = (await response.json()) as { code?: string; detail?: string };
    return new Refusal(code ?? 'internal', status, detail ?? statusText);
  } catch {
    return new Refusal('internal', status, `the answer was ${status} ${statusText}`);
  }
}

/** @throws Refusal */
export async function* textLines(response: Response): AsyncGenerator<string, void, undefined> {
  // Without a pipe, whose own promises nobody could catch when the connection breaks.
  const reader = response.body?.getReader();
  if (!reader) return;
  const decoder = new TextDecoder();
  let rest = '';
  try {
    for (;;) {
      const { done, value } = await reader.read().catch(unreachable);
      if (done) break;
      const lines = (rest + decoder.decode(value, { stream: true })).split('\n');
      rest = lines.pop() ?? '';
      yield* lines;
    }
    if (rest !== '') yield rest;
  } finally {
    // What is not read any more ends at the peer, too.
    await reader.cancel().catch(() => undefined);
  }
}

export const query = (values: Readonly<Record<string, string | number | boolean>>): string =>
  `?${Object.entries(values)
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`)
    .join('&')}`;
