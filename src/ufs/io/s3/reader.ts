/**
 * Reads ranges of S3 objects through the SDK, and resumes a body that was cut. A read checks the
 * headers first (`answer-head.ts`), then counts the bytes of the body.
 */
import { setMaxListeners } from 'node:events';
import type { Readable } from 'node:stream';
import { GetObjectCommand, type GetObjectCommandOutput, type S3Client } from '@aws-sdk/client-s3';
import { RingloadError } from '../../../base/errors.ts';
import { Scope, throwIfCancelled } from '../../cancel.ts';
import { checkRange } from '../../check-range.ts';
import type { RangeRequest } from '../../under-store.ts';
import { watchBody } from '../network/watch-body.ts';
import { checkHead } from './answer-head.ts';
import { attributesOf, attributesOfBody } from './attributes.ts';
import { verifierOf, type ChecksumVerifier } from './checksum.ts';
import type { S3Parts } from './s3-parts.ts';
import { conditionOf, targetOf } from './version.ts';

/** The progress of one read over all its attempts. */
interface RangeProgress {
  readonly request: RangeRequest;
  receivedBytes: number;
  waitedMs: number;
  verifier?: ChecksumVerifier | undefined;
}

export class S3Reader {
  readonly #parts: S3Parts;

  constructor(parts: S3Parts) {
    this.#parts = parts;
  }

  async *read(request: RangeRequest, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    checkRange(request);
    // Hundreds of reads of a job share one signal. Node would warn about a listener leak.
    setMaxListeners(0, signal);
    const progress: RangeProgress = { request, receivedBytes: 0, waitedMs: 0 };
    const retries = this.#parts.current.retriesFor(request.length);
    const scope = new Scope(`read ${request.path}`, [signal, this.#parts.closing]);
    try {
      for (;;) {
        const { client } = this.#parts.current;
        try {
          yield* this.#readRest(client, progress, scope.signal);
          this.#parts.current.succeeded();
          return;
        } catch (thrown) {
          throwIfCancelled(scope.signal);
          const failure = await this.#parts.current.failureOf(thrown, scope.action, client);
          // All bytes were received, so nothing is left to resume: the body itself was wrong.
          if (progress.receivedBytes >= request.length) throw failure.error;
          await retries.waitOrThrow(failure, scope.signal);
        }
      }
    } finally {
      scope.release();
    }
  }

  /**
   * Makes one attempt to read the missing bytes. The last chunk is returned only after the body has
   * ended with the right length and checksum.
   */
  async *#readRest(
    client: S3Client,
    progress: RangeProgress,
    signal: AbortSignal,
  ): AsyncGenerator<Uint8Array> {
    const { request } = progress;
    const { clock } = this.#parts.dependencies;
    const start = request.offset + progress.receivedBytes;
    const scope = new Scope(`read ${request.path}`, [signal]);
    try {
      const lift = scope.limit(clock, this.#parts.limits.requestTimeoutMs);
      const sent = client.send(getCommand(request, start), { abortSignal: scope.signal });
      const output = await scope.race(sent, (late) => bodyOf(late).destroy());
      lift();
      const body = bodyOf(output);
      try {
        checkHead(output, request, start);
      } catch (thrown) {
        body.destroy();
        throw thrown;
      }
      const isWhole = start === 0 && request.length === request.sizeBytes;
      if (isWhole) progress.verifier = this.#verifierOf(output);
      const attributes = request.onAttributes && attributesOfBody(attributesOf(output), isWhole);
      if (attributes) request.onAttributes(attributes);
      const chunks = watchBody(body, {
        clock,
        windowMs: this.#parts.limits.throughputWindowMs,
        minBytesPerWindow: this.#parts.limits.throughputMinBytes,
        expectedBytes: request.length - progress.receivedBytes,
        waitMaxMs: this.#parts.limits.readTimeoutMs - progress.waitedMs,
        onWaited: (waitedMs) => (progress.waitedMs += waitedMs),
        signal: scope.signal,
        action: scope.action,
      });
      let last: Uint8Array | undefined;
      for await (const chunk of chunks) {
        if (chunk.length === 0) continue;
        progress.receivedBytes += chunk.length;
        if (progress.receivedBytes > request.length) throw badBody(progress, 'is too long');
        progress.verifier?.update(chunk);
        if (progress.receivedBytes === request.length) last = chunk;
        else yield chunk;
      }
      if (!last) throw cutBody(progress);
      if (progress.verifier?.matches() === false) {
        throw corruptBody(progress, progress.verifier.algorithm);
      }
      if (progress.verifier) request.onChecked?.();
      yield last;
    } finally {
      scope.release();
    }
  }

  #verifierOf(output: GetObjectCommandOutput): ChecksumVerifier | undefined {
    const { responseChecksums } = this.#parts.mount;
    if (responseChecksums === 'ignore') return undefined;
    return verifierOf(output, { md5: responseChecksums === 'thorough' });
  }
}

function getCommand(request: RangeRequest, start: number): GetObjectCommand {
  const target = { ...targetOf(request.path), ...conditionOf(request.version) };
  const end = request.offset + request.length;
  // No range for a whole object: stores send the object's checksum only without a range.
  if (start === 0 && end === request.sizeBytes) return new GetObjectCommand(target);
  return new GetObjectCommand({ ...target, Range: `bytes=${start}-${end - 1}` });
}

function bodyOf(output: GetObjectCommandOutput): Readable {
  return output.Body as Readable;
}

function badBody({ request }: RangeProgress, finding: string): RingloadError {
  return new RingloadError('ufs_bad_response', `the body of ${request.path} ${finding}`);
}

function corruptBody({ request }: RangeProgress, algorithm: string): RingloadError {
  return new RingloadError('ufs_corrupt', `${request.path} does not match its ${algorithm}`);
}

function cutBody({ request, receivedBytes }: RangeProgress): RingloadError {
  return new RingloadError(
    'ufs_unavailable',
    `the body of ${request.path} ended after ${receivedBytes} of ${request.length} bytes`,
  );
}
