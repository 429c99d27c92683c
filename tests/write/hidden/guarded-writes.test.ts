/** What needs a store that changes at an exact moment, or a clock that is wrong. */
import test from 'ava';
import { toRingloadError } from '../../../src/base/errors.ts';
import { compared } from '../../../src/read/engine/records/shown-version.ts';
import { ANYONE } from '../../../src/read/rights/principal.ts';
import type { Outcome } from '../../../src/write/changes/write-order.ts';
import { CopiedParts } from '../../../src/write/hidden/copied-parts.ts';
import { guardedWrites } from '../../../src/write/hidden/guarded-writes.ts';
import type { HandedOut } from '../../../src/write/hidden/hand-outs.ts';
import { VersionGuard } from '../../../src/write/hidden/version-guard.ts';
import { ObjectWrites } from '../../../src/write/objects/object-writes.ts';
import { etagOf } from '../../../src/write/objects/writes.ts';
import { PAYLOAD_TOOLS } from '../../http/s3/support.ts';
import { ReadWorld } from '../../read/engine/support.ts';
import { ManualClock } from '../../support/memory/manual-clock.ts';

const [PATH, OTHER, TARGET] = ['s3://b/d/f', 's3://b/d/other', 's3://b/target'];
const BY = { principal: ANYONE };
const { signal } = new AbortController();

/** Readers get the version of {@link PATH} that has 4 bytes of `o`. */
async function open(handedOut: HandedOut = { readAgoMs: 0 }) {
  const { under } = new ReadWorld();
  under.takeWrites();
  const put = (text: string, path = PATH) => under.put(path, Buffer.from(text));
  put('oooo');
  const loaded = await under.stat(PATH, signal);
  const [clock, parts] = [new ManualClock(), new CopiedParts()];
  const scene = {
    aheadMs: 0,
    switchedMs: 0,
    mtimeMs: clock.wallMs(),
    beforeChange: [] as (() => void)[],
  };
  const store = Object.assign(under, { aheadMs: () => scene.aheadMs });
  const stores = { mounts: ['s3://b'], storeOf: () => store };
  /** The paths that the log has as changed. */
  const changed: string[] = [];
  const copies: string[] = [];
  const begin = async (paths: readonly string[]) => {
    scene.beforeChange.shift()?.();
    const end = async (outcome: Outcome, untouched?: ReadonlySet<string>) => {
      changed.push(...paths.filter((path) => outcome !== false && !untouched?.has(path)));
      return true;
    };
    return { end };
  };
  const guard = new VersionGuard({
    files: {
      shownVersionOf: async (path, lookUp) => {
        if (path !== PATH) return { shown: 'stored' };
        const stored = await lookUp();
        return compared(loaded, stored && { ...stored, mtimeMs: scene.mtimeMs });
      },
    },
    handOuts: {
      ask: async ({ version }) => ({ ...handedOut, wasCopied: copies.includes(version) }),
    },
    changes: { isChanging: () => false, isUnordered: () => false, numberOf: () => 0 },
    nextSnapshotOf: () => ({}),
    switches: { lastMsOf: () => scene.switchedMs },
    order: { begin, untilNumberedAt: async () => undefined },
    stores,
    mounted: { inForce: [] },
    clock,
  });
  const inner = new ObjectWrites({
    stores,
    notices: { begin, requireWanted: async () => undefined },
    clock,
    ...PAYLOAD_TOOLS,
  });
  const writes = guardedWrites(inner, {
    guard,
    parts,
    handOuts: {
      noteRead: () => undefined,
      noteCopy: ({ version }) => void copies.push(version),
      notePart: async (part) => (parts.note(part), true),
    },
  });
  const exists = (path = PATH) => under.stat(path, signal).then(Boolean, () => false);
  return { writes, put, scene, changed, exists, clock };
}

const REFUSED = { message: /newer version than readers get/ };

test('hidden versions: one that is written between the look and a delete stays, and stays hidden', async (t) => {
  const one = await open();
  one.scene.beforeChange.push(() => one.put('new'));
  await t.throwsAsync(one.writes.delete(PATH, BY), REFUSED);
  t.deepEqual([await one.exists(), one.changed], [true, []]);

  const all = await open();
  all.put('other', OTHER);
  all.scene.beforeChange.push(() => all.put('new'));
  const { errors } = await all.writes.deleteAll([PATH, OTHER], BY);
  t.regex(errors[0]!.message, REFUSED.message);
  t.deepEqual([errors[1], await all.exists(), all.changed], [undefined, true, [OTHER]]);
});

test('hidden versions: one that is written between the look and the upload of a mount stays', async (t) => {
  const { writes, put, scene, changed } = await open();
  const body = { bytes: Buffer.from('edit'), sizeBytes: 4 };
  const upload = () => writes.write(PATH, body, { ...BY, mountReads: { mount: 'm', agoMs: 0 } });
  scene.beforeChange.push(() => put('new'));
  t.true(toRingloadError(await t.throwsAsync(upload)).retryable);
  await t.throwsAsync(upload, REFUSED);
  t.deepEqual(changed, []);
});

for (const [title, aheadMs, ageMs, isRefused] of [
  ['before the write', 0, 4000, false],
  ['after the write', 0, 6000, true],
  ['after the write, by the clock of a store that is ahead', 2000, 4000, true],
  ['before a write whose time is in the future', 0, -60_000, true],
] as const) {
  test(`hidden versions: a read ${title} ${isRefused ? 'refuses' : 'permits'} a delete`, async (t) => {
    const { writes, put, scene, exists, clock } = await open({ readAgoMs: 5000 });
    put('new');
    Object.assign(scene, { aheadMs, mtimeMs: clock.wallMs() - ageMs });
    await writes.delete(PATH, BY).catch(() => undefined);
    t.is(await exists(), isRefused);
  });
}

test('hidden versions: a mount counts as reading only a path of which something was handed out', async (t) => {
  for (const wasUsed of [false, true]) {
    const { writes, put, exists } = await open({ mountedAgoMs: 0, wasUsed });
    put('new');
    await writes.delete(PATH, BY).catch(() => undefined);
    t.is(await exists(), wasUsed);
  }
});

for (const [title, offsets, between, isWhole] of [
  ['all ranges of one version', [0, 2], 'nnnn', true],
  ['ranges of two versions', [0, 2], 'NNNN', false],
  ['only the first range', [0], 'nnnn', false],
  ['ranges in another order', [2, 0], 'nnnn', false],
] as const) {
  test(`hidden versions: a move in parts of ${title} ${isWhole ? 'succeeds' : 'fails'}`, async (t) => {
    const { writes, put, exists } = await open();
    put('nnnn');
    const uploadId = await writes.beginUpload(TARGET, BY);
    const listed = [];
    for (const [at, offset] of offsets.entries()) {
      const options = {
        ...BY,
        part: { uploadId, partNumber: at + 1 },
        range: { offset, length: 2 },
      };
      const written = await writes.copy(TARGET, await writes.findSource(PATH, BY), options);
      listed.push({ partNumber: at + 1, etag: etagOf(written) });
      if (at === 0 && between !== 'nnnn') put(between);
    }
    await writes.completeUpload(TARGET, listed, { ...BY, uploadId }).catch(() => undefined);
    await writes.delete(PATH, BY).catch(() => undefined);
    t.deepEqual([await exists(TARGET), await exists()], [isWhole, !isWhole]);
  });
}

test('hidden versions: a mount that opens the older one after a load may not destroy the loaded one', async (t) => {
  for (const [agoMs, isRefused] of [
    [1000, true],
    [3000, false],
  ] as const) {
    const { writes, scene, exists, clock } = await open({});
    Object.assign(scene, { switchedMs: clock.nowMs() - 2000, mtimeMs: clock.wallMs() - 5000 });
    const mountReads = { mount: 'm', agoMs, opened: { version: 'before the load', agoMs } };
    await writes.delete(PATH, { ...BY, mountReads }).catch(() => undefined);
    t.is(await exists(), isRefused);
  }
});
