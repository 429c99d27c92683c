/** One peer is asked to slow down: all of them do, although none of their tasks fails. */
import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import type { SampleRequest } from '../../src/sample/s3-request.ts';
import { STEADY } from '../support/cluster.ts';
import type { FaultRule, ReceivedRequest } from '../support/faulty-origin.ts';
import { expectExactAccounting } from './expect.ts';
import { Stage } from './stage.ts';

/** Tries of the refused request until all peers have slowed down. On a slow host they take longer. */
const TRY_COUNT = 10;
/** Half of the time after a refusal in which no limit grows. */
const STEADY_MS = 1000;
const READ_MS = 200;

/** Answers that are held back: what is under way does not depend on the speed of the host. */
function held(): { readonly rule: FaultRule; readonly release: () => void } {
  let release = (): void => undefined;
  const until = new Promise<void>((resolve) => (release = resolve));
  return { rule: { operation: 'get', action: { kind: 'hold', until } }, release };
}

test.serial('slow down: while one request is refused, all peers send half as many', async (t) => {
  await using stage = await Stage.open({
    peers: 3,
    env: { ...STEADY, RINGLOAD_LOAD_SLOW_AFTER_MS: 60_000, RINGLOAD_UFS_RETRY_MAX_COUNT: 100 },
  });
  const { cluster, origin } = stage;
  const data = stage.addFiles({ count: 60 });
  const gets = (): readonly ReceivedRequest[] => origin.getsBelow(data.prefix);
  const first = held();
  stage.script(first.rule);
  const load = await stage.load(data);
  await cluster.waitFor(() => gets().length >= 40, 'all peers to fetch as much as they may');
  const before = gets().length;

  const nameOf = ({ key, headers }: SampleRequest): string => `${key} ${headers.range}`;
  let refused: string | undefined;
  const isRefused = (request: SampleRequest): boolean =>
    nameOf(request) === (refused ??= nameOf(request));
  const refuse: FaultRule = {
    operation: 'get',
    when: isRefused,
    action: { kind: 'status', status: 503, code: 'SlowDown' },
  };
  stage.script(refuse, { operation: 'get', action: { kind: 'delay', delayMs: READ_MS } });
  first.release();
  await cluster.waitFor(
    () => refused !== undefined && gets().filter(isRefused).length >= TRY_COUNT,
    `${TRY_COUNT} tries of the refused request`,
  );
  const second = held();
  stage.script(refuse, second.rule);
  const begunCount = gets().length;
  // Held requests may take all connections of a peer. Then its refused request is not tried again,
  // and the limits rightly grow. So only requests count that come soon after a refusal.
  await delay(2 * STEADY_MS);
  const untilMs = gets().findLast(isRefused)!.atMs + STEADY_MS;
  const after = gets()
    .slice(begunCount)
    .filter((request) => !isRefused(request) && request.atMs < untilMs).length;
  t.log(`${before} requests under way, then ${after}`);
  t.true(after <= before / 2, `${before} requests, then ${after}`);
  stage.calm();
  second.release();
  expectExactAccounting(t, load, await load.succeeds());
});
