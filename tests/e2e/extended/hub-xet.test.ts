/**
 * The real `hf_xet` downloads from two members and a guest that want tokens, behind a balancer that gives
 * each request to the next one. `install-hub-clients.sh` installs the client.
 */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { createServer, request, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { hf } from '../../../src/admin/config/schema/data-options.ts';
import { hashOf } from '../../../src/auth/access-list.ts';
import { cleanEnvironment } from '../../support/child.ts';
import { Cluster } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { testFolder } from '../../support/temp-folder.ts';
import { TestHub } from '../../support/test-hub.ts';
import { waitFor } from '../../support/wait-for.ts';

const PYTHON = resolve('.cache/hub-clients/bin/python');
const SCRIPT = resolve('tests/e2e/extended/support/hub-xet.py');
const THRESHOLD_BYTES = 1_000_000;
/** More than one xorb, and no multiple of a chunk. */
const SIZE_BYTES = 45_000_001;
const NAME = 'weights/a b.gguf';

class Balancer implements AsyncDisposable {
  /** `STATUS step` of each response. */
  readonly seen: string[] = [];
  /** Runs before a request for a xorb is passed on. It may give another target, or `cut`. */
  onXorb: (target: string) => Promise<string> | string = (target) => target;
  /** The next grant for a repository seems to have expired. */
  shortensGrant = false;
  readonly #server = createServer((incoming, outgoing) => void this.#pass(incoming, outgoing));
  readonly #ports: readonly number[];
  #count = 0;

  constructor(ports: readonly number[]) {
    this.#ports = ports;
  }

  /** @returns its URL */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((closed) => this.#server.close(closed));
  }

  async #pass(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const { url = '', method, headers } = incoming;
    const step = /\/(xorbs|reconstructions|xet-read-token)\//.exec(url)?.[1];
    const given = step === 'xorbs' ? await this.onXorb(url) : url;
    const port = this.#ports[this.#count++ % this.#ports.length];
    const path = given === 'cut' ? url : given;
    const passed = request({ host: '127.0.0.1', port, path, method, headers }, (response) => {
      if (step) this.seen.push(`${response.statusCode} ${step}`);
      if (step === 'xet-read-token' && this.shortensGrant) {
        this.shortensGrant = false;
        response.headers['x-xet-token-expiration'] = '1';
      }
      outgoing.writeHead(response.statusCode!, response.headers);
      response.on('error', () => outgoing.destroy());
      response.pipe(outgoing).on('close', () => response.destroy());
      if (given === 'cut') response.once('data', () => outgoing.destroy());
    });
    incoming.pipe(passed.on('error', () => outgoing.destroy()));
  }
}

requires(existsSync(PYTHON) ? undefined : 'run tests/e2e/extended/install-hub-clients.sh')(
  'hf_xet gets every byte of one version, from any peer',
  async (t) => {
    t.timeout(300_000);
    const home = await testFolder(t, 'xet');
    const accessFile = join(home.path, 'access.yaml');
    const principals = [
      `- {name: ops, role: admin, tokens: ["sha256:${hashOf('ops')}"]}`,
      `- {name: server, role: read, paths: ["hf://org"], tokens: ["sha256:${hashOf('server')}"]}`,
    ];
    await writeFile(accessFile, principals.join('\n'), { mode: 0o600 });
    await using hub = await TestHub.start();
    const [first, second, third] = [1, 2, 3].map(() => randomBytes(SIZE_BYTES));
    hub.commit('org/model', { [NAME]: first!, 'config.json': '{}' });
    await using cluster = await Cluster.start({
      peers: 2,
      mounts: [`hf://org,endpoint=${hub.url}`],
      token: 'ops',
      env: {
        RINGLOAD_ACCESS_FILE: accessFile,
        RINGLOAD_CLUSTER_SECRET: 'the-secret-of-this-test',
        RINGLOAD_HF_XET_THRESHOLD_BYTES: THRESHOLD_BYTES,
      },
    });
    const load = async (): Promise<void> => {
      await cluster.waitForState(await cluster.submit({ path: 'hf://org/model' }), 'SUCCEEDED');
    };
    const peers = [...cluster.peers, await cluster.addGuest()];
    await using balancer = new Balancer(peers.map(({ restPort }) => restPort));
    const client = spawn(PYTHON, [SCRIPT, 'org/model', NAME, String(THRESHOLD_BYTES)], {
      stdio: ['pipe', 'pipe', 'inherit'],
      env: cleanEnvironment({
        HF_ENDPOINT: `${await balancer.listen()}/hf`,
        HF_HOME: home.path,
        HF_TOKEN: 'server',
        HF_HUB_DISABLE_XET: '0',
        HF_HUB_DISABLE_TELEMETRY: '1',
        HF_HUB_DISABLE_PROGRESS_BARS: '1',
        // It asks for the file in ranges, as it does for one of many gigabytes.
        HF_XET_RECONSTRUCTION_MIN_RECONSTRUCTION_FETCH_SIZE: '7mb',
        HF_XET_CLIENT_RETRY_BASE_DELAY: '10ms',
      }),
    });
    t.teardown(() => void client.kill());
    const lines = createInterface(client.stdout)[Symbol.asyncIterator]();
    const next = async (): Promise<unknown> => JSON.parse(String((await lines.next()).value));
    t.is(await next(), hf.parse({}).xetThresholdBytes, 'the limit of the client is the default');
    /** @returns the version that the client has, or its error */
    const download = async (way: string): Promise<number | string> => {
      balancer.seen.length = 0;
      client.stdin.write(`${way}\n`);
      const { path, error } = (await next()) as { path?: string; error: string };
      const bytes = path === undefined ? undefined : await readFile(path);
      return bytes ? 1 + [first, second, third].findIndex((it) => it!.equals(bytes)) : error;
    };
    const countOf = (response: string): number =>
      balancer.seen.filter((it) => it === response).length;

    // Nothing is cached yet. A grant and an address have expired, and a response is cut.
    balancer.shortensGrant = true;
    const faults = [(target: string) => target.replace(/\.\d+\./, '.1.'), () => 'cut'];
    balancer.onXorb = (target) => faults.shift()?.(target) ?? target;
    t.is(await download('file'), 1);
    t.deepEqual([countOf('200 xet-read-token'), countOf('403 xorbs')], [2, 1]);
    t.true(countOf('200 reconstructions') > 2 && countOf('206 xorbs') > 4, String(balancer.seen));

    await load();
    const { sentBytes } = hub;
    t.is(await download('file system'), 1);
    t.is(hub.sentBytes, sentBytes, 'from the caches');
    hub.failure = 500;
    t.is(await download('snapshot'), 1);
    hub.failure = undefined;

    /** The first xorb is of the version before the change, and all others come after it. */
    const changeDuringDownload = (change: () => Promise<void>): void => {
      let changed: Promise<void> | undefined;
      balancer.onXorb = async (target) => {
        if (target.includes('/0-')) return target;
        await (changed ??= waitFor(() => countOf('206 xorbs') > 0, { what: 'a xorb' }).then(
          change,
        ));
        return target;
      };
    };
    changeDuringDownload(async () => {
      hub.commit('org/model', { [NAME]: second! });
      await load();
    });
    t.is(await download('file'), 1, 'the hub still has the commit');

    changeDuringDownload(async () => {
      hub.commit('org/model', { [NAME]: third! });
      hub.squash('org/model');
      await load();
    });
    t.regex(String(await download('file')), /^2$|\b40[49]\b/, 'the old version, or none');
    balancer.onXorb = (target) => target;
    t.is(await download('file'), 3);
  },
);
