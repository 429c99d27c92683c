/**
 * The services as one caller may use them: what it may not use is refused or left out, and what it
 * changes is noted. Routes have no other way to files, jobs, caches and the cluster.
 */
import { mayUse, messageFor, partsOf, textFor } from '../../../read/rights/principal.ts';
import type { FuseReport } from '../../contract/schemas/readers.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { ClusterEvent } from '../../../cluster/state/cluster-events.ts';
import type { PermittedFiles } from '../../../read/engine/permitted-files.ts';
import type {
  AuditService,
  ChangeService,
  FileChanges,
  CheckResult,
  ClusterService,
  DoctorService,
  EventService,
  HttpServices,
  MountAnswer,
  MountService,
  SupportService,
} from '../../contract/services.ts';
import type { BenchService } from '../../contract/schemas/bench.ts';
import type { SetupService } from '../../contract/setup-services.ts';
import { CallerCache } from './caller-cache.ts';
import { CallerJobs, plansFor, schedulesFor } from './caller-jobs.ts';
import { requirePath, type Use } from './use.ts';
import { CallerSnapshots } from './caller-snapshots.ts';
import type { Usage } from '../../contract/schemas/usage.ts';

/** The services that rights apply to. */
export type GuardedServices = Omit<
  HttpServices,
  | 'attempts'
  | 'clusterId'
  | 'limits'
  | 'health'
  | 'metrics'
  | 'waits'
  | 'resolveLinks'
  | 'pathOfBucket'
  | 'offerPlaces'
  | 'write'
  | 'renames'
>;

export type CallerServices = Omit<
  GuardedServices,
  'snapshots' | 'cache' | 'usage' | 'audit' | 'readers'
> & {
  readonly readers: ReturnType<typeof readersFor>;
  readonly audit: Pick<AuditService, 'view'>;
  readonly usage: () => Promise<Usage>;
  readonly cache: CallerCache;
  readonly files: PermittedFiles;
  readonly snapshots: CallerSnapshots;
};

export function servicesFor(
  services: GuardedServices,
  files: PermittedFiles,
  request: Pick<Use, 'note' | 'attempt'>,
): CallerServices {
  const use: Use = { caller: files.principal, links: files.links, ...request };
  const snapshots = new CallerSnapshots(services.snapshots, use);
  return {
    snapshots,
    jobs: new CallerJobs(services.jobs, use),
    schedules: schedulesFor(services.schedules, use),
    plans: plansFor(services.plans, use),
    files,
    cache: new CallerCache(services.cache, use, snapshots),
    cluster: notedCluster(services.cluster, use),
    mounts: mountsFor(services.mounts, use),
    setup: setupFor(services.setup, use),
    audit: auditFor(services.audit, use),
    events: eventsFor(services.events, use),
    changes: changesFor(services.changes, use),
    history: services.history,
    usage: () => services.usage.view(use.caller),
    readers: readersFor(services, use),
    doctor: doctorFor(services.doctor, use),
    bench: benchFor(services.bench, use),
    support: supportFor(services.support, use),
  };
}

function readersFor({ readers }: GuardedServices, use: Use) {
  const { caller } = use;
  return {
    view: () => readers.view(caller),
    report: (report: FuseReport) => {
      if (partsOf(caller, report.path).length === 0) requirePath(use, report.path);
      readers.report(caller, report);
    },
    explain: (fuse?: FuseReport, runMs?: number) => readers.explain(caller, fuse, runMs),
  };
}

/** Of a change or rule above its own paths, a caller is told as if it were at those paths. */
function changesFor(changes: ChangeService, use: Use): ChangeService {
  const own = (path: string): readonly string[] => partsOf(use.caller, path);
  async function* shown(lines: AsyncIterable<FileChanges>): AsyncGenerator<FileChanges> {
    for await (const { changed, freshness, ...rest } of lines) {
      // Of two rules for one path the later one counts, so the outer one comes first.
      const rules = freshness
        ?.toSorted((a, b) => a.path.length - b.path.length)
        .flatMap(({ path, value }) => own(path).map((part) => ({ path: part, value })));
      const paths = changed?.flatMap(own) ?? [];
      yield {
        ...rest,
        ...(rules && { freshness: rules }),
        ...(paths.length > 0 && { changed: paths }),
      };
    }
  }
  return {
    follow: (root, signal) => {
      if (own(root).length === 0) requirePath(use, root);
      return shown(changes.follow(root, signal));
    },
  };
}

/** A caller with paths of its own hears of these paths, and of members. */
function eventsFor(events: EventService, { caller }: Use): EventService {
  if (caller.paths === undefined) return events;
  const shown = (event: ClusterEvent): ClusterEvent => {
    const { failure } = (event.value ?? {}) as { readonly failure?: { readonly message: string } };
    return failure
      ? { ...event, value: { ...event.value, failure: messageFor(caller, failure) } }
      : event;
  };
  return {
    since: (after) => {
      const page = events.since(after);
      const seen = ({ paths = [] }: ClusterEvent): boolean =>
        paths.every((path) => mayUse(caller, path));
      return { ...page, events: page.events.filter(seen).map(shown) };
    },
    untilNewer: (number, signal) => events.untilNewer(number, signal),
    get isClosed() {
      return events.isClosed;
    },
  };
}

/** A caller with paths of its own sees its own changes, and those of these paths and of members. */
function auditFor(audit: AuditService, { caller }: Use): CallerServices['audit'] {
  if (caller.paths === undefined) return audit;
  return {
    view: async () => {
      const view = await audit.view();
      const entries = view.entries.filter(
        ({ who, action, subject }) =>
          who === caller.name ||
          action === 'transfer' ||
          action === 'remove' ||
          action === 'recover' ||
          action === 'placement' ||
          mayUse(caller, subject),
      );
      return { ...view, entries };
    },
  };
}

/** A caller with paths of its own is told of these mounts, and that one around them has a fault. Only an admin learns what a fault is. */
function doctorFor(doctor: DoctorService, { caller }: Use): DoctorService {
  const shown = (checks: readonly CheckResult[]): readonly CheckResult[] =>
    checks
      .filter(({ path }) => path === undefined || mayUse(caller, path))
      .map((check) => ({ ...check, text: textFor(caller, check.text) }));
  return {
    faults: async () => {
      const all = await doctor.faults();
      const isAdmin = caller.role === 'admin';
      const untold = all.filter(({ path }) =>
        path === undefined || mayUse(caller, path) ? !isAdmin : partsOf(caller, path).length > 0,
      );
      const vague = [...new Set(untold.map(({ subject }) => subject))].map(
        (subject): CheckResult => ({
          level: 'wrong',
          subject,
          text: `the check "${subject}" has found a fault`,
          remedy: 'ask an admin to run: ringload doctor',
        }),
      );
      return [...(isAdmin ? shown(all) : []), ...vague];
    },
    run: async () => {
      const { cluster, peers, ...rest } = await doctor.run();
      return {
        ...rest,
        cluster: shown(cluster),
        peers: peers.map((peer) => ({ ...peer, checks: shown(peer.checks) })),
      };
    },
  };
}

/** A run takes the disks and links of all teams. */
function benchFor(bench: BenchService, { caller }: Use): BenchService {
  if (caller.paths === undefined) return bench;
  const refuse = (): never => {
    throw new RingloadError(
      'forbidden',
      `${caller.name} may not run a bench, because it has paths of its own`,
    );
  };
  return { run: refuse, watch: refuse };
}

/** Logs name all paths. */
function supportFor(support: SupportService, { caller }: Use): SupportService {
  if (caller.paths === undefined) return support;
  const message = `${caller.name} may not see logs, because it has paths of its own`;
  return { report: () => Promise.reject(new RingloadError('forbidden', message)) };
}

/** A setup is about all paths. */
function setupFor(setup: SetupService, { caller, note, attempt }: Use): SetupService {
  const message = `${caller.name} may not export or apply a setup, because it has paths of its own`;
  const refuse = (): Promise<never> => Promise.reject(new RingloadError('forbidden', message));
  if (caller.paths !== undefined) return { export: refuse, apply: refuse };
  return {
    export: () => setup.export(),
    apply: (given, options) =>
      setup.apply(
        given,
        {
          by: caller.name,
          ...options,
          onChange: ({ action, kind, path, fields }) => {
            note({ action: kind, subject: path, details: ['apply:', action, ...fields].join(' ') });
          },
        },
        attempt(),
      ),
  };
}

function notedCluster(cluster: ClusterService, { caller, note, attempt }: Use): ClusterService {
  return {
    view: async () => {
      const view = await cluster.view();
      if (caller.paths === undefined) return view;
      const snapshotsAtRisk = view.snapshotsAtRisk?.filter(({ root }) => mayUse(caller, root));
      // They name mounts, and other paths are not told to a caller with paths of its own.
      return {
        ...view,
        differences: [],
        troubles: [],
        ...(view.ailments && { ailments: [] }),
        ...(snapshotsAtRisk && { snapshotsAtRisk }),
        ...(view.keptPaths && {
          keptPaths: view.keptPaths.filter(({ path }) => mayUse(caller, path)),
        }),
        ...(view.losses && { losses: view.losses.filter(({ path }) => mayUse(caller, path)) }),
      };
    },
    self: () => cluster.self(),
    transferLeadership: async (to) => {
      await cluster.transferLeadership(to);
      note({ action: 'transfer', subject: to });
    },
    remove: async (id, options) => {
      await cluster.remove(id, options, attempt());
      note({ action: 'remove', subject: id, ...(options.force && { details: 'force' }) });
    },
    place: async (placement, dryRun) => {
      const change = await cluster.place(placement, dryRun, attempt());
      if (!dryRun) note({ action: 'placement', subject: placement });
      return change;
    },
    recover: async (lost) => {
      const plan = await cluster.recover(lost);
      if (lost)
        note({ action: 'recover', subject: plan.sourceId, details: `without ${lost.join(' ')}` });
      return plan;
    },
  };
}

/** Lists show the mounts that contain the caller's paths or lie below them. */
function mountsFor(mounts: MountService, { caller, note, attempt }: Use): MountService {
  // The message does not repeat the path, because a key may have been typed into it.
  const requireOwn = (path: string): void => {
    if (mayUse(caller, path)) return;
    const own = caller.paths?.join(', ') ?? '';
    throw new RingloadError('forbidden', `${caller.name} may only add stores below ${own}`);
  };
  const noted = (response: MountAnswer): MountAnswer => {
    const { path, ...settings } = response.mount;
    note({ action: 'mount', subject: path, details: JSON.stringify(settings) });
    return response;
  };
  return {
    list: async () => {
      const list = await mounts.list();
      const shown = list.mounts
        .filter(({ path }) => partsOf(caller, path).length > 0)
        .map((mount) => ({
          ...mount,
          // The reason is the error of the last request to the store, whoever caused it.
          peers: mount.peers.map((peer) =>
            peer.reason === undefined ? peer : { ...peer, reason: textFor(caller, peer.reason) },
          ),
        }));
      return { ...list, mounts: shown };
    },
    add: async (path, settings) => {
      requireOwn(path);
      return noted(await mounts.add(path, settings, attempt()));
    },
    set: async (path, changes) => {
      requireOwn(path);
      return noted(await mounts.set(path, changes, attempt()));
    },
    remove: async (path) => {
      requireOwn(path);
      const response = await mounts.remove(path, attempt());
      if (response.removed) note({ action: 'mount', subject: path, details: 'removed' });
      return response;
    },
  };
}
