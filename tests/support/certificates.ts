/** Certificates of a test's own authority. */
import {
  type CertificateRequest,
  type Identity,
  issue,
  newAuthority,
} from '../../src/base/tls/authority.ts';

export type { CertificateRequest, Identity };

const DAY_MS = 86_400_000;

export class CertificateAuthority {
  readonly #own = newAuthority();
  /** PEM, for NODE_EXTRA_CA_CERTS. */
  readonly cert = this.#own.cert;

  /** By default from a day ago, and for a year. A peer warns of a certificate that ends soon. */
  issue(request: CertificateRequest): Identity {
    const { notBefore = new Date(Date.now() - DAY_MS) } = request;
    const { notAfter = new Date(Date.now() + 365 * DAY_MS) } = request;
    return issue(this.#own, { ...request, notBefore, notAfter });
  }
}
