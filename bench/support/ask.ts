/** Requests of a benchmark to its servers, on connections that stay open. `fetch` cannot be given an authority. */
import { once } from 'node:events';
import * as http from 'node:http';
import * as https from 'node:https';
import { buffer } from 'node:stream/consumers';
import { conditions } from './conditions.ts';

export interface Question {
  /** Default GET. */
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
  readonly signal?: AbortSignal;
  /** Default: any of 2xx. */
  readonly status?: number;
}

/** An idle connection is closed before a server would close it. */
const KEPT = { keepAlive: true, timeout: 4000 };
const agents = { plain: new http.Agent(KEPT), secure: new https.Agent(KEPT) };

/** @returns the body @throws unless the status is the expected one */
export async function ask(url: string, question: Question = {}): Promise<Buffer> {
  const { body, status: expected, ...options } = question;
  const ca = conditions().certificates?.authority.cert;
  const request = url.startsWith('https:')
    ? https.request(url, { ...options, ca, agent: agents.secure })
    : http.request(url, { ...options, agent: agents.plain });
  // A later error also ends the response.
  request.on('error', () => undefined);
  const [response] = (await once(request.end(body), 'response')) as [http.IncomingMessage];
  const bytes = await buffer(response);
  const { statusCode: status = 0 } = response;
  if (expected === undefined ? status < 300 : status === expected) return bytes;
  throw new Error(`${url}: ${status} ${String(bytes.subarray(-500))}`);
}

export function post(url: string, value: object): Promise<Buffer> {
  const headers = { 'content-type': 'application/json' };
  return ask(url, { method: 'POST', headers, body: JSON.stringify(value) });
}

export async function jsonOf<T>(body: Promise<Buffer>): Promise<T> {
  return JSON.parse(String(await body)) as T;
}
