/** What a load makes of a web server whose word is wrong, with a real peer. */
import test from 'ava';
import type { JobStatus } from '../../../../src/load/job/report/job-status.ts';
import { runInside } from '../../../unit/cli/support/run-inside.ts';
import { Cluster } from '../../../support/cluster.ts';
import { startWebServer } from '../../../support/stores/http.ts';

test('a web server that errs costs the files that it errs about, and no cached byte', async (t) => {
  t.timeout(120_000);
  const statuses = new Map<string, number>();
  let plain = 'plain';
  await using server = await startWebServer({
    intercept: ({ url = '' }, response) => {
      const name = url.slice(url.lastIndexOf('/') + 1);
      const status = statuses.get(name);
      if (name === 'enter') response.setHeader('content-type', 'text/html').end('<html></html>');
      else if (name === 'plain.txt') response.setHeader('content-length', 5).end(plain);
      else if (status !== undefined) response.writeHead(status, { location: '/enter' }).end();
      return response.writableEnded;
    },
  });
  await using cluster = await Cluster.start({
    peers: 1,
    mounts: [server.mount],
    env: { RINGLOAD_UFS_RETRY_DELAY_MS: '5ms' },
  });
  const load = async (state: JobStatus['state'], more: object = {}): Promise<JobStatus> =>
    cluster.waitForState(await cluster.submit({ path: server.root, replicas: 1, ...more }), state);
  const names = ['302.bin', '404.bin', '500.bin'];
  for (const name of [...names, 'gone']) await server.put(name, Buffer.from(name));
  t.is((await load('SUCCEEDED')).warning, undefined);

  for (const name of names) statuses.set(name, Number(name.slice(0, 3)));
  await server.delete('gone');
  await server.put('new', Buffer.from('new'));
  t.like((await load('FAILED')).counters, { loadedFiles: 1, failedFiles: 3, removedFiles: 1 });
  for (const name of [...names, 'new']) {
    t.is((await cluster.readFile(`${server.root}/${name}`)).toString(), name);
  }

  await server.put('plain.txt', Buffer.from(plain));
  const { counters, warning = '' } = await load('SUCCEEDED', { exclude: ['*.bin'] });
  t.like(counters, { loadedFiles: 1, filteredFiles: 3 });
  t.regex(warning, /neither an ETag nor a time.*plain\.txt.*--reload/);

  plain = 'other';
  const { failedFiles } = await load('FAILED', { exclude: ['*.bin'] });
  t.like(failedFiles, [{ path: `${server.root}/plain.txt`, code: 'conflict' }]);
  await load('SUCCEEDED', { path: `${server.root}/plain.txt` });
  t.is((await cluster.readFile(`${server.root}/plain.txt`)).toString(), 'other');
});

test('a response without a validator replaces no cached file that had one, until that is freed', async (t) => {
  t.timeout(120_000);
  const standIns = new Map<string, string>();
  await using server = await startWebServer({
    intercept: ({ url = '' }, response) => {
      const text = standIns.get(url.slice(url.lastIndexOf('/') + 1));
      if (text !== undefined) response.setHeader('content-length', text.length).end(text);
      return response.writableEnded;
    },
  });
  await using cluster = await Cluster.start({ peers: 1, mounts: [server.mount] });
  const load = async (state: JobStatus['state']): Promise<JobStatus> =>
    cluster.waitForState(await cluster.submit({ path: server.root, replicas: 1 }), state);
  const textOf = async (name: string): Promise<string> =>
    (await cluster.readFile(`${server.root}/${name}`)).toString();
  const names = ['empty.bin', 'json.bin'];
  for (const name of names) await server.put(name, Buffer.from(name));
  await load('SUCCEEDED');

  standIns.set('empty.bin', '').set('json.bin', '{"error":"blocked"}');
  await server.put('new', Buffer.from('new'));
  const failed = await load('FAILED');
  t.like(failed.counters, { loadedFiles: 1, failedFiles: 2 });
  t.regex(JSON.stringify(failed), /neither an ETag nor Last-Modified.*ringload cache free/);
  for (const name of names) t.is(await textOf(name), name);

  const env = { RINGLOAD_PEER: new URL(cluster.peers[0]!.restUrl).host };
  t.is((await runInside(['cache', 'free', server.root], { env })).exitCode, 0);
  await load('SUCCEEDED');
  for (const [name, text] of standIns) t.is(await textOf(name), text);
});
