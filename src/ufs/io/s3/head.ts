/** Sends a HEAD request for an object, and finds the reason if the store refuses it. */
import type { Readable } from 'node:stream';
import {
  GetObjectCommand,
  HeadObjectCommand,
  type HeadObjectCommandInput,
  type HeadObjectCommandOutput,
  type S3Client,
} from '@aws-sdk/client-s3';
import { statusOf } from './errors.ts';

/**
 * Answers to HEAD have no error code. If the status alone does not explain the refusal, a GET of one
 * byte gets the error code. If the store accepts the GET, the cause is already corrected (the SDK
 * corrects its clock offset from a refusal), so the HEAD is sent again.
 */
export async function headObject(
  client: S3Client,
  target: Pick<HeadObjectCommandInput, 'Bucket' | 'Key' | 'IfMatch'>,
  asked: Pick<HeadObjectCommandInput, 'ChecksumMode' | 'PartNumber'>,
  signal: AbortSignal,
): Promise<HeadObjectCommandOutput> {
  const head = (): Promise<HeadObjectCommandOutput> =>
    client.send(new HeadObjectCommand({ ...target, ...asked }), { abortSignal: signal });
  try {
    return await head();
  } catch (thrown) {
    const status = statusOf(thrown);
    if (status !== 301 && status !== 400 && status !== 403) throw thrown;
    try {
      const command = new GetObjectCommand({ ...target, Range: 'bytes=0-0' });
      const { Body: body } = await client.send(command, { abortSignal: signal });
      (body as Readable).destroy();
    } catch (explained) {
      const reason = statusOf(explained) === status ? explained : thrown;
      throw Object.assign(reason as Error, { isOfHead: true });
    }
    return head();
  }
}
