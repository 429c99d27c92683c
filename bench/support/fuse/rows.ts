/** What `bench/fuse.ts` measures, and the aim of each row. */
import type { BeyondMemory } from './beyond-memory.ts';
import type { Action } from './data-set.ts';
import type { SYSTEMS } from './mounts.ts';

export type Name = keyof typeof SYSTEMS;

export interface Row {
  readonly name: string;
  readonly title: string;
  readonly action: Action;
  /** Ringload's rate is to be `rate` times the best of these, at `cpu` times its processor time. */
  readonly aim?: {
    readonly over: readonly Name[];
    readonly rate: number;
    readonly cpu?: number;
    readonly remoteRate?: number;
    readonly firstThreadUs?: number;
  };
  readonly hasOwnMount?: true;
  /** See `beyond-memory.ts`. */
  readonly beyondMemory?: BeyondMemory;
  /** The contenders that can meet its conditions. Default: all. */
  readonly only?: readonly Name[];
  /** The row that has to run before it on the same mount, whether it is shown or not. */
  readonly after?: string;
  /** The module of Python that it needs. */
  readonly needs?: string;
}

const AS_LOCAL = { over: ['local'], rate: 0.6 } as const;
const OVER_JUICEFS = { over: ['juicefs'], rate: 1.3, cpu: 1, firstThreadUs: 100 } as const;
/** For large files: fetched bytes by those of the file. */
export const FETCHED_AIM = 1.05;
/** In the order in which they run. A data set is listed before it is read, as `ImageFolder` does. */
export const ROWS: readonly Row[] = [
  { name: 'walk', title: 'first os.walk with stat', action: 'walk', aim: AS_LOCAL },
  { name: 'walk2', title: 'second os.walk', action: 'walk', aim: AS_LOCAL, after: 'walk' },
  {
    name: 'epoch',
    title: 'first epoch',
    action: 'epoch',
    aim: { over: ['juicefs', 'rclone'], rate: 3, cpu: 1 / 3 },
    after: 'walk',
  },
  { name: 'epoch2', title: 'second epoch', action: 'epoch', aim: AS_LOCAL, after: 'epoch' },
  {
    name: 'by-name',
    title: 'an epoch by name',
    action: 'epoch',
    hasOwnMount: true,
    aim: { over: ['juicefs'], rate: 2.5, remoteRate: 1.5, firstThreadUs: 40 },
  },
  {
    name: 'blocks',
    title: 'direct reads of 4 KiB',
    action: 'blocks',
    aim: { over: ['juicefs'], rate: 1, remoteRate: 1, firstThreadUs: 10 },
  },
  {
    name: 'beyond',
    title: 'an epoch beyond the memory, from a local disk',
    action: 'epoch',
    hasOwnMount: true,
    beyondMemory: 'one host',
    only: ['ringload', 'against', 'juicefs', 'rclone', 'local'],
    aim: { over: ['juicefs'], rate: 1.3 },
  },
  {
    name: 'beyond',
    title: 'an epoch beyond the memory, while an owner is killed',
    action: 'epoch',
    hasOwnMount: true,
    beyondMemory: 'owner killed',
    only: ['remote-cluster'],
  },
  { name: 'large', title: 'a large file in order', action: 'in-order', aim: OVER_JUICEFS },
  modelRow('model', 'safe_open', 'safetensors'),
  modelRow('streamer', 'Run:ai in 16 threads', 'runai_model_streamer'),
  modelRow('streamer-direct', 'Run:ai with io_uring', 'runai_model_streamer'),
  modelRow('fastsafetensors', 'fastsafetensors', 'fastsafetensors'),
];

export const ROW_NAMES = [...new Set(ROWS.map(({ name }) => name))];

export function isFor({ only }: Row, name: Name): boolean {
  return only?.includes(name) ?? true;
}

export function isLarge({ action }: Row): boolean {
  return action !== 'walk' && action !== 'epoch';
}

function modelRow(action: Action, reader: string, needs: string): Row {
  return { name: action, title: `a model by ${reader}`, action, aim: OVER_JUICEFS, needs };
}
