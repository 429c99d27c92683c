/** An upgrade while the store is off, so that whatever it lost could not come back unnoticed. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { as, statusOf } from '../../fault/callers.ts';
import { principalOf } from '../../fault/doors.ts';
import { pathOf } from '../../fault/expect.ts';
import { waitUntilInOrder } from '../../fault/members.ts';
import { afterFreshSuccess, scheduleOf } from '../../fault/scheduled.ts';
import { SnapshotStage } from '../../fault/snapshot-stage.ts';
import { NO_FUSE } from '../../fuse/folder.ts';
import { DEFAULT_PROGRAM } from '../../../support/cluster.ts';
import type { Peer } from '../../../support/peer-process.ts';
import { requires } from '../../../support/requires.ts';
import { tempFolder } from '../../../support/temp-folder.ts';
import { missingFor, PREVIOUS, releasedProgram } from '../releases.ts';
import { replace } from '../upgrade-steps.ts';
import { Ledger, type TeamFiles, versioned } from './ledger.ts';
import { Trainer } from './trainer.ts';

const test = requires(NO_FUSE ?? missingFor(PREVIOUS));
const ON_GUEST = { on: 'pool=a' };
const PRINCIPALS = [
  principalOf('admin', 'admin'),
  ...['vision', 'speech'].map((team) => ({
    ...principalOf(team, 'load', [`s3://origin/${team}`, 's3://origin/shared']),
    maxKept: '64MiB',
  })),
];
const SNAPSHOT_COUNT = 6;

test('upgrade without the store: the snapshots, pins and schedules of two teams, a guest and a writable mount lose nothing', async (t) => {
  t.timeout(1_500_000);
  const released = releasedProgram(PREVIOUS);
  await using folder = await tempFolder('access');
  const accessFile = join(folder.path, 'access.yaml');
  await writeFile(accessFile, JSON.stringify(PRINCIPALS), { mode: 0o600 });
  const env = {
    RINGLOAD_ACCESS_FILE: accessFile,
    RINGLOAD_LIVENESS_DOWN_AFTER_MS: 300_000,
    RINGLOAD_RAFT_SNAPSHOT_EVERY_ENTRIES: 20,
  };
  await using world = await SnapshotStage.open({
    program: released,
    token: 'admin',
    env,
  });
  const { stage, peers } = world;
  const { cluster } = stage;
  const guest = await cluster.addGuest('--label', ON_GUEST.on);
  const all = [peers[0], guest, peers[1], peers[2]];
  const ledger = new Ledger(t, stage);
  const add = (team: string, below = team): TeamFiles => ({
    ...stage.addFiles({ count: 8, sizeBytes: 130_000, below: `${below}/` }),
    team,
  });
  const [single, pinned, daily] = [add('vision'), add('vision'), add('vision')];
  const [double, rejected] = [add('speech'), add('speech')];
  const [model, weights] = [add('speech'), add('speech')];
  const table = add('vision', 'shared');

  await ledger.load(single);
  ledger.change(single);
  await ledger.load(single);
  await ledger.load(pinned, { keep: '1d' });
  await ledger.load(double, { replicas: 2, keep: '2d' });
  await ledger.load(model, ON_GUEST);
  t.is((await ledger.run('admin', 'cache', 'pin', model.path)).exitCode, 0);
  await ledger.publish(weights, ON_GUEST);
  await ledger.publish(daily, { replicas: 2, every: '3s' });
  // One team owns the table, and holds the first of its two snapshots.
  const older = await ledger.publish(table, { replicas: 2 });
  const hold = { path: table.path, id: older, holder: 'trainer', lease: '1d' };
  await as('vision', peers[0]).json('POST', '/v1/snapshots/hold', hold);
  const good = await ledger.publish(rejected);
  for (const files of [table, rejected]) ledger.change(files);
  const newer = await ledger.publish(table, { replicas: 2 });
  // The rollback pauses this schedule.
  await ledger.publish(rejected, { every: '3s' });
  await ledger.rollBack(rejected, good);

  // Its store is a directory, and stays on.
  await using trainer = await Trainer.mount(world, 'admin');

  const turnStoreOff = (): void => stage.script({ action: { kind: 'reset', at: -1 } });
  const untilRunFails = async (): Promise<void> => {
    const sinceMs = Date.now();
    await cluster.waitFor(async () => {
      const { failure, lastRunAtMs = 0 } = (await scheduleOf(stage, daily.path))!;
      return failure !== undefined && lastRunAtMs > sinceMs;
    }, 'a run of the schedule that finds no store');
  };
  turnStoreOff();
  await untilRunFails();
  const records = await ledger.records();
  t.like(records, {
    pins: {
      [pinned.path]: { pins: [{ owner: 'vision' }] },
      [double.path]: { pins: [{ owner: 'speech' }] },
    },
    schedules: [{ paused: undefined }, { paused: true }],
    teams: { vision: { schedules: 1 }, speech: { schedules: 1 } },
  });

  const atGuest = [model, weights] as const;
  const expectServed = async (when: string): Promise<void> => {
    for (const peer of peers) await ledger.expectServed(peer, when);
    for (const { path } of atGuest)
      await cluster.waitFor(() => guest.api.json('GET', `/readyz?path=${path}`), `${path} ${when}`);
    await ledger.expectServed(guest, when, atGuest);
  };
  const expectAll = async (when: string, words?: string[]): Promise<void> => {
    await expectServed(when);
    t.deepEqual(await ledger.records(), records, when);
    for (const peer of all) {
      const rollback = as('speech', peer).json('POST', '/v1/snapshots/rollback', {
        path: table.path,
      });
      t.is(await statusOf(rollback), 403, when);
      t.is(await statusOf(as('speech', peer).readFile(pathOf(daily.keys[0]!))), 403, when);
    }
    await ledger.rollBack(table, older, words);
    for (const peer of all) await ledger.expectServed(peer, `rolled back ${when}`, [table]);
    await ledger.rollBack(table, newer);
  };
  /** Both teams read at all peers, and the trainer writes, from its first step to its last. */
  const underReaders = async (story: () => Promise<void>): Promise<void> => {
    await using vision = ledger.read([daily, versioned(table, older)], all);
    await using speech = ledger.read([rejected, double, versioned(table, newer)], all);
    await trainer.during(story);
    for (const reader of [vision, speech]) await reader.expectUnhurt(t);
  };
  const replaceUnderReaders = async (peer: Peer): Promise<void> => {
    await using ofTable = ledger.read([table], all);
    // A stopping peer hands over the last copies of snapshots, but not those of plain loads.
    await using ofOneCopy =
      peer === guest ? ledger.read([single, pinned], peers) : ledger.read(atGuest, [guest]);
    await replace(t, peer, DEFAULT_PROGRAM);
    await cluster.waitFor(() => peer.api.json('GET', '/readyz?synced=true'), 'the peer');
    for (const reader of [ofTable, ofOneCopy]) await reader.expectUnhurt(t);
  };

  await expectServed('before the upgrade');
  await underReaders(async () => {
    for (const peer of all) {
      await replaceUnderReaders(peer);
      await expectAll(`after the upgrade of peer ${peer.index}`);
    }
    await untilRunFails();
    await ledger.untilWhole(SNAPSHOT_COUNT, 'after the upgrade');
    await expectAll('after the upgrade', []);
  });
  await trainer.expectSaved(t, 'after the upgrade of the peers');
  await trainer.upgrade();
  await trainer.expectSaved(t, 'after the upgrade of the mount');

  await underReaders(async () => {
    for (const peer of all) await replaceUnderReaders(peer);
    await waitUntilInOrder(stage);
    await ledger.untilWhole(SNAPSHOT_COUNT, 'after a restart');
    await expectAll('after a restart');
  });
  t.notRegex(
    await guest.api.metrics(),
    /^ringload_load_bytes_total\S* [1-9]/m,
    'it copies nothing',
  );

  await Promise.all(all.map((peer) => peer.kill()));
  for (const peer of all) await peer.start();
  for (const peer of all) await peer.waitReady();
  await ledger.untilWhole(SNAPSHOT_COUNT, 'after a crash of all peers');
  await expectAll('after a crash of all peers');
  await trainer.expectSaved(t, 'after a crash of all peers');

  // With the store back, loads and the schedule build on what the previous release has cached.
  const fetchedCount = stage.origin.countOf('get');
  for (const files of [table, daily]) ledger.change(files);
  stage.calm();
  for (const files of [single, pinned, double]) await ledger.load(files);
  await ledger.publish(table, { replicas: 2 });
  await afterFreshSuccess(stage, daily.path);
  await ledger.notePublication(daily);
  t.is(stage.origin.countOf('get') - fetchedCount, 6, 'the segments that have changed');
  t.like(await ledger.currentOf(daily), { replicaCount: 2 });
  t.like(await ledger.currentOf(rejected), { id: good }, 'its schedule stays paused');
  turnStoreOff();
  await expectServed('after new loads');
  await ledger.rollBack(table, newer, []);
  await ledger.untilWhole(SNAPSHOT_COUNT + 2, 'after new loads');
  for (const peer of all) await ledger.expectServed(peer, 'at the end');
});
