/** The hosts of a job meet in a folder that remembers missing names, as NFS does. */
import { once } from 'node:events';
import files from 'node:fs/promises';
import { createServer } from 'node:http';
import { syncBuiltinESMExports } from 'node:module';
import type { AddressInfo } from 'node:net';
import test from 'ava';
import { CommandInput } from '../../../src/cli/input.ts';
import { Meeting } from '../../../src/cli/run/hosts/meeting.ts';
import { planOf } from '../../../src/cli/run/plan.ts';
import { testFolder } from '../../support/temp-folder.ts';
import { waitFor } from '../../support/wait-for.ts';

const missing = new Map<unknown, unknown>();
let listingCount = 0;

test.before(() => {
  const { readFile, readdir } = files;
  Object.assign(files, {
    async readFile(path: string, encoding: 'utf8') {
      if (missing.has(path)) throw missing.get(path);
      return readFile(path, encoding).catch((thrown: unknown) => {
        missing.set(path, thrown);
        throw thrown;
      });
    },
    readdir: (path: string) => readdir(path).finally(() => listingCount++),
  });
  syncBuiltinESMExports();
});

test('run: a host that comes before the first peer opens no missing name', async (t) => {
  const shared = await testFolder(t, 'meeting');
  const values = {
    load: ['s3://b'],
    hosts: '127.0.0.1,127.0.0.2',
    job: 'j',
    sharedDir: shared.path,
  };
  const planAt = (host: string) =>
    planOf(new CommandInput([], { ...values, host, startTimeout: '30s' }), {});
  const peer = createServer((_request, response) => response.end());
  await once(peer.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void peer.close());
  const address = `127.0.0.1:${(peer.address() as AddressInfo).port}`;
  const { signal } = new AbortController();

  const first = await Meeting.open(await planAt('127.0.0.1'), { secret: 's', token: 't' });
  const found = Meeting.find(await planAt('127.0.0.2'), signal);
  await waitFor(() => listingCount > 4, { what: 'the second host to have looked' });
  await Promise.all([
    first.arrive(address, signal),
    found.then((second) => second.arrive(address, signal)),
  ]);
  t.is((await found).founder, address);
  t.deepEqual([...missing.keys()], []);
});
