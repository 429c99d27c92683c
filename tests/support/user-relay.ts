/** The program of `other-user.ts`. Its argument lists the places that it connects to. It prints a port for each. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type NetConnectOpts } from 'node:net';

const ports = [];
for (const target of JSON.parse(process.argv[2] ?? '') as NetConnectOpts[]) {
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ ...target, noDelay: true });
    near.on('error', () => far.destroy()).pipe(far);
    far.on('error', () => near.destroy()).pipe(near);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  ports.push((server.address() as AddressInfo).port);
}
console.log(`ports ${JSON.stringify(ports)}`);
