import test from 'ava';
import { ManualClock } from '../../support/memory/manual-clock.ts';
import { RingloadError, type ErrorCode } from '../../../src/base/errors.ts';
import { jobId } from '../../../src/base/ids.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { DemandCount } from '../../../src/transfer/limits/demand-count.ts';
import { Bandwidth } from '../../../src/transfer/limits/bandwidth.ts';
import { planeOf, type DataPlane } from '../../../src/transfer/data-plane.ts';
import type { LoadRequest } from '../../../src/transfer/load-request.ts';
import { SegmentLoader } from '../../../src/transfer/segment-loader.ts';
import type { Urgency } from '../../../src/transfer/urgency.ts';
import {
  Gate,
  keyOf,
  newMutes,
  newStore,
  requestOf,
  settle,
  TestPlane,
  WAIT_MS,
} from './support.ts';
import { SetSources } from '../../support/copy-sources.ts';
import { loaderStandIns } from '../../support/stand-ins/load.ts';

const fresh = (): AbortSignal => new AbortController().signal;
const fault = (code: ErrorCode): RingloadError => new RingloadError(code, code);

function parts() {
  const cache = newStore();
  const plane = new TestPlane(cache);
  const clock = new ManualClock();
  const loader = new SegmentLoader({
    ...loaderStandIns(),
    ...{ cache, plane: planeOf(plane), hungPeers: newMutes(clock), logger: silentLogger },
  });
  const meters: string[] = [];
  const meter = (from: string, bytes: number): void => void meters.push(`${from} ${bytes}`);
  return { clock, cache, plane, loader, meters, meter };
}

test('segment loader: all who want a segment at once share one fill', async (t) => {
  const { loader, plane, meter, meters } = parts();
  const gate = new Gate();
  plane.before = () => gate.opened;
  const loads = [1, 2, 3].map(() => loader.load(requestOf({ meter }), fresh()));
  await settle();
  gate.open();
  const outcomes = await Promise.all(loads);
  t.deepEqual(plane.asked, ['ufs']);
  t.deepEqual(
    outcomes.map(({ own }) => own),
    [true, false, false],
  );
  t.deepEqual(meters, ['ufs 8']);
  t.is((await loader.load(requestOf(), fresh())).filled, false);
});

test('segment loader: a load that joins the fill of a reader makes room that the reader may not', async (t) => {
  const { loader, cache } = parts();
  const gate = new Gate();
  const reserve = cache.reserve.bind(cache);
  cache.reserveNow = () => undefined;
  cache.reserve = async (...given) => {
    if (given[2] !== undefined) return reserve(...given);
    await gate.opened;
    throw fault('cache_full');
  };
  const read = loader.load(requestOf(), fresh());
  const load = loader.load(requestOf({ job: jobId('job') }), fresh());
  await settle();
  gate.open();
  await t.throwsAsync(read, { code: 'cache_full' });
  t.like(await load, { filled: true, own: true });
});

test('segment loader: a load notices a replaced version, and a reader that has joined it still gets that version', async (t) => {
  const { loader, plane } = parts();
  const gate = new Gate();
  plane.before = async (source) => {
    await gate.opened;
    if (source.kind === 'ufs' && !source.range.mayBeReplaced) throw fault('ufs_changed');
  };
  const load = loader.load(requestOf({ job: jobId('job') }), fresh());
  const read = loader.load(requestOf(), fresh());
  await settle();
  gate.open();
  await t.throwsAsync(load, { code: 'ufs_changed' });
  t.like(await read, { filled: true, own: true });
});

test('segment loader: a fill that ends between look-up and start is not repeated', async (t) => {
  const { loader, plane, cache } = parts();
  const lookup = cache.lookup.bind(cache);
  let first = true;
  cache.lacks = () => false;
  cache.lookup = async (key) => {
    const found = await lookup(key);
    if (first) {
      first = false;
      await loader.load(requestOf(), fresh());
    }
    return found;
  };
  const outcome = await loader.load(requestOf(), fresh());
  t.deepEqual(plane.asked, ['ufs']);
  t.false(outcome.filled);
});

test('segment loader: peers are asked in order, the under store last', async (t) => {
  const { loader, plane } = parts();
  plane.before = (source) => {
    if (source.kind === 'peer') throw fault('not_found');
  };
  await loader.load(requestOf({ peerEndpoints: ['http://a', 'http://b'] }), fresh());
  t.deepEqual(plane.asked, ['http://a', 'http://b', 'ufs']);
});

test('segment loader: who waits for peers leaves the under store alone when one is away', async (t) => {
  const { loader, plane } = parts();
  plane.before = (source) => {
    if (source.kind === 'peer') {
      throw fault(source.endpoint === 'http://a' ? 'peer_unreachable' : 'not_found');
    }
  };
  const request = requestOf({ peerEndpoints: ['http://a', 'http://b'], waitForPeers: true });
  const error = await t.throwsAsync(loader.load(request, fresh()), { instanceOf: RingloadError });
  t.is(error.code, 'peer_unreachable');
  t.deepEqual(plane.asked, ['http://a', 'http://b']);
  await loader.load(requestOf({ peerEndpoints: ['http://b'], waitForPeers: true }), fresh());
  t.is(plane.asked.at(-1), 'ufs', 'a peer that says that it has nothing is no reason to wait');
});

test('segment loader: who may use the under store is not bound by one who may not', async (t) => {
  const { loader, plane } = parts();
  const gate = new Gate();
  plane.before = async (source) => {
    if (source.kind === 'ufs') return;
    await gate.opened;
    throw fault('not_found');
  };
  const peersOnly = loader.load(
    requestOf({ peerEndpoints: ['http://a'], allowUfs: false }),
    fresh(),
  );
  await settle();
  const any = loader.load(requestOf(), fresh());
  await settle();
  gate.open();
  const error = await t.throwsAsync(peersOnly, { instanceOf: RingloadError });
  t.is(error.code, 'not_found');
  t.true((await any).filled);
  t.deepEqual(plane.asked, ['http://a', 'ufs']);
});

test('segment loader: a shared failure reaches everyone as what it is', async (t) => {
  const { loader, plane } = parts();
  const gate = new Gate();
  plane.before = async () => {
    await gate.opened;
    throw fault('ufs_changed');
  };
  const loads = [1, 2].map(() => loader.load(requestOf(), fresh()));
  await settle();
  gate.open();
  for (const load of loads) {
    const error = await t.throwsAsync(load, { instanceOf: RingloadError });
    t.is(error.code, 'ufs_changed');
  }
  t.deepEqual(plane.asked, ['ufs']);
});

test('segment loader: bytes of failed fills are metered, also when the commit fails', async (t) => {
  const { loader, plane, meter, meters, cache } = parts();
  plane.before = () => {
    throw fault('ufs_unavailable');
  };
  await t.throwsAsync(loader.load(requestOf({ meter }), fresh()));
  plane.before = () => undefined;
  cache.reserveNow = () => undefined;
  const reserve = cache.reserve.bind(cache);
  cache.reserve = async (...args) => ({
    ...(await reserve(...args)),
    commit: () => Promise.reject(fault('cache_io')),
  });
  await t.throwsAsync(loader.load(requestOf({ meter }), fresh()));
  t.deepEqual(meters, ['ufs 3', 'ufs 8']);
});

test('segment loader: trouble of our own disk asks no other source', async (t) => {
  const { loader, plane } = parts();
  plane.before = () => {
    throw fault('cache_io');
  };
  await t.throwsAsync(loader.load(requestOf({ peerEndpoints: ['http://a'] }), fresh()));
  t.deepEqual(plane.asked, ['http://a']);
});

test('segment loader: one who leaves does not take the others along', async (t) => {
  const { loader, plane, cache } = parts();
  const gate = new Gate();
  plane.before = () => gate.opened;
  const impatient = new AbortController();
  const left = loader.load(requestOf(), impatient.signal);
  const stays = loader.load(requestOf(), fresh());
  await settle();
  impatient.abort(fault('cancelled'));
  await t.throwsAsync(left);
  gate.open();
  t.true((await stays).filled);
  t.is(cache.usage().segmentCount, 1);
});

test('segment loader: when all have left the fill ends and its space is free again', async (t) => {
  const { loader, plane, cache } = parts();
  let aborted = false;
  plane.before = (_source, signal) =>
    new Promise((_resolve, reject) => {
      signal.addEventListener('abort', () => {
        aborted = true;
        reject(fault('cancelled'));
      });
    });
  const leaver = new AbortController();
  const left = loader.load(requestOf(), leaver.signal);
  await settle();
  leaver.abort(fault('cancelled'));
  await t.throwsAsync(left);
  await settle();
  t.true(aborted);
  t.is(cache.usage().usedBytes, 0);
});

test('segment loader: a fill that everyone left while it waited for room asks no source', async (t) => {
  const { loader, plane, cache } = parts();
  const gate = new Gate();
  cache.reserveNow = () => undefined;
  const reserve = cache.reserve.bind(cache);
  cache.reserve = async (...wanted) => {
    await gate.opened;
    return reserve(...wanted);
  };
  const leaver = new AbortController();
  const request = requestOf({ peerEndpoints: ['http://a'] });
  const left = loader.load(request, leaver.signal);
  await settle();
  leaver.abort(fault('cancelled'));
  await t.throwsAsync(left);
  gate.open();
  await settle();
  t.deepEqual(plane.asked, []);
  t.is(cache.usage().usedBytes, 0);
});

test('segment loader: a reload fetches what others loaded, not what this job did', async (t) => {
  const { loader, plane } = parts();
  await loader.load(requestOf({ job: jobId('before') }), fresh());
  const reload = requestOf({ job: jobId('now'), reload: true });
  t.true((await loader.load(reload, fresh())).filled);
  t.false((await loader.load(reload, fresh())).filled);
  t.is(plane.asked.length, 2);
});

test('segment loader: a reload does not take what it joins, such as a copy for repair', async (t) => {
  const { loader, plane } = parts();
  const gate = new Gate();
  plane.before = ({ kind }) => (kind === 'peer' ? gate.opened : undefined);
  const repair = requestOf({ peerEndpoints: ['http://a'], allowUfs: false, isRepair: true });
  const repaired = loader.load(repair, fresh());
  await settle();
  const job = jobId('now');
  const reloaded = loader.load(requestOf({ job, reload: true }), fresh());
  await settle();
  gate.open();
  t.is((await repaired).segment.loadedBy, undefined);
  t.is((await reloaded).segment.loadedBy, job);
  t.deepEqual(plane.asked, ['http://a', 'ufs']);
});

test('segment loader: a deep check drops a damaged copy and loads it again', async (t) => {
  const { loader, plane, cache } = parts();
  await loader.load(requestOf(), fresh());
  t.false((await loader.load(requestOf({ deepVerify: true }), fresh())).filled);
  cache.corrupt(keyOf(), 0);
  t.true((await loader.load(requestOf({ deepVerify: true }), fresh())).filled);
  t.is(plane.asked.length, 2);
});

function segment(index: number, changes: Parameters<typeof requestOf>[0] = {}) {
  return requestOf({ key: keyOf('s3://b/a', index), peerEndpoints: ['http://mute'], ...changes });
}

test('segment loader: a mute peer costs one wait, not one for each segment', async (t) => {
  const { clock, loader, plane } = parts();
  plane.before = ({ kind }) => {
    if (kind === 'peer') throw fault('deadline_exceeded');
  };
  for (const index of [0, 1, 2]) await loader.load(segment(index), fresh());
  t.deepEqual(plane.asked, ['http://mute', 'ufs', 'ufs', 'ufs']);
  // Who must not use the under store hears at once that the peer was not reached.
  const patient = loader.load(segment(3, { waitForPeers: true }), fresh());
  t.is((await t.throwsAsync(patient, { instanceOf: RingloadError })).code, 'deadline_exceeded');
  const other = segment(3, { peerEndpoints: ['http://mute', 'http://b'], waitForPeers: true });
  plane.before = () => undefined;
  t.true((await loader.load(other, fresh())).filled);
  t.is(plane.asked.at(-1), 'http://b', 'the next source is asked in place of the mute one');
  clock.advance(10 * WAIT_MS);
  await loader.load(segment(4), fresh());
  await loader.load(segment(5), fresh());
  t.deepEqual(plane.asked.slice(-2), ['http://mute', 'http://mute'], 'it has answered by now');
});

test('segment loader: the copy of a load leaves a suspect peer, and does not ask it again', async (t) => {
  const { loader, plane } = parts();
  plane.before = (source, signal) => {
    if (source.kind !== 'peer' || source.endpoint !== 'http://mute') return undefined;
    return new Promise((resolve) => signal.addEventListener('abort', () => resolve()));
  };
  const ofLoad = { job: jobId('job'), waitForPeers: true };
  const both = { ...ofLoad, peerEndpoints: ['http://mute', 'http://b'] };
  const moved = loader.load(segment(0, both), fresh());
  const alone = loader.load(segment(1, ofLoad), fresh());
  await settle();
  const sources = SetSources.of(loader);
  sources.suspect('http://other');
  await settle();
  t.deepEqual(plane.asked, ['http://mute', 'http://mute']);

  sources.suspect('http://mute');
  t.is((await t.throwsAsync(alone, { instanceOf: RingloadError })).code, 'peer_unreachable');
  t.true((await moved).filled);
  t.true((await loader.load(segment(2, both), fresh())).filled);
  t.deepEqual(plane.asked.slice(2), ['http://b', 'http://b']);
});

test('segment loader: one at a time finds out whether a mute peer is back', async (t) => {
  const { clock, loader, plane } = parts();
  const gate = new Gate();
  plane.before = async ({ kind }) => {
    if (kind !== 'peer') return;
    if (plane.asked.filter((name) => name !== 'ufs').length > 1) await gate.opened;
    throw fault('deadline_exceeded');
  };
  await loader.load(segment(0), fresh());
  clock.advance(10 * WAIT_MS);
  const scout = loader.load(segment(1), fresh());
  await settle();
  await loader.load(segment(2), fresh());
  t.deepEqual(plane.asked, ['http://mute', 'ufs', 'http://mute', 'ufs']);
  gate.open();
  await scout;
  await loader.load(segment(3), fresh());
  t.deepEqual(plane.asked.slice(4), ['ufs', 'ufs'], 'it is still mute');
});

test('segment loader: only a wait in vain makes a peer mute', async (t) => {
  const { loader, plane } = parts();
  const codes = ['not_found', 'peer_unreachable', 'segment_corrupt', 'overloaded'] as const;
  for (const [index, code] of codes.entries()) {
    plane.before = ({ kind }) => {
      if (kind === 'peer') throw fault(code);
    };
    await loader.load(segment(index), fresh());
  }
  t.is(plane.asked.filter((name) => name === 'http://mute').length, codes.length);
  // The time of who asks may be up before that of the peer.
  const controller = new AbortController();
  plane.before = () => {
    controller.abort(fault('deadline_exceeded'));
    throw fault('deadline_exceeded');
  };
  await t.throwsAsync(loader.load(segment(8), controller.signal));
  plane.before = () => undefined;
  await loader.load(segment(9), fresh());
  t.is(plane.asked.at(-1), 'http://mute');
});

test('segment loader: a reader that joins what a job has begun makes it urgent, until it ends', async (t) => {
  const { cache, plane } = parts();
  const demands = new DemandCount();
  const loader = new SegmentLoader({
    ...loaderStandIns(),
    ...{ cache, plane: planeOf(plane), hungPeers: newMutes(), logger: silentLogger, demands },
  });
  const gate = new Gate();
  let urgency: Urgency | undefined;
  const fill = plane.fill.bind(plane);
  plane.fill = async (command, signal) => {
    ({ urgency } = command);
    await gate.opened;
    return fill(command, signal);
  };
  const { key } = requestOf();
  t.false(loader.isLoading(key));
  const prefetch = loader.load(requestOf({ job: jobId('j') }), fresh());
  await settle();
  t.true(loader.isLoading(key));
  t.deepEqual([urgency?.isUrgent, demands.value], [false, 0]);
  const another = loader.load(requestOf({ job: jobId('k') }), fresh());
  await settle();
  t.deepEqual([urgency?.isUrgent, demands.value], [false, 0], 'another job is in no hurry');
  const repair = loader.load(requestOf({ isRepair: true }), fresh());
  await settle();
  t.deepEqual([urgency?.isUrgent, demands.value], [false, 0], 'nor is repair');
  const reader = loader.load(requestOf(), fresh());
  await settle();
  t.deepEqual([urgency?.isUrgent, demands.value], [true, 1]);
  gate.open();
  t.deepEqual(
    (await Promise.all([prefetch, another, repair, reader])).map(({ own }) => own),
    [true, false, false, false],
  );
  t.deepEqual([loader.isLoading(key), demands.value], [false, 0]);
  await loader.load(requestOf({ key: keyOf('s3://b/b') }), fresh());
  t.deepEqual([urgency?.isUrgent, demands.value], [true, 0]);
});

interface BatchCase {
  readonly request?: Partial<LoadRequest>;
  readonly ufsBps?: number;
  readonly draining?: readonly string[];
  /** The sizes of the batches that the plane gets. */
  readonly calls: readonly number[];
}

const BATCH_CASES: Readonly<Record<string, BatchCase>> = {
  'small objects': { calls: [3] },
  'segments of a large file': { request: { lengthBytes: 300_000, fileSizeBytes: 1e9 }, calls: [3] },
  'a reload': { request: { reload: true }, calls: [3] },
  'a limit of the job': { request: { bandwidthBps: 1e9 }, calls: [3] },
  'a limit of the stores': { ufsBps: 1e9, calls: [3] },
  'a draining member that lacks it': { draining: ['http://leaver'], calls: [3, 3] },
};

for (const [name, { request, ufsBps, draining = [], calls }] of Object.entries(BATCH_CASES)) {
  test(`segment loader: a batch stays whole up to its commit, with ${name}`, async (t) => {
    const cache = newStore(4 * 1024 * 1024);
    const streams = new TestPlane(cache);
    const sizes = { filled: [] as number[], loaded: [] as number[] };
    const admitted = new Set<boolean>();
    const plane: DataPlane = {
      fillAll(commands, onFilled) {
        sizes.filled.push(commands.length);
        for (const { admission } of commands) admitted.add(admission !== undefined);
        planeOf(streams).fillAll(commands, onFilled);
      },
      close: () => streams.close(),
    };
    const bandwidth = new Bandwidth(new ManualClock(), ufsBps);
    const parts = { cache, plane, bandwidth, hungPeers: newMutes(), logger: silentLogger };
    const loader = new SegmentLoader({ ...loaderStandIns(), ...parts });
    const requests = ['a', 'b', 'c'].map((file) => ({
      ...requestOf({ key: keyOf(`s3://b/${file}`), job: jobId('job'), ...request }),
      signal: fresh(),
    }));
    if (request?.reload === true) {
      for (const { key } of requests) await loader.load(requestOf({ key }), fresh());
      sizes.filled.length = 0;
    }
    SetSources.of(loader).draining = draining;
    streams.before = ({ kind }) => {
      if (kind === 'peer') throw fault('not_found');
    };
    loader.loadAll(requests, (loaded) => {
      sizes.loaded.push(
        loaded.filter(({ outcome }) => 'filled' in outcome && outcome.filled).length,
      );
    });
    await settle();
    t.deepEqual(sizes, { filled: calls, loaded: [3] });
    t.deepEqual([...admitted], [ufsBps !== undefined || request?.bandwidthBps !== undefined]);
  });
}

test('segment loader: a fill that is being committed is shared, although all have left it', async (t) => {
  const { loader, plane, cache } = parts();
  const gate = new Gate();
  const reserveNow = cache.reserveNow.bind(cache);
  cache.reserveNow = (...wanted) => {
    const reservation = reserveNow(...wanted);
    if (!reservation) return undefined;
    return { ...reservation, commit: (sums) => gate.opened.then(() => reservation.commit(sums)) };
  };
  const leaver = new AbortController();
  const left = loader.load(requestOf(), leaver.signal);
  await settle();
  leaver.abort(fault('cancelled'));
  await t.throwsAsync(left);
  const next = loader.load(requestOf(), fresh());
  await settle();
  gate.open();
  t.like(await next, { filled: true, own: false });
  t.deepEqual(plane.asked, ['ufs']);
});
