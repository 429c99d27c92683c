/** Stories in which a peer misses what another has sent. */
import test from 'ava';
import { ObservedNetwork } from '../cluster/observed-network.ts';
import { replaced } from '../cluster/planted-bugs.ts';
import { never } from '../cluster/sim-ufs.ts';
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
