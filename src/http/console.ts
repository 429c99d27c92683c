/**
 * The files of the console, the web page at `/`: `scripts/build.mjs` writes them from `web/`. They hold no
 * data of the cluster, so they want no token, and are there while the peer still waits to join a cluster.
 * What the page shows it asks of the API, under the rules that hold for every client.
 */
import { readdir, readFile } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { extname } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';

/** The port serves them before the table of routes, to everybody. */
export const CONSOLE_ROUTES = ['GET /', 'GET /console/:file'] as const;

const PAGE = 'index.html';
/** The other files. Their names change with their content. */
const FOLDER = '/console/';
const TYPES: Readonly<Record<string, string>> = {
  '.css': 'text/css; charset=utf-8',
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.woff2': 'font/woff2',
};
/** Everything comes from this peer; no text becomes markup or a program. */
const POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "font-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ');

interface ConsoleFile {
  readonly type: string;
  readonly plain: Buffer;
  readonly packed: Buffer;
}

export class ConsoleFiles {
  readonly #folder: URL;
  #files: Promise<ReadonlyMap<string, ConsoleFile>> | undefined;

  /** @param folder read at the first request; may be missing, then there is no console */
  constructor(folder: URL) {
    this.#folder = folder;
  }

  /** @returns false if there is no such file; the request is left alone then */
  async respond(request: IncomingMessage, response: ServerResponse): Promise<boolean> {
    const name = nameOf(request);
    if (name === undefined) return false;
    const file = (await (this.#files ??= readFiles(this.#folder))).get(name);
    if (!file) return false;
    const accepted = request.headers['accept-encoding'] ?? '';
    const isPacked = /\bgzip\b/.test(accepted) && file.packed.length < file.plain.length;
    const body = isPacked ? file.packed : file.plain;
    response.writeHead(200, {
      'Content-Type': file.type,
      'Content-Length': body.length,
      ...(isPacked && { 'Content-Encoding': 'gzip' }),
      Vary: 'Accept-Encoding',
      'Cache-Control': name === PAGE ? 'no-cache' : 'public, max-age=31536000, immutable',
      'Content-Security-Policy': POLICY,
      'Referrer-Policy': 'no-referrer',
      'X-Content-Type-Options': 'nosniff',
    });
    response.end(request.method === 'HEAD' ? undefined : body);
    request.resume();
    return true;
  }
}

/** GET and HEAD of `/`, and of what the page loads. */
export function isForConsole(request: IncomingMessage): boolean {
  return nameOf(request) !== undefined;
}

function nameOf({ method, url = '' }: IncomingMessage): string | undefined {
  if (method !== 'GET' && method !== 'HEAD') return undefined;
  const [path = ''] = url.split('?', 1);
  if (path === '/') return PAGE;
  return path.startsWith(FOLDER) ? path.slice(FOLDER.length) : undefined;
}

async function readFiles(folder: URL): Promise<ReadonlyMap<string, ConsoleFile>> {
  const names = await readdir(folder).catch(() => []);
  const files = names.flatMap((name) => {
    const type = TYPES[extname(name)];
    return type === undefined ? [] : [readOne(folder, name, type)];
  });
  return new Map(await Promise.all(files));
}

async function readOne(folder: URL, name: string, type: string): Promise<[string, ConsoleFile]> {
  const plain = await readFile(new URL(name, folder));
  return [name, { type, plain, packed: await promisify(gzip)(plain, { level: 9 }) }];
}
