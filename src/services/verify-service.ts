/**
 * Verifies jobs, on any peer: reads the certificate from the replicated state and lets the owners
 * check their disks.
 */
import type { JobId, PeerId } from '../base/ids.ts';
import { copiesOf } from '../base/model/copies.ts';
import { wholeCopyAmong } from '../cluster/state/records/job-record.ts';
import { RingloadError } from '../base/errors.ts';
import type { FileCatalog } from '../cache/file-catalog.ts';
import { Attempts, type AttemptsOptions } from '../load/job/leader/attempts.ts';
import { compileFilters } from '../load/job/spec/file-filter.ts';
import type { JobStatus } from '../load/job/report/job-status.ts';
import type { ClusterParts } from '../coordination/cluster-parts.ts';
import { type JobOrder, storeOffered } from '../versions/record-order.ts';
import { objectsOf, scopeOf, type JobScope } from '../load/job/listing/roots.ts';
import type { UnderStores } from '../stores/under-store.ts';
import { overriding, wrapStores } from '../stores/wrap-stores.ts';
import { JobVerifier, type VerifiedJob } from '../repair/verify/job-verifier.ts';
import type { VerifyEvent } from '../repair/verify/verify-report.ts';
import { LocalVerifier, type LocalVerifierOptions } from '../repair/verify/local-verifier.ts';

/**
 * Most verifications at a time. Each reads whole disks, so more would only slow each other down.
 */
const RUNNING_MAX_COUNT = 2;

export interface VerifyServiceOptions
  extends
    AttemptsOptions,
    LocalVerifierOptions,
    Pick<ClusterParts, 'calls' | 'ring' | 'state' | 'changes'> {
  readonly catalog: FileCatalog;
  readonly stores: UnderStores;
  readonly jobOrder: JobOrder;
}

export class VerifyService {
  readonly #options: VerifyServiceOptions;
  #runningCount = 0;

  constructor(options: VerifyServiceOptions) {
    const { calls, catalog, jobOrder, changes } = options;
    const here = new LocalVerifier(options);
    this.#options = options;
    calls.verifyCheck.handle((lists) => here.check(lists));
    calls.verifyRestore.handle((orders) => here.restore(orders));
    calls.verifyRecords.handle(async (records) => {
      // A doubted one may come from a member that has missed a load, and would count as current here.
      const offered = records.filter(({ isDoubted }) => !isDoubted);
      const { kept } = await storeOffered(catalog, offered, jobOrder, (it) => changes.isFreed(it));
      const outdated = new Set(kept.map(({ path }) => path));
      return records.map((it) => !it.isDoubted && !outdated.has(it.path) && !changes.isFreed(it));
    });
  }

  /**
   * Verifies a job until the report is complete or `signal` aborts.
   * @throws conflict for a job without a certificate; overloaded.
   */
  async verify(
    status: JobStatus,
    options: { readonly repair: boolean },
    signal: AbortSignal,
  ): Promise<AsyncGenerator<VerifyEvent>> {
    const { ring, stores, jobOrder, clock, calls } = this.#options;
    const scope = await scopeOf(status.spec, stores, signal);
    const current = ring.ring();
    const verifier = new JobVerifier({
      job: {
        ...verifiedJobOf({ ...status, spec: this.#specOnRing(status) }, scope),
        space: this.#spaceOf(status),
      },
      network: {
        scan: calls.scan.askTogether,
        check: calls.verifyCheck.ask,
        restore: calls.verifyRestore.ask,
        restoreRecords: calls.verifyRecords.ask,
        fullPeers: () => this.#fullPeers(status.id),
      },
      placement: {
        ...ring.readPlacement(),
        epoch: current.epoch,
        isOnRing: (peer) => current.has(peer),
      },
      currentEpoch: () => ring.ring().epoch,
      list: (abort) => objectsOf(status.spec, this.#patient(stores), abort),
      jobOrder,
      clock,
      repair: options.repair,
    });
    if (this.#runningCount >= RUNNING_MAX_COUNT) {
      throw new RingloadError('overloaded', 'other verifications run on this peer: try later');
    }
    return this.#counted(verifier.run(signal));
  }

  /** Of the job's snapshot. Undefined: it has made none, or that is gone. */
  #spaceOf({ id, spec }: JobStatus): string | undefined {
    const set = this.#options.state.current.snapshots.get(spec.path);
    return set?.snapshots.find(({ jobId }) => jobId === id)?.space;
  }

  /** Those whose disks are full, or were during the job. */
  async #fullPeers(job: JobId): Promise<PeerId[]> {
    const { ring, calls, state } = this.#options;
    const { members, isReachable } = ring.readPlacement();
    const { responses } = await calls.repairStatus.askAll(members.filter(isReachable), null);
    const fullNow = [...responses].flatMap(([peer, { fullDisks, hasNoDisk }]) =>
      hasNoDisk === true || fullDisks?.length ? peer : [],
    );
    return [...(state.current.jobs.get(job)?.checkpoint?.fullPeers ?? []), ...fullNow];
  }

  /** Without the selectors that stand for guests alone: their copies are in no certificate. */
  #specOnRing({ spec: { on = [], ...spec }, guests }: JobStatus): JobStatus['spec'] {
    const { selected, forGuests = [] } = this.#options.ring.placement(false);
    const kept = on.filter((each) => !forGuests.includes(each) || selected?.([each]).length);
    if (on.length === 0 || guests?.selectsNoMember) return spec;
    return { ...spec, on: kept.length > 0 ? kept : on };
  }

  /** Their listings obey the waits that a store announces. */
  #patient(stores: UnderStores): UnderStores {
    const attempts = new Attempts(this.#options);
    return wrapStores(stores, (store) =>
      overriding(store, (inner) => ({
        list: (request, signal) => attempts.obeyWaits(() => inner.list(request, signal), signal),
      })),
    );
  }

  async *#counted(events: AsyncGenerator<VerifyEvent>): AsyncGenerator<VerifyEvent> {
    this.#runningCount += 1;
    try {
      yield* events;
    } finally {
      this.#runningCount -= 1;
    }
  }
}

/** @throws conflict */
function verifiedJobOf(
  { id, spec, state, endedAtMs, certificate, fit, caveats = [] }: JobStatus,
  scope: JobScope,
): VerifiedJob {
  if (!certificate) {
    throw new RingloadError(
      'conflict',
      `verify job ${id}: it is ${state}; only a job that SUCCEEDED can be verified`,
    );
  }
  const { path, on, metadataOnly, segmentSizeBytes, segmented } = spec;
  const isKept = compileFilters(spec);
  return {
    id,
    path,
    ...copiesOf(spec),
    metadataOnly,
    part: fit?.part,
    segmentSizeBytes,
    segmented,
    roots: scope.roots,
    caveats,
    accepts: (file) => scope.holds(file.path) && isKept(file),
    endedAtMs: endedAtMs ?? Infinity,
    verdict: { epoch: certificate.epoch, holders: certificate.peers.map(({ peerId }) => peerId) },
    certified: sumsOf((on && wholeCopyAmong(certificate.peers)) ?? certificate),
  };
}

function sumsOf(certificate: VerifiedJob['certified']): VerifiedJob['certified'] {
  const { segmentCount, bytes, digest, recordCount, recordDigest } = certificate;
  return { segmentCount, bytes, digest, recordCount, recordDigest };
}
