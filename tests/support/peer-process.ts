/** One peer as a real process: started, killed, paused and started again on the same data. */
import { existsSync, readFileSync } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Child, type ChildExit, cleanEnvironment } from './child.ts';
import { PeerApi } from './peer-api.ts';
import type { PeerFailpoints } from './peer-failpoints.ts';
import { sendTokenTo } from './suite-token.ts';
import { waitFor } from './wait-for.ts';
import { NO_RENEWALS, PATIENCE_SETTINGS } from './timers.ts';
import { threadPoolVariables } from '../../src/base/io/thread-pool.ts';

/** Where a peer runs, when not on this host's loopback. On a network and without an access file, it makes every caller an admin. */
export interface PeerPlace {
  /** Address that it is reached at. */
  readonly host: string;
  /** Address that it listens on. Default: the same. */
  readonly listensOn?: string;
  /** What its command begins with, such as `ip netns exec NAME`. */
  readonly prefix: readonly string[];
}

export interface PeerOptions {
  /** 0 for the first peer of a cluster. */
  readonly index: number;
  /** Module that node runs, with `serve` as its first argument. */
  readonly program: string;
  readonly dataDir: string;
  readonly failpoints?: PeerFailpoints;
  readonly restPort: number;
  readonly dataPort: number;
  /** Default: any free one. */
  readonly s3Port?: number;
  readonly place?: PeerPlace;
  /** Told to the other peers in place of the address it listens on. */
  readonly advertiseHost?: string;
  /** Address that its connections come from; default whichever the system takes. */
  readonly sourceHost?: string;
  /** `host:port` of members; empty for the peer that founds the cluster. */
  readonly join: readonly string[];
  readonly mounts: readonly string[];
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  /** What {@link Peer.api} sends. */
  readonly token?: string;
  readonly onLine?: (line: string) => void;
}

/** `FAULT_LANES=off`: peers receive through the SDK on their main threads, without lanes. */
export const WITHOUT_LANES = process.env['FAULT_LANES'] === 'off';
/** `FAULT_TLS=on`: peers use TLS among each other, and the REST API is asked over TLS. */
export const WITH_TLS = process.env['FAULT_TLS'] === 'on';
const OWN_SOURCE = new URL('own-source.js', import.meta.url).href;
/** `FAULT_SENDFILE=off`: peers copy every byte to its socket. */
export const WITHOUT_SENDFILE = process.env['FAULT_SENDFILE'] === 'off';
const PATH_SETTINGS = {
  ...(WITHOUT_LANES && { RINGLOAD_LANES_THREAD_COUNT: '0' }),
  ...(WITHOUT_SENDFILE && { RINGLOAD_CACHE_SENDFILE: 'off' }),
};
const BEFORE_0_4 = /\/\.cache\/released\/(?:07978d1|2cd6583|7894ce9|b5c644e)\//;
const unset = (settings: object) =>
  Object.fromEntries(Object.keys(settings).map((name) => [name, undefined]));
const UNKNOWN_BEFORE_0_4 = unset(PATIENCE_SETTINGS);
const UNKNOWN_TO_RELEASES = unset(NO_RENEWALS);

export class Peer {
  readonly index: number;
  readonly api: PeerApi;
  readonly dataDir: string;
  /** Module that node runs from the next start on. */
  program: string;
  /** Environment from the next start on, beside that of the cluster; undefined: without it. */
  settings: Readonly<Record<string, string | undefined>> = {};
  readonly #options: PeerOptions;
  /** Output of earlier processes of this peer. */
  #formerLogs = '';
  #child: Child | undefined;
  #paused = false;
  #disturbanceCount = 0;
  #serves = false;

  constructor(options: PeerOptions) {
    this.#options = options;
    this.index = options.index;
    this.program = options.program;
    this.dataDir = options.dataDir;
    sendTokenTo(options.restPort);
    this.api = new PeerApi(`http://${this.host}:${options.restPort}`, options.token);
  }

  /** Address that it is reached at. */
  get host(): string {
    return this.#options.place?.host ?? '127.0.0.1';
  }

  get restUrl(): string {
    return this.api.url;
  }

  get restPort(): number {
    return this.#options.restPort;
  }

  get dataPort(): number {
    return this.#options.dataPort;
  }

  /** Where S3 clients are served. */
  get s3Url(): string {
    const { s3Port } = this.#options;
    if (s3Port === undefined) throw new Error('the peer was made without an S3 port');
    return `http://${this.host}:${s3Port}`;
  }

  /** `host:port` by which other peers reach this one. */
  get advertisedAddress(): string {
    return `${this.#options.advertiseHost ?? this.host}:${this.#options.restPort}`;
  }

  /** Where its connections come from, if that tells it from others. */
  get sourceHost(): string | undefined {
    return this.#options.sourceHost;
  }

  /** 0 before the first start. */
  get pid(): number {
    return this.#child?.pid ?? 0;
  }

  get running(): boolean {
    return this.#child !== undefined && this.#child.exit === undefined;
  }

  /** Grows with everything that is done to the process: equal twice means left alone between. */
  get disturbanceCount(): number {
    return this.#disturbanceCount;
  }

  /** It was ready once since its last start, and runs. */
  get serves(): boolean {
    return this.running && this.#serves;
  }

  /** True between {@link pause} and {@link resume}: the process runs but answers nothing. */
  get paused(): boolean {
    return this.running && this.#paused;
  }

  /** Of a cluster that was started with `failpoints`. */
  get failpoints(): PeerFailpoints {
    const { failpoints } = this.#options;
    if (!failpoints) throw new Error('the cluster was started without `failpoints`');
    return failpoints;
  }

  /** How the last process ended; undefined while it runs. */
  get exit(): ChildExit | undefined {
    return this.#child?.exit;
  }

  /** Starts the process; {@link waitReady} tells when it serves. */
  async start(): Promise<void> {
    if (this.running) throw new Error(`peer ${this.index} runs already`);
    const { advertiseHost, sourceHost, join: members, mounts } = this.#options;
    const { args, env, place } = this.#options;
    const [command, ...prefix] = [...(place?.prefix ?? []), nodeOf(this.program)];
    this.#paused = false;
    this.#serves = false;
    this.#disturbanceCount++;
    const settings = { ...env, ...this.settings };
    const isOnNetwork = place && !(place.listensOn ?? place.host).startsWith('127.');
    const needsRole =
      isOnNetwork &&
      !settings['RINGLOAD_ACCESS_FILE'] &&
      !this.program.includes('/.cache/released/');
    const usesTls = WITH_TLS || settings['RINGLOAD_TLS_REQUIRED'] === 'true';
    const authorityFile = settings['RINGLOAD_TLS_CA_FILE'] ?? '';
    const isTrusted = usesTls && authorityFile !== '';
    this.api.trust(isTrusted ? readFileSync(authorityFile, 'utf8') : undefined);
    if (this.#child) this.#formerLogs = `${this.logs()}\n--- started again ---\n`;
    this.#child = await Child.start({
      command,
      args: [
        ...prefix,
        ...(sourceHost === undefined ? [] : ['--import', `${OWN_SOURCE}?${sourceHost}`]),
        ...[this.program, 'serve', '--data-dir', this.dataDir],
        ...(place ? ['--host', place.listensOn ?? place.host] : []),
        ...['--rest-port', String(this.restPort), '--data-port', String(this.dataPort)],
        ...(advertiseHost === undefined ? [] : ['--advertise-host', advertiseHost]),
        ...members.flatMap((member) => ['--join', member]),
        ...mounts.flatMap((mount) => ['--mount', mount]),
        ...args,
      ],
      env: cleanEnvironment({
        ...PATH_SETTINGS,
        ...(sourceHost !== undefined && threadPoolVariables()),
        RINGLOAD_S3_PORT: String(this.#options.s3Port ?? 0),
        ...(needsRole && { RINGLOAD_ACCESS_ANONYMOUS_ROLE: 'admin' }),
        ...env,
        ...(this.program.includes('/.cache/released/') && UNKNOWN_TO_RELEASES),
        ...(BEFORE_0_4.test(this.program) && UNKNOWN_BEFORE_0_4),
        ...this.settings,
      }),
      cwd: join(this.dataDir, '..'),
      ...(this.#options.onLine && { onLine: this.#options.onLine }),
    });
  }

  /** Resolves when `/readyz` answers 200. @throws when the process ends or the time is up. */
  async waitReady(deadlineMs = 60_000): Promise<void> {
    let ended: ChildExit | undefined;
    const isReady = async (): Promise<boolean> => {
      ended = this.#child?.exit;
      return ended !== undefined || (await this.api.ready());
    };
    const context = (): string => `${this.logs()}\n${this.#child?.threads()}`;
    await waitFor(isReady, { what: `peer ${this.index} to be ready`, deadlineMs, context });
    if (ended) {
      throw new Error(
        `peer ${this.index} ended with ${ended.code ?? ended.signal} before it was ready\n${this.logs()}`,
      );
    }
    this.#serves = true;
  }

  /** Sends a signal and, where it ends the process, waits for that. Default SIGKILL. */
  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.#disturbanceCount++;
    if (signal === 'SIGKILL') this.#serves = false;
    this.#child?.kill(signal);
    if (signal === 'SIGKILL') await this.#child?.exited;
  }

  /** SIGSTOP: the process keeps its sockets and does nothing until {@link resume}. */
  pause(): void {
    this.#paused = true;
    this.#disturbanceCount++;
    this.#child?.kill('SIGSTOP');
  }

  resume(): void {
    this.#paused = false;
    this.#disturbanceCount++;
    this.#child?.kill('SIGCONT');
  }

  /** The same peer, not started, with its data and other ports and members. */
  movedTo(place: Pick<PeerOptions, 'restPort' | 'dataPort' | 'join'>): Peer {
    return new Peer({ ...this.#options, ...place });
  }

  /** Deletes all data of a peer that does not run. */
  async wipe(): Promise<void> {
    if (this.running) throw new Error(`peer ${this.index} still runs`);
    await rm(this.dataDir, { recursive: true });
    await mkdir(this.dataDir);
  }

  /** Ends the process orderly, or by force after `graceMs`. */
  async stop(graceMs = 10_000): Promise<ChildExit | undefined> {
    this.#disturbanceCount++;
    this.#serves = false;
    return this.#child?.stop(graceMs);
  }

  /** Ends what runs (SIGKILL unless told otherwise) and starts anew on the same data. */
  async restart(how: 'kill' | 'stop' = 'kill'): Promise<void> {
    if (how === 'kill') await this.kill();
    else await this.stop();
    await this.start();
  }

  /** Resolves when the peer has printed such a line. Lines arrive later than its answers do. */
  async waitForLog(pattern: RegExp): Promise<void> {
    const what = `peer ${this.index} to print ${String(pattern)}`;
    await waitFor(() => pattern.test(this.logs()), { what, context: () => this.logs() });
  }

  /** The last lines that the peer printed. */
  logs(): string {
    return this.#formerLogs + (this.#child?.logs() ?? '');
  }
}

/** The `node` beside the `dist` of a program, with which another build runs as it was released, or else this one. */
export function nodeOf(program: string): string {
  const beside = join(program, '../../../node');
  return existsSync(beside) ? beside : process.execPath;
}
