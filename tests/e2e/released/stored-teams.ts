/** In the data of `stored-peers.ts`: a principal with a role for each path, its directory, and its training job. */
import { PeerAnswerError, PeerApi } from '../../support/peer-api.ts';
import type { Peer } from '../../support/peer-process.ts';

export interface TeamOutcome {
  readonly whoami: unknown;
  /** The status of a free where it has the role `read`. */
  readonly freeStatus: number;
  /** Of the directory that was handed over to it. */
  readonly snapshots: unknown;
  readonly jobs: unknown;
}

export const TEAM = 'vision';

export class StoredTeam {
  readonly #token: string;
  readonly #readPath: string;
  readonly #ownPath: string;

  /** @param ownPath a snapshot directory, on which the principal has the role `load` */
  constructor(token: string, readPath: string, ownPath: string) {
    this.#token = token;
    this.#readPath = readPath;
    this.#ownPath = ownPath;
  }

  /** Hands the directory over, and starts a job on its snapshot. */
  async writeAt({ api, restUrl }: Peer): Promise<void> {
    const path = this.#ownPath;
    await api.json('POST', '/v1/snapshots/hand-over', { path, to: TEAM });
    const start = { path, name: 'train', id: 'current', start: 'first', resumeWithin: '30d' };
    await new PeerApi(restUrl, this.#token).json('POST', '/v1/snapshots/jobs/start', start);
  }

  async readAt({ restUrl }: Peer): Promise<TeamOutcome> {
    const api = new PeerApi(restUrl, this.#token);
    return {
      whoami: await api.json('GET', '/v1/whoami'),
      freeStatus: await api.json('POST', '/v1/cache/free', { path: this.#readPath }).then(
        () => 200,
        (thrown: unknown) => (thrown instanceof PeerAnswerError ? thrown.status : 0),
      ),
      snapshots: await api.json('GET', `/v1/snapshots?path=${this.#ownPath}`),
      jobs: await api.json('GET', '/v1/snapshots/jobs'),
    };
  }
}
