/** Real sockets to the addresses of 127.0.7.0/24, through the agents of a store and the book itself. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer, get, type IncomingMessage } from 'node:http';
import { createServer as createSecureServer, get as getSecure } from 'node:https';
import { connect, type LookupFunction } from 'node:net';
import { join } from 'node:path';
import { platform } from 'node:process';
import { text } from 'node:stream/consumers';
import type { TLSSocket } from 'node:tls';
import { Worker } from 'node:worker_threads';
import type { ExecutionContext } from 'ava';
import { classifyFailure } from '../../../../src/stores/kit/failures.ts';
import { createSockets } from '../../../../src/stores/kit/requests/sockets.ts';
import { AddressBook, allowLinkLocal } from '../../../../src/base/net/io/address-book.ts';
import { CertificateAuthority, type Identity } from '../../../support/certificates.ts';
import { freePort } from '../../../support/free-port.ts';
import { requires } from '../../../support/requires.ts';
import { PATIENT_LIMITS } from '../../../support/s3-fixture.ts';
import { silentPort } from '../../../support/silent-port.ts';
import { testFolder } from '../../../support/temp-folder.ts';
import { waitFor } from '../../../support/wait-for.ts';

const onLinux = requires(platform === 'linux' ? undefined : 'Linux (127.0.7.0/24 is loopback)');

const HOST = 'store.test';
const [A, B, C] = ['127.0.7.1', '127.0.7.2', '127.0.7.3'];

class Scene {
  nowMs = 0;
  lookupCount = 0;
  /** What the name resolves to, or the code of the error. */
  answer: readonly string[] | string = [A, B, C];
  /** Every address that a socket of {@link dial} has tried. */
  readonly tried: string[] = [];
  readonly port: number;
  readonly #t: ExecutionContext;

  readonly lookup: LookupFunction = (_host, _options, callback) => {
    this.lookupCount++;
    const { answer } = this;
    if (typeof answer === 'string') callback(Object.assign(new Error(), { code: answer }), []);
    else
      callback(
        null,
        answer.map((address) => ({ address, family: 4 })),
      );
  };
  readonly book = new AddressBook(this.lookup, () => this.nowMs);

  constructor(t: ExecutionContext, port: number) {
    this.#t = t;
    this.port = port;
  }

  /** Servers that respond with their address, and with the name that TLS has asked for. */
  async serve(hosts: readonly string[], identity?: Identity): Promise<void> {
    for (const host of hosts) {
      const server = identity ? createSecureServer(identity) : createServer();
      server.on('request', ({ socket }: IncomingMessage, response: NodeJS.WritableStream) => {
        response.end([host, (socket as TLSSocket).servername].filter(Boolean).join(' '));
      });
      await once(server.listen(this.port, host), 'listening');
      this.#t.teardown(() => server.close().closeAllConnections());
    }
  }

  /**
   * Node gives up an address whose time is over before it looks whether the connection is there. So on
   * a late event loop any address seems silent, unless the socket is patient.
   */
  async dial({ isPatient = true } = {}) {
    const patience = isPatient ? { autoSelectFamilyAttemptTimeout: 60_000 } : {};
    const socket = this.book.connect(HOST, this.port, (options) =>
      connect({ ...options, ...patience }),
    );
    socket.on('connectionAttempt', (address) => this.tried.push(address));
    this.#t.teardown(() => void socket.destroy());
    await once(socket, 'connect');
    return socket;
  }

  /** Where so many sockets that are opened together connect. */
  async reach(count: number): Promise<unknown[]> {
    const sockets = await Promise.all(Array.from({ length: count }, () => this.dial()));
    return sockets.map(({ remoteAddress }) => remoteAddress);
  }
}

const open = async (t: ExecutionContext): Promise<Scene> => new Scene(t, await freePort());

onLinux('addresses: sockets take them in turn, and share one look-up', async (t) => {
  const scene = await open(t);
  await scene.serve([A, B, C]);
  t.deepEqual(await scene.reach(6), [A, B, C, A, B, C]);
  t.is(scene.lookupCount, 1);
});

onLinux('addresses: one that refuses fails no socket, and is left out for a while', async (t) => {
  const scene = await open(t);
  await scene.serve([B, C]);
  t.deepEqual(await scene.reach(1), [B]);
  t.deepEqual(await scene.reach(4), [C, B, C, B]);
  t.deepEqual(scene.tried, [A, B, C, B, C, B]);
  scene.nowMs += 30_000;
  scene.tried.length = 0;
  await scene.reach(9);
  t.is(scene.tried.filter((address) => address === A).length, 1, 'one socket tries it again');
  await scene.serve([A]);
  scene.nowMs += 30_000;
  await scene.reach(3);
  t.deepEqual((await scene.reach(3)).sort(), [A, B, C]);
});

onLinux('addresses: one that is silent fails no socket, and is left out for a while', async (t) => {
  const scene = await open(t);
  scene.answer = [A, B];
  await scene.serve([B]);
  let later: Promise<unknown>;
  {
    await using _silent = await silentPort(A, scene.port);
    t.is((await scene.dial({ isPatient: false })).remoteAddress, B);
    await scene.reach(4);
    t.deepEqual(scene.tried, [A, B, B, B, B, B]);
    scene.nowMs += 30_000;
    scene.tried.length = 0;
    later = scene.reach(9);
    await waitFor(() => scene.tried.length === 9, { what: 'the first attempts' });
    t.is(scene.tried.filter((address) => address === A).length, 1, 'one socket tries it again');
  }
  await later;
  await scene.serve([A]);
  scene.nowMs += 30_000;
  await scene.reach(2);
  t.deepEqual((await scene.reach(2)).sort(), [A, B]);
});

onLinux(
  'addresses: when all fail, the name is resolved again and all are still tried',
  async (t) => {
    const scene = await open(t);
    scene.answer = [A, B];
    await t.throwsAsync(scene.dial(), { code: 'ECONNREFUSED' });
    await waitFor(() => scene.lookupCount === 2, { what: 'another look-up' });
    await scene.serve([B]);
    t.deepEqual(await scene.reach(1), [B]);
  },
);

onLinux('addresses: open and new sockets follow a change, and outlast silent DNS', async (t) => {
  const scene = await open(t);
  await scene.serve([A, B, C]);
  scene.answer = [A, B];
  const socket = await scene.dial();
  const renew = async (response: Scene['answer']): Promise<boolean> => {
    scene.answer = response;
    scene.nowMs += 20_000;
    const count = scene.lookupCount;
    scene.book.isOutdated(socket);
    t.is(scene.lookupCount, count + 1);
    await new Promise(setImmediate);
    return scene.book.isOutdated(socket);
  };
  t.false(await renew([B, A]));
  t.false(await renew('EAI_AGAIN'));
  t.deepEqual((await scene.reach(2)).sort(), [A, B]);
  t.true(await renew([C]));
  t.deepEqual(await scene.reach(2), [C, C]);
  await renew('ENOTFOUND');
  await t.throwsAsync(scene.dial(), { code: 'ENOTFOUND' });
});

onLinux('addresses: link-local ones do not count', async (t) => {
  const scene = await open(t);
  scene.answer = ['169.254.7.7'];
  const thrown = await t.throwsAsync(scene.book.expectAddress(HOST), { code: 'EREFUSEDADDRESS' });
  const { error } = classifyFailure(thrown, 'list', { byCode: {}, byStatus: {} });
  t.regex(error.message, /only link-local addresses.*ufs\.linkLocalHosts/);
});

onLinux('addresses: a name may be allowed a link-local one, but none of metadata', async (t) => {
  allowLinkLocal(['Host.Containers.test']);
  // Only the look-up runs, in a new thread as that of a lane: nothing is connected.
  const source = `
    const { parentPort, workerData: { module, cases } } = require('node:worker_threads');
    import(module).then(({ AddressBook }) => Promise.all(cases.map(([host, address]) =>
      new AddressBook((_host, _options, done) => done(null, [{ address }]))
        .expectAddress(host).then(() => 'allowed', ({ code }) => code),
    ))).then((results) => parentPort.postMessage(results));`;
  const metadata = ['169.254.169.254', '169.254.170.2', '169.254.170.23', 'fd00:ec2::254'];
  const refused = [
    ['other.test', '169.254.1.2'],
    ...[...metadata, '::ffff:169.254.169.254', 'fe80::a9fe:a9fe'].map((address) => [
      'host.containers.test',
      address,
    ]),
  ];
  const module = new URL('../../../../src/base/net/io/address-book.js', import.meta.url).href;
  const cases = [['host.containers.test', '169.254.1.2'], ...refused];
  const worker = new Worker(source, { eval: true, workerData: { module, cases } });
  t.deepEqual(await once(worker, 'message'), [
    ['allowed', ...refused.map(() => 'EREFUSEDADDRESS')],
  ]);
});

onLinux('addresses: sockets stay while each look-up shows other ones', async (t) => {
  const scene = await open(t);
  await scene.serve([A]);
  scene.answer = [A];
  const socket = await scene.dial();
  const renew = async (last: number): Promise<boolean> => {
    scene.answer = [`127.0.7.${last}`];
    scene.nowMs += 20_000;
    scene.book.isOutdated(socket);
    await new Promise(setImmediate);
    return scene.book.isOutdated(socket);
  };
  t.true(await renew(10), 'one change is a move');
  for (const last of [11, 12, 13]) t.false(await renew(last));
  t.true(await renew(13), 'the name has settled elsewhere');
  await renew(14);
  t.false(await renew(15));
  scene.nowMs += 180_000;
  t.true(await renew(16), 'no socket stays for ever');
});

onLinux('addresses: the agents of a store pass a failed one, with TLS too', async (t) => {
  const authority = new CertificateAuthority();
  const folder = await testFolder(t, 'authority');
  const file = join(folder.path, 'authority.pem');
  await writeFile(file, authority.cert);
  const read = async (name: string | undefined): Promise<string> => {
    const scene = await open(t);
    await scene.serve([C], name === undefined ? undefined : authority.issue({ names: [name] }));
    const { lookup, port } = scene;
    const { http, https } = createSockets(PATIENT_LIMITS, { env: { SSL_CERT_FILE: file }, lookup });
    const [agent, send] = name === undefined ? [http, get] : [https, getSecure];
    t.teardown(() => agent.destroy());
    const [response] = (await once(send({ host: HOST, port, agent }), 'response')) as [
      IncomingMessage,
    ];
    return text(response);
  };
  t.is(await read(undefined), C);
  t.is(await read(HOST), `${C} ${HOST}`);
  await t.throwsAsync(read('other.test'), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' });
});
