/** Gets the signers of a store, and knows whether its requests are stuck for the lack of credentials. */
import { RingloadError } from '../../../base/errors.ts';
import type { Signer, StoreProtocol } from '../protocol.ts';

export class Signers {
  readonly #protocol: StoreProtocol;
  #waitingCount = 0;
  /** Of the last attempt to get credentials. */
  #failure: RingloadError | undefined;

  constructor(protocol: StoreProtocol) {
    this.#protocol = protocol;
  }

  /** As `StoreProtocol.signer`. */
  next(): Signer | Promise<Signer> {
    const signer = this.#protocol.signer();
    if (typeof signer === 'function') this.#failure = undefined;
    else void this.#watch(signer);
    return signer;
  }

  /** As `UnderStore.lackOfCredentials`. */
  lack(): RingloadError | undefined {
    const source = this.#protocol.credentialSource;
    if (this.#failure || this.#waitingCount === 0 || !source) return this.#failure;
    const message = `the peer still waits for credentials from ${source.name}`;
    return new RingloadError('ufs_credentials', message, { details: { remedy: source.remedy } });
  }

  async #watch(signer: Promise<Signer>): Promise<void> {
    this.#waitingCount++;
    this.#failure = await signer.then(
      () => undefined,
      (thrown: unknown) => (thrown instanceof RingloadError ? thrown : undefined),
    );
    this.#waitingCount--;
  }
}
