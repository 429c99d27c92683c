/** Stories in which a peer misses what another has sent. */
import test from 'ava';
import { ObservedNetwork } from '../cluster/observed-network.ts';
import { replaced } from '../cluster/planted-bugs.ts';
import { never } from '../cluster/sim-ufs.ts';
import { bytesOf } from './shared-bucket.ts';
import { inScene, ROOT } from './snapshot-scene.ts';
import { ADMIN } from './stage.ts';

test.serial('lost packets: a free ends although a response to it is lost', (t) => {
  let askedCount = 0;
  const loseFirst = replaced(
    ObservedNetwork.prototype,
    'onRequest',
    (original) =>
      function (this: ObservedNetwork, type, handler) {
        original.call(this, type, async (from, payload) => {
          const response = await handler(from, payload);
          return type === 'cache.freed' && ++askedCount === 1 ? never() : response;
        });
      },
  );
  t.teardown(loseFirst());
  return inScene(async (_t, scene) => {
    scene.store({ a: 1, b: 2 });
    await scene.publish({ snapshot: undefined, replicas: 2 });
    const report = await scene.ask(ADMIN, 'POST /v1/cache/free', {}, { path: ROOT });
    t.true(askedCount > 1);
    t.regex(JSON.stringify(report), /"complete":true/);
    t.deepEqual((await scene.disks()).cached, []);
  })(t);
});

test.serial(
  'lost packets: a write without a quorum outlives a snapshot that its peer learns of later',
  inScene(async (t, scene) => {
    const { network } = scene.world;
    scene.store({ a: 1 });
    await scene.publish({ replicas: 3 });
    await scene.switchTo('live');
    const writer = scene.peers.findLast((it) => it !== scene.leader())!;
    const at = scene.peers.indexOf(writer);
    const setLinks = (change: 'cut' | 'mend'): void => {
      for (const { address } of scene.peers.filter((it) => it !== writer)) {
        network[change](writer.address, address);
        network[change](address, writer.address);
      }
    };
    setLinks('cut');
    await scene.sleep(10_000);
    scene.store({ a: 2 });
    t.is((await scene.publish({ replicas: 2 })).state, 'SUCCEEDED');
    await scene.ask({ ...ADMIN, at }, 'PUT /v1/writes', { path: `${ROOT}/a` }, bytesOf(3));
    setLinks('mend');
    await scene.switchTo('refused');
    const got = new Set<unknown>();
    for (const untilMs = scene.nowMs() + 15_000; scene.nowMs() < untilMs;) {
      await scene.sleep(5);
      const read = await scene.read(at, `${ROOT}/a`);
      if (typeof read !== 'string') got.add(read.value);
    }
    t.deepEqual([...got], [3]);
    t.is(await scene.got('a'), 3);
  }, 3),
);
