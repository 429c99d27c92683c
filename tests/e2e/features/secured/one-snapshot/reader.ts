/** A program that reads a published directory with the credentials that its environment has. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { cleanEnvironment } from '../../../../support/child.ts';
import { runInside } from '../../../../unit/cli/support/run-inside.ts';
import { signed } from '../../../../unit/http/s3/support.ts';
import { PACKAGE_HOME } from '../../../extended/support/python-tests.ts';
import type { Client } from '../../../fault/doors.ts';

export interface Place {
  /** Where it reads: any peer. */
  readonly client: Client;
  readonly env: Readonly<Record<string, string>>;
  readonly mountpoint: string;
  /** An empty directory. */
  readonly scratch: string;
  /** A reader of many files calls it once, when it has begun. */
  readonly meanwhile: () => Promise<void>;
}

export class Reader {
  readonly place: Place;

  constructor(place: Place) {
    this.place = place;
  }

  rest(target: string, body?: object): Promise<Response> {
    return this.ask(
      this.place.client.peer.restUrl + target,
      this.place.env['RINGLOAD_TOKEN'],
      body,
    );
  }

  worker(target: string): Promise<Response> {
    return this.ask(this.place.client.workerUrl + target, this.place.env['RINGLOAD_TOKEN']);
  }

  hub(target: string, body?: object): Promise<Response> {
    return this.ask(
      `${this.place.client.peer.restUrl}/hf${target}`,
      this.place.env['HF_TOKEN'],
      body,
    );
  }

  s3(method: string, target: string, more: [string, string][] = []): Promise<Response> {
    const { client, env } = this.place;
    const key = {
      keyId: env['AWS_ACCESS_KEY_ID'] ?? '',
      secret: env['AWS_SECRET_ACCESS_KEY'] ?? '',
    };
    const host = new URL(client.peer.s3Url).host;
    const headers = signed({ method, target, host, headers: more, ...key });
    return ok(fetch(client.peer.s3Url + target, { method, headers }));
  }

  ask(url: string, token?: string, body?: object): Promise<Response> {
    const headers = {
      ...(token && { authorization: `Bearer ${token}` }),
      'content-type': 'application/json',
    };
    return ok(fetch(url, { headers, ...(body && { method: 'POST', body: JSON.stringify(body) }) }));
  }

  async command(words: string[], peer = this.place.client.peer.restUrl): Promise<Buffer> {
    const env = { ...this.place.env, RINGLOAD_PEER: peer };
    const { exitCode, bytes, stderr } = await runInside(words, { env });
    if (exitCode !== 0) throw new Error(stderr);
    return bytes;
  }

  /** @returns the numbers that the script prints */
  async python(script: string, peer = this.place.client.peer.restUrl): Promise<number[]> {
    const env = cleanEnvironment({ ...this.place.env, RINGLOAD_PEER: peer });
    const { stdout } = await promisify(execFile)(join(PACKAGE_HOME, 'bin/python'), ['-c', script], {
      env,
    });
    return stdout.trim().split(/\s+/).map(Number);
  }

  /** For a client that cannot be interrupted: its first listing passes only after `meanwhile`. */
  async interrupted<Result>(read: (peer: string) => Promise<Result>): Promise<Result> {
    const { client, meanwhile } = this.place;
    let due: Promise<void> | undefined;
    const relay = createServer((asked, response) => {
      const { url = '', method, headers } = asked;
      const passed = request(client.peer.restUrl + url, { method, headers }, (got) => {
        if (url.startsWith('/v1/files/children')) due ??= meanwhile();
        void Promise.resolve(due).then(() =>
          got.pipe(response.writeHead(got.statusCode ?? 0, got.headers)),
        );
      });
      asked.pipe(passed.on('error', () => response.destroy()));
      response.on('close', () => passed.destroy());
    });
    await once(relay.listen(0, '127.0.0.1'), 'listening');
    try {
      return await read(`http://127.0.0.1:${(relay.address() as AddressInfo).port}`);
    } finally {
      relay.close().closeAllConnections();
    }
  }
}

async function ok(pending: Promise<Response>): Promise<Response> {
  const response = await pending;
  if (response.ok) return response;
  throw new Error(`${response.url}: ${response.status} ${await response.text()}`);
}
