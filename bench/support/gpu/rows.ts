/** What a GPU waits for. After each timed step, what has arrived is compared with its source. */
import type { Bed, Contender, Opener, Place } from './contenders.ts';
import { expectSameFiles } from './files.ts';
import type { Job } from './job.ts';
import type { Meter, Row } from './meter.ts';
import { startStore } from './store.ts';

export type Files = Omit<Bed, 'store'>;

export interface Plan {
  readonly job: Job;
  readonly meter: Meter;
  readonly contenders: readonly Contender[];
  readonly roundCount: number;
}

const WITH_S5CMD = 'local directory and s5cmd';
const EPOCH_TITLES = { train: 'epoch, ResNet-50', read: 'epoch, without decoding' } as const;

export type EpochKind = keyof typeof EPOCH_TITLES;

/** @param cache `empty` is a start on an empty host */
export async function starts(
  plan: Plan,
  model: Files,
  cache: 'cached' | 'empty',
  loaders: readonly string[],
): Promise<void> {
  const { job, meter } = plan;
  // The first call of a loader imports modules and allocates memory.
  for (const loader of loaders) {
    await job.call('load', loader, model.directory);
    await job.call('check_loaded');
  }
  await withEachPlace(plan, model, cache, loaders, async (loader, place, { title }) => {
    const row = rowOf(`${cache === 'empty' ? 'empty host' : 'start'}, ${loader}`, model);
    const copied = place.copy && (await meter.time(row, place, place.copy));
    const loaded = await meter.time(row, place, () => job.call('load', loader, place.path));
    await job.call('check_loaded');
    if (copied) meter.add(row, WITH_S5CMD, copied, loaded);
    else meter.add(row, title, loaded);
  });
}

export async function epochs(
  plan: Plan,
  images: Files,
  kinds: readonly EpochKind[],
): Promise<void> {
  const { job, meter } = plan;
  if (kinds.includes('train')) await job.call('warm_up', images.fileCount);
  await withEachPlace(plan, images, 'cached', kinds, async (kind, place, { title }) => {
    const row: Row = { title: EPOCH_TITLES[kind], amount: images.fileCount, unit: 'images/s' };
    const sample = await meter.time(row, place, async () => {
      const count = await job.call(kind, place.path);
      if (count !== row.amount)
        throw new Error(`${title} has shown ${count} of ${row.amount} images`);
    });
    await expectSameFiles(images.directory, place.path);
    meter.add(row, title, sample);
  });
}

/** Each has a new store, because MinIO frees the memory of deleted objects only minutes later. */
export async function checkpoints(
  plan: Plan,
  model: Files,
  savers: readonly string[],
): Promise<void> {
  const { job, meter } = plan;
  for (const saver of inRounds(plan, savers)) {
    const row = rowOf(`checkpoint, ${saver}`, model);
    for (const contender of plan.contenders) {
      await using stack = new AsyncDisposableStack();
      const target = await contender.target(
        { ...model, store: stack.use(await startStore()) },
        stack,
      );
      const saved = await meter.time(row, target, () => job.call('save', saver, target.path));
      const copied = target.copy && (await meter.time(row, target, target.copy));
      await job.call('check_saved', saver, (await target.stored(stack)).path);
      meter.add(row, contender.title, saved);
      if (copied) meter.add(row, WITH_S5CMD, saved, copied);
    }
  }
}

/** The contenders follow each other, because the memory of a host may not hold all their caches. */
async function withEachPlace<Kind>(
  plan: Plan,
  files: Files,
  cache: 'cached' | 'empty',
  kinds: readonly Kind[],
  measure: (kind: Kind, place: Place, contender: Contender) => Promise<void>,
): Promise<void> {
  await using store = await startStore();
  await store.upload(files.directory, files.name);
  for (const contender of plan.contenders) {
    await using stack = new AsyncDisposableStack();
    const open: Opener = await contender[cache]({ ...files, store }, stack);
    for (const kind of inRounds(plan, kinds)) {
      await using own = new AsyncDisposableStack();
      await measure(kind, await open(own), contender);
    }
  }
}

function inRounds<Kind>({ roundCount }: Plan, kinds: readonly Kind[]): Kind[] {
  return Array.from({ length: roundCount }, () => kinds).flat();
}

function rowOf(title: string, { bytes }: Files): Row {
  return { title, amount: bytes / 1e9, unit: 'GB/s' };
}
