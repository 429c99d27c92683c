/** What happens to the bucket and the hosts, on the stage and in the model. */
import { isOnRing } from '../../../src/cluster/state/records/member.ts';
import { checkCluster } from '../../../src/findings/cluster-checks.ts';
import { REGION_BYTES } from '../cluster/sim-config.ts';
import type { SimPeer } from '../cluster/sim-peer.ts';
import { BETWEEN_FILES_MS } from './declared.ts';
import { Following } from './following.ts';
import type { Model } from './manual/model.ts';
import {
  ABSENT,
  BUCKET,
  BULK,
  BULK_FILE_BYTES,
  PART_FILE_COUNT,
  PARTS,
  FILES,
  hasLabel,
  INDEXES,
  NAMES,
  type Content,
  type Happening,
  type StepOf,
} from './manual/steps.ts';
import { bytesOf, etagOf } from './shared-bucket.ts';
import { ADMIN, Refusal, REGION_COUNT, type Stage } from './stage.ts';

const YEAR_MS = 365 * 86_400_000;
const HOST_MAX_COUNT = 6;

export class Happenings {
  readonly following: Following;
  readonly #stage: Stage;
  readonly #model: Model;

  constructor(stage: Stage, model: Model) {
    this.#stage = stage;
    this.#model = model;
    this.following = new Following(stage, model);
    for (const [at, { id }] of stage.peers.entries()) model.hosts.add(id, hasLabel(at));
    model.hosts.rest();
    const first = FILES.filter((path) => NAMES.slice(0, 4).some((name) => path.endsWith(name)));
    for (const [at, path] of first.entries())
      this.put(path, at + 1, BETWEEN_FILES_MS + (at % 3 ? YEAR_MS : -YEAR_MS));
    for (const [path, lines] of Object.entries(INDEXES))
      stage.bucket.put(path, Buffer.from(lines.join('\n')));
    for (const path of PARTS) this.#putLarge(path, PART_FILE_COUNT);
    this.#putLarge(`${BULK}/all`, 1.1 * this.#roomInFiles());
  }

  put(path: string, content: Content, mtimeMs = Math.round(this.#stage.nowMs())): void {
    const [stage, model] = [this.#stage, this.#model];
    if (content === ABSENT) stage.bucket.delete(path);
    else stage.bucket.put(path, bytesOf(content), mtimeMs, etagOf(content));
    model.bucket.put(path, { content, mtimeMs, sinceMs: stage.nowMs() });
    this.following.stored(path, content, mtimeMs);
    model.touches.push({ path, atMs: stage.nowMs(), isByPeer: false });
    model.weigh();
  }

  async play(step: Exclude<Happening, { kind: 'rest' }>): Promise<void> {
    switch (step.kind) {
      case 'change':
        for (const [path, content] of Object.entries(step.contents)) this.put(path, content);
        return;
      case 'outage':
        this.#takeStoreAway(1000 * step.seconds);
        return;
      case 'wait':
        return this.following.wait(1000 * step.seconds);
      case 'fill':
        return this.#fill(step.isDetached);
      case 'join':
        return this.#join();
      case 'die':
        return this.#kill(step);
      default:
        return this.#interrupt(step);
    }
  }

  /** Whether a majority of the voters would be left for good, with the label. */
  canSpare(gone: readonly SimPeer[]): boolean {
    const { cluster } = this.#stage.leader()?.services ?? {};
    const { voters = [] } = cluster?.consensus.status() ?? {};
    const left = this.#stage.hosts.filter((it) => !gone.includes(it));
    const isVoter = ({ id }: SimPeer): boolean =>
      voters.some((it) => it === cluster!.state.current.members.get(id)?.raftId);
    return cluster !== undefined && 2 * left.filter(isVoter).length > voters.length;
  }

  /** The members of which `doctor` says that they cannot leave. @param why how its text goes on */
  async stuckMembers(why = ''): Promise<readonly string[]> {
    const { members } = this.#stage.world.history.state;
    if (![...members.values()].some(({ state }) => state === 'draining')) return [];
    const view = await this.#stage.ask(ADMIN, 'GET /v1/cluster', {});
    const texts = checkCluster(view, new Map()).map(({ text }) => text);
    return view.members.flatMap(({ id, address, state }) =>
      state === 'draining' &&
      texts.some((it) => it.startsWith(`peer ${address} cannot leave${why}`))
        ? id
        : [],
    );
  }

  /** Follows the remedies, of which that for room gives up their data. Resolves with whether there was such a member. */
  async endStuckDrain(mayLackRoom: boolean): Promise<boolean> {
    const stuck = mayLackRoom ? await this.stuckMembers(', because') : [];
    const waitsForVoter = (await this.stuckMembers(' while')).length > 0;
    if (stuck.length === 0 && !waitsForVoter) return false;
    // The others cannot spare a voter while one is down.
    const members = [...this.#stage.world.history.state.members.values()];
    const dead = members.filter(
      ({ id, state }) => state === 'down' && !this.#stage.hosts.some((it) => it.id === id),
    );
    for (const id of [...dead.map((it) => it.id), ...stuck]) {
      this.#stage.world.say(`${id} is removed by force`);
      if (stuck.includes(id)) this.#model.loseHost(id, true);
      this.#model.hosts.unsettle();
      await this.#stage.ask(ADMIN, 'DELETE /v1/cluster/members/:id', { id, force: 'true' });
    }
    return true;
  }

  #takeStoreAway(ms: number): void {
    const [stage, { bucket }] = [this.#stage, this.#model];
    bucket.awayUntilMs = Math.max(bucket.awayUntilMs, stage.nowMs() + ms);
    stage.bucket.isDead = true;
    const end = this.following.judge.beginOutage();
    void stage.sleep(ms).then(() => {
      end();
      stage.bucket.isDead = stage.nowMs() + 1 < bucket.awayUntilMs;
      this.#model.weigh();
    });
  }

  #roomInFiles(): number {
    return (this.#stage.hosts.length * REGION_COUNT * REGION_BYTES) / BULK_FILE_BYTES;
  }

  #putLarge(path: string, fileCount: number): void {
    for (let at = 0; at < fileCount; at++)
      this.#stage.bucket.put(`${path}/${at}`, new Uint8Array(BULK_FILE_BYTES));
  }

  async #fill(isDetached: boolean): Promise<void> {
    const [stage, { asked }] = [this.#stage, this.#model];
    this.#model.isFull = true;
    this.#model.weigh();
    for (const path of [0, 1, 2].map((part) => `${BUCKET}/large/${part}`)) {
      this.#putLarge(path, 0.4 * this.#roomInFiles());
      try {
        const load = { path, segmentSize: REGION_BYTES };
        const id = await asked.during(load, ADMIN.by, async () => {
          const { jobId, followUpJobId = jobId } = await stage.ask(
            ADMIN,
            'POST /v1/jobs',
            {},
            load,
          );
          asked.expect(followUpJobId);
          return jobId;
        });
        if (!isDetached) await stage.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '10s' });
      } catch (thrown) {
        if (!(thrown instanceof Refusal)) throw thrown;
      }
    }
  }

  async #join(): Promise<void> {
    const stage = this.#stage;
    if (stage.peers.length >= HOST_MAX_COUNT) return;
    await stage.hostAt(0);
    stage.addPeer(stage.responding);
    const host = stage.peers.at(-1)!;
    const isMember = () =>
      [stage.world.history.state.members.get(host.id)].some((it) => it && isOnRing(it));
    this.#model.hosts.unsettle();
    if (!(await stage.waitFor(() => host.services && isMember(), 60_000)))
      throw new Error('a host cannot join');
    this.#model.hosts.add(host.id, hasLabel(stage.peers.indexOf(host)));
    this.#model.hosts.unsettle();
  }

  async #kill({ at, count }: StepOf<'die'>): Promise<void> {
    const stage = this.#stage;
    const both = [await stage.hostAt(at), await stage.hostAt(at + count - 1)];
    const gone = [...new Set(this.canSpare(both) ? both : both.slice(0, 1))];
    if (!this.canSpare(gone)) return;
    for (const host of gone) {
      host.crash(true);
      host.isRetired = true;
      this.#model.loseHost(host.id, true);
    }
    this.#model.hosts.unsettle();
  }

  async #interrupt({
    kind,
    at,
    seconds,
  }: StepOf<'stall' | 'restart' | 'crash' | 'wipe'>): Promise<void> {
    const stage = this.#stage;
    const host = await stage.hostAt(at);
    const { life } = host.running!;
    stage.away.add(host);
    const comeBack = this.#model.hosts.leave(host.id);
    if (kind === 'wipe') this.#model.loseHost(host.id);
    this.#model.hosts.unsettle(1000 * seconds);
    if (kind === 'stall') life.pause();
    else if (kind === 'restart') await host.stop();
    else if (kind === 'crash') host.crash(true);
    else host.wipeCache();
    this.#model.hosts.unsettle(1000 * seconds);
    void stage.sleep(1000 * seconds).then(async () => {
      if (kind === 'stall') life.resume();
      else host.start();
      await stage.waitFor(() => host.services ?? host.isRetired, Infinity);
      stage.away.delete(host);
      comeBack();
      this.#model.hosts.unsettle();
    });
  }
}
