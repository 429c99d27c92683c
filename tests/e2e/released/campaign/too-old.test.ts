/** Peers of this build meet those of the releases before the previous one. */
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { ONE_VOTER } from '../../fault/members.ts';
import { Stage } from '../../fault/stage.ts';
import { DEFAULT_PROGRAM } from '../../../support/cluster.ts';
import { Peer } from '../../../support/peer-process.ts';
import { requires } from '../../../support/requires.ts';
import { tempFolder } from '../../../support/temp-folder.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { missingFor, PREVIOUS, releasedProgram, RELEASES } from '../releases.ts';
import { sizeAt, WRITABLE, write } from '../writes.ts';

const OLD = RELEASES.slice(0, -1);
/** These tell no version, and run together. Each later release refuses them, so it gets a cluster of its own. */
const UNTOLD = OLD.slice(0, 4);
const CLUSTERS = [UNTOLD, ...OLD.slice(UNTOLD.length).map((release) => [release])];
const ADVICE = `upgrade the cluster to ${PREVIOUS.version} first`;

async function startAs(peer: Peer, program: string): Promise<void> {
  await peer.stop();
  peer.program = program;
  await peer.start();
}

async function expectJoinRefused(
  t: ExecutionContext,
  program: string,
  member: Peer,
): Promise<void> {
  await using folder = await tempFolder('joiner');
  const joiner = new Peer({
    ...{ index: 0, program, dataDir: folder.path, restPort: 0, dataPort: 0, mounts: [], env: {} },
    join: [member.advertisedAddress],
    args: ['--cache-dir', `${join(folder.path, 'cache')}=1GiB`],
  });
  try {
    await joiner.start();
    const { code } = await waitFor(() => joiner.exit, {
      what: 'the joiner to end',
      deadlineMs: 60_000,
      context: () => joiner.logs(),
    });
    t.true(code !== null && code > 0);
    t.true(joiner.logs().includes(ADVICE), joiner.logs());
  } finally {
    await joiner.stop();
  }
}

for (const releases of CLUSTERS)
  requires(releases.map(missingFor).find(Boolean))(
    `too old: running peers up to ${releases.at(-1)!.version} are refused with the release to go through, and their records block nothing`,
    async (t) => {
      const programs = releases.map(releasedProgram);
      await using stage = await Stage.open({
        peers: releases.length + 1,
        program: programs[0]!,
        env: ONE_VOTER,
      });
      const { cluster } = stage;
      const [voter, ...learners] = cluster.peers as [Peer, ...Peer[]];
      const early = learners.pop()!;
      await Promise.all(learners.map((peer, at) => startAs(peer, programs[at + 1]!)));
      for (const peer of learners) await peer.waitReady();

      // One member skips a release. It refuses each of the others, and these go on.
      await startAs(early, DEFAULT_PROGRAM);
      for (const [at, { version }] of releases.entries()) {
        const told = releases === UNTOLD ? 'a release before 0.4.0' : version;
        const said = `peer ${cluster.peers[at]!.advertisedAddress} runs ${told}, which is too old`;
        await early.waitForLog(new RegExp(`${said}.*${ADVICE}`));
      }
      await cluster.waitFor(
        async () => (await early.api.obstacle('loads'))?.includes(ADVICE),
        'the readiness to tell why',
      );
      await expectJoinRefused(t, DEFAULT_PROGRAM, voter);
      t.true(await voter.api.ready());

      // The others are down, and the state still has what their releases read.
      await Promise.all(learners.map((peer) => peer.stop()));
      await startAs(voter, DEFAULT_PROGRAM);
      for (const peer of [voter, early]) await peer.waitReady();
      await Promise.all(programs.map((program) => expectJoinRefused(t, program, voter)));
      const access = { endpoint: stage.origin.endpoint, credentials: { kind: 'anonymous' } };
      const store = { path: `s3://origin/${WRITABLE}`, ...access, writes: 'live' };
      await early.api.json('POST', '/v1/mounts', store);
      await write(stage, early, 'file', 2);
      t.is(await sizeAt(voter, 'file'), 2);

      for (const peer of learners) await startAs(peer, DEFAULT_PROGRAM);
      for (const peer of learners) await peer.waitReady();
    },
  );
