import dns from 'node:dns/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import test from 'ava';
import { testFolder } from '../../support/temp-folder.ts';
import { ready, startNode } from './support/test-node.ts';

test('a new peer finds the cluster at any address of a name in peer.join', async (t) => {
  t.timeout(60_000);
  const folder = await testFolder(t, 'join-name');
  const mount = join(folder.path, 'mount');
  const env = { RINGLOAD_PEER_HOST: '127.0.0.3' };
  await using member = await startNode({ dataDir: join(folder.path, 'a'), mount, env });
  await ready(member);
  // A connection to the name itself goes to 127.0.0.1, where no peer has that port.
  const { lookup } = dns;
  const addresses = ['127.0.0.2', '127.0.0.3'].map((address) => ({ address, family: 4 }));
  dns.lookup = ((host: string, options: never) =>
    host === 'localhost' ? Promise.resolve(addresses) : lookup(host, options)) as typeof lookup;
  syncBuiltinESMExports();
  t.teardown(() => {
    dns.lookup = lookup;
    syncBuiltinESMExports();
  });
  const name = member.node.restAddress.replace('127.0.0.3', 'localhost');
  await using joiner = await startNode({ dataDir: join(folder.path, 'b'), mount, join: [name] });
  await ready(joiner);
  t.is(joiner.node.clusterId, member.node.clusterId);
});
