/** A cluster of the previous release, in which loaded paths kept their files, begins to follow its store. */
import { rm } from 'node:fs/promises';
import { PATIENT } from '../../fault/members.ts';
import { numbered, SnapshotStage } from '../../fault/snapshot-stage.ts';
import { Folder, NO_FUSE } from '../../fuse/folder.ts';
import { DEFAULT_PROGRAM } from '../../../support/cluster.ts';
import { requires } from '../../../support/requires.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { missingFor, OLD_MOUNT_ENV, PREVIOUS, releasedProgram } from '../releases.ts';
import { replace } from '../upgrade-steps.ts';
import { GONE, sizeAt, WRITABLE, write } from '../writes.ts';

/** Reads the files of `$KEYS` past the page cache until it is stopped, and prints each different result once. */
const READER = String.raw`
  cd "$M"
  until [ -e "$T/stop" ]; do
    for key in $KEYS; do echo "$key $(dd if="$key" bs=1M iflag=direct status=none 2>&1 | xargs)"; done
    sleep 1
  done | sort -u`;

requires(NO_FUSE ?? missingFor(PREVIOUS))(
  'upgrade under readers: pins, snapshots, writes on a snapshot, a guest and a mount lose nothing',
  async (t) => {
    t.timeout(900_000);
    const program = releasedProgram(PREVIOUS);
    const env = { ...PATIENT, RINGLOAD_UFS_CHECK_INTERVAL_MS: '' };
    await using world = await SnapshotStage.open({ program, env });
    const { cluster, origin } = world.stage;
    const guest = await cluster.addGuest('--label', 'pool=a');
    const command = async (...words: string[]): Promise<string> => {
      const { exitCode, stdout, stderr } = await world.run(words);
      t.is(exitCode, 0, stderr);
      return stdout;
    };
    const load = async (key: string, fields: object = {}): Promise<void> => {
      const id = await cluster.submit({ path: world.pathOf(key), replicas: 2, ...fields });
      await cluster.waitForState(id, 'SUCCEEDED');
    };
    const expected = new Map<string, string | number>();
    const put = async (keys: string[], text: string): Promise<void> => {
      await world.put(keys, text, 100_000);
      for (const key of keys) expected.set(key, text);
    };

    for (const name of ['plain', 'pinned', 'model']) await put(numbered(`${name}/`, 4), name);
    await load('plain');
    await load('pinned');
    await load('model', { on: 'pool=a' });
    await command('cache', 'pin', world.pathOf('pinned'));
    // The caches now have the only copies of these two.
    await rm(world.fileOf('pinned/00'));
    await world.put(['pinned/01'], 'newer');

    const set = numbered('set/', 4);
    await put(set, 'first');
    const first = world.keyOf(await world.publish(world.pathOf('set'), { replicas: 2 }));
    await command('snapshot', 'tag', world.pathOf('set'), 'first');
    for (const key of set) expected.set(key.replace('set', first), 'first');
    await put(set, 'second');
    await world.publish(world.pathOf('set'), { replicas: 2 });
    await world.put(['set/02', 'set/unpublished'], 'third');
    expected.set('set/unpublished', 404);

    const written = `s3://origin/${WRITABLE}`;
    const names = ['kept', 'replaced', 'deleted'];
    for (const name of names) origin.objects.put(`${WRITABLE}/${name}`, 1);
    await world.publish(written, { replicas: 2 });
    const settings = [`endpoint=${origin.endpoint}`, 'credentials=anonymous', 'writes=live'];
    await command('mount', 'add', written, ...settings, '--force');
    await write(world.stage, world.peers[0], 'replaced', 2);
    await write(world.stage, world.peers[1], 'deleted', GONE);
    await command('mount', 'set', written, 'writes=refused', '--force');
    origin.objects.put(`${WRITABLE}/kept`, 3);

    const expectAll = async (when: string): Promise<void> => {
      for (const peer of [...world.peers, guest]) {
        const read = [...expected.keys()].map(async (key) => [key, await world.read(peer, key)]);
        t.deepEqual(await Promise.all(read), [...expected], `${when}, at peer ${peer.index}`);
        const sizes = await Promise.all(names.map((name) => sizeAt(peer, name)));
        t.deepEqual(sizes, [1, 2, GONE], `${when}, on the snapshot at peer ${peer.index}`);
      }
    };
    await expectAll('before');

    const addresses = world.peers.map(({ restUrl }) => restUrl).join();
    const options = { program, env: OLD_MOUNT_ENV };
    await using folder = await Folder.mount(addresses, world.pathOf(''), [], options);
    const lines = [...expected].flatMap(([key, text]) => (text === 404 ? [] : `${key} ${text}`));
    const KEYS = lines.map((line) => line.split(' ')[0]).join(' ');
    const reader = folder.sh(READER, { env: { KEYS }, deadlineS: 800 });

    try {
      for (const peer of [...world.peers, guest]) {
        await replace(t, peer, DEFAULT_PROGRAM);
        await cluster.waitFor(
          () => guest.api.json('GET', `/readyz?path=${world.pathOf('model')}`),
          'the files of the guest',
        );
        await expectAll(`after peer ${peer.index}`);
      }
      await waitFor(
        async () => (await world.run(['doctor'])).stdout.includes(world.pathOf('pinned')),
        {
          what: 'doctor to name the pin from before the upgrade',
          deadlineMs: 120_000,
        },
      );
    } finally {
      await folder.sh('touch "$T/stop"');
    }
    t.deepEqual((await reader).trim().split('\n').sort(), lines.sort());

    await put(['plain/00', 'model/00'], 'replaced');
    const isFollowed = async (): Promise<boolean> =>
      (await world.readAll(['plain/00', 'model/00'])).join() === 'replaced';
    await waitFor(isFollowed, { what: 'a round of checks', deadlineMs: 180_000 });
    await folder.until('grep -q replaced "$M/plain/00" && grep -q replaced "$M/model/00"');
    await world.list(world.peers[0], 'prefix=pinned/');
    await expectAll('after a round of checks');

    await load('pinned');
    expected.set('pinned/00', 404).set('pinned/01', 'newer');
    await expectAll('after the next load of the pinned path');
  },
);
