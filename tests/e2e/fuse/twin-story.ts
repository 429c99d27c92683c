/** One seed of `twin.test.ts`, in a directory of its own. */
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import type { JobStatus } from '../../../src/load/job/report/job-status.ts';
import type { SnapshotList } from '../../../src/contract/values.ts';
import { Chance } from '../../sim/raft/chance.ts';
import { Descriptor, MODES } from './twin-descriptors.ts';
import { FUNCTIONS, type Operands, PROGRAMS, type State } from './twin-programs.ts';
import type { World } from './twin-world.ts';

const S3_PLACES = ['direct', 'direct', 'atMember', 'atGuest'] as const;
const MOUNTS = ['ofMember', 'ofGuest'] as const;
const OPEN_MAX_COUNT = 3;

export class Story {
  readonly seed: number;
  readonly key: string;
  readonly chance: Chance;
  readonly lines: string[] = [];
  /** Of both buckets, between steps. */
  state: State = {};
  readonly #world: World;
  readonly #directories: string[];
  readonly #descriptors: Descriptor[] = [];
  #textCount = 0;

  constructor(world: World, seed: number) {
    this.#world = world;
    this.seed = seed;
    this.key = `runs/${seed}`;
    this.chance = new Chance(seed, 1);
    this.#directories = ['a', 'b', 'c'].map((name) => `${this.key}/${name}`);
  }

  async begin(): Promise<void> {
    const { buckets, twin, cluster, traps } = this.#world;
    const keys = [`${this.key}/stays`, ...this.#directories.map((it) => `${it}/0`)];
    for (const key of keys) await buckets.direct.write(key, this.newText());
    await this.adopt(await this.stored());
    const request = { path: `s3://demo/${this.key}`, snapshot: true };
    await cluster.waitForState(await cluster.submit(request), 'SUCCEEDED');
    for (const key of keys) traps.fetched.delete(key);
    assert.deepEqual(await buckets.atGuest.contents(`${this.key}/`), await twin.state(this.key));
    const fetched = keys.filter((key) => traps.fetched.has(key));
    assert.deepEqual(fetched, [], 'an ordinary read takes the bytes of the snapshot');
  }

  /** @param mayLoad a load would wait until a lost host counts as down */
  async step(mayLoad: boolean): Promise<void> {
    const { chance } = this;
    if (chance.hit(0.08) && mayLoad) await this.#changeCaches();
    if (chance.hit(0.25)) await this.#open();
    await this.#runProgram();
    const isDue = chance.hit(0.1) || this.#descriptors.length >= OPEN_MAX_COUNT;
    if (isDue) await this.#useOldest();
  }

  async end(): Promise<void> {
    while (this.#descriptors.length > 0) await this.#useOldest();
  }

  /** No other step has it. */
  newText(): string {
    return `s${this.#textCount++}_`;
  }

  drawOperands(): Operands {
    const { chance } = this;
    const [D = '', E = ''] = chance.shuffled(this.#directories);
    const [F, G] = [`${D}/${chance.whole(0, 2)}`, `${E}/${chance.whole(0, 2)}`];
    return { D, E, F, G, TEXT: this.newText() };
  }

  stored(): Promise<State> {
    return this.#world.buckets.direct.state(this.key);
  }

  /** The twin goes on from one of several states that were allowed. */
  async adopt(state: State): Promise<void> {
    const { twin } = this.#world;
    const old = await twin.state(this.key);
    for (const key of Object.keys({ ...old, ...state }))
      if (old[key] !== state[key]) await twin.set(key, state[key]);
    this.#reached(state);
  }

  #reached(state: State): void {
    this.state = state;
    for (const descriptor of this.#descriptors) descriptor.see(state);
  }

  async #runProgram(): Promise<void> {
    const { buckets, folders, holders, twin } = this.#world;
    const [name, { atS3, script = '', moves }] = this.chance.pick(Object.entries(PROGRAMS))!;
    const operands = this.drawOperands();
    const place = this.chance.pick(script ? [...S3_PLACES, ...MOUNTS, ...MOUNTS] : S3_PLACES)!;
    this.lines.push(`${name} ${place} ${Object.values(operands).join(' ')}`);
    const isMount = place === 'ofMember' || place === 'ofGuest';
    const got = await (isMount
      ? folders[place].sh(FUNCTIONS + script, { env: operands })
      : atS3(buckets[place], operands));
    for (const descriptor of this.#descriptors)
      descriptor.mayHaveMoved ||= isMount && moves === true && descriptor.holder === holders[place];
    assert.equal(String(got ?? ''), String((await atS3(twin, operands)) ?? ''));
    const [stored, wanted] = await Promise.all([this.stored(), twin.state(this.key)]);
    assert.deepEqual(stored, wanted);
    this.#reached(stored);
  }

  async #open(): Promise<void> {
    const { chance, state } = this;
    const [place, mode] = [chance.pick(MOUNTS)!, chance.pick(MODES)!];
    const key = chance.pick(Object.keys(state))!;
    this.lines.push(`open ${place} ${key} to ${mode}`);
    this.#descriptors.push(
      await Descriptor.open(this.#world.holders[place], key, mode, state[key]!),
    );
  }

  /** Reads it, may write it, and closes it. */
  async #useOldest(): Promise<void> {
    const descriptor = this.#descriptors.shift();
    if (!descriptor) return;
    const text = this.chance.hit(0.6) ? this.newText() : undefined;
    this.lines.push(`use and close ${descriptor.key} to ${descriptor.mode} ${text ?? ''}`);
    await descriptor.read();
    const allowed = text ? await descriptor.write(text, this.state) : [this.state];
    await descriptor.close();
    if (text) for (const other of this.#descriptors) other.seeWrite(descriptor, text);
    const stored = await this.stored();
    assert.deepEqual(stored, allowed.find((it) => isDeepStrictEqual(it, stored)) ?? allowed[0]);
    await this.adopt(stored);
  }

  /** Changes what the cluster has of the directory. */
  async #changeCaches(): Promise<void> {
    const { chance } = this;
    const { cluster } = this.#world;
    const { api } = cluster.peers[0]!;
    const path = `s3://demo/${this.key}`;
    const { snapshots } = await api.json<SnapshotList>('GET', `/v1/snapshots?path=${path}`);
    const other = snapshots.find(({ current }) => !current);
    const request = { path, snapshot: chance.hit(0.6), replicas: chance.whole(1, 2) };
    const rollsBack = chance.hit(0.4) && other;
    this.lines.push(rollsBack ? 'rollback' : JSON.stringify(request));
    if (rollsBack) await api.json('POST', '/v1/snapshots/rollback', { path, id: other.id });
    else await this.#load(request);
  }

  /** A load that finds rejected files is repeated, as its failure advises. */
  async #load(request: { readonly path: string }): Promise<void> {
    const { cluster } = this.#world;
    const { api } = cluster.peers[0]!;
    let id = await cluster.submit(request);
    const { failure } = await api.json<JobStatus>('GET', `/v1/jobs/${id}?wait=60s`);
    const [, republish] = /--republish (\S+)/.exec(failure?.message ?? '') ?? [];
    if (republish) id = await cluster.submit({ ...request, republish });
    await cluster.waitForState(id, 'SUCCEEDED');
  }
}
