/** What happens in a run, as plain values. A step keeps its meaning when other steps are left out. */

export const BUCKET = 's3://b';
export const DIRECTORIES = ['d', 'd/a', 'd/a/x', 'd/b', 'd2'].map((it) => `${BUCKET}/${it}`);
export const MARKER = '_SUCCESS';
/** At first, each directory has the first four. */
export const NAMES = ['0.bin', '1.bin', '2.bin', '3.tmp', '4.bin', MARKER];
export const FILES = DIRECTORIES.flatMap((it) => NAMES.map((name) => `${it}/${name}`)).sort();
/** Index files, with their lines. */
export const INDEXES: Readonly<Record<string, readonly string[]>> = {
  [`${BUCKET}/lists/inner`]: [`${BUCKET}/d/a/x`, `${BUCKET}/d/a/0.bin`],
  [`${BUCKET}/lists/outer`]: [`${BUCKET}/d/a`, `${BUCKET}/d/b`],
};
export const LABEL = 'pool=a';
export const hasLabel = (host: number): boolean => host % 2 === 0;

/** Large files that never change. Their directory `all` is larger than the caches. */
export const BULK = `${BUCKET}/bulk`;
export const BULK_FILE_BYTES = 20 * 1024;
/** One of them fits into `maxKept` beside the small files, and two do not. */
export const PARTS = [`${BULK}/team/0`, `${BULK}/team/1`];
export const PART_FILE_COUNT = 14;

/** The paths of the teams overlap. Each has its role on `paths`, and the role `read` on `reads`. */
export const PEOPLE = {
  admin: { role: 'admin', paths: [BUCKET], reads: [], maxKept: undefined },
  vision: {
    role: 'load',
    paths: [`${BUCKET}/d`, `${BUCKET}/lists`],
    reads: [],
    maxKept: undefined,
  },
  speech: {
    role: 'load',
    paths: [`${BUCKET}/d/a`, `${BUCKET}/d2`, `${BUCKET}/lists/inner`, `${BULK}/team`],
    reads: [`${BUCKET}/d/b`],
    maxKept: 512 * 1024,
  },
  reader: { role: 'read', paths: [], reads: [BUCKET], maxKept: undefined },
} as const;
export type Person = keyof typeof PEOPLE;

/** Stands for the bytes of a version. */
export type Content = number;
export const ABSENT: Content = 0;

export const SEGMENT_BYTES = 1024;
/** These sizes need no padding. */
export const sizeOf = (content: Content): number => [384, 1024, 1536, 2560][content % 4]!;

export const isWithin = (root: string, path: string): boolean => `${path}/`.startsWith(`${root}/`);

export const mayLoad = (by: Person, path: string): boolean =>
  PEOPLE[by].paths.some((root) => isWithin(root, path));

export const mayRead = (by: Person, path: string): boolean =>
  mayLoad(by, path) || PEOPLE[by].reads.some((root) => isWithin(root, path));

export const overlaps = (a: string, b: string): boolean => isWithin(a, b) || isWithin(b, a);

export const filesIn = (...roots: readonly string[]): string[] =>
  FILES.filter((path) => roots.some((root) => isWithin(root, path)));

/** Of a duration in seconds, such as `20s`. */
export const msOf = (duration: string): number => 1000 * Number.parseInt(duration, 10);

/** How many jobs may run at once. */
export const slotCountOf = (seed: number): number => 1 + (seed % 2);

/** Then a load goes on in the background. */
export const LOAD_WAIT = '8s';

/** As the value of `republish`, it stands for the snapshot that a rollback of the directory has left last. */
export const LAST_REJECTED = 'REJECTED';

/** The fields of a request for a load or a schedule. */
export interface Load {
  readonly path?: string;
  readonly paths?: readonly string[];
  readonly index?: string;
  readonly every?: string;
  readonly keep?: string;
  readonly [field: string]: unknown;
}

/** What the model knows of an option of a load. */
export interface LoadOption {
  /** Those that are drawn. */
  readonly values: readonly [unknown, ...unknown[]];
  /** Words of the warning that a joined job lacks the option. Null: a job that lacks it may not serve the load. */
  readonly warning: string | null;
  /** Its name in a job's `spec`, where that is another one. */
  readonly inSpec?: string;
}

export const rootsOf = ({ path = '', paths, index }: Load): readonly string[] =>
  paths?.filter((it) => !paths.some((other) => other !== it && isWithin(other, it))) ??
  INDEXES[index ?? path] ?? [path];

/** Null removes a field. */
export interface RuleChange {
  readonly pinned?: true | null;
  readonly keep?: string;
  readonly priority?: string | null;
  readonly ttl?: string | null;
  readonly quota?: string | null;
  readonly freshness?: string | null;
}

/** `oldest`, `newest`, or the id of a snapshot. */
export type Which = string;

/** One type for each kind. */
type ByKind<Some> = Some extends { readonly kind: infer Kinds }
  ? Kinds extends string
    ? Omit<Some, 'kind'> & { readonly kind: Kinds }
    : never
  : never;

/** `at` counts among the hosts that respond. */
export type Request = { readonly by: Person; readonly at: number; readonly path: string } & ByKind<
  | { readonly kind: 'load'; readonly load: Load; readonly isDetached: boolean }
  | { readonly kind: 'stop' | 'retry' | 'verify' | 'unschedule' | 'import' | 'rebuild' }
  /** `isUnlisted`: it reads each name at every host, and lists nothing. */
  | { readonly kind: 'read'; readonly isUnlisted?: true }
  | { readonly kind: 'rollback'; readonly which: Which | undefined }
  | { readonly kind: 'remove'; readonly which: Which; readonly force: boolean }
  | { readonly kind: 'hold' | 'release'; readonly which: Which }
  | { readonly kind: 'tag'; readonly name: string; readonly which: Which }
  | { readonly kind: 'startJob' | 'forgetJob' }
  | { readonly kind: 'endJob'; readonly hasSucceeded: boolean }
  | { readonly kind: 'stage'; readonly isPromoted: boolean }
  | { readonly kind: 'untag'; readonly name: string }
  | { readonly kind: 'handOver'; readonly to: Person }
  | { readonly kind: 'free'; readonly evenPinned: boolean }
  | { readonly kind: 'rule'; readonly change: RuleChange }
  /** A setup file with a rule and a schedule for the path. */
  | {
      readonly kind: 'apply';
      readonly rule: RuleChange;
      readonly load: Load;
      readonly prune: boolean;
    }
  | { readonly kind: 'put'; readonly content: Content; readonly inParts: boolean }
  | { readonly kind: 'delete'; readonly ifMatch: boolean }
  /** A move is a copy, and a delete at the next host. A download reads in place of the copy. */
  | { readonly kind: 'copy' | 'move' | 'rename'; readonly source: string }
  | { readonly kind: 'download' }
  | { readonly kind: 'transfer' | 'drain' | 'forget' | 'remount' }
  | { readonly kind: 'placement'; readonly placement: 'zones' | 'ring' }
  | { readonly kind: 'mount'; readonly freshness: string | null }
  /** Gives the store another value of `writes`. */
  | { readonly kind: 'switch'; readonly writes: 'live' | 'refused'; readonly force: boolean }
>;

export type Happening = ByKind<
  /** Directly in the bucket. */
  | { readonly kind: 'change'; readonly contents: Readonly<Record<string, Content>> }
  /** The steps go on while the store or the host is away. */
  | { readonly kind: 'outage'; readonly seconds: number }
  | {
      readonly kind: 'stall' | 'restart' | 'crash' | 'wipe';
      readonly at: number;
      readonly seconds: number;
    }
  | { readonly kind: 'die'; readonly at: number; readonly count: number }
  | { readonly kind: 'join' }
  /** Loads of other data, which take the slots of the queue too. */
  | { readonly kind: 'fill'; readonly isDetached: boolean }
  | { readonly kind: 'wait'; readonly seconds: number }
  /** All faults and loads end, and then the promises for a cluster at rest are checked. */
  | { readonly kind: 'rest'; readonly followsRemedies: boolean }
>;

export type Step = Request | Happening;
export type StepOf<Kind extends Step['kind']> = Extract<Step, { readonly kind: Kind }>;

export interface Run {
  /** Of latencies and timers. */
  readonly seed: number;
  readonly hostCount: number;
  readonly isVersioned: boolean;
  readonly steps: readonly Step[];
}
