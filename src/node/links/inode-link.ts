/** Carries the questions with which peers compare the inode numbers of a `file://` mount. */
import type { PeerNetwork } from '../../peer/peer-network.ts';
import type { InodeQuestion, OtherHosts } from '../../ufs/io/dependencies.ts';

/** Peers of older versions refuse the request, and count as not responding. */
const INODES = 'mounts.inodes';
const DEADLINE_MS = 2000;

type Network = Pick<PeerNetwork, 'links' | 'request' | 'onRequest'>;

export class InodeLink implements OtherHosts {
  readonly #responses = new Map<string, (question: InodeQuestion) => Promise<string>>();
  #network: Network | undefined;

  /** The stores are opened before the network. */
  connect(network: Network): void {
    this.#network = network;
    network.onRequest(INODES, async (_from, payload) => {
      const question = payload as InodeQuestion;
      return (await this.#responses.get(question.mount)?.(question)) ?? null;
    });
  }

  names(): readonly string[] {
    return (this.#network?.links() ?? []).flatMap(({ instance }) => instance ?? []);
  }

  async ask(question: InodeQuestion): Promise<readonly string[]> {
    const network = this.#network;
    if (!network) return [];
    const responses = await Promise.all(
      network
        .links()
        .filter(({ connected }) => connected)
        .map(({ peerId }) =>
          network.request(peerId, INODES, question, DEADLINE_MS).catch(() => null),
        ),
    );
    return responses.filter((response) => typeof response === 'string');
  }

  respond(mount: string, response: (question: InodeQuestion) => Promise<string>): void {
    this.#responses.set(mount, response);
  }
}
