/** Which connections stay when a port closes its idle ones, as it does when it is full and when it stops. */
import { once } from 'node:events';
import { createServer as createHttpServer, type ServerResponse } from 'node:http';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { httpReaderOf } from '../../../../../src/read/server/io/handover.ts';

const REQUEST = 'GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n';

/** @param handed bytes that another thread has read from the connection */
async function open(t: ExecutionContext, handed = '') {
  const server = createHttpServer();
  const readAsHttp = httpReaderOf(server);
  server.emit('listening');
  const listener = createServer().listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const client = connect((listener.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(listener, 'connection')) as [Socket];
  t.teardown(() => {
    client.destroy();
    listener.close();
    server.close();
  });
  const response = once(server, 'request').then(([, it]) => it as ServerResponse);
  socket.unshift(Buffer.from(handed));
  readAsHttp(socket);
  return { server, client, response };
}

test('a new connection stays for its first request', async (t) => {
  t.timeout(10_000);
  const { server, client, response } = await open(t);
  server.closeIdleConnections();
  client.write(REQUEST);
  (await response).end('whole');
  t.regex(await text(client), /whole$/);
});

test('a response goes on whose request was read by another thread', async (t) => {
  t.timeout(10_000);
  const { server, client, response } = await open(t, REQUEST);
  (await response).setHeader('content-length', 5).write('wh');
  server.closeIdleConnections();
  (await response).end('ole');
  t.regex(await text(client), /whole$/);
});
