/**
 * How the hosts of a job find each other, and start and leave together: by files in a private folder that
 * all of them see. Only the file system can tell a host the job's secret without showing it to other users.
 * It also tells the ports, so these are whichever are free.
 *
 * | file      | written when                                        | has                  |
 * |-----------|-----------------------------------------------------|----------------------|
 * | `secrets` | host 0 has made the folder                          | secret, token and CA |
 * | `terms`   | the same                                            | what the job loads   |
 * | `peer-N`  | the peer of host N is a member                      | its address          |
 * | `ready-N` | host N has its folders; host 0 has loaded, too      |                      |
 * | `left-N`  | host N needs the others no more                     | its error, if any    |
 *
 * A file is opened only after a listing has shown it: NFS remembers a missing name for 30 s or more.
 *
 * A host that is killed writes nothing: the others notice that its peer is gone. The last host removes the
 * folder. Every attempt of a job has a folder of its own, so the files of a killed one mislead nobody.
 */
import { createHash } from 'node:crypto';
import type { Stats } from 'node:fs';
import { lstat, mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { get } from 'node:http';
import { get as getSecurely } from 'node:https';
import { join } from 'node:path';
import { RingloadError } from '../../../base/errors.ts';
import type { Identity } from '../own-cache/authority.ts';
import { systemWords } from '../../text/format.ts';
import { type Plan, termsOf } from '../plan.ts';
import { poll } from '../poll.ts';

export interface Secrets {
  readonly secret: string;
  readonly token: string;
  /** With it each host makes its certificate. Absent: the job uses no TLS. */
  readonly authority?: Identity;
}

export interface Seat {
  readonly folder: string;
  readonly hostIndex: number;
}

const PROBE_MAX_MS = 2000;
const SILENCE_MAX_MS = 60_000;

export function isPrivate({ uid, mode }: Stats): boolean {
  return uid === process.getuid?.() && (mode & 0o077) === 0;
}

export class Meeting {
  readonly seat: Seat;
  readonly secrets: Secrets;
  /** The address of the peer of host 0; undefined on that host. */
  readonly founder: string | undefined;
  readonly #plan: Plan;
  readonly #silentSinceMs = new Map<number, number>();

  private constructor(plan: Plan, folder: string, secrets: Secrets, founder?: string) {
    this.#plan = plan;
    this.seat = { folder, hostIndex: plan.place.hostIndex };
    this.secrets = secrets;
    this.founder = founder;
  }

  /** On host 0, which has made sure that the job does not run there already. */
  static async open(plan: Plan, secrets: Secrets): Promise<Meeting> {
    for (const earlier of await foldersOf(plan))
      await rm(earlier, { recursive: true, force: true });
    const folder = await mkdtemp(join(plan.sharedDir, prefixOf(plan))).catch((cause: unknown) => {
      throw unusable(plan, systemWords(cause));
    });
    if (!isPrivate(await lstat(folder))) {
      await rm(folder, { recursive: true });
      throw unusable(plan, 'a directory there cannot be closed to other users');
    }
    await put(folder, 'terms', termsOf(plan, 'hosts'));
    await put(folder, 'secrets', JSON.stringify(secrets));
    return new Meeting(plan, folder, secrets);
  }

  /** On the other hosts. */
  static find(plan: Plan, signal: AbortSignal): Promise<Meeting> {
    let what = `the first host of the job: do all hosts see ${plan.sharedDir}? (--shared-dir)`;
    const check = async (): Promise<Meeting | undefined> => {
      for (const folder of await foldersOf(plan)) {
        const names = await namesIn(folder);
        if (!names.includes('peer-0') || names.includes(`peer-${plan.place.hostIndex}`)) continue;
        const [founder, secrets] = [
          await textIn(folder, 'peer-0'),
          await textIn(folder, 'secrets'),
        ];
        if (founder === undefined || secrets === undefined) continue;
        if ((await probe(founder)) === 'alive') {
          return new Meeting(plan, folder, JSON.parse(secrets) as Secrets, founder);
        }
        what = `a response of the first host of the job, at ${founder} (--host)`;
      }
      return undefined;
    };
    return poll(check, signal, { maxMs: plan.startMaxMs, what: () => what });
  }

  /** Those of host 0. */
  terms(): Promise<string> {
    return readFile(join(this.seat.folder, 'terms'), 'utf8');
  }

  /** Tells the address of this host's peer, and waits for those of all others. */
  async arrive(address: string, signal: AbortSignal): Promise<void> {
    await this.#meet('peer', address, signal, this.#plan.startMaxMs);
  }

  /** Has no limit, since the load has none. */
  async startTogether(signal: AbortSignal): Promise<void> {
    await this.#meet('ready', '', signal, Infinity);
  }

  /** @throws if a host has given up the start */
  async check(names?: readonly string[]): Promise<void> {
    const { folder } = this.seat;
    const all = names ?? (await namesIn(folder));
    const [index] = indexesOf('left', all);
    if (index === undefined && all.length > 0) return;
    const reason = await textIn(folder, `left-${index}`);
    throw new RingloadError('peer_unreachable', reason ?? 'another host has ended the job');
  }

  /** @param reason for hosts that have not started their command */
  async leave(reason: string): Promise<void> {
    await markLeft(this.seat, `${this.#plan.place.host} has left the job: ${reason}`);
  }

  /** Waits until no host needs the cache of this one. */
  async outlast(signal: AbortSignal): Promise<void> {
    const gone = new Set<number>();
    await poll(async () => {
      for (const index of stayingIn(await namesIn(this.seat.folder))) {
        if (gone.has(index) || (await this.#isGone(index))) gone.add(index);
        else return false;
      }
      return true;
    }, signal);
    await rm(this.seat.folder, { recursive: true, force: true, maxRetries: 3 });
  }

  async #meet(kind: string, text: string, signal: AbortSignal, maxMs: number): Promise<void> {
    const { folder, hostIndex } = this.seat;
    const all = Array.from({ length: this.#plan.place.hostCount }, (_, index) => index);
    let missing: number[] = [];
    await this.check();
    await put(folder, `${kind}-${hostIndex}`, text);
    const areAllThere = async (): Promise<boolean> => {
      const names = await namesIn(folder);
      const there = new Set(indexesOf(kind, names));
      missing = all.filter((index) => !there.has(index));
      const [first] = missing;
      if (first === undefined) return true;
      await this.check(names);
      if (!names.includes(`peer-${first}`) || !(await this.#isGone(first))) return false;
      // It may have said why, or have been ready, a moment ago.
      if ((await namesIn(folder)).length !== names.length) return false;
      const message = `the peer at ${(await textIn(folder, `peer-${first}`)) ?? first} is gone`;
      throw new RingloadError('peer_unreachable', message);
    };
    const what = (): string =>
      `host ${missing.map((index) => index + 1).join(', ')} of ${all.length}`;
    await poll(areAllThere, signal, { maxMs, what });
  }

  async #isGone(index: number): Promise<boolean> {
    const state = await probe(await textIn(this.seat.folder, `peer-${index}`));
    if (state !== 'silent') {
      this.#silentSinceMs.delete(index);
      return state === 'gone';
    }
    const sinceMs = this.#silentSinceMs.getOrInsertComputed(index, () => performance.now());
    return performance.now() - sinceMs > SILENCE_MAX_MS;
  }
}

/** Removes the folder, unless another host may still use it. */
export async function leaveMeeting(seat: Seat): Promise<void> {
  const { folder, hostIndex } = seat;
  if (!(await namesIn(folder)).includes(`left-${hostIndex}`)) {
    await markLeft(seat, `host ${hostIndex + 1} of the job was killed`);
  }
  for (const index of stayingIn(await namesIn(folder))) {
    if ((await probe(await textIn(folder, `peer-${index}`))) !== 'gone') return;
  }
  await rm(folder, { recursive: true, force: true, maxRetries: 3 });
}

/** The folder may be gone already. */
async function markLeft({ folder, hostIndex }: Seat, reason: string): Promise<void> {
  await put(folder, `left-${hostIndex}`, reason).catch(() => undefined);
}

function prefixOf({ place }: Plan): string {
  return `.ringload-run-${createHash('sha256').update(place.job).digest('hex').slice(0, 16)}-`;
}

/** Those of the attempts of this job. A folder that another user has made is none. */
async function foldersOf(plan: Plan): Promise<string[]> {
  const names = await readdir(plan.sharedDir).catch((cause: unknown) => {
    throw unusable(plan, systemWords(cause));
  });
  const [prefix, folders] = [prefixOf(plan), [] as string[]];
  for (const name of names.filter((each) => each.startsWith(prefix))) {
    const folder = join(plan.sharedDir, name);
    if (await lstat(folder).then(isPrivate, () => false)) folders.push(folder);
  }
  return folders;
}

function unusable({ sharedDir }: Plan, reason: string): RingloadError {
  const message = `the hosts cannot meet in ${sharedDir}: ${reason}; name another directory with --shared-dir`;
  return new RingloadError('config_invalid', message);
}

function indexesOf(kind: string, names: readonly string[]): number[] {
  const prefix = `${kind}-`;
  return names
    .filter((name) => name.startsWith(prefix))
    .map((name) => Number(name.slice(prefix.length)));
}

function stayingIn(names: readonly string[]): number[] {
  const left = new Set(indexesOf('left', names));
  return indexesOf('peer', names).filter((index) => !left.has(index));
}

async function put(folder: string, name: string, text: string): Promise<void> {
  await writeFile(join(folder, `.${name}`), text, { mode: 0o600 });
  await rename(join(folder, `.${name}`), join(folder, name));
}

function namesIn(folder: string): Promise<string[]> {
  return readdir(folder).catch((thrown: unknown) => ifRemoved(thrown, []));
}

function textIn(folder: string, name: string): Promise<string | undefined> {
  return readFile(join(folder, name), 'utf8').catch((thrown: unknown) =>
    ifRemoved(thrown, undefined),
  );
}

function ifRemoved<Value>(thrown: unknown, value: Value): Value {
  const { code } = thrown as NodeJS.ErrnoException;
  if (code === 'ENOENT' || code === 'ESTALE') return value;
  throw thrown;
}

/** Sends no token: the port of a dead peer may be another user's. A refusal for want of TLS shows life too. */
async function probe(address: string | undefined): Promise<'alive' | 'gone' | 'silent'> {
  if (address === undefined) return 'gone';
  const status = await statusOf(address, '/healthz');
  if (status === undefined) return 'silent';
  return status === 'refused' ? 'gone' : 'alive';
}

/** Undefined: no response. @param ca the authority of a peer that is asked with TLS */
export function statusOf(
  address: string,
  target: string,
  ca?: string,
): Promise<number | 'refused' | undefined> {
  const [scheme, send] = ca === undefined ? ['http', get] : ['https', getSecurely];
  return new Promise((done) => {
    const options = { agent: false, family: 4, ca, signal: AbortSignal.timeout(PROBE_MAX_MS) };
    send(`${scheme}://${address}${target}`, options, (response) => {
      done(response.statusCode);
      response.destroy();
    }).on('error', ({ code }: NodeJS.ErrnoException) => {
      done(code === 'ECONNREFUSED' ? 'refused' : undefined);
    });
  });
}
