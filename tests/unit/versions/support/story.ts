/** Three peers with real consensus and repair, on virtual time, and a bucket that they load. */
import type { ExecutionContext } from 'ava';
import type { RingloadError } from '../../../../src/base/errors.ts';
import type { JobId } from '../../../../src/base/ids.ts';
import { JOB_DEFAULTS, type JobSpec } from '../../../../src/load/job/spec/spec.ts';
import type { ListPage, ListRequest } from '../../../../src/stores/under-store.ts';
import { MOUNT } from '../../../sim/cluster/sim-ufs.ts';
import type { FleetPeer } from '../../../sim/fleet/fleet-peer.ts';
import { Fleet } from '../../../sim/fleet/fleet.ts';
import type { ObjectChecksum } from '../../../../src/stores/object-sums.ts';
import { statAsThread } from '../../../sim/cluster/thread-reads.ts';

export const ROOT = `${MOUNT}/data`;
export const PATHS = Array.from(
  { length: 12 },
  (_, at) => `${ROOT}/sub/${at}.${at % 2 ? 'bin' : 'txt'}`,
);
const OWN_PAGE_COUNT = 70;
const MISSING = 'ufs_not_found';

export class Story {
  readonly fleet = new Fleet(1);
  readonly ufs = this.fleet.world.ufs;
  leader!: FleetPeer;
  second!: FleetPeer;
  third!: FleetPeer;
  /** @param _isEarly it is the first page of a job whose submit is being checked */
  aroundPage = (
    _root: string,
    list: () => Promise<ListPage>,
    _isEarly = false,
  ): Promise<ListPage> => list();
  /** For the listing with which a submit is checked. */
  aroundCheck = (list: () => Promise<ListPage>): Promise<ListPage> => list();
  onRequest = (_name: 'list' | 'stat' | 'readRange', _asked: unknown): void => undefined;
  /** Brings paths into the order in which the store lists them. Absent: it lists by their bytes. */
  arrange?: (paths: readonly string[]) => readonly string[];
  checksumOf = (_path: string): ObjectChecksum | undefined => undefined;
  /** Whether a load without `replicaCount` omits its copies. */
  inherits = false;
  /** Of all requests to the store, and of those for bytes. */
  requestCount = 0;
  readCount = 0;
  #count = 0;

  /** @param settings `checkIntervalMs: 0` for a story about what loads do by themselves */
  static async open(
    t: ExecutionContext,
    settings: Partial<Fleet['config']['ufs']> = {},
  ): Promise<Story> {
    const story = new Story();
    const { fleet, ufs } = story;
    fleet.config = { ...fleet.config, ufs: { ...fleet.config.ufs, ...settings } };
    t.teardown(() => fleet.close());
    const storesFor = ufs.storesFor.bind(ufs);
    ufs.storesFor = (peer, life) => {
      const stores = storesFor(peer, life);
      const store = stores.storeOf(MOUNT);
      const sorted = store.list.bind(store);
      const list: typeof sorted = async (request, signal) => {
        if (!story.arrange) return sorted(request, signal);
        const all = await sorted({ root: request.root, limit: 1000 }, signal);
        return pageInOwnOrder(all, request, story.arrange);
      };
      store.list = (request, signal) =>
        request.limit > 1
          ? story.aroundPage(request.root, () => list(request, signal), isEarly(request))
          : story.aroundCheck(() => list(request, signal));
      store.checksum = async ({ path }) => story.checksumOf(path);
      store.probe = async (signal) => {
        await store.list({ root: MOUNT, limit: 1 }, signal);
      };
      for (const name of ['list', 'stat', 'readRange'] as const) {
        const ask = store[name].bind(store) as (...given: unknown[]) => never;
        store[name] = (...given: unknown[]) => {
          story.onRequest(name, given[0]);
          story.requestCount += 1;
          story.readCount += Number(name === 'readRange');
          return ask(...given);
        };
      }
      return stores;
    };
    await fleet.startFormed(3);
    await fleet.until('a leader', () => fleet.peers.every((p) => p.services?.cluster.leader()));
    story.leader = fleet.leader!;
    [story.second, story.third] = fleet.peers.filter((it) => it !== story.leader) as [
      FleetPeer,
      FleetPeer,
    ];
    story.change();
    return story;
  }

  get state() {
    return this.leader.services!.cluster.state.current;
  }

  get stored(): string[] {
    return PATHS.map((path) => this.ufs.current(path)?.version ?? MISSING);
  }

  change(): void {
    for (const path of PATHS) this.ufs.put(path, Buffer.from(`content ${++this.#count}`));
  }

  async submit(spec: Partial<JobSpec> = {}): Promise<JobId> {
    const submitted = this.leader.services!.jobs.submit({
      ...JOB_DEFAULTS,
      path: ROOT,
      ...(!this.inherits && { hasOneCopy: true }),
      ...spec,
    });
    return (await this.fleet.settle('a submit', submitted)).jobId;
  }

  succeeded(id: JobId): Promise<void> {
    return this.fleet.until('the load', () => this.state.jobs.get(id)?.state === 'SUCCEEDED');
  }

  async makeImmutable(): Promise<void> {
    const { cache } = this.leader.services!;
    await this.fleet.settle('a rule', cache.setRule(ROOT, { freshness: 'immutable' }));
  }

  async load(spec?: Partial<JobSpec>): Promise<void> {
    await this.succeeded(await this.submit(spec));
  }

  /** The versions, or the codes of the errors. */
  read({ services }: FleetPeer): Promise<string[]> {
    const versionOf = (path: string) =>
      statAsThread(services!, path).then(
        ({ version }) => version,
        (thrown: unknown) => (thrown as RingloadError).code,
      );
    return this.fleet.settle('reads', Promise.all(PATHS.map(versionOf)));
  }

  async expect(t: ExecutionContext, versions = this.stored): Promise<void> {
    for (const peer of this.fleet.running)
      t.deepEqual(await this.read(peer), versions, peer.address);
  }

  async bringBack(): Promise<void> {
    this.third.start([]);
    await this.fleet.until('its check', () => this.state.loadMarks.length === 0);
    await this.fleet.pass(3000);
  }
}

function isEarly({ expects, listing }: ListRequest): boolean {
  return expects === 'many' && listing === undefined;
}

function pageInOwnOrder(
  all: ListPage,
  { after = '', limit }: ListRequest,
  arrange: NonNullable<Story['arrange']>,
): ListPage {
  const byPath = new Map(all.objects.map((object) => [object.path, object]));
  const paths = arrange([...byPath.keys()]);
  const rest = paths.slice(paths.indexOf(after) + 1);
  const objects = rest.slice(0, Math.min(limit, OWN_PAGE_COUNT)).map((path) => byPath.get(path)!);
  const cursor = objects.at(-1)?.path ?? after;
  return { objects, cursor, done: objects.length === rest.length, hasOwnOrder: true };
}
