/** Reads ranges of S3 objects through the SDK. The head of a response is checked before its body. */
import type { Readable } from 'node:stream';
import { GetObjectCommand, type GetObjectCommandOutput } from '@aws-sdk/client-s3';
import { checkRange } from '../../check-range.ts';
import type { RangeRequest } from '../../under-store.ts';
import { checkHead } from './answer-head.ts';
import { attributesOf, attributesOfBody } from './attributes.ts';
import { verifierOf } from './checksum.ts';
import type { S3Parts } from './s3-parts.ts';
import { conditionOf, targetOf } from './version.ts';

export async function* readRange(
  { calls, mount }: S3Parts,
  request: RangeRequest,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  checkRange(request);
  yield* calls.range(request, signal, async (client, start, scope) => {
    const sent = client.send(getCommand(request, start), { abortSignal: scope.signal });
    const output = await scope.race(sent, (late) => bodyOf(late).destroy());
    const body = bodyOf(output);
    try {
      checkHead(output, request, start);
    } catch (thrown) {
      body.destroy();
      throw thrown;
    }
    const isWhole = start === 0 && request.length === request.sizeBytes;
    const attributes = request.onAttributes && attributesOfBody(attributesOf(output), isWhole);
    if (attributes) request.onAttributes(attributes);
    if (!isWhole || mount.responseChecksums === 'ignore') return { body };
    return { body, verifier: verifierOf(output, { md5: mount.responseChecksums === 'thorough' }) };
  });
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
