/** An upgrade while the store is off, so that whatever it lost could not come back unnoticed. */
import type { ExecutionContext } from 'ava';
import { pathOf } from '../../fault/expect.ts';
import { currentView, waitUntilInOrder } from '../../fault/members.ts';
import { SnapshotStage } from '../../fault/snapshot-stage.ts';
import type { FileSet } from '../../fault/stage.ts';
import { SteadyReader } from '../../fault/steady-reader.ts';
import { DEFAULT_PROGRAM } from '../../support/cluster.ts';
import { sha256 } from '../../support/faulty-origin.ts';
import type { Peer } from '../../support/peer-process.ts';
import { requires } from '../../support/requires.ts';
import { missingFor, PREVIOUS, releasedProgram } from '../releases.ts';
import { replace } from '../upgrade-steps.ts';

const test = requires(missingFor(PREVIOUS));
const ON_GUEST = { on: 'pool=a' };

/** The digests of a directory's files, by their names below it. */
type Content = Readonly<Record<string, string>>;

/** Loads and rolls back, and knows what each directory has to show afterwards. */
class Ledger {
  readonly plain = new Set<FileSet>();
  readonly roots = new Set<FileSet>();
  readonly #shown = new Map<string, Content>();
  readonly #t: ExecutionContext;
  readonly #world: SnapshotStage;
  #changeCount = 0;

  constructor(t: ExecutionContext, world: SnapshotStage) {
    this.#t = t;
    this.#world = world;
  }

  /** Replaces, deletes and adds a file in the store. */
  change({ prefix }: FileSet): void {
    const { objects } = this.#world.stage.origin;
    const [first, second] = objects.following(prefix);
    objects.put(first!.key, first!.sizeBytes);
    objects.delete(second!.key);
    objects.put(`${prefix}new-${++this.#changeCount}`, 1000);
  }

  async load(files: FileSet, fields = {}): Promise<void> {
    await (await this.#world.stage.load(files, fields)).succeeds();
    this.plain.add(files);
    this.#shown.set(files.prefix, this.#stored(files));
  }

  /** @returns the id of the snapshot */
  async publish(files: FileSet, fields = {}): Promise<string> {
    const { id } = await this.#world.publish(files.path, { keepSnapshots: 5, ...fields });
    this.roots.add(files);
    for (const prefix of [files.prefix, versioned(files, id)])
      this.#shown.set(prefix, this.#stored(files));
    return id;
  }

  /** @param words none: the cluster has to choose that snapshot itself */
  async rollBack(files: FileSet, id: string, words = [id]): Promise<void> {
    const { exitCode, stderr } = await this.#world.run([
      'snapshot',
      'rollback',
      files.path,
      ...words,
    ]);
    this.#t.is(exitCode, 0, stderr);
    this.#shown.set(files.prefix, this.#shown.get(versioned(files, id))!);
  }

  read(prefixes: readonly string[], peers: readonly Peer[]): SteadyReader {
    const digests = new Map(prefixes.flatMap((prefix) => this.#filesOf(prefix)));
    return new SteadyReader({
      keys: [...digests.keys()],
      peers: () => peers.filter(({ running, serves }) => running && serves),
      expectedSha256: (key) => digests.get(key)!,
      laneCount: 1,
      restFactor: 3,
    });
  }

  async expectServed(peer: Peer, when: string, prefixes = [...this.#shown.keys()]): Promise<void> {
    for (const prefix of prefixes) {
      const files = this.#filesOf(prefix);
      const keys = files.map(([key]) => key);
      const what = `${prefix} at peer ${peer.index}, ${when}`;
      this.#t.deepEqual(await this.#world.list(peer, `prefix=${prefix}`, 'origin'), keys, what);
      const digestOf = (key: string) => peer.api.readFile(pathOf(key)).then(sha256, String);
      const served = await Promise.all(keys.map(async (key) => [key, await digestOf(key)]));
      this.#t.deepEqual(served, files, what);
    }
  }

  /** What both releases report of loads and snapshots. */
  async records(): Promise<unknown[]> {
    const found: unknown[] = [];
    for (const files of this.plain)
      for (const { fileCount, bytes, replicaCount, on, isWhole } of await this.#loadsOf(files))
        found.push({ path: files.path, fileCount, bytes, replicaCount, on, isWhole });
    for (const root of this.roots)
      for (const { path, current, fileCount } of await this.#world.snapshots(root.path))
        found.push({ path, current, fileCount });
    return found;
  }

  /** @param keptCount of pinned paths and snapshots */
  async untilWhole(keptCount: number, when: string, excuse = ''): Promise<void> {
    const { stage } = this.#world;
    const isWhole = async (): Promise<true> => {
      const { keptPaths = [], snapshotsAtRisk = [] } = await currentView(stage);
      const loads = await Promise.all([...this.plain].map((files) => this.#loadsOf(files)));
      const others = [...keptPaths, ...loads.flat()].filter(
        ({ pathState, reason }) => pathState !== 'whole' && reason !== excuse,
      );
      if (keptPaths.length === keptCount && others.length + snapshotsAtRisk.length === 0)
        return true;
      throw new Error(JSON.stringify({ keptCount: keptPaths.length, others, snapshotsAtRisk }));
    };
    await stage.cluster.waitFor(isWhole, `all paths to be whole ${when}`, 60_000);
  }

  async #loadsOf({ path }: FileSet): Promise<Record<string, unknown>[]> {
    const [{ api }] = this.#world.peers;
    return (await api.json<{ loads: Record<string, unknown>[] }>('GET', `/v1/loads?path=${path}`))
      .loads;
  }

  #filesOf(prefix: string): [key: string, digest: string][] {
    return Object.entries(this.#shown.get(prefix)!).map(([name, sum]) => [prefix + name, sum]);
  }

  #stored({ prefix }: FileSet): Content {
    const { origin } = this.#world.stage;
    const below = [...origin.objects.following(prefix)].filter(({ key }) => key.startsWith(prefix));
    return Object.fromEntries(
      below.map(({ key }) => [key.slice(prefix.length), origin.expectedSha256(key)]),
    );
  }
}

const versioned = ({ prefix }: FileSet, id: string): string => `${prefix}.snapshot/${id}/`;

test('upgrade without the store: snapshots, loads with one copy and a guest lose nothing', async (t) => {
  t.timeout(900_000);
  const released = releasedProgram(PREVIOUS);
  const env = {
    RINGLOAD_LIVENESS_DOWN_AFTER_MS: 300_000,
    RINGLOAD_RAFT_SNAPSHOT_EVERY_ENTRIES: 20,
  };
  await using world = await SnapshotStage.open({ program: released, env });
  const { stage, peers } = world;
  const guest = await stage.cluster.addGuest('--label', ON_GUEST.on);
  const all = [peers[0], guest, peers[1], peers[2]];
  const ledger = new Ledger(t, world);
  const add = (): FileSet => stage.addFiles({ count: 8, sizeBytes: 130_000 });
  const [single, pinned, double, model] = [add(), add(), add(), add()];
  const [table, rejected, weights] = [add(), add(), add()];

  await ledger.load(single);
  ledger.change(single);
  await ledger.load(single);
  await ledger.load(pinned, { keep: '1d' });
  await ledger.load(double, { replicas: 2 });
  await ledger.load(model, ON_GUEST);
  await ledger.publish(weights, ON_GUEST);
  const [older, good] = [
    await ledger.publish(table, { replicas: 2 }),
    await ledger.publish(rejected),
  ];
  for (const files of [table, rejected]) ledger.change(files);
  const newer = await ledger.publish(table, { replicas: 2 });
  await ledger.publish(rejected);
  await ledger.rollBack(rejected, good);

  const turnStoreOff = (): void => stage.script({ action: { kind: 'reset', at: -1 } });
  turnStoreOff();
  const records = await ledger.records();
  const atGuest = [model.prefix, weights.prefix];
  const expectServed = async (when: string): Promise<void> => {
    for (const peer of peers) await ledger.expectServed(peer, when);
    for (const { path } of [model, weights])
      await stage.cluster.waitFor(
        () => guest.api.json('GET', `/readyz?path=${path}`),
        `${path} ${when}`,
      );
    await ledger.expectServed(guest, when, atGuest);
  };
  const expectAll = async (when: string, words?: string[]): Promise<void> => {
    await expectServed(when);
    t.deepEqual(await ledger.records(), records, when);
    await ledger.rollBack(table, older, words);
    for (const peer of all) await ledger.expectServed(peer, `rolled back ${when}`, [table.prefix]);
    await ledger.rollBack(table, newer);
  };
  const replaceUnderReaders = async (peer: Peer): Promise<void> => {
    await using ofRing = ledger.read(
      [rejected.prefix, double.prefix, table.prefix, versioned(table, older)],
      all,
    );
    // A stopping peer hands over the last copies of snapshots, but not those of plain loads.
    await using ofOneCopy =
      peer === guest
        ? ledger.read([single.prefix, pinned.prefix], peers)
        : ledger.read(atGuest, [guest]);
    await replace(t, peer, DEFAULT_PROGRAM);
    await stage.cluster.waitFor(() => peer.api.json('GET', '/readyz?synced=true'), 'the peer');
    for (const reader of [ofRing, ofOneCopy]) await reader.expectUnhurt(t);
  };

  await expectServed('before the upgrade');
  for (const peer of all) {
    await replaceUnderReaders(peer);
    await expectAll(`after the upgrade of peer ${peer.index}`);
  }
  await ledger.untilWhole(6, 'after the upgrade', 'bytes are counted from cluster format 9 on');

  // A load from another store raises the cluster format.
  await world.put(['other/file'], 'text');
  await stage.cluster.waitForState(
    await stage.cluster.submit({ path: world.pathOf('other') }),
    'SUCCEEDED',
  );
  await ledger.untilWhole(6, 'in the new format');
  await expectAll('in the new format', []);

  for (const peer of all) await replaceUnderReaders(peer);
  await waitUntilInOrder(stage);
  await ledger.untilWhole(6, 'after a restart');
  await expectAll('after a restart');
  t.notRegex(
    await guest.api.metrics(),
    /^ringload_load_bytes_total\S* [1-9]/m,
    'it copies nothing',
  );

  await Promise.all(all.map((peer) => peer.kill()));
  peers[0].program = released;
  await peers[0].start();
  await stage.cluster.waitFor(() => peers[0].exit, 'the release to refuse the new format');
  t.regex(peers[0].logs(), /the cluster uses format|newer version|catalog: its format is/);
  peers[0].program = DEFAULT_PROGRAM;
  for (const peer of all) await peer.start();
  for (const peer of all) await peer.waitReady();
  await ledger.untilWhole(6, 'after a crash of all peers');
  await expectAll('after a crash of all peers');

  // With the store back, loads build on what the previous release has cached.
  stage.calm();
  const fetchedCount = stage.origin.countOf('get');
  for (const files of [single, pinned, double]) await ledger.load(files);
  ledger.change(table);
  await ledger.publish(table, { replicas: 2 });
  t.is(stage.origin.countOf('get') - fetchedCount, 3, 'the segments that have changed');
  turnStoreOff();
  await expectServed('after new loads');
  await ledger.rollBack(table, newer, []);
  await ledger.untilWhole(7, 'after new loads');
  for (const peer of all) await ledger.expectServed(peer, 'at the end');
});
