import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import test from 'ava';
import { TestServer } from './fake-services.ts';

async function ask(
  server: TestServer,
  headers: Readonly<Record<string, string>>,
): Promise<{ readonly status: number | undefined; readonly text: string }> {
  const target = '/api/v1/master/submit_job/load?path=s3://b/p';
  const outgoing = request({ port: server.port, host: '127.0.0.1', path: target, headers });
  outgoing.end();
  const [response] = (await once(outgoing, 'response')) as [IncomingMessage];
  let text = '';
  for await (const piece of response.setEncoding('utf8') as AsyncIterable<string>) text += piece;
  return { status: response.statusCode, text };
}

test('pages: what a page of another site causes is refused before any route', async (t) => {
  await using server = await TestServer.start({ hosts: ['proxy.test'] });
  const own = `127.0.0.1:${server.port}`;
  for (const headers of [
    { 'sec-fetch-site': 'cross-site' },
    { 'sec-fetch-site': 'same-site' },
    { origin: 'https://other.test' },
    { origin: 'null' },
    { origin: `http://127.0.0.1:${server.port + 1}` },
  ]) {
    const { status, text } = await ask(server, headers);
    t.is(status, 403, JSON.stringify(headers));
    t.regex(text, /a page of another web site/);
  }
  const rebound = await ask(server, { host: 'other.test:19999' });
  t.is(rebound.status, 403);
  t.regex(rebound.text, /'other\.test': use its address, or add the name to http\.hosts/);
  for (const host of ['other.test:abc', 'other.test:1:2', 'u:p@other.test', ':other.test'])
    t.is((await ask(server, { host })).status, 403, host);
  for (const headers of [
    {},
    { 'sec-fetch-site': 'none' },
    { 'sec-fetch-site': 'same-origin', origin: `http://${own}` },
    { host: 'LOCALHOST:5' },
    { host: 'proxy.test' },
    { host: '[::1]:5' },
    { host: '[::ffff:127.0.0.1]' },
    { host: '[fe80::1%25lo]:5' },
    { host: '10.0.0.7' },
  ]) {
    t.not((await ask(server, headers)).status, 403, JSON.stringify(headers));
  }
});
