/** Carries the questions with which peers compare the inode numbers of a `file://` mount. */
import type { PeerCalls } from '../../member/peer-calls.ts';
import type { PeerNetwork } from '../../peer/peer-network.ts';
import type { InodeQuestion, OtherHosts } from '../../stores/kit/dependencies.ts';

interface Links {
  readonly network: Pick<PeerNetwork, 'links'>;
  readonly calls: PeerCalls;
}

export class InodeLink implements OtherHosts {
  readonly #responses = new Map<string, (question: InodeQuestion) => Promise<string>>();
  #links: Links | undefined;

  /** The stores are opened before the network. */
  connect(links: Links): void {
    this.#links = links;
    links.calls.inodes.handle((question) => this.#responses.get(question.mount)?.(question));
  }

  names(): readonly string[] {
    return (this.#links?.network.links() ?? []).flatMap(({ instance }) => instance ?? []);
  }

  async ask(question: InodeQuestion): Promise<readonly string[]> {
    if (!this.#links) return [];
    const { network, calls } = this.#links;
    const linked = network.links().flatMap(({ peerId, connected }) => (connected ? peerId : []));
    const { responses } = await calls.inodes.askAll(linked, question);
    return [...responses.values()].flatMap((version) => version ?? []);
  }

  respond(mount: string, response: (question: InodeQuestion) => Promise<string>): void {
    this.#responses.set(mount, response);
  }
}
