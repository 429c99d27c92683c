/** Links between peers with TLS and without. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { Agent, get } from 'node:https';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import test, { type ExecutionContext } from 'ava';
import type { TlsFiles } from '../../../../src/base/tls-files.ts';
import {
  PEER_PATH,
  REFUSED_HEADER,
  SUBPROTOCOL,
} from '../../../../src/cluster/links/handshake/headers.ts';
import type { RefusalReason } from '../../../../src/cluster/refusal.ts';
import { CertificateFiles } from '../../../support/certificate-files.ts';
import { testFolder } from '../../../support/temp-folder.ts';
import { allLinked, idOf, mesh, SECRET, SocketWorld, type StartSpec } from './support/world.ts';

type Given = Omit<StartSpec, 'name'>;

async function inWorld(
  t: ExecutionContext,
  act: (world: SocketWorld, own: TlsFiles, foreign: TlsFiles) => Promise<void>,
): Promise<void> {
  const own = await testFolder(t, 'own');
  const foreign = await testFolder(t, 'foreign');
  const world = new SocketWorld();
  t.teardown(() => world.close());
  await act(
    world,
    await CertificateFiles.write(own.path),
    await CertificateFiles.write(foreign.path),
  );
}

/** Whether the link of two such peers uses TLS, as each of them says. */
async function usesTls(world: SocketWorld, one: Given, other: Given): Promise<unknown> {
  const a = await world.start({ name: 'a', ...one });
  const b = await world.start({ name: 'b', ...other });
  mesh([a, b]);
  await world.until('the link', () => allLinked([a, b]));
  return [a.network.linkTo(b.id)?.usesTls, b.network.linkTo(a.id)?.usesTls];
}

test('tls: peers with certificates use TLS, one without is linked as long as TLS is not required', async (t) => {
  await inWorld(t, async (world, files, foreign) => {
    const tls = { files, isRequired: false };
    const required = { files, isRequired: true };
    const strange = { files: foreign, isRequired: false };
    const secrets = [SECRET];
    t.deepEqual(await usesTls(world, { tls, secrets }, { tls, secrets }), [true, true]);
    t.deepEqual(await usesTls(world, { tls }, { tls: required }), [true, true]);
    t.deepEqual(await usesTls(world, { tls, secrets }, { secrets }), [false, false]);
    t.deepEqual(await usesTls(world, { tls }, { tls: strange }), [false, false]);
  });
});

test('tls: where it is required, peers without it or with a foreign certificate are refused', async (t) => {
  await inWorld(t, async (world, files, foreign) => {
    const strict = await world.start({ name: 'strict', tls: { files, isRequired: true } });
    const refused = async (name: string, given: Given, reason: RefusalReason): Promise<void> => {
      const caller = await world.start({ name, ...given });
      caller.network.setPeers([strict]);
      const { refusedDials } = caller.network.counters;
      await world.until(`${name} to be refused`, () => refusedDials[reason] === 1);
      t.is(strict.network.links().length, 0);
    };
    await refused('plain', {}, 'tls_required');
    const trusting = { ...foreign, caFile: '' };
    await refused(
      'strange',
      { tls: { files: trusting, isRequired: true } },
      'certificate_required',
    );
  });
});

test('tls: a caller without a certificate is refused in a resumed session too', async (t) => {
  await inWorld(t, async (world, files) => {
    const { address } = await world.start({ name: 'strict', tls: { files, isRequired: true } });
    const agent = new Agent({ ca: readFileSync(files.caFile) });
    const headers = {
      connection: 'Upgrade',
      upgrade: 'websocket',
      'sec-websocket-protocol': SUBPROTOCOL,
    };
    for (const isResumed of [false, true]) {
      const request = get(`https://${address}${PEER_PATH}`, { agent, headers });
      const [response] = (await once(request, 'response')) as [IncomingMessage];
      t.is((response.socket as TLSSocket).isSessionReused(), isResumed);
      t.is(response.headers[REFUSED_HEADER], 'certificate_required');
      await once(response.resume(), 'end');
    }
  });
});

test('tls: a dial that is given up in its handshake is not repeated without TLS', async (t) => {
  await inWorld(t, async (world, files) => {
    const hanging = createServer().listen(0, '127.0.0.1');
    t.teardown(() => hanging.close());
    await once(hanging, 'listening');
    const address = `127.0.0.1:${(hanging.address() as AddressInfo).port}`;
    const peer = await world.start({ name: 'a', tls: { files, isRequired: false } });
    peer.network.setPeers([{ id: idOf('b'), address }]);
    const [first] = (await once(hanging, 'connection')) as [Socket];
    await once(first, 'data');
    let laterCount = 0;
    hanging.on('connection', (socket) => {
      laterCount++;
      socket.destroy();
    });
    await peer.stop();
    t.is(laterCount, 0);
  });
});
