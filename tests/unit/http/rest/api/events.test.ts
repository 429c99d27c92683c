import test, { type ExecutionContext } from 'ava';
import { logIndex } from '../../../../../src/base/ids.ts';
import { TestServer } from '../fake-services.ts';

interface Reported {
  readonly id: string;
  readonly event: string;
  readonly data: Record<string, unknown>;
}

/** The first events of a stream, as a client reads them. */
async function* follow(
  t: ExecutionContext,
  url: string,
  init: RequestInit = {},
): AsyncGenerator<Reported> {
  const end = new AbortController();
  t.teardown(() => {
    end.abort();
  });
  const response = await fetch(url, { ...init, signal: end.signal });
  t.is(response.headers.get('content-type'), 'text/event-stream');
  t.is(response.headers.get('x-accel-buffering'), 'no', 'nginx passes each event on at once');
  let rest = '';
  for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
    const blocks = (rest + chunk).split('\n\n');
    rest = blocks.pop() ?? '';
    for (const block of blocks) {
      const fields = Object.fromEntries(
        block.split('\n').map((line) => line.split(/: (.*)/s).slice(0, 2)),
      ) as Record<string, string>;
      if (fields['event'] === undefined) continue;
      yield {
        id: fields['id'] ?? '',
        event: fields['event'],
        data: JSON.parse(fields['data'] ?? '') as never,
      };
    }
  }
}

test('events: a client hears of changes, and goes on where it was', async (t) => {
  await using server = await TestServer.start();
  const { replicated } = server.services;
  const rule = (index: number, pinned: true | null): void => {
    const command = { kind: 'rule.set', path: 's3://b/a', changes: { pinned } };
    replicated.apply(JSON.stringify(command), logIndex(index));
  };
  const stream = follow(t, `${server.url}/v1/events?kind=rule`);
  t.like((await stream.next()).value, { id: '0', event: 'reset' });
  rule(7, true);
  const told = {
    id: '7',
    event: 'rule',
    data: { id: 's3://b/a', paths: ['s3://b/a'], pinned: true },
  };
  t.deepEqual((await stream.next()).value, told);
  rule(9, null);
  t.like((await stream.next()).value, { id: '9', data: { id: 's3://b/a', gone: true } });

  const headers = { 'last-event-id': '7' };
  const later = follow(t, `${server.url}/v1/events`, { headers });
  t.like((await later.next()).value, { id: '9', event: 'rule' });
  const head = await fetch(`${server.url}/v1/events`, { method: 'HEAD' });
  t.is(head.headers.get('content-type'), 'text/event-stream');
  for (const query of ['after=x', 'kind=jobs', 'more=1']) {
    t.is((await fetch(`${server.url}/v1/events?${query}`)).status, 400, query);
  }
});
