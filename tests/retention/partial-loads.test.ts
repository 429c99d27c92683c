/** Which kept paths the leader counts after a load that leaves bytes out. */
import test from 'ava';
import { PathCare } from '../../src/retention/kept/path-care.ts';
import { replaced } from '../sim/cluster/planted-bugs.ts';
import { ROOT, Story } from '../versions/support/story.ts';

test.serial('partial loads: only the kept paths that one overlaps are counted', async (t) => {
  const story = await Story.open(t);
  const { fleet, leader, ufs } = story;
  const [published, pinned, other] = [`${ROOT}-published`, `${ROOT}-pinned`, `${ROOT}-other`];
  for (const path of [published, pinned, other]) ufs.put(`${path}/file`, Buffer.from(path));
  await story.load({ path: published, snapshot: true });
  await story.load({ path: pinned });
  const pin = { kind: 'rule.set', path: pinned, changes: { pinned: true } } as const;
  await fleet.settle('a pin', leader.services!.cluster.proposer.commitAsLeader(pin));
  await fleet.pass(30_000);

  let count = 0;
  const plant = replaced(PathCare.prototype, 'count', (original) => {
    return function (this: PathCare) {
      count += 1;
      return original.call(this);
    };
  });
  t.teardown(plant());
  const countsAfter = async (path: string): Promise<number> => {
    count = 0;
    await story.load({ path, metadataOnly: true });
    await fleet.pass(30_000);
    return count;
  };
  t.is(await countsAfter(other), 0);
  t.is(await countsAfter(`${pinned}/file`), 1);
});
