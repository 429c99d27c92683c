import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import { loadKoffi } from '../../../../../src/base/io/koffi.ts';
import { byProcFiles, bySockDiag, endOf } from '../../../../../src/base/net/io/socket-owner.ts';
import { requires } from '../../../../support/requires.ts';

const test = requires(process.platform === 'linux' ? undefined : 'Linux');
const hasIpv6 = Object.values(networkInterfaces()).some((card) =>
  card?.some(({ address }) => address === '::1'),
);

/** Where a server listens, and where its client connects to. */
const ADDRESSES = [
  ['127.0.0.1', '127.0.0.1'],
  ['0.0.0.0', '127.3.2.1'],
  ...(hasIpv6
    ? ([
        ['::1', '::1'],
        ['::', '127.0.0.1'],
        ['127.0.0.1', '::ffff:127.0.0.1'],
      ] as const)
    : []),
] as const;

/** As `curl --interface lo` does. */
function bindToLoopback(socket: Socket): unknown {
  const [SOL_SOCKET, SO_BINDTODEVICE] = [1, 25];
  const { fd } = (socket as unknown as { _handle: { fd: number } })._handle;
  const set = loadKoffi().load(null).func('int setsockopt(int, int, int, const char *, int)');
  return set(fd, SOL_SOCKET, SO_BINDTODEVICE, 'lo', 3);
}

for (const open of [bySockDiag, byProcFiles]) {
  test(`socket owner: ${open.name} names the user of an open connection, and nobody else`, async (t) => {
    const lookup = open()!;
    for (const [listened, host] of ADDRESSES) {
      await using server = createServer({ allowHalfOpen: true }).listen(0, listened);
      await once(server, 'listening');
      const client = connect((server.address() as AddressInfo).port, host);
      const [socket] = (await once(server, 'connection')) as [Socket];
      const far = endOf(socket.remoteAddress!, socket.remotePort!);
      const near = endOf(socket.localAddress!, socket.localPort!);
      const whileOpen = lookup(far, near);
      t.is(bindToLoopback(client), 0);
      const whileBound = lookup(far, near);
      const ofListener = lookup(near, { ...far, port: 1 });
      await Promise.all([once(client.destroy(), 'close'), once(socket.resume(), 'end')]);
      const afterClose = lookup(far, near);
      socket.destroy();
      t.deepEqual(
        { whileOpen, whileBound, ofListener, afterClose },
        {
          whileOpen: process.geteuid?.(),
          whileBound: process.geteuid?.(),
          ofListener: undefined,
          afterClose: undefined,
        },
        `${host} to ${listened}`,
      );
    }
  });
}

test('socket owner: an address of IPv6 has 16 bytes in each of its forms', (t) => {
  const hexOf = (host: string): string => endOf(host, 0).address.toString('hex');
  t.is(hexOf('2001:db8::a:1'), '20010db80000000000000000000a0001');
  t.is(hexOf('1:2:3:4:5:6:7:8'), '00010002000300040005000600070008');
  t.is(hexOf('fd00::'), 'fd000000000000000000000000000000');
});
