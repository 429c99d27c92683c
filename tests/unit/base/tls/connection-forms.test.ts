import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type RequestOptions } from 'node:http';
import { request as requestSecure } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { connect, type TLSSocket } from 'node:tls';
import test, { type ExecutionContext } from 'ava';
import type { TlsPort } from '../../../../src/base/tls-files.ts';
import { httpReaderOf } from '../../../../src/read/server/io/handover.ts';
import { ConnectionForms } from '../../../../src/base/tls/connection-forms.ts';
import { troubleOf } from '../../../../src/base/tls/certificates.ts';
import { CertificateFiles } from '../../../support/certificate-files.ts';
import { tempFolder } from '../../../support/temp-folder.ts';
import { waitFor } from '../../../support/wait-for.ts';

/** An HTTP server that echoes what it was sent. Its port. */
async function listen(
  t: ExecutionContext,
  tls: TlsPort,
  open: Set<Socket> = new Set(),
): Promise<number> {
  const server = createServer((request, response) => void request.pipe(response));
  const forms = new ConnectionForms(tls, httpReaderOf(server));
  server.on('connection', (socket: Socket) => {
    open.add(socket);
    socket.once('close', () => open.delete(socket));
    forms.enter(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => {
    server.closeAllConnections();
    server.close();
  });
  return (server.address() as AddressInfo).port;
}

async function post(
  send: typeof request,
  options: RequestOptions,
  body: string,
): Promise<readonly [status: number | undefined, body: string]> {
  const headers = { 'content-length': Buffer.byteLength(body) };
  const sent = send({ ...options, host: '127.0.0.1', method: 'POST', headers });
  sent.end(body);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return [response.statusCode, await text(response)];
}

test('connection-forms: one port takes requests with TLS and without, until TLS is required', async (t) => {
  await using folder = await tempFolder('forms');
  const files = await CertificateFiles.write(folder.path);
  const ca = files.authority.cert;
  const body = 'long '.repeat(100_000);
  const both = await listen(t, { files, isRequired: false });
  t.deepEqual(await post(request, { port: both }, body), [200, body]);
  t.deepEqual(await post(requestSecure, { port: both, ca } as RequestOptions, body), [200, body]);
  const secure = await listen(t, { files, isRequired: true });
  t.deepEqual(await post(requestSecure, { port: secure, ca } as RequestOptions, body), [200, body]);
  const [status, refusal] = await post(request, { port: secure }, 'short');
  t.is(status, 400);
  t.regex(refusal, /takes connections with TLS only/);
  const sparing = await listen(t, { files, isRequired: true, sparesOwnHost: true });
  t.deepEqual(await post(request, { port: sparing }, 'short'), [200, 'short']);
});

test('connection-forms: a caller that refuses the certificate leaves nothing open', async (t) => {
  await using folder = await tempFolder('forms');
  const files = await CertificateFiles.write(folder.path);
  const open = new Set<Socket>();
  const port = await listen(t, { files, isRequired: false }, open);
  for (let count = 0; count < 10; count++) {
    const socket = connect({ port, host: '127.0.0.1' });
    const [error] = (await once(socket, 'error')) as [NodeJS.ErrnoException];
    t.regex(error.code ?? '', /CERT|SIGNATURE/);
  }
  await waitFor(() => open.size === 0, { what: 'the connections to end' });
  t.pass();
});

test('connection-forms: a replaced certificate is shown to the next caller, half a one is not', async (t) => {
  await using folder = await tempFolder('forms');
  const files = await CertificateFiles.write(folder.path);
  const port = await listen(t, { files, isRequired: true });
  const shown = async (): Promise<string> => {
    const socket: TLSSocket = connect({ port, host: '127.0.0.1', ca: files.authority.cert });
    await once(socket, 'secureConnect');
    const serial = socket.getPeerX509Certificate()?.serialNumber ?? '';
    socket.destroy();
    return serial;
  };
  const first = await shown();
  const { writeFile, readFile } = await import('node:fs/promises');
  const key = await readFile(files.keyFile, 'utf8');
  await writeFile(files.keyFile, files.authority.issue({ names: ['other'] }).key);
  await waitFor(() => troubleOf(files) !== undefined, { what: 'the wrong key to be noticed' });
  t.regex(troubleOf(files) ?? '', /is not the key of the certificate/);
  t.is(await shown(), first);
  await writeFile(files.keyFile, key);
  await files.replace();
  await waitFor(async () => (await shown()) !== first, { what: 'the new certificate' });
  t.is(troubleOf(files), undefined);
});
