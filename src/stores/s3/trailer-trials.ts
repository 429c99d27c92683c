/**
 * Finds out whether a store takes a kind of checksum behind the bytes of a write. A store that does not may
 * keep the framing as part of the object, so no object is risked for the answer.
 *
 * The trial begins an upload in parts, sends a few bytes with such a trailer, and aborts the upload. Only a
 * store that has read the trailer can name that checksum in its response.
 */
import {
  checksumHeader,
  type ChecksumName,
  type LateChecksum,
} from '../../base/checksums/s3-checksums.ts';
import type { Clock } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import type { PutRequest, UploadTarget, UploadWriter, WriteField } from '../store-writer.ts';
import { isRefusal } from '../write-outcome.ts';
import { checksumOf } from './write-sums.ts';

const BYTES = Buffer.from('ringload');
/** A store may be upgraded. */
const KNOWN_MS = 3_600_000;
/** The policy of a bucket may demand these of every upload. */
const DEMANDED = /^x-amz-(?:acl$|server-side-encryption)/;

interface TrialParts {
  readonly uploads: Pick<UploadWriter, 'create' | 'putPart' | 'abort'>;
  /** Whether the store is that of AWS, which documents its trailers. */
  readonly isAws: () => Promise<boolean>;
  readonly clock: Clock;
  /** Several writes wait for one trial, so none of them may end it. */
  readonly closing: AbortSignal;
}

/** How the store takes a checksum behind the bytes. Undefined: not at all. */
type Form = Pick<LateChecksum, 'namesFraming'> | undefined;

export class TrailerTrials {
  readonly #parts: TrialParts;
  readonly #known = new Map<ChecksumName, { form: Promise<Form>; untilMs: number }>();

  constructor(parts: TrialParts) {
    this.#parts = parts;
  }

  /** The late checksum of the write, if the store takes it. */
  async takenOf(put: PutRequest): Promise<LateChecksum | undefined> {
    const { lateChecksum } = put;
    const { isAws, clock } = this.#parts;
    if (!lateChecksum) return undefined;
    if (await isAws()) return { ...lateChecksum, namesFraming: true };
    const { name } = lateChecksum;
    let known = this.#known.get(name);
    if (!known || clock.nowMs() >= known.untilMs) {
      known = { form: this.#try(put, name), untilMs: clock.nowMs() + KNOWN_MS };
      this.#known.set(name, known);
    }
    try {
      const form = await known.form;
      return form && { ...lateChecksum, ...form };
    } catch {
      // The trailer may be what has failed, so the write goes on without. The next one tries again.
      this.#known.delete(name);
      return undefined;
    }
  }

  /** @throws if the outcome says nothing about other writes */
  async #try({ path, fields }: PutRequest, name: ChecksumName): Promise<Form> {
    const { uploads, closing } = this.#parts;
    const algorithm: WriteField = ['x-amz-checksum-algorithm', name.toUpperCase()];
    const demanded = fields.filter(([field]) => DEMANDED.test(field));
    const uploadId = await uploads
      .create(path, [...demanded, algorithm], closing)
      .catch((thrown: unknown) => {
        // A denial may be one of this key alone.
        if (isRefusal(thrown) && toRingloadError(thrown).details['status'] !== 403)
          return undefined;
        throw thrown;
      });
    if (uploadId === undefined) return undefined;
    const upload = { path, uploadId };
    try {
      if (await this.#isRead(upload, { name }).catch(() => false)) return {};
      const named = { namesFraming: true };
      return (await this.#isRead(upload, { name, ...named })) ? named : undefined;
    } catch (thrown) {
      if (isRefusal(thrown)) return undefined;
      throw thrown;
    } finally {
      await uploads.abort(upload, closing).catch(() => undefined);
    }
  }

  async #isRead(upload: UploadTarget, lateChecksum: LateChecksum): Promise<boolean> {
    const { uploads, closing } = this.#parts;
    const content = { sizeBytes: BYTES.length, body: ReadableStream.from([BYTES]), lateChecksum };
    const { fields } = await uploads.putPart(
      { ...upload, ...content, partNumber: 1, fields: [] },
      closing,
    );
    const { name } = lateChecksum;
    return new Map(fields).get(checksumHeader(name)) === checksumOf(name, BYTES);
  }
}
