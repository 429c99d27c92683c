import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { ConsoleFiles, isForConsole } from '../../../src/http/console.ts';
import { portOf } from '../../../src/peer/ports/listen.ts';
import { testFolder } from '../../support/temp-folder.ts';

test('console: serves its files and nothing else, under a strict policy', async (t) => {
  const folder = await testFolder(t, 'console');
  const script = 'let value = 1;\n'.repeat(100);
  await writeFile(join(folder.path, 'index.html'), '<!doctype html>');
  await writeFile(join(folder.path, 'app-1.js'), script);
  await writeFile(join(folder.path, 'app-1.js.map'), '{}');
  const files = new ConsoleFiles(pathToFileURL(`${folder.path}/`));
  const server = createServer((request, response) => {
    void (async () => {
      if (isForConsole(request) && (await files.respond(request, response))) return;
      response.writeHead(404).end();
    })();
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  const ask = (path: string, method = 'GET'): Promise<Response> =>
    fetch(`http://127.0.0.1:${portOf(server)}${path}`, { method });

  const page = await ask('/?from=elsewhere');
  t.is(await page.text(), '<!doctype html>');
  t.is(page.headers.get('cache-control'), 'no-cache');
  const policy = page.headers.get('content-security-policy') ?? '';
  t.true(policy.startsWith("default-src 'none'; script-src 'self'; style-src 'self';"));
  t.false(/unsafe|https?:|\*/.test(policy));
  const program = await ask('/console/app-1.js');
  t.is(program.headers.get('content-encoding'), 'gzip');
  t.is(await program.text(), script);
  t.regex(program.headers.get('cache-control') ?? '', /immutable/);
  t.is(await (await ask('/', 'HEAD')).text(), '');
  for (const [path, method] of [
    ['/', 'POST'],
    ['/console/', 'GET'],
    ['/console/app-1.js.map', 'GET'],
    ['/console/../package.json', 'GET'],
    ['/console/..%2fpackage.json', 'GET'],
    ['/index.html', 'GET'],
  ] as const) {
    t.is((await ask(path, method)).status, 404, `${method} ${path}`);
  }
});

test('console: without its files there is none', async (t) => {
  const files = new ConsoleFiles(new URL('file:///nowhere/'));
  const server = createServer((request, response) => {
    void files.respond(request, response).then((isDone) => {
      if (!isDone) response.writeHead(404).end();
    });
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  t.is((await fetch(`http://127.0.0.1:${portOf(server)}/`)).status, 404);
});
