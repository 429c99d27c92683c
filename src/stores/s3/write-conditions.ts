/**
 * Sends the `If-Match` of a write in the form that the store takes. R2 demands the quotes of an ETag, and
 * Ceph refuses every write that has them. A refusal of the very version that the store has tells which.
 */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { bareEtag } from '../kit/etags.ts';
import type { PutRequest, WriteField } from '../store-writer.ts';
import type { UnderStore } from '../under-store.ts';

type Write = Pick<PutRequest, 'path' | 'fields'> & Partial<Pick<PutRequest, 'body'>>;

export class WriteConditions {
  readonly #store: Pick<UnderStore, 'stat'>;
  #isBare = false;

  constructor(store: Pick<UnderStore, 'stat'>) {
    this.#store = store;
  }

  /** @throws ufs_unavailable if a body that cannot be sent again has met the wrong form */
  async send<T>(
    { path, fields, body }: Write,
    signal: AbortSignal,
    write: (fields: readonly WriteField[]) => Promise<T>,
  ): Promise<T> {
    const tag = new Map(fields).get('if-match');
    if (tag === undefined) return write(fields);
    const version = bareEtag(tag);
    const inForm = (isBare: boolean): Promise<T> =>
      write(fields.map((it) => (isBare && it[0] === 'if-match' ? ['if-match', version] : it)));
    const wasBare = this.#isBare;
    try {
      return await inForm(wasBare);
    } catch (cause) {
      const { status, s3Code } = toRingloadError(cause).details;
      const isRefused = wasBare ? s3Code === 'InvalidArgument' : status === 412;
      if (!isRefused || version === tag) throw cause;
      const object = await this.#store.stat(path, signal).catch(() => undefined);
      if (object?.version !== version) throw cause;
      this.#isBare = !wasBare;
      if (body === undefined || body instanceof Uint8Array) return inForm(!wasBare);
      const hint = 'the store takes If-Match in another form: try again';
      throw new RingloadError('ufs_unavailable', `cannot write ${path}: ${hint}`, {
        cause,
      });
    }
  }
}
