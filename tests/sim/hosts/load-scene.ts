/** A load from a slow store, on simulated hosts that come and go. The history checks its verdict. */
import type { JobId } from '../../../src/base/ids.ts';
import { isActiveState, type JobRecord } from '../../../src/cluster/state/records/job-record.ts';
import { JOB_DEFAULTS, type JobSpec } from '../../../src/load/job/spec/spec.ts';
import { keysOf } from '../cluster/history.ts';
import { SEGMENT_BYTES } from '../cluster/sim-config.ts';
import type { SimPeer } from '../cluster/sim-peer.ts';
import { MOUNT, type Version } from '../cluster/sim-ufs.ts';
import { HostsScene } from './hosts-scene.ts';
import { readAsThread } from '../cluster/thread-reads.ts';

const ROOT = `${MOUNT}/big`;
/** One peer has room for all files. */
const REGION_COUNT = 64;
const WAIT_MAX_MS = 300_000;

export class LoadScene extends HostsScene {
  files: readonly Version[] = [];
  #jobId: JobId | undefined;
  /** Living holders of each segment at the verdict. */
  #certifiedCounts: number[] | undefined;

  constructor(seed: number, log?: (line: string) => void) {
    super(seed, log, REGION_COUNT);
  }

  get job(): JobRecord {
    return this.world.history.state.jobs.get(this.#jobId!)!;
  }

  get hasEnded(): boolean {
    return !isActiveState(this.job.state);
  }

  get segmentCount(): number {
    return this.files.flatMap(keysOf).length;
  }

  /** Tasks that owners have done, as the checkpoints count them. */
  get taskCount(): number {
    return this.job.checkpoint?.counters['taskCount'] ?? 0;
  }

  /** As the store counts it. */
  get amplification(): number {
    const sent = this.world.ufs.gets.reduce((sum, { bytes }) => sum + bytes, 0);
    return sent / this.files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  }

  async form(peerCount: number): Promise<void> {
    for (let count = 0; count < peerCount; count++) this.addPeer();
    await this.formed();
    await this.advance(5000);
  }

  /** @param latencyMs about the time that the store needs for a segment */
  async submit(fileCount: number, latencyMs: number, fields: Partial<JobSpec>): Promise<void> {
    const { ufs } = this.world;
    this.files = Array.from({ length: fileCount }, (_, number) => {
      const length = number % 50 === 0 ? 0 : this.chance.whole(1, 5 * SEGMENT_BYTES);
      const bytes = Uint8Array.from({ length }, () => this.chance.whole(1, 255));
      return ufs.put(`${ROOT}/f${1000 + number}`, bytes);
    });
    ufs.weather.latencyMaxMs = latencyMs;
    const spec = {
      ...JOB_DEFAULTS,
      path: ROOT,
      segmentSizeBytes: SEGMENT_BYTES,
      hasOneCopy: true as const,
      ...fields,
    };
    this.#jobId = (await this.finish(this.leader()!.services!.jobs.submit(spec), 'a submit')).jobId;
  }

  /** Until the checkpoint has so many files. */
  async untilSettled(fileCount: number): Promise<void> {
    const isThere = (): boolean => (this.job.checkpoint?.counters['listedFiles'] ?? 0) >= fileCount;
    await this.until(isThere, WAIT_MAX_MS, `${fileCount} files are settled`);
  }

  async stopAndResume(): Promise<void> {
    const { jobs } = this.leader()!.services!;
    await this.finish(jobs.stop({ id: this.job.id }), 'a stop');
    await this.advance(3000);
    await this.finish(jobs.submit(this.job.spec as JobSpec), 'a submit');
  }

  /** Lets the time pass, or less if the load ends. */
  async load(forMs: number): Promise<void> {
    const untilMs = this.world.time.nowMs + forMs;
    await this.until(() => this.hasEnded || this.world.time.nowMs >= untilMs, forMs + 100, 'time');
    if (this.world.violation) throw this.world.violation;
    if (this.hasEnded) this.#certifiedCounts ??= await this.holderCounts();
  }

  /** @param lostCount hosts that have died too short before the verdict for the leader to know it */
  async expectSuccess(lostCount = 0): Promise<void> {
    await this.load(WAIT_MAX_MS);
    const { state, failure, checkpoint, spec } = this.job;
    this.expect(
      state === 'SUCCEEDED',
      `the load is ${state}: ${JSON.stringify([failure, checkpoint?.failures[0]])}`,
    );
    const least = Math.min(...(this.#certifiedCounts ?? []));
    this.expect(least >= spec.replicaCount - lostCount, `a segment is on ${least} living peers`);
    this.expect(checkpoint?.pass === 1, `the load has ended in pass ${checkpoint?.pass}`);
  }

  /** How many living peers have each segment. */
  async holderCounts(): Promise<number[]> {
    const caches = this.living.flatMap(({ running }) => running?.cache ?? []);
    const count = async (key: ReturnType<typeof keysOf>[number]): Promise<number> =>
      (await Promise.all(caches.map((cache) => cache.lookup(key)))).filter(Boolean).length;
    return Promise.all(this.files.flatMap(keysOf).map(count));
  }

  /** Until the ring has only living peers, and their repair has ended. */
  async rest(): Promise<void> {
    const isResting = (): boolean => {
      const { members, epoch } = this.world.history.state;
      const statuses = this.living.map(({ services }) => services!.repair.repairer.status);
      const isSuspect = [...members.values()].some(({ state }) => state === 'suspect');
      return !isSuspect && statuses.every((each) => each.idle && each.epoch === epoch);
    };
    await this.advance(6000);
    await this.until(isResting, WAIT_MAX_MS, 'repair rests');
  }

  async expectVerified(): Promise<void> {
    const { jobs } = this.chance.pick(this.living)!.services!;
    const verify = async (): Promise<void> => {
      const { signal } = new AbortController();
      for await (const event of await jobs.verify({ id: this.job.id }, { repair: false }, signal))
        if ('report' in event)
          this.expect(event.report.equal, JSON.stringify(event.report).slice(0, 900));
    };
    await this.finish(verify(), 'a verification');
  }

  /** A peer reads every file while the store is away. */
  async expectReadable({ address, services }: SimPeer): Promise<void> {
    this.world.ufs.isDead = true;
    const read = async ({ path, bytes }: Version): Promise<void> => {
      const chunks: Uint8Array[] = [];
      for await (const chunk of (await readAsThread(services!, path)).body)
        chunks.push(chunk.slice());
      this.expect(Buffer.concat(chunks).equals(bytes), `${address} has other bytes of ${path}`);
    };
    await this.finish(Promise.all(this.files.map(read)), 'the files are read');
    this.world.ufs.isDead = false;
  }
}
