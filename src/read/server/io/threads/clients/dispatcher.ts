/**
 * The server in a serving thread. It gives each request to the engine, and sends what the engine plans
 * (`plan-runner.ts`). The requests that the engine does not take go to the main thread
 * (`forwarded-exchange.ts`).
 */
import type { IncomingMessage } from 'node:http';
import { watchCutOff } from '../../../../../base/http/cut-off.ts';
import type { Logger } from '../../../../../base/logger.ts';
import { ReadBudget } from '../../../../../cache/read-budget.ts';
import { PeerConnections } from '../../../../../transfer/io/peer-connections.ts';
import { NICENESS, lowerPriority } from '../../../../../transfer/io/thread-priority.ts';
import type {
  FileRead,
  InnerRequest,
  Planned,
  ProducedBody,
  ReadPlan,
  RequestHead,
  ThreadEngine,
} from '../../../../read-plan.ts';
import { HotBlocks, HOT_AGE_MS } from '../sending/hot-blocks.ts';
import { RelayPipe } from '../sending/relay-pipe.ts';
import type { ClientResponse } from '../http/plain-response.ts';
import { sayIfCutOff } from '../http/cut-off-field.ts';
import { warmUp } from './warm-up.ts';
import { SendBuffers } from '../sending/send-buffers.ts';
import type { SenderParts } from '../sending/sender.ts';
import type { SourceFiles } from '../sending/source-files.ts';
import {
  hearMainThread,
  mainThreadCalls,
  portOf,
  type ClientThreadOptions,
  postToMainThread as tell,
  type ToThread,
} from '../thread-messages.ts';
import { ClientPorts, type ClientRequest } from './client-ports.ts';
import {
  ForwardedExchange,
  UNWANTED_MAX_BYTES,
  type ExchangeParts,
  type ForwardedRequest,
} from './forwarded-exchange.ts';
import { InnerWriter, recycleInner } from './inner-response.ts';
import { PostedOrders } from './posted-orders.ts';
import { REPORT } from '../../report-call.ts';
import { PlanRunner } from './plan-runner.ts';
import { DEFAULT_TIMERS } from '../../../../../base/short-timers.ts';

const CHECK_MS = 250;
/** The main thread gets a report after so many checks. */
const CHECKS_PER_REPORT = 4;
/** Inner requests of one body that wait for other peers at a time: each needs a connection. */
const INNER_MAX_COUNT = 16;

const nowMs = (): number => performance.now();

export class Dispatcher {
  /** For the sources of the engine. */
  readonly peers: PeerConnections;
  readonly senders: SenderParts;
  readonly #engine: ThreadEngine;
  readonly #ports: ClientPorts;
  readonly #exchanges = new Map<number, ForwardedExchange>();
  /** Ids of exchanges that carry no file. They may last, so a thread that closes does not wait for them. */
  readonly #controls = new Set<number>();
  readonly #plans: PlanRunner;
  readonly #posted: PostedOrders;
  readonly #parts: ExchangeParts;
  /** Requests that arrived in this turn of the event loop. */
  #taken: ClientRequest[] = [];
  #lastId = 0;
  #checking: NodeJS.Timeout | undefined;
  #isClosing = false;
  /** Set during a warm-up. The first read of a client aborts it: real reads do the same. */
  #warmUp: AbortController | undefined;

  constructor(
    options: ClientThreadOptions,
    given: { readonly engine: ThreadEngine; readonly files: SourceFiles; readonly logger: Logger },
  ) {
    this.#engine = given.engine;
    if (options.news !== undefined) given.engine.onNews(options.news);
    this.#ports = new ClientPorts(options, {
      nowMs,
      onConnection: () => {
        this.#watch();
      },
      onRequest: (request) => {
        // A body has to be taken before its first bytes arrive.
        if (request.body) this.#respond(request, this.#plan(request));
        else if (this.#taken.push(request) === 1) setImmediate(this.#takeAll);
      },
    });
    const { number } = options.place;
    const { threadCount } = this.#ports.balance;
    const hot = new HotBlocks(options.hot, { number, threadCount });
    const common = { buffers: new SendBuffers(), room: new ReadBudget(), hot, nowMs };
    this.senders = { ...common, files: given.files };
    this.peers = new PeerConnections(options.peers, { ...common, splicer: new RelayPipe() });
    this.#parts = {
      writeStallMs: options.writeStallMs,
      bodyStallMs: options.requestTimeoutMs,
      read: (named, { head, client, response }) => {
        const cut = (): void => void response.destroy();
        this.#warmUp?.abort();
        if (client) this.#plans.run(response, this.#engine.read(named, head, client), cut);
      },
      produce: (order) => this.#produce(order),
      exchanges: {
        add: (exchange) => {
          this.#exchanges.set(++this.#lastId, exchange);
          return this.#lastId;
        },
        end: (id) => {
          tell({ kind: 'over', id });
          this.#exchanges.delete(id);
          this.#controls.delete(id);
          this.#endIfDone();
        },
      },
    };
    const { timers = DEFAULT_TIMERS } = options.peers;
    const { logger } = given;
    const parts = { ...this.#parts, ...this.senders, nowMs, peers: this.peers, timers, logger };
    const onOver = (): void => {
      this.#endIfDone();
    };
    this.#plans = new PlanRunner(parts, onOver);
    this.#posted = new PostedOrders(parts, onOver);
    mainThreadCalls.handle(REPORT, () => this.#report());
  }

  /** Begins to serve; the main thread is told the port. */
  listen(): void {
    lowerPriority(NICENESS.readers);
    this.#ports.listen();
    setInterval(() => {
      this.senders.hot.age();
    }, HOT_AGE_MS).unref();
    hearMainThread((message) => {
      this.#receive(message);
    });
  }

  /**
   * Reads these targets from this cache again and again, unless a client has come; see `warm-up.ts`.
   * The reads count for no metric and no eviction.
   * @returns false if the targets could not be read
   */
  async warmUp(
    targets: readonly string[],
    planOf: (head: RequestHead) => ReadPlan | undefined,
  ): Promise<boolean> {
    if (this.#underWay > 0 || this.#isClosing) return true;
    if (targets.length === 0) return false;
    this.#report();
    const running = (this.#warmUp = new AbortController());
    const { signal } = running;
    const { hot } = this.senders;
    hot.isPaused = true;
    signal.addEventListener('abort', () => {
      this.#warmUp = undefined;
      hot.isPaused = false;
      this.#engine.takeReport();
    });
    let isRead = true;
    const respond = (head: RequestHead, response: ClientResponse): void => {
      sayIfCutOff(response, watchCutOff(this.#engine.cutOffPhase));
      const plan = planOf(head);
      const fail = (): void => {
        isRead = false;
        response.destroy();
      };
      this.#plans.run(response, { plan, replan: () => undefined }, fail);
    };
    const warmUpCount = await warmUp({ targets, respond, signal });
    running.abort();
    const none = {
      entries: new Uint32Array(),
      entryBytes: 0,
      crossZoneBytes: 0,
      distant: [],
      tallied: [],
      requests: [],
    };
    tell({ kind: 'report', report: { ...none, warmUpCount } });
    return isRead;
  }

  stopWarmUp(): void {
    this.#warmUp?.abort();
  }

  /** A client reads without a request: what it reads has to be reported. */
  noteClient(): void {
    this.#warmUp?.abort();
    this.#watch();
  }

  /** Runs only while there are connections or requests, so that an idle thread sleeps. */
  #watch(): void {
    if (this.#checking) return;
    let checkCount = 0;
    const check = (): void => {
      this.#ports.check();
      this.senders.hot.trim();
      const isIdle = this.#ports.isIdle && this.#underWay === 0;
      const isDue = isIdle || ++checkCount % CHECKS_PER_REPORT === 0;
      if (isDue) this.#report();
      if ((isDue || this.#isClosing) && this.#ports.hasProgressed()) {
        tell({ kind: 'progress' });
      }
      if (!isIdle) return;
      clearInterval(this.#checking);
      this.#checking = undefined;
    };
    this.#checking = setInterval(check, CHECK_MS).unref();
  }

  /** Requests for files that are being served. */
  get #underWay(): number {
    const forwardedCount = this.#exchanges.size - this.#controls.size;
    return this.#taken.length + forwardedCount + this.#plans.count + this.#posted.count;
  }

  /**
   * Together, so that a client that sleeps between responses is woken once for several. All are planned
   * first, because sending pushes the engine out of the processor's caches.
   */
  readonly #takeAll = (): void => {
    const taken = this.#taken.filter(({ response }) => !(response.isOver ?? response.closed));
    this.#taken = [];
    const plans = taken.map((request) => this.#plan(request));
    taken.forEach((request, index) => this.#respond(request, plans[index]));
    this.#endIfDone();
  };

  #plan({ head, body, response, client }: ClientRequest): Planned | undefined {
    this.#watch();
    sayIfCutOff(response, watchCutOff(this.#engine.cutOffPhase));
    return body && client ? undefined : this.#engine.plan(head, client);
  }

  #respond(request: ClientRequest, planned: Planned | undefined): void {
    const { head, body, response, client, rules } = request;
    if (planned) {
      this.#warmUp?.abort();
      if (body) throwAway(body);
      this.#plans.run(response, planned, () => this.#forward({ ...request, body: undefined }));
      return;
    }
    const posted = body && client && this.#engine.posted(head, client);
    if (posted && this.#posted.take(request, posted, () => this.#forward(request))) return;
    const id = this.#forward(request);
    const isFile = rules.fileTargets?.some((start) => head.target.startsWith(start)) ?? true;
    if (!isFile) this.#controls.add(id);
  }

  #forward(request: ForwardedRequest): number {
    return new ForwardedExchange(request, this.#parts).id;
  }

  #produce(order: unknown): ProducedBody {
    this.#warmUp?.abort();
    const waiting: (() => void)[] = [];
    let runningCount = 0;
    const request: InnerRequest = async (readOf) => {
      if (++runningCount > INNER_MAX_COUNT) await new Promise<void>((go) => waiting.push(go));
      const response = new InnerWriter();
      await new Promise<unknown>((leave) => {
        const read = readOf();
        const { plan } = read;
        // The main thread has its own limits for what it finds and opens.
        if (plan && !('peer' in plan) && !plan.body?.first) leave(undefined);
        const replan: FileRead['replan'] = (failure) => {
          leave(undefined);
          return read.replan(failure);
        };
        this.#plans.run(response, { ...read, replan }, () => response.destroy());
        void response.response.then(leave);
      });
      runningCount--;
      waiting.shift()?.();
      return response.response;
    };
    return this.#engine.produce(order, request, recycleInner);
  }

  #receive(message: ToThread): void {
    switch (message.kind) {
      case 'connection':
        this.#ports.adopt(message.connection);
        break;
      case 'close-idle':
        this.#ports.closeIdle();
        break;
      case 'news':
        this.#engine.onNews(message.news);
        break;
      case 'call':
        mainThreadCalls.receive(message.call);
        break;
      case 'advice':
        this.#engine.onAdvice(message.advice);
        break;
      case 'retire':
        this.#ports.stopListening();
        this.#ports.balance.retire(() => this.#receive({ kind: 'close' }));
        break;
      case 'close':
        this.#isClosing = true;
        this.#warmUp?.abort();
        this.#ports.close();
        this.#endIfDone();
        break;
      default:
        if (!this.#exchanges.has(message.id)) portOf(message)?.close();
        this.#exchanges.get(message.id)?.hear(message);
    }
  }

  #endIfDone(): void {
    if (!this.#isClosing || this.#underWay > 0) return;
    this.#report();
    tell({ kind: 'closed' });
  }

  #report(): void {
    if (this.#warmUp) return;
    const report = this.#engine.takeReport();
    if (report) tell({ kind: 'report', report });
  }
}

/** For the body of a GET. */
function throwAway(body: IncomingMessage): void {
  let unwantedBytes = 0;
  body.on('error', () => undefined);
  body.on('data', ({ length }: Buffer) => {
    if ((unwantedBytes += length) > UNWANTED_MAX_BYTES) body.destroy();
  });
}
