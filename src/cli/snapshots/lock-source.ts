/** The lock file that `--from` names: one in a store, or a local one, which is checked here and sent to the cluster. */
import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { invalidArgument, RingloadError } from '../../base/errors.ts';
import { unpacked } from '../../base/io/unpacked.ts';
import type { RingloadClient, SubmitRequest } from '../../client/client.ts';
import { SENT_LOCK_LIMITS, tooLarge } from '../../load/job/snapshots/lock-file.ts';
import { LockReader } from '../../load/job/snapshots/lock-reader.ts';
import { systemWords } from '../text/format.ts';

const STDIN = '-';

export function isLocalLock(file: string): boolean {
  return !file.includes('://');
}

/** The request with the name by which the cluster knows its lock file. */
export async function withSentLock(
  client: RingloadClient,
  request: SubmitRequest,
): Promise<SubmitRequest> {
  const { from: file } = request;
  if (file === undefined || !isLocalLock(file)) return request;
  return { ...request, from: await client.lockFiles.send(await readLocalLock(file)) };
}

/** @returns its text in gzip @throws invalid_argument with the line; payload_too_large */
export async function readLocalLock(file: string): Promise<Uint8Array> {
  const name = file === STDIN ? 'the lock file on stdin' : file;
  const reader = new LockReader(name, true);
  const checked = async function* (): AsyncGenerator<Uint8Array> {
    const taken: Uint8Array[] = [];
    const chunks = async function* (): AsyncGenerator<Uint8Array> {
      for await (const chunk of unpacked(file === STDIN ? process.stdin : createReadStream(file))) {
        taken.push(chunk);
        yield chunk;
      }
    };
    for await (const _entries of reader.read(chunks())) yield* taken.splice(0);
  };
  const bytes = await pipeline(checked, createGzip({ level: 1 }), buffer).catch(
    (thrown: unknown) => {
      if (thrown instanceof RingloadError) throw thrown;
      throw invalidArgument(`cannot read the lock file ${file}: ${systemWords(thrown)}`);
    },
  );
  if (bytes.length > SENT_LOCK_LIMITS.maxBytes) throw tooLarge(name);
  return bytes;
}
