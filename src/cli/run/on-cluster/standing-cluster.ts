/** What `run --cluster` does in the cluster: it chooses the snapshot of each path, and holds it while the job runs. */
import { invalidArgument, RingloadError } from '../../../base/errors.ts';
import { silentLogger } from '../../../base/logger.ts';
import { isTagName, snapshotPathOf } from '../../../base/model/snapshots/snapshot-path.ts';
import { shell } from '../../../base/text/shell.ts';
import { RingloadClient, type SubmitRequest } from '../../../client/client.ts';
import type { ClientOptions } from '../../../client/peer-caller.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import { type WaitContext, WaitEnded } from '../../commands/loads/job-end.ts';
import { type Start, untilPresent } from '../../commands/loads/load-missing.ts';
import { OUTAGE_MAX_DEFAULT_MS } from '../../context.ts';
import { formatDuration, printable } from '../../text/format.ts';
import { printWarnings } from '../../text/warn.ts';
import { type ClusterPlan, NO_SNAPSHOT, type WantedPath } from './cluster-plan.ts';
import { JobHold } from '../../snapshots/job-hold.ts';
import { NamedJob } from '../../snapshots/named-job.ts';
import { startPlainly } from './plain-start.ts';
import { requireFilesAt } from '../empty-path.ts';
import { CALL_MAX_MS, loadFailure, type Peers, type ServiceOptions } from '../services.ts';
import { untilImported } from '../../snapshots/load-from.ts';

/** Of a load that the job starts, if the cluster has so many members. */
const COPY_COUNT = 2;
const LEAVE_MAX_MS = 5000;
/** A peer takes 8 s to find that a silent store is away. */
const LISTING_MAX_MS = 10_000;

type Access = Pick<ClientOptions, 'token' | 'ca'>;

export class StandingCluster implements Peers {
  readonly accessVariables: Readonly<Record<string, string>>;
  readonly accessFlags: readonly string[];
  readonly #options: ServiceOptions;
  readonly #cluster: ClusterPlan;
  readonly #access: Access;
  /** Its calls end with the job. */
  readonly #client: RingloadClient;
  readonly #context: WaitContext;
  readonly #jobHold: JobHold;
  readonly #named: NamedJob | undefined;
  readonly #releases: (() => Promise<void>)[] = [];

  /** Like a mount, it takes up a new token in `--token-file`. */
  static async open(options: ServiceOptions, cluster: ClusterPlan): Promise<StandingCluster> {
    const { followAccess } = await import('../../../fuse/access.ts');
    return new StandingCluster(
      options,
      cluster,
      followAccess(cluster, () => undefined),
    );
  }

  private constructor(options: ServiceOptions, cluster: ClusterPlan, access: Access) {
    const { peers, token, tokenFile, caFile, timeoutMs } = cluster;
    this.#options = options;
    this.#cluster = cluster;
    this.accessVariables = {
      RINGLOAD_PEER: peers.join(','),
      ...(token !== undefined && { RINGLOAD_TOKEN: token }),
      ...(caFile !== undefined && { RINGLOAD_CA_FILE: caFile }),
    };
    this.accessFlags = [
      ...(tokenFile === undefined ? [] : ['--token-file', tokenFile]),
      ...(timeoutMs === undefined ? [] : [`--timeout=${timeoutMs}ms`]),
    ];
    this.#access = access;
    this.#client = this.connect(options.signal);
    this.#context = {
      terminal: options.terminal,
      interrupt: () => options.signal,
      outageMaxMs: () => timeoutMs ?? OUTAGE_MAX_DEFAULT_MS,
      peerFlag: '',
    };
    this.#jobHold = new JobHold(this.#context, this.#client, options.plan, cluster);
    const [{ identity }, { place }] = [cluster, options.plan];
    const parts = { context: this.#context, client: this.#client, jobHold: this.#jobHold, place };
    this.#named = identity && new NamedJob({ ...parts, identity, paths: cluster.paths });
  }

  connect(signal: AbortSignal, onAnswer?: ClientOptions['onAnswer']): RingloadClient {
    const { peers, timeoutMs = CALL_MAX_MS } = this.#cluster;
    return new RingloadClient({
      peers,
      timeoutMs,
      signal,
      ...(onAnswer && { onAnswer }),
      ...this.#access,
    });
  }

  /** @returns an id for each `--load`; undefined for a path that stays plain */
  async takeSnapshots(): Promise<(string | undefined)[]> {
    const { folders } = this.#options.plan;
    const ids: (string | undefined)[] = [];
    for (const wanted of this.#cluster.paths) {
      const { path } = wanted;
      const name = await this.#choose(wanted).catch((thrown: unknown) => {
        if (!(thrown instanceof WaitEnded)) throw thrown;
        throw new RingloadError(thrown.code, `the command was not started: ${thrown.message}`);
      });
      const written = folders.find((it) => it.isWritten && isAtOrBelow(path, it.path));
      if (name !== undefined && written) {
        throw invalidArgument(
          `the job reads a snapshot of ${path}, so ${written.path} cannot take its writes: write to a path outside it`,
        );
      }
      if (name !== undefined) await this.#tellAge(path, name);
      const isMounted = folders.some(({ isWritten }) => !isWritten);
      ids.push(name === undefined || isMounted ? name : await this.#hold(path, name));
    }
    await this.#named?.warnOfChanges();
    return ids;
  }

  /** The mounts hold the snapshots now. A job on one host has no others for which to keep its choice. */
  async onMounted(): Promise<void> {
    if (this.#options.plan.place.hostCount === 1) await this.#jobHold.leave(this.#client, false);
  }

  /** The job's program has begun on this host. */
  onProgram(): void {
    this.#named?.onProgram();
  }

  /** For each `--load`, the path at which any client reads what the mount shows. */
  async pathsOf(ids: readonly (string | undefined)[]): Promise<string[]> {
    const paths = this.#cluster.paths.map(async ({ path }, at) => {
      const id = ids[at];
      if (id === undefined) return path;
      const { root = path } = (await this.#client.snapshots.named(path, id)) ?? {};
      return snapshotPathOf(root, id) + path.slice(root.length);
    });
    return Promise.all(paths);
  }

  /** Never rejects: a hold that is not released ends with its lease. */
  async leave(hasFailed: boolean): Promise<void> {
    await using client = this.connect(AbortSignal.timeout(LEAVE_MAX_MS));
    await Promise.all([
      this.#jobHold.leave(client, hasFailed),
      this.#named?.leave(client, hasFailed),
      ...this.#releases.map((each) => each()),
    ]);
    await this.#client.close();
  }

  /** The one place that decides which snapshot the job reads. @returns its id; undefined: the path stays plain */
  async #choose({ path, snapshot, from }: WantedPath): Promise<string | undefined> {
    const isAlone = this.#options.plan.place.hostCount === 1;
    if (from !== undefined) {
      const own = await this.#import(path, from);
      if (own === undefined) return own;
      if (!isAlone) await this.#jobHold.joinWithImport(path, own);
      await this.#named?.requireSame(path, own);
      return (await this.#named?.takeNamed(path, own, from)) ?? own;
    }
    if (snapshot === NO_SNAPSHOT) return this.#withoutSnapshot(path);
    if (snapshot !== undefined && snapshot !== 'current') {
      if (isTagName(snapshot)) await this.#jobHold.untilConfirmed(path, snapshot);
      const id = await this.#idOf(path, snapshot);
      await this.#named?.requireSame(path, id);
      return (await this.#named?.takeNamed(path, snapshot)) ?? id;
    }
    const isLive = await this.#client.isLive(path);
    if (isLive && snapshot === undefined) return this.#unlessPublished(path);
    await this.#jobHold.untilConfirmed(path);
    // Whatever has become of the path, a job that resumes loads nothing.
    const kept = (await this.#named?.hasSnapshotOf(path)) && (await this.#named?.takeCurrent(path));
    if (kept) return kept;
    // Before a plain load begins, which would be in the way of the publication.
    if (!isLive && !snapshot && this.#named?.needsSnapshot && !(await this.#mayGetSnapshot(path))) {
      // A mistyped path needs no advice on publishing.
      await requireFilesAt(this.#client, path);
      await this.#named.requireSame(path, undefined);
    }
    const current = await (isLive ? this.#idOf(path, 'current') : this.#currentOf(path, snapshot));
    await this.#named?.requireSame(path, current);
    if (current === undefined) return current;
    return this.#named ? this.#named.takeCurrent(path) : this.#jobHold.join(path, current);
  }

  /** The snapshots are asked for last, because a publisher may end meanwhile. */
  async #mayGetSnapshot(path: string): Promise<boolean> {
    if (this.#options.plan.load.snapshot) return true;
    const client = this.#client;
    const coming = await Promise.all([
      client.jobs({ state: 'WAITING,RUNNING,VERIFYING' }),
      client.schedules.list(),
    ]);
    return (
      coming.flat().some(({ spec }) => spec.snapshot && isAtOrBelow(spec.path, path)) ||
      (await client.snapshots.named(path, 'current')) !== undefined
    );
  }

  async #tellAge(path: string, id: string): Promise<void> {
    const snapshot = await this.#client.snapshots.named(path, id);
    if (!snapshot) return;
    const age = formatDuration(Math.max(1000, Date.now() - snapshot.createdAtMs));
    const text = `the job reads snapshot ${id} of ${snapshot.root}, which is ${age} old`;
    this.#options.terminal.message(printable(text));
  }

  /** Other imports could push the snapshot out before the job holds it, so its load does. */
  async #import(path: string, from: string): Promise<string | undefined> {
    const holder = `the start of a job (${crypto.randomUUID().slice(0, 8)})`;
    const id = await this.#load(path, { from, hold: holder }, untilImported);
    if (id !== undefined)
      this.#releases.push(async () => {
        await using client = this.connect(AbortSignal.timeout(LEAVE_MAX_MS));
        await client.snapshots.release({ path, id, holder }).catch(() => undefined);
      });
    return id;
  }

  async #idOf(path: string, name: string): Promise<string> {
    const found = await this.#client.snapshots.named(path, name);
    // The hold that follows is refused, with the ids that the path has.
    return found?.id ?? name;
  }

  /** @returns the id of a snapshot whose tag is that word */
  async #withoutSnapshot(path: string): Promise<string | undefined> {
    const tagged = await this.#client.snapshots.named(path, NO_SNAPSHOT);
    if (tagged) return tagged.id;
    if (await this.#client.isLive(path)) return this.#prefetch(path);
    const id = await startPlainly(this.#context, this.#client, this.#startOf(path));
    if (id === undefined) return this.#tellPlain(path);
    this.#context.terminal.message(
      printable(`the job holds no snapshot, so ${path} follows its publications`),
    );
    return undefined;
  }

  /** The ordinary path of a live store does not show its snapshot, and either may be meant. */
  async #unlessPublished(path: string): Promise<undefined> {
    if (!(await this.#client.snapshots.named(path, 'current'))) return this.#prefetch(path);
    const flagOf = (name: string): string => shell`--load ${`${path},snapshot=${name}`}`;
    throw invalidArgument(
      `${path} has a snapshot, and its store is live, so the job has to choose: ${flagOf('current')} for the snapshot, or ${flagOf(NO_SNAPSHOT)} for the files as the store has them at each read`,
    );
  }

  /** The job reads the store's files, so it does not matter what a snapshot of a live store lacks. */
  async #prefetch(path: string): Promise<undefined> {
    const { snapshots } = await this.#client.snapshots.list(path);
    if (snapshots.length === 0)
      await startPlainly(this.#context, this.#client, this.#startOf(path));
  }

  /** Only `--snapshot` lets a job publish. @returns undefined: the path stays plain */
  async #currentOf(path: string, named: 'current' | undefined): Promise<string | undefined> {
    const id = this.#options.plan.load.snapshot
      ? await this.#load(path, { snapshot: true, ifMissing: true }, untilPresent)
      : await startPlainly(this.#context, this.#client, this.#startOf(path));
    if (id !== undefined) return id;
    if (named)
      throw new RingloadError(
        'not_found',
        `${path} has no snapshot: publish it, or leave out snapshot=${named}`,
      );
    return this.#tellPlain(path);
  }

  async #tellPlain(path: string): Promise<undefined> {
    this.#context.terminal.message(printable(await this.#plainTextOf(path)));
  }

  /** Which files the job gets at a path that is not published. */
  async #plainTextOf(path: string): Promise<string> {
    const { signal } = this.#options;
    await using client = this.connect(
      AbortSignal.any([signal, AbortSignal.timeout(LISTING_MAX_MS)]),
    );
    const [page, isImmutable] = await Promise.all([
      client.children({ path, limit: 1 }).catch(() => undefined),
      client.isImmutable(path).catch(() => false),
    ]);
    if (!page)
      return `${path} is not published, and cannot be listed at present, so the job may get the files of the last load`;
    if (page.isCached)
      return `the store of ${path} is away or refuses the peers' key, so the job gets the files of the last load`;
    return isImmutable
      ? `${path} is not published, and has the freshness immutable, so its loaded files keep their versions`
      : `${path} is not published, so its files follow the store`;
  }

  #startOf(path: string, fields?: SubmitRequest): Start {
    const { path: _, paths: _paths, snapshot: _snapshot, ...options } = this.#options.plan.load;
    const submit = { ...options, path, ...fields };
    return { path, submit, wait: true, waitMaxMs: this.#cluster.waitMaxMs };
  }

  async #load(
    path: string,
    fields: SubmitRequest,
    until: typeof untilImported,
  ): Promise<string | undefined> {
    const replicas = this.#options.plan.load.replicas ?? (await this.#copyCount());
    const start = this.#startOf(path, { replicas, ...fields });
    const { answer, failed } = await until(this.#context, this.#client, start);
    if (failed) throw loadFailure(failed);
    return answer.snapshot;
  }

  async #copyCount(): Promise<number> {
    const { members } = await this.#client.cluster();
    return Math.max(1, Math.min(COPY_COUNT, members.filter(({ share }) => share > 0).length));
  }

  /** For a job without mounts, which would hold the snapshot. */
  async #hold(path: string, id: string): Promise<string> {
    const { releaseHold, Renewal, takeHold } = await import('../../../fuse/hold.ts');
    const client = this.#client;
    const { hold } = await takeHold(client, { path, mountpoint: 'ringload run' }, id);
    const onLost = (): void =>
      printWarnings(this.#options.terminal, `snapshot ${id} of ${path} was removed`);
    new Renewal({ hold, client, logger: silentLogger, onLost });
    this.#releases.push(() => releaseHold({ ...this.#cluster, hold }));
    return hold.id;
  }
}
