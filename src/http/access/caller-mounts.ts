/** The mounts as one caller may use them. Lists show those that contain or lie below its paths. */
import { mayUse, partsOf } from '../../access/principal.ts';
import { textFor } from '../../access/shown-text.ts';
import { RingloadError } from '../../base/errors.ts';
import type {
  MountAnswer,
  MountList,
  MountService,
  RemovedMount,
  SentSettings,
} from '../services.ts';
import type { Use } from './use.ts';

export class CallerMounts implements MountService {
  readonly #mounts: MountService;
  readonly #use: Use;

  constructor(mounts: MountService, use: Use) {
    this.#mounts = mounts;
    this.#use = use;
  }

  async list(): Promise<MountList> {
    const { caller } = this.#use;
    const list = await this.#mounts.list();
    const mounts = list.mounts
      .filter(({ path }) => partsOf(caller, path).length > 0)
      .map((mount) => ({
        ...mount,
        // The reason is the error of the last request to the store, whoever caused it.
        peers: mount.peers.map((peer) =>
          peer.reason === undefined ? peer : { ...peer, reason: textFor(caller, peer.reason) },
        ),
      }));
    return { ...list, mounts };
  }

  async add(path: string, settings: SentSettings): Promise<MountAnswer> {
    this.#require(path);
    return this.#noted(await this.#mounts.add(path, settings));
  }

  async set(path: string, changes: SentSettings): Promise<MountAnswer> {
    this.#require(path);
    return this.#noted(await this.#mounts.set(path, changes));
  }

  async remove(path: string): Promise<RemovedMount> {
    this.#require(path);
    const answer = await this.#mounts.remove(path);
    if (answer.removed) this.#use.note({ action: 'mount', subject: path, details: 'removed' });
    return answer;
  }

  #noted(answer: MountAnswer): MountAnswer {
    const { path, ...settings } = answer.mount;
    this.#use.note({ action: 'mount', subject: path, details: JSON.stringify(settings) });
    return answer;
  }

  /** Does not repeat the path, because a key may have been typed into it. */
  #require(path: string): void {
    const { caller } = this.#use;
    if (mayUse(caller, path)) return;
    const own = caller.paths?.join(', ') ?? '';
    throw new RingloadError('forbidden', `${caller.name} may only mount below ${own}`);
  }
}
