/**
 * Histories in which something tries to undo an acknowledged write or rollback: a request that its client
 * has given up or repeats, or the loss of the quorum. The store takes writes, except below `PUBLISHED`.
 */
import { randomInt } from '../../../src/base/random.ts';
import { isActiveState } from '../../../src/cluster/state/records/job-record.ts';
import { nameOf } from './checker.ts';
import { Contents, type Value } from './contents.ts';
import { PUBLISHED } from './publisher.ts';
import { readersOf, until, type Scene, type Sending, type Undo } from './scene.ts';
import type { Tally } from './tally.ts';

const IMPATIENT: Sending = { givesUpAfterMs: 500 };
/** Longer than a lease. */
const ABSENCE_MS = 6_000;
/** The time that a late request gets to do harm. */
const LATE_MS = 3_000;
const NAMES = ['a', 'b', 'c'];

interface Snapshot {
  readonly id: string;
  readonly value: Value;
}

/** A directory of its own, a drawn member, and the steps that the stories share. */
class UndoSteps {
  readonly scene: Scene;
  readonly tally: Tally;
  readonly contents: Contents;
  readonly directory: string;
  readonly keys: readonly string[];
  readonly peer: number;
  readonly other: number;

  constructor(scene: Scene, tally: Tally, parent: string) {
    this.scene = scene;
    this.tally = tally;
    this.contents = new Contents(scene.segmentBytes);
    this.directory = `${parent}/undone-${randomInt(tally.random, 2 ** 30)}`;
    this.keys = NAMES.map((name) => `${this.directory}/${name}`);
    this.peer = randomInt(tally.random, scene.peerCount);
    this.other = (this.peer + 1) % scene.peerCount;
  }

  /** Gives all files a new content, directly in the store. */
  store(): Value {
    const value = this.contents.next();
    for (const key of this.keys) this.scene.store(key, this.contents.bytesOf(value));
    return value;
  }

  async publish(copies = 2): Promise<Snapshot> {
    const value = this.store();
    return { value, id: await this.scene.publish(this.directory, copies) };
  }

  submit(peer: number, sending: Sending): Promise<string> {
    const request = { directory: this.directory, copies: 2, snapshot: true } as const;
    return this.scene.submit(peer, request, sending);
  }

  rollBack({ id }: Snapshot, peer = this.other, sending?: Sending): Promise<void> {
    const { scene, directory } = this;
    return until(scene, 'a rollback', () => scene.rollBack(peer, directory, id, sending));
  }

  /** The peer is paused before the requests are sent, so it has sent nothing of them to the store. */
  async giveUp(requests: () => Promise<unknown>[], meanwhile: () => Promise<void>): Promise<void> {
    const { scene } = this;
    const wake = await scene.strike('pause', this.peer);
    await scene.sleep(100);
    await Promise.allSettled(requests());
    await Promise.all([meanwhile(), scene.sleep(ABSENCE_MS)]);
    await wake();
    await scene.calm();
    await scene.sleep(LATE_MS);
  }

  async untilLoadsEnd(): Promise<void> {
    const states = async () => [...(await this.scene.jobs(this.other)).values()];
    await until(this.scene, 'the loads to end', async () => !(await states()).some(isActiveState));
  }

  async expect(promise: string, value: Value, peers = readersOf(this.scene)): Promise<void> {
    for (const peer of peers) {
      for (const key of this.keys) {
        const read = this.scene.read(peer, key);
        const got = await read.then(({ bytes }) => nameOf(this.contents.valueIn(bytes)), String);
        const message = () => `peer ${peer} gave ${got} for ${key}, not ${nameOf(value)}`;
        this.tally.verdict(promise, got === nameOf(value), message);
      }
    }
  }
}

export const UNDO_STORIES = {
  'the quorum is lost after a rollback': async (it) => {
    const { scene, peer } = it;
    const good = await it.publish(scene.peerCount);
    await it.publish(scene.peerCount);
    await it.rollBack(good);
    await it.expect('one step', good.value);
    const fault = (['kill', 'pause', 'cut'] as const)[randomInt(it.tally.random, 3)]!;
    const undos: Undo[] = [];
    for (let each = 0; each < scene.peerCount; each++)
      if (each !== peer) undos.push(await scene.strike(fault, each));
    for (const ms of [0, ABSENCE_MS]) {
      await scene.sleep(ms);
      await it.expect('a rollback stays', good.value, [peer]);
    }
    for (const undo of undos) await undo();
    await scene.calm();
  },
  'writes are given up at a paused peer': async (it) => {
    const { scene, peer, other, contents } = it;
    const [written, deleted, copied] = it.keys as [string, string, string];
    const source = `${it.directory}/source`;
    scene.store(source, contents.bytesOf(it.store()));
    const [late, newer] = [contents.next(), contents.next()];
    await until(scene, 'a write', () => scene.put(peer, written, contents.bytesOf(late)));
    await it.giveUp(
      () => [
        scene.put(peer, written, contents.bytesOf(late), IMPATIENT),
        scene.delete(peer, deleted, IMPATIENT),
        scene.copy(peer, source, copied, IMPATIENT),
      ],
      async () => {
        for (const key of it.keys)
          await until(scene, 'a write', () => scene.put(other, key, contents.bytesOf(newer)));
      },
    );
    await it.expect('given up is over', newer);
  },
  'a load is given up at a paused peer': async (it) => {
    const good = await it.publish();
    await it.giveUp(
      () => [it.submit(it.peer, IMPATIENT)],
      async () => {
        await it.publish();
        await it.rollBack(good);
      },
    );
    await it.untilLoadsEnd();
    await it.expect('given up is over', good.value);
  },
  'a load and a rollback are repeated at another peer': async (it) => {
    const { scene, peer, other } = it;
    const keyed = (name: string): Sending => ({ idempotencyKey: `${it.directory}-${name}` });
    const load = async (at: number): Promise<string> => {
      const job = await until(scene, 'a load', () => it.submit(at, keyed('load')));
      await it.untilLoadsEnd();
      return job;
    };
    const good = await it.publish();
    it.store();
    const first = await load(peer);
    await it.rollBack(good, peer, keyed('rollback'));
    const second = await load(other);
    it.tally.verdict('a change happens once', first === second, () => `${first}, then ${second}`);
    await it.expect('a change happens once', good.value);
    const mended = await it.publish();
    await it.rollBack(good, other, keyed('rollback'));
    await it.expect('a change happens once', mended.value);
  },
} satisfies Record<string, (it: UndoSteps) => Promise<void>>;

export type UndoStory = keyof typeof UNDO_STORIES;

export function playUndo(story: UndoStory, scene: Scene, tally: Tally): Promise<void> {
  const parent = story === 'writes are given up at a paused peer' ? 'written' : PUBLISHED;
  return UNDO_STORIES[story](new UndoSteps(scene, tally, parent));
}
