/** Histories of a read-only store that changes directly: one for each known way to go wrong. */
import { AGE_MAX_MS } from './follow-judge.ts';
import { INNER, OUTER, type Reloads, type Rewrite } from './reloads.ts';

type Story = (it: Reloads) => Promise<void>;

/** Reads while repair works. */
async function watch(it: Reloads): Promise<void> {
  for (const ms of [0, 2_000, 8_000]) {
    await it.scene.sleep(ms);
    await it.readEverywhere();
  }
}

/** @returns the member that is away, and has missed the second load */
async function missLoad(
  it: Reloads,
  change: Parameters<Reloads['change']>[0],
  member?: number,
): Promise<number> {
  await it.load({ copies: 1 });
  const absent = await it.strike('kill', member);
  it.change(change);
  await it.load({ copies: 1 });
  return absent;
}

/** Overwrites all files, loads them with one copy, and stops that load. */
function stopLoad(it: Reloads, event?: () => Promise<void>): Promise<void> {
  it.change({ written: 1 });
  return it.load({ copies: 1, fate: 'stop', meanwhile: () => it.scene.sleep(500).then(event) });
}

/** Readers turn to the other holders before repair has reached these. */
async function loseOwner(it: Reloads, owner: number): Promise<void> {
  await it.readEverywhere();
  await it.strike('kill', owner);
  await it.readEverywhere();
}

/** @returns the member that is cut off after a load with two copies */
async function cutAfterLoad(it: Reloads): Promise<number> {
  await it.load({ copies: 2 });
  const absent = await it.strike('cut');
  await it.scene.sleep(4_000);
  return absent;
}

async function missStoppedLoad(it: Reloads, event?: () => Promise<void>): Promise<void> {
  const absent = await cutAfterLoad(it);
  await stopLoad(it, event);
  const owner = it.pick(it.present);
  await it.readEverywhere();
  await it.bringBack(absent);
  await loseOwner(it, owner);
}

export const RELOAD_STORIES = {
  'a member misses a resumed load': async (it) => {
    await it.load({ copies: 2, fate: 'stop' });
    await it.load({ directory: INNER, copies: 2 });
    const absent = await it.strike('kill');
    it.change({ written: 1 });
    await it.load({ copies: 2 });
    await it.bringBack(absent);
    await watch(it);
  },
  'a member returns while another is away': async (it) => {
    const absent = await missLoad(it, { written: 1 });
    await it.strike('kill');
    await it.bringBack(absent);
    await watch(it);
  },
  'a member misses deletes, and a later load is stopped': async (it) => {
    const absent = await missLoad(it, { deleted: 1 });
    await it.load({ copies: 1, fate: 'stop' });
    await it.bringBack(absent);
    await watch(it);
  },
  'a member misses deletes, and the job expires': async (it) => {
    // One member alone may have only files of which the others know too.
    for (const member of it.present.slice(0, 2)) {
      it.change({ written: 1 });
      await missLoad(it, { deleted: 1 }, member);
      await it.expire();
      await it.bringBack(member);
      await watch(it);
    }
  },
  'a member sleeps through a load, and is cut off from the next': async (it) => {
    await it.load({ copies: 2 });
    for (const fault of ['pause', 'cut'] as const) {
      const absent = await it.strike(fault);
      it.change({ written: 0.8, deleted: 0.2 });
      await it.load({ copies: 2 });
      await it.readEverywhere();
      await it.bringBack(absent);
    }
  },
  'a member is cut off in its reads of overwritten files': async (it) => {
    await it.load({ copies: 2 });
    await it.scene.sleep(1_100);
    it.change({ written: 1 });
    await it.readEverywhere();
    await it.strike('cut');
    await it.readEverywhere();
    await it.readEverywhere();
  },
  'deleted files are written again during a load': async (it) => {
    await it.load({ copies: 1 });
    it.change({ deleted: 1 });
    const meanwhile = async (): Promise<void> => {
      for (let count = 0; count < 20; count++) {
        await it.scene.sleep(15);
        it.change({ written: 0.1 });
      }
    };
    await it.load({ copies: 1, meanwhile });
    await it.readEverywhere();
  },
  'immutable files are overwritten, and listed': async (it) => {
    await it.turnChecksOff();
    await it.load({ copies: 1 });
    it.change({ written: 0.8, deleted: 0.1 });
    await it.list();
    await it.withoutStore(() => it.list());
  },
  'a guest outlives a member, the ring and the store': async (it) => {
    await it.turnChecksOff();
    const guest = it.scene.peerCount;
    await it.scene.addGuests(1);
    await it.load({ copies: 1 });
    const expectCopy = await it.noteCopyAt(guest);
    await it.scene.sleep(1_100);
    it.change({ written: 1 });
    await it.strike('kill');
    await watch(it);
    await expectCopy(false);
    while (it.present.length > 0) await it.strike('kill');
    await expectCopy(true);
    await it.bringBack(await it.strike('stop', guest));
    await expectCopy(true);
    await it.withoutStore(() => expectCopy(true));
  },
  'a guest is cut off from a load, and sleeps through the next': async (it) => {
    const guest = it.scene.peerCount;
    await it.scene.addGuests(1);
    await it.load({ copies: 2 });
    const expectCopy = await it.noteCopyAt(guest);
    for (const fault of ['cut', 'pause', 'stop'] as const) {
      await it.strike(fault, guest);
      it.change({ written: 1 });
      await it.load({ copies: 2 });
      // On an ordinary path, it follows the store by itself.
      if (fault === 'cut') await (it.isImmutable ? expectCopy(true) : it.readLate());
      await it.bringBack(guest);
      await it.readEverywhere();
    }
  },
  'a member misses a load that is stopped': async (it) => {
    await it.load({ copies: 2 });
    const absent = await it.strike('pause');
    await watch(it);
    it.change({ written: 1 });
    await it.load({ copies: 2, fate: 'stop', meanwhile: () => it.scene.sleep(500) });
    await it.readEverywhere();
    await it.bringBack(absent);
    await it.list(absent);
    await watch(it);
  },
  'a member misses a stopped load with fewer copies, and an owner dies': (it) =>
    missStoppedLoad(it),
  'a member that was down returns during a load that is stopped': async (it) => {
    await it.load({ copies: 2 });
    const absent = await it.strike('kill');
    await it.scene.sleep(15_000);
    await stopLoad(it, () => it.bringBack(absent));
    await loseOwner(it, it.pick(it.present.filter((peer) => peer !== absent)));
  },
  'a member misses a load that the next leader stops': (it) =>
    missStoppedLoad(it, async () => {
      await it.bringBack(await it.strike('kill', await it.scene.leadingPeer()));
    }),
  'a stand-in still has its records when the next load is stopped': async (it) => {
    const absent = await cutAfterLoad(it);
    it.change({ written: 1 });
    await it.load({ copies: 2 });
    // The repair of the stand-ins backs off, but it may still come before the stop.
    await it.scene.sleep(8_000);
    const resumeRepair = it.scene.holdRepair?.();
    await it.bringBack(absent);
    await stopLoad(it);
    await loseOwner(it, absent);
    await resumeRepair?.();
  },
  'a load with fewer copies is stopped': async (it) => {
    await it.load({ copies: 2 });
    it.change({ written: 1 });
    await it.load({ copies: 1, fate: 'stop', meanwhile: () => it.scene.sleep(500) });
    await it.list();
    await it.readEverywhere();
    await it.strike('kill');
    await watch(it);
  },
  'an owner dies after a load with fewer copies, and after a stopped one': async (it) => {
    await it.load({ copies: 2 });
    await it.scene.sleep(3_000);
    it.change({ written: 1 });
    await it.load({ copies: 1 });
    const owner = await it.strike('kill');
    // The former owners cache the bytes, and their repair backs off.
    await it.readEverywhere();
    await it.scene.sleep(4_000);
    await it.bringBack(owner);
    it.change({ written: 1 });
    await it.load({ copies: 1, fate: 'stop', meanwhile: () => it.scene.sleep(200) });
    await it.readEverywhere();
    await it.strike('kill', owner);
    await watch(it);
  },
  'overwritten files are evicted in part': async (it) => {
    await it.turnChecksOff();
    // One drawn eviction may leave no file with only its beginning.
    for (let count = 0; count < 2; count++) {
      await it.load({ copies: 1 });
      await it.evict();
      it.change({ written: 1 });
      await it.readInRanges();
    }
    await watch(it);
  },
  'deleted files are evicted in part': async (it) => {
    await it.turnChecksOff();
    await it.load({ copies: 1 });
    await it.evict();
    it.change({ deleted: 1 });
    for (let count = 0; count < 2; count++) await it.readEverywhere();
    await it.readInRanges();
  },
  'the only holder of overwritten files goes and returns': async (it) => {
    // The unchanged files keep their second copy.
    await it.load({ copies: 2 });
    it.change({ written: 0.85 });
    await it.load({ copies: 1 });
    await it.scene.sleep(1_100);
    it.change({ written: 0.8, deleted: 0.2 });
    const absent = await it.strike('kill');
    await watch(it);
    await it.bringBack(absent);
    await it.readLate();
  },
  'a table is pruned, rebuilt, compacted and appended to': async (it) => {
    await it.scene.addGuests(1);
    for (const kind of ['pruning', 'rebuild', 'compaction', 'append'] satisfies Rewrite[]) {
      await it.load({ copies: 1 });
      it.rewrite(kind);
      await it.checkByListing();
      await it.readEverywhere();
    }
  },
  'the store changes in an outage, and nobody lists': async (it) => {
    await it.scene.addGuests(1);
    await it.load({ copies: 1 });
    await it.withoutStore(async () => {
      it.change({ written: 0.5, deleted: 0.2 });
      await it.list();
      await it.readEverywhere();
    });
    await it.readLate();
    await it.withoutStore(() => it.readEverywhere());
  },
  'a load overtakes the page of a listing, and one that a read has caused': async (it) => {
    await it.load({ copies: 1 });
    for (const [pauseMs, list] of [
      [3_000, () => it.scene.list(it.pick(it.present), OUTER)],
      [AGE_MAX_MS, () => it.scene.read(it.pick(it.present), `${OUTER}/f0`)],
    ] as const) {
      await it.scene.sleep(pauseMs);
      const [held, listing] = [it.scene.holdPage?.(), list()];
      const release = await held;
      it.change({ written: 1 });
      await it.load({ copies: 1 });
      await release?.();
      await listing;
      await it.scene.sleep(1_000);
      await it.withoutStore(() => it.readEverywhere());
      await it.list();
    }
  },
  'a version returns, and a member has only seen the one in between': async (it) => {
    await it.load({ copies: 2 });
    it.change({ written: 1 });
    await it.load({ copies: 2 });
    const absent = await it.strike('kill');
    it.revert(1);
    await it.load({ copies: 2 });
    await it.bringBack(absent);
    await watch(it);
  },
  'damaged catalogues bring back old records': async (it) => {
    await it.scene.addGuests(1);
    for (const peer of [it.scene.peerCount, it.pick(it.present)]) {
      await it.load({ copies: 1 });
      // A real catalogue begins a new table with each start.
      await it.bringBack(await it.strike('stop', peer));
      it.change({ written: 0.7, deleted: 0.3 });
      await it.load({ copies: 1 });
      await it.damage('newest', peer);
      await it.scene.sleep(2_000);
      await it.readEverywhere();
    }
  },
  'immutable files were read before their load, whose records are lost': async (it) => {
    await it.turnChecksOff();
    await it.readEverywhere();
    it.change({ written: 1 });
    await it.load({ copies: 1 });
    for (const peer of it.present) {
      await it.damage('compacted', peer);
      await it.readEverywhere();
    }
  },
  'a catalogue loses records while their other owner is away': async (it) => {
    await it.load({ copies: 2 });
    it.change({ written: 1 });
    const absent = await it.strike('kill');
    await it.damage('newest');
    await it.readEverywhere();
    await it.bringBack(absent);
    await watch(it);
  },
  'a member misses deletes, and returns when the files are back': async (it) => {
    const absent = await missLoad(it, { deleted: 1 });
    it.change({ written: 1 });
    await it.bringBack(absent);
    await it.scene.sleep(500);
    await it.withoutStore(() => it.readEverywhere());
  },
  'the last member restarts without the store': async (it) => {
    await it.load({ copies: it.scene.peerCount });
    await it.withoutStore(async () => {
      while (it.present.length > 1) await it.strike('kill');
      await it.readEverywhere();
      await it.bringBack(await it.strike('kill'));
      await watch(it);
    });
  },
} satisfies Record<string, Story>;
