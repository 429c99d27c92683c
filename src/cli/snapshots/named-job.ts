/** The share of this host in a job that has a name, and so keeps its snapshots. `apply-named-job.ts` has the rule. */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { isBinding } from '../../base/model/job-names.ts';
import { shell } from '../../base/text/shell.ts';
import { formatExactDuration } from '../../base/units.ts';
import type { RingloadClient } from '../../client/client.ts';
import { pause } from '../../client/peer-caller.ts';
import type { NamedJobList } from '../../contract/values.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import type { WaitContext } from '../commands/loads/job-end.ts';
import { printable } from '../text/format.ts';
import { printWarnings } from '../text/warn.ts';
import { type JobIdentity, NO_SNAPSHOT, type WantedPath } from '../run/on-cluster/cluster-plan.ts';
import type { JobHold } from './job-hold.ts';
import type { PlaceInJob } from '../run/hosts/place.ts';

const RENEW_MAX_MS = 60_000;
const CHOICE_MAX_LENGTH = 250;
const CURRENT = 'current';

/** A snapshot that this host reads. */
interface Taken {
  readonly path: string;
  readonly id: string;
  readonly choice: string;
}

interface NamedJobOptions {
  readonly context: WaitContext;
  readonly client: RingloadClient;
  readonly identity: JobIdentity;
  /** Each `--load` of this start. */
  readonly paths: readonly WantedPath[];
  readonly place: PlaceInJob;
  readonly jobHold: JobHold;
}

export class NamedJob {
  readonly #options: NamedJobOptions;
  readonly #taken: Taken[] = [];
  /** Those with other files than the job's name had last. */
  readonly #switched = new Set<Taken>();
  #hasRun = false;

  constructor(options: NamedJobOptions) {
    this.#options = options;
  }

  /** `--job` asks for the same files at each start. An id of Slurm comes unasked. */
  get needsSnapshot(): boolean {
    return !this.#options.identity.isBatchId;
  }

  /** Whether an earlier start has taken what was current then. */
  async hasSnapshotOf(path: string): Promise<boolean> {
    return (await this.#earlier(path)).jobs.some(({ choice }) => choice === CURRENT);
  }

  /** The snapshot that was current at the job's first start. */
  takeCurrent(path: string): Promise<string> {
    const { jobHold } = this.#options;
    return jobHold.joinThrough(path, (attempt) => this.#start(path, CURRENT, CURRENT, attempt));
  }

  /**
   * It needs no leader.
   * @param name an id or a tag
   * @param from the lock file whose import has that id
   * @returns undefined if the cluster keeps no snapshot for the job: the caller goes on without
   * @throws conflict if the lock file gave other files at an earlier start
   */
  async takeNamed(path: string, name: string, from?: string): Promise<string | undefined> {
    const choice = choiceOf({ snapshot: name, ...(from !== undefined && { from }) });
    const { jobs, stale } = await this.#earlier(path);
    if (stale) return jobs.find((it) => it.choice === choice)?.id;
    return this.#start(path, name, choice).catch((thrown: unknown) => {
      if (toRingloadError(thrown).code !== 'not_found') throw thrown;
      return undefined;
    });
  }

  /**
   * A name of `--job` stays on its snapshot, however a later start spells its `--load`. The steps of a job in Slurm
   * share a name, and may read different snapshots.
   * @param id what this start would get; undefined: the path is not published
   * @throws conflict; not_found if there is no snapshot to stay on
   */
  async requireSame(path: string, id: string | undefined): Promise<void> {
    const { identity, paths } = this.#options;
    const { name } = identity;
    if (!this.needsSnapshot) return;
    const open = (await this.#earlier(path)).jobs.filter(({ state }) => state !== 'succeeded');
    const isAsked = ({ root, choice }: NamedJobList['jobs'][number]): boolean =>
      paths.some((it) => isAtOrBelow(root, it.path) && choiceOf(it) === choice);
    const other = open.at(-1);
    if (other && !open.some((it) => it.id === id || isAsked(it))) {
      const text = `job ${name} has read snapshot ${other.id} of ${other.root}, but this --load gives ${id ?? "the store's files"}; repeat the --load of its first start, or begin anew with: ${shell`ringload snapshot forget-job ${name}`}`;
      throw new RingloadError('conflict', text);
    }
    if (id !== undefined) return;
    const text = `job ${name} could not resume on the same files, because ${path} has no snapshot: publish it first, or add --snapshot; if its files may change, write ${shell`--load ${`${path},snapshot=${NO_SNAPSHOT}`}`}`;
    throw new RingloadError('not_found', text);
  }

  /** After all paths are taken: says where an earlier start has asked for other data. */
  async warnOfChanges(): Promise<void> {
    const { context, identity } = this.#options;
    for (const { path, id } of this.#taken) {
      const isOwn = (other: string): boolean => this.#taken.some((it) => it.id === other);
      const { jobs } = await this.#earlier(path);
      const other = jobs.findLast((it) => it.state !== 'succeeded' && !isOwn(it.id));
      if (!other) continue;
      const text = `job ${identity.name} has read snapshot ${other.id} of ${path} before, but the --load of this start gives ${id}`;
      printWarnings(context.terminal, text);
    }
  }

  /** The program has begun, so the next start need not be told of other files. Each later report says it again. */
  onProgram(): void {
    if (this.#hasRun) return;
    this.#hasRun = true;
    for (const taken of this.#switched)
      this.#report(this.#options.client, taken, 'running').catch(() => undefined);
  }

  /** Never rejects. */
  async leave(client: RingloadClient, hasFailed: boolean): Promise<void> {
    const { context, identity } = this.#options;
    const outcome = hasFailed ? 'failed' : 'succeeded';
    const ends = await Promise.allSettled(
      this.#taken.map((taken) => this.#report(client, taken, outcome)),
    );
    if (hasFailed || ends.every(({ status }) => status === 'fulfilled')) return;
    const text = `the cluster has not heard of this success, so the next job with this name gets the same snapshot; to end that, run: ${shell`ringload snapshot forget-job ${identity.name}`}`;
    printWarnings(context.terminal, text);
  }

  async #earlier(path: string): Promise<NamedJobList> {
    const { name, batch } = this.#options.identity;
    const list = await this.#options.client.snapshots.jobs({ path, name });
    return { ...list, jobs: list.jobs.filter((it) => isBinding(it, batch)) };
  }

  async #start(
    path: string,
    asked: string,
    choice: string,
    attempt?: JobHold['attempt'],
  ): Promise<string> {
    const { client, context, identity, place, jobHold } = this.#options;
    const { name, batch, resumeMs } = identity;
    const started = await client.snapshots.startJob({
      path,
      name,
      id: asked,
      choice,
      resumeWithin: `${resumeMs}ms`,
      host: place.hostIndex,
      hostCount: place.hostCount,
      start: jobHold.start,
      ...(batch !== undefined && { batch }),
      ...(attempt && { attempt }),
    });
    const { id, root, resumed, earlier, rolledBack } = started;
    if (rolledBack !== undefined) {
      const text = `snapshot ${rolledBack} of ${root} was rolled back, so job ${name} now gets ${id}; its earlier checkpoints come from the rejected files`;
      printWarnings(context.terminal, text);
    } else if (earlier !== undefined) {
      const text = `job ${name} has succeeded on snapshot ${earlier} of ${root}, and now gets ${id}, which has other files. To go on from checkpoints on the same files, tag a snapshot, and start with ${shell`--load ${`${path},snapshot=TAG`}`}`;
      printWarnings(context.terminal, text);
    }
    const text = resumed
      ? `job ${name} stays on snapshot ${id}, which an earlier start has taken`
      : `job ${name} begins on snapshot ${id}, and can resume on it within ${formatExactDuration(resumeMs)} of an interruption`;
    context.terminal.message(printable(text));
    const taken = { path: root, id, choice };
    this.#taken.push(taken);
    if (earlier !== undefined) this.#switched.add(taken);
    // It ends with the job.
    this.#renew(taken).catch(() => undefined);
    return id;
  }

  async #renew(taken: Taken): Promise<void> {
    const { context, client, identity } = this.#options;
    for (;;) {
      await pause(Math.min(RENEW_MAX_MS, identity.resumeMs / 3), context.interrupt());
      await this.#report(client, taken, 'running').catch(() => undefined);
    }
  }

  #report(
    client: RingloadClient,
    taken: Taken,
    outcome: 'running' | 'failed' | 'succeeded',
  ): Promise<unknown> {
    const { identity, place, jobHold } = this.#options;
    const own = { name: identity.name, host: place.hostIndex, start: jobHold.start };
    const hasRun = this.#hasRun && this.#switched.has(taken) && { hasRun: true as const };
    return client.snapshots.reportJob({ ...taken, ...own, outcome, ...hasRun });
  }
}

function choiceOf({ snapshot = CURRENT, from }: Omit<WantedPath, 'path'>): string {
  return from === undefined ? snapshot : `from=${from.slice(-CHOICE_MAX_LENGTH)}`;
}
