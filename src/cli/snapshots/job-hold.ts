/** The share of this host in the hold that chooses one snapshot for all hosts of a job. `apply-job-hold.ts` has the rule. */
import { shell } from '../../base/text/shell.ts';
import { createHash, randomBytes } from 'node:crypto';
import { RingloadError } from '../../base/errors.ts';
import type { RingloadClient } from '../../client/client.ts';
import { pause } from '../../client/peer-caller.ts';
import type { WaitContext } from '../commands/loads/job-end.ts';
import { whilePending } from '../commands/loads/load-missing.ts';
import { printWarnings } from '../text/warn.ts';
import type { ClusterPlan } from '../run/on-cluster/cluster-plan.ts';
import type { Plan } from '../run/plan.ts';

/** The lease is `--start-timeout`, within these bounds. */
const LEASE_MS = { min: 3000, max: 86_400_000 };
/** A late host may wait for a renewal, so few hosts renew more often than many. */
const RENEW_MS = { perHost: 5000, max: 60_000 };
const NAME_MAX_LENGTH = 120;

export class JobHold {
  /** New each time that this host starts the job. */
  readonly start = randomBytes(6).toString('base64url');
  /** As the cluster takes the hold in the start of a named job. */
  readonly attempt: { readonly holder: string; readonly lease: string; readonly isUnique?: true };
  readonly #context: WaitContext;
  readonly #client: RingloadClient;
  readonly #plan: Plan;
  readonly #cluster: ClusterPlan;
  readonly #leaseMs: number;
  /** With the id of the job's snapshot, once that is known. */
  readonly #paths = new Map<string, string | undefined>();
  /** The cluster keeps the snapshot under the job's name, also for hosts that come after this hold. */
  #isKept = false;

  constructor(context: WaitContext, client: RingloadClient, plan: Plan, cluster: ClusterPlan) {
    this.#context = context;
    this.#client = client;
    this.#plan = plan;
    this.#cluster = cluster;
    const digest = createHash('sha256').update(plan.place.job).digest('hex').slice(0, 12);
    const { name = '', isBatchId } = cluster.identity ?? {};
    // A job in Slurm is called by its bare id. The hosts of a job share the hold by this name, whatever their release.
    const called = isBatchId ? name.slice(name.lastIndexOf('-') + 1) : name;
    this.#leaseMs = Math.min(LEASE_MS.max, Math.max(LEASE_MS.min, plan.startMaxMs));
    this.attempt = {
      holder: `job ${called.slice(0, NAME_MAX_LENGTH)} (${digest})`,
      lease: `${this.#leaseMs}ms`,
      ...(cluster.isUnique && { isUnique: true }),
    };
  }

  /**
   * @param current the id that this host would take by itself
   * @returns the id of the job's snapshot
   */
  async join(path: string, current: string): Promise<string> {
    const isAlone = this.#plan.place.hostCount === 1;
    if (isAlone && (await this.#client.snapshots.list(path)).guest) return current;
    const id = await this.#take(path, () => this.#ask(path, 'current'));
    if (id !== current && !isAlone) {
      this.#context.terminal.message(`this host takes snapshot ${id}, as the job's other hosts do`);
    }
    return id;
  }

  /**
   * The same files give the same import, which the hold keeps for the late hosts.
   * @param own the id of this host's import @throws conflict if the job has another snapshot
   */
  async joinWithImport(path: string, own: string): Promise<void> {
    const id = await this.#take(path, () => this.#ask(path, own));
    if (id === own) return;
    const message = `the job has snapshot ${id} of ${path}, but the lock file of this host gives ${own}; give all hosts the same lock file, and a new job another name with --job`;
    throw new RingloadError('conflict', message);
  }

  /** @param ask takes the snapshot, and on several hosts this hold with it */
  async joinThrough(
    path: string,
    ask: (attempt?: JobHold['attempt']) => Promise<string>,
  ): Promise<string> {
    if (this.#plan.place.hostCount === 1) return this.#withLeader(path, ask);
    const id = await this.#take(path, () => ask(this.attempt));
    this.#isKept = true;
    return id;
  }

  async #take(path: string, ask: () => Promise<string>): Promise<string> {
    const id = await this.#withLeader(path, () => {
      // Before the request, whose response may never come.
      this.#paths.set(path, undefined);
      return ask();
    });
    this.#paths.set(path, id);
    // It ends with the job.
    this.#renew(path, id).catch(() => undefined);
    return id;
  }

  async #withLeader<T>(path: string, ask: () => Promise<T>): Promise<T> {
    const untilMs = performance.now() + (this.#cluster.waitMaxMs ?? Infinity);
    await this.#untilLeader(path);
    return whilePending(this.#context, { wait: true, waitMaxMs: untilMs - performance.now() }, ask);
  }

  /**
   * Never rejects. A name may come again, so the cluster cannot tell a host that has missed the hold from the first
   * host of the next job. Either way such a host ends without the others, and says so.
   */
  async leave(client: RingloadClient, hasFailed: boolean): Promise<void> {
    const own = { id: 'current', holder: this.attempt.holder, start: this.start, hasFailed };
    const paths = [...this.#paths];
    this.#paths.clear();
    const leaving = paths.map(async ([path, id]) => {
      const { absentCount } = await client.snapshots.release({ path, ...own });
      if (!absentCount || id === undefined || this.#isKept) return;
      const hosts = `${absentCount} of the job's ${this.#plan.place.hostCount} hosts`;
      const text = `this host has ended on snapshot ${id}, which ${hosts} did not get. A host that has ended earlier, or starts after --start-timeout, may have another one. To be sure, give all hosts ${shell`--load ${path},snapshot=${id}`}`;
      printWarnings(this.#context.terminal, text);
    });
    await Promise.allSettled(leaving);
  }

  /** Before a start asks what is current, or what a tag names, which alone would wait beyond `--start-timeout`. */
  async untilConfirmed(path: string, tag?: string): Promise<void> {
    const { snapshots, stale, guest } = await this.#client.snapshots.list(path);
    const mayHaveMoved = tag !== undefined || snapshots.some(({ current }) => current);
    if (stale && !guest && mayHaveMoved) await this.#untilLeader(path);
  }

  /** A request for the hold would wait for it in silence. @throws deadline_exceeded */
  #untilLeader(path: string): Promise<void> {
    const [{ waitMaxMs = Infinity }, { startMaxMs }] = [this.#cluster, this.#plan];
    const limit =
      waitMaxMs < startMaxMs ? { waitMaxMs } : { waitMaxMs: startMaxMs, flag: '--start-timeout' };
    return whilePending(this.#context, { wait: true, ...limit }, async () => {
      if (!(await this.#client.snapshots.list(path)).stale) return;
      const text = `the cluster has no leader, which has to confirm the job's snapshot; ${shell`--load ${path},snapshot=ID`} needs none`;
      throw new RingloadError('pending', text);
    });
  }

  async #renew(path: string, id: string): Promise<void> {
    const { hostCount } = this.#plan.place;
    const pauseMs = Math.min(this.#leaseMs / 3, RENEW_MS.perHost * hostCount, RENEW_MS.max);
    for (let ofJob = id; ofJob === id;) {
      await pause(pauseMs, this.#context.interrupt());
      if (!this.#paths.has(path)) return;
      ofJob = await this.#ask(path, id, { isRenewal: true }).catch(() => id);
    }
    const text = `the job was started again on another snapshot of ${path}, but this host still reads ${id}`;
    printWarnings(this.#context.terminal, text);
  }

  async #ask(path: string, id: string, more?: { isRenewal: true }): Promise<string> {
    const { hostCount, hostIndex: host } = this.#plan.place;
    const { holder, lease, ...unique } = this.attempt;
    const job = { hostCount, host, start: this.start, ...unique, ...more };
    return (await this.#client.snapshots.hold({ path, id, holder, lease, job })).id;
  }
}
