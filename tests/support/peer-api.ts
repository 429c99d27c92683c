/** The REST API of one peer as tests call it: thin, typed by the contracts, every call bounded. */
import { type IncomingHttpHeaders, request as plainRequest } from 'node:http';
import { request as secureRequest } from 'node:https';
import { urlToHttpOptions } from 'node:url';
import type {
  ClusterView,
  FileService,
  SubmitOutcome,
  SelfView,
} from '../../src/contract/values.ts';
import type { JobStatus } from '../../src/load/job/report/job-status.ts';
import { SUITE_HEADERS } from './suite-token.ts';
import { isPauseRefusal } from './living-client.ts';
import { framesOf } from './frames.ts';

const CALL_DEADLINE_MS = 10_000;
/** Asked again and again, so a probe that hangs must not hold up the next. */
const READY_DEADLINE_MS = 1_000;

export interface SubmitRequest {
  readonly path?: string;
  readonly replicas?: number | 'all';
  readonly segmentSize?: number | string;
  readonly snapshot?: boolean;
  readonly [option: string]: unknown;
}

interface Question {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  readonly deadlineMs?: number;
}

interface Answer {
  readonly status: number;
  readonly isOk: boolean;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

/** An answer other than 2xx, with what the peer said. */
export class PeerAnswerError extends Error {
  readonly status: number;
  readonly body: string;

  constructor(what: string, status: number, body: string) {
    super(`${what} answered ${status}: ${body.slice(0, 500)}`);
    this.status = status;
    this.body = body;
  }
}

export class PeerApi {
  /** `http://127.0.0.1:port` */
  readonly url: string;
  readonly #headers: Readonly<Record<string, string>>;
  #authority: string | undefined;

  /** @param token sent with every request */
  constructor(url: string, token?: string) {
    this.url = url;
    this.#headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  }

  /**
   * From now on requests use TLS, and the peer's certificate has to come from this authority (PEM);
   * undefined: they use none.
   */
  trust(authority: string | undefined): void {
    this.#authority = authority;
  }

  async ready(): Promise<boolean> {
    return (await this.#ask('/readyz', { deadlineMs: READY_DEADLINE_MS })).isOk;
  }

  /** Why the peer is not ready for loads or reads; undefined if it is. */
  async obstacle(check: 'loads' | 'reads'): Promise<string | undefined> {
    const response = await this.#ask(`/readyz?check=${check}`, { deadlineMs: READY_DEADLINE_MS });
    return response.isOk ? undefined : String(response.body);
  }

  cluster(): Promise<ClusterView> {
    return this.json('GET', '/v1/cluster');
  }

  submit(
    request: SubmitRequest,
  ): Promise<{ jobId: string; outcome: SubmitOutcome; followUpJobId?: string }> {
    return this.json('POST', '/v1/jobs', request);
  }

  job(id: string): Promise<JobStatus> {
    return this.json('GET', `/v1/jobs/${encodeURIComponent(id)}`);
  }

  async newestJobOf(path: string): Promise<JobStatus | undefined> {
    const { jobs } = await this.json<{ jobs: readonly JobStatus[] }>(
      'GET',
      `/v1/jobs?path=${encodeURIComponent(path)}`,
    );
    return jobs[0];
  }

  async jobsOf(path: string): Promise<readonly JobStatus[]> {
    const query = `path=${encodeURIComponent(path)}`;
    return (await this.json<{ jobs: readonly JobStatus[] }>('GET', `/v1/jobs?${query}`)).jobs;
  }

  retry(id: string): Promise<{ jobId: string }> {
    return this.json('POST', `/v1/jobs/${encodeURIComponent(id)}/retry`, {});
  }

  /** Where each segment of a file is and should be. */
  placement(path: string): ReturnType<FileService['placement']> {
    return this.json('GET', `/v1/files/placement?path=${encodeURIComponent(path)}`);
  }

  self(): Promise<Pick<SelfView, 'id'>> {
    return this.json('GET', '/v1/self');
  }

  stop(id: string): Promise<{ stopped: boolean }> {
    return this.json('POST', `/v1/jobs/${encodeURIComponent(id)}/stop`, {});
  }

  transferLeadership(to: string): Promise<unknown> {
    return this.json('POST', '/v1/cluster/transfer', { to });
  }

  removeMember(id: string, force = false): Promise<unknown> {
    return this.json('DELETE', `/v1/cluster/members/${id}${force ? '?force=true' : ''}`);
  }

  /** The whole file, or one range of it; a body that is cut short is an error. */
  async readFile(path: string, range?: { offset: number; length: number }): Promise<Buffer> {
    const headers: Record<string, string> = range
      ? { range: `bytes=${range.offset}-${range.offset + range.length - 1}` }
      : {};
    const target = `/v1/files/content?path=${encodeURIComponent(path)}`;
    const response = await this.#ask(target, { headers, deadlineMs: 60_000 });
    const { body } = response;
    if (!response.isOk) throw new PeerAnswerError(target, response.status, String(body));
    const announced = Number(response.headers['content-length']);
    if (announced !== body.length) {
      throw new Error(`read ${path}: ${announced} bytes were announced, ${body.length} came`);
    }
    return body;
  }

  /** The frames of a batch of whole files. */
  async batch(files: readonly string[]): Promise<ReturnType<typeof framesOf>> {
    const target = '/v1/files/batch';
    const { isOk, status, body } = await this.#ask(target, {
      ...{ method: 'POST', headers: { 'content-type': 'application/json' }, deadlineMs: 60_000 },
      body: JSON.stringify({ files, format: 'frames' }),
    });
    if (!isOk) throw new PeerAnswerError(target, status, String(body));
    return framesOf(body);
  }

  async metrics(): Promise<string> {
    return String((await this.#ask('/metrics')).body);
  }

  async json<T>(method: string, target: string, body?: unknown): Promise<T> {
    const response = await this.#ask(target, {
      method,
      ...(body === undefined
        ? {}
        : { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
    });
    const text = String(response.body);
    if (isPauseRefusal(response.status, text)) return this.json(method, target, body);
    if (!response.isOk) throw new PeerAnswerError(`${method} ${target}`, response.status, text);
    return (text === '' ? undefined : JSON.parse(text)) as T;
  }

  /**
   * A connection for each request: one that was kept may lead to a process that is gone. Stories ask
   * thousands of times, and `fetch` would take much of their processor time.
   * @throws when the connection fails or the body is cut short; `TimeoutError` when the time is over
   */
  async #ask(target: string, question: Question = {}): Promise<Answer> {
    const { method = 'GET', deadlineMs = CALL_DEADLINE_MS } = question;
    const ca = this.#authority;
    const { hostname, port } = urlToHttpOptions(new URL(this.url));
    const headers = { ...SUITE_HEADERS, ...this.#headers, ...question.headers };
    const options = { hostname, port, path: target, method, headers, agent: false };
    const request = ca === undefined ? plainRequest(options) : secureRequest({ ...options, ca });
    let deadline: NodeJS.Timeout | undefined;
    try {
      return await new Promise((resolve, reject) => {
        deadline = setTimeout(() => {
          reject(new DOMException(`no answer within ${deadlineMs} ms`, 'TimeoutError'));
        }, deadlineMs);
        request.on('error', reject).end(question.body);
        request.on('response', (response) => {
          const { statusCode: status = 0, headers } = response;
          const chunks: Buffer[] = [];
          response.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', reject);
          response.on('end', () => {
            resolve({ status, isOk: status < 300, headers, body: Buffer.concat(chunks) });
          });
        });
      });
    } catch (cause) {
      const { name, message } = cause as Error;
      const error = new Error(`request failed: ${method} ${this.url}${target}: ${message}`, {
        cause,
      });
      throw Object.assign(error, { name });
    } finally {
      clearTimeout(deadline);
      request.destroy();
    }
  }
}
