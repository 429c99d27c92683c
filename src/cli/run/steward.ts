/**
 * The process that owns what a job has on one host. It starts peer, folders and load, or takes the data
 * from a standing cluster. It tells the tasks when all is ready, and removes everything when the last task
 * has ended, in whatever way.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, readdir } from 'node:fs/promises';
import { Socket } from 'node:net';
import { invalidArgument, toRingloadError, toWireError } from '../../base/errors.ts';
import { printable, systemWords } from '../text/format.ts';
import { printWarnings } from '../text/warn.ts';
import { Terminal } from '../terminal.ts';
import type { ClusterPlan } from './on-cluster/cluster-plan.ts';
import { runOn } from './hosts/cpus.ts';
import { Meeting, type Secrets } from './hosts/meeting.ts';
import { Mounts } from './mounts.ts';
import { OwnPeer } from './own-cache/own-peer.ts';
import { flagOf, type Folder, type Plan, requireSameTerms, termsOf } from './plan.ts';
import { poll } from './poll.ts';
import { Services, warn } from './services.ts';
import { jobAccess } from './on-cluster/job-access.ts';
import { jobHubVariables } from './on-cluster/job-hub.ts';
import { StandingCluster } from './on-cluster/standing-cluster.ts';
import { Tasks } from './tasks.ts';
import {
  noteTraces,
  openWorkspace,
  removeAbandoned,
  removeWorkspace,
  type Traces,
  workspaceOf,
} from './workspace.ts';

const FIRST_TASK_FD = 3;
const SECRET_BYTES = 32;
/** Hosts of one job end at about the same time. A longer wait is told. */
const SILENT_WAIT_MS = 5000;

export async function runSteward(): Promise<void> {
  const { stderr, env } = process;
  const terminal = new Terminal({ stdout: stderr, stderr, env });
  const tasks = new Tasks(new Socket({ fd: FIRST_TASK_FD }));
  const plan = await tasks.plan;
  if (plan) {
    terminal.quiet = plan.isQuiet;
    await new Steward(plan, tasks, terminal)
      .run()
      .catch((thrown: unknown) => warn(terminal, thrown));
  }
  tasks.close();
}

class Steward {
  readonly #plan: Plan;
  readonly #tasks: Tasks;
  readonly #terminal: Terminal;
  readonly #traces: Traces = { mounts: [] };
  #workspace: string | undefined;
  #meeting: Meeting | undefined;
  #services: Services | undefined;
  #mounts: Mounts | undefined;
  #cluster: StandingCluster | undefined;

  constructor(plan: Plan, tasks: Tasks, terminal: Terminal) {
    this.#plan = plan;
    this.#tasks = tasks;
    this.#terminal = terminal;
  }

  async run(): Promise<void> {
    const { ended } = this.#tasks;
    this.#tasks.onCommand = () => this.#cluster?.onProgram();
    let failure: string | undefined;
    try {
      this.#tasks.tell({ env: await this.#start(ended) });
    } catch (thrown) {
      failure = ended.aborted ? 'it was stopped' : toRingloadError(thrown).message;
      this.#tasks.tell({ error: toWireError(thrown) });
    }
    const startedMs = performance.now();
    let lastLine: string | undefined;
    const fail = (thrown: unknown): void => {
      lastLine = undefined;
      this.#tasks.fail(toWireError(thrown));
    };
    if (failure === undefined) void this.#mounts?.loss.then(fail);
    if (!ended.aborted) await once(ended, 'abort');
    const runMs = Math.ceil(performance.now() - startedMs);
    const isTold = failure === undefined && !this.#plan.isQuiet;
    lastLine = isTold ? await this.#mounts?.lastLine(runMs) : undefined;
    try {
      if (failure === undefined) await this.#mounts?.finish(this.#tasks.hurry).catch(fail);
      await this.#meeting?.leave(failure ?? 'its command has ended');
      if (failure === undefined) await this.#stayForOthers();
    } finally {
      await this.#services?.endAll(this.#mounts);
      await this.#cluster?.leave(failure !== undefined || this.#tasks.hasFailed);
      if (this.#workspace !== undefined) await removeWorkspace(this.#workspace, this.#traces);
      if (lastLine !== undefined) this.#terminal.message(printable(`ringload: ${lastLine}`));
    }
  }

  /** @returns the variables for the command */
  async #start(signal: AbortSignal): Promise<Record<string, string>> {
    const [plan, tasks] = [this.#plan, this.#tasks];
    const { hostCount, taskCount } = plan.place;
    const workspace = workspaceOf(plan.place);
    await removeAbandoned();
    await openWorkspace(workspace, (socket) => tasks.add(socket));
    this.#workspace = workspace;
    await poll(() => tasks.plans.length >= taskCount, signal, {
      maxMs: plan.startMaxMs,
      what: () => `all ${taskCount} tasks on this host; if not all run ringload, use --alone`,
    });
    try {
      runOn(tasks.plans.map(({ cpus }) => cpus));
    } catch (thrown) {
      warn(this.#terminal, thrown);
    }

    const meets = hostCount > 1 && !plan.cluster;
    const meeting = meets ? await this.#meet(workspace, signal) : undefined;
    // After the meeting, so that the other hosts are told.
    requireSameTerms(
      tasks.plans.map((each) => termsOf(each, 'tasks')),
      'tasks',
    );
    if (meeting) requireSameTerms([await meeting.terms(), termsOf(plan, 'hosts')], 'hosts');
    const check = () => meeting?.check();
    const services = new Services({ plan, workspace, signal, check, terminal: this.#terminal });
    this.#services = services;
    const variables = plan.cluster
      ? await this.#useCluster(services, plan.cluster)
      : await this.#startPeer(services, meeting);
    if (!plan.isQuiet) await this.#mounts?.beginCommand();
    await meeting?.startTogether(signal);
    return variables;
  }

  async #startPeer(services: Services, meeting?: Meeting): Promise<Record<string, string>> {
    const { plan, workspace, signal } = services.options;
    const peer = new OwnPeer(services, meeting?.secrets ?? (await newSecrets(plan)));
    this.#mounts = new Mounts(services, peer);
    const address = await peer.start(meeting?.founder);
    await meeting?.arrive(address, signal);
    // Before the load: a host that cannot mount shall say so at once.
    for (const folder of plan.folders) await this.#mount(workspace, folder);
    if (plan.place.hostIndex === 0) {
      await peer.load();
      await this.#mounts.requireFiles(plan.load.paths ?? [plan.load.path ?? []].flat());
    }
    return peer.variables;
  }

  async #useCluster(services: Services, wanted: ClusterPlan): Promise<Record<string, string>> {
    const { plan, workspace } = services.options;
    const cluster = await StandingCluster.open(services.options, wanted);
    [this.#cluster, this.#mounts] = [cluster, new Mounts(services, cluster)];
    // Before the load: a job that may not write shall say so at once.
    for (const folder of plan.folders) if (folder.isWritten) await this.#mount(workspace, folder);
    const ids = await cluster.takeSnapshots();
    await this.#mounts.requireFiles(wanted.paths.flatMap(({ path }, at) => (ids[at] ? [] : path)));
    const read = plan.folders.filter(({ isWritten }) => !isWritten);
    for (const [at, folder] of read.entries()) await this.#mount(workspace, folder, ids[at]);
    await cluster.onMounted();
    const paths = await cluster.pathsOf(ids);
    await using client = cluster.connect(services.options.signal);
    const hub = plan.hasHub ? await jobHubVariables(cluster, services.options, wanted, paths) : {};
    const others = Object.entries(process.env).filter(([name]) => !(name in hub));
    return {
      ...cluster.accessVariables,
      ...(await jobAccess(client, wanted, paths, this.#terminal, Object.fromEntries(others))),
      ...hub,
      RINGLOAD_SNAPSHOT: ids.join(','),
      RINGLOAD_SNAPSHOT_PATH: paths.join(','),
    };
  }

  async #meet(workspace: string, signal: AbortSignal): Promise<Meeting> {
    const plan = this.#plan;
    const isFirst = plan.place.hostIndex === 0;
    this.#meeting = await (isFirst
      ? Meeting.open(plan, await newSecrets(plan))
      : Meeting.find(plan, signal));
    this.#traces.seat = this.#meeting.seat;
    noteTraces(workspace, this.#traces);
    return this.#meeting;
  }

  async #mount(workspace: string, folder: Folder, snapshot?: string): Promise<void> {
    const { mountpoint } = folder;
    await mkdir(mountpoint, { recursive: true }).catch(async (cause: unknown) => {
      // `fuse mount` replaces a dead mount, and names what else is there.
      if (['EEXIST', 'ENOTCONN'].includes((cause as NodeJS.ErrnoException).code ?? '')) return;
      const { mountpointOf, statusOfFuseMounts } = await import('../../fuse/control.ts');
      if ((await statusOfFuseMounts(mountpointOf(mountpoint))).length > 0) return;
      throw invalidArgument(`${flagOf(folder)}: create ${mountpoint}: ${systemWords(cause)}`, {
        cause,
      });
    });
    this.#traces.mounts.push({ mountpoint });
    noteTraces(workspace, this.#traces);
    const hidden = await localNamesAt(mountpoint);
    await this.#mounts?.mount(folder, snapshot);
    if (hidden.length === 0) return;
    const more = hidden.length > 1 ? ` and ${hidden.length - 1} more` : '';
    printWarnings(
      this.#terminal,
      `the mount hides what the local disk has in ${mountpoint}: ${hidden[0]}${more}. If an earlier job has saved that there, it is not in the store.`,
    );
  }

  async #stayForOthers(): Promise<void> {
    const { hurry } = this.#tasks;
    const timer = setTimeout(() => {
      this.#terminal.message(
        'ringload: the command has ended; the cache stays for the other hosts',
      );
    }, SILENT_WAIT_MS);
    try {
      await this.#meeting?.outlast(hurry);
    } catch (thrown) {
      if (!hurry.aborted) throw thrown;
    } finally {
      clearTimeout(timer);
    }
  }
}

async function newSecrets({ usesTls }: Plan): Promise<Secrets> {
  const draw = (): string => randomBytes(SECRET_BYTES).toString('hex');
  // llama.cpp sends only a token that has the form of the hub's.
  const secrets = { secret: draw(), token: `hf_${draw()}` };
  if (!usesTls) return secrets;
  const { newAuthority } = await import('./own-cache/authority.ts');
  return { ...secrets, authority: await newAuthority() };
}

/** A mount that is already there may hang, and has no local files. */
async function localNamesAt(mountpoint: string): Promise<string[]> {
  const { isMounted, mountpointOf } = await import('../../fuse/control.ts');
  return isMounted(mountpointOf(mountpoint)) ? [] : readdir(mountpoint).catch(() => []);
}
