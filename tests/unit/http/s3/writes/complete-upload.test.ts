/** CompleteMultipartUpload from the AWS SDK, through the endpoint, to an S3 store. */
import { once } from 'node:events';
import { type IncomingMessage, request as httpRequest, type ServerResponse } from 'node:http';
import {
  CompleteMultipartUploadCommand,
  type CompleteMultipartUploadCommandInput,
  type CompleteMultipartUploadCommandOutput,
  PutObjectCommand,
  S3Client,
  UploadPartCommand,
} from '@aws-sdk/client-s3';
import test from 'ava';
import { newRunningSum } from '../../../../../src/write/objects/io/running-sums.ts';
import type { ChecksumName } from '../../../../../src/base/checksums/s3-checksums.ts';
import { startScriptedStore, type StoreRequest } from '../../../../support/scripted-store.ts';
import { waitFor } from '../../../../support/wait-for.ts';
import { KEY_ID, S3World, SECRET, signed } from '../support.ts';

const PARTS = ['the first part, ', 'the second, ', 'the last'].map((text) => Buffer.from(text));
const UPLOAD = { Bucket: 'b', Key: 'k', UploadId: 'u' };
const ONE_PART = { MultipartUpload: { Parts: [{ PartNumber: 1, ETag: '"1"' }] } };
const DECLARATION = '<?xml version="1.0" encoding="UTF-8"?>\n';
const RESULT = '<CompleteMultipartUploadResult><ETag>"all"</ETag></CompleteMultipartUploadResult>';

function sumOf(name: ChecksumName, pieces: readonly Uint8Array[]): string {
  const sum = newRunningSum(name);
  for (const piece of pieces) sum.update(piece);
  return sum.result();
}

interface Chain extends AsyncDisposable {
  readonly world: S3World;
  readonly client: S3Client;
  readonly complete: (
    input: Partial<CompleteMultipartUploadCommandInput>,
  ) => Promise<CompleteMultipartUploadCommandOutput>;
  /** The requests to complete that the store got. */
  readonly completions: () => readonly StoreRequest[];
}

async function openChain({
  join = (response: ServerResponse): unknown => response.end(RESULT),
  listsParts = true,
  listsChecksums = false,
} = {}): Promise<Chain> {
  const scripted = await startScriptedStore(({ method, url }, response) => {
    if (method === 'POST') join(response);
    else if (method === 'PUT') response.writeHead(200, { etag: '"part"' }).end();
    else if (!listsParts) response.writeHead(403).end('<Error><Code>AccessDenied</Code></Error>');
    else {
      // One part on each page.
      const number = Number(url.searchParams.get('part-number-marker')) + 1;
      const bytes = PARTS[number - 1]!;
      const sum = listsChecksums ? `<ChecksumCRC32>${sumOf('crc32', [bytes])}</ChecksumCRC32>` : '';
      const listed = (etag: string, size: number, rest = ''): string =>
        `<Part><PartNumber>${number}</PartNumber><ETag>${etag}</ETag><Size>${size}</Size>${rest}</Part>`;
      // SeaweedFS also lists the uploads of a part that a later one has replaced.
      const parts = listed('"old"', 1) + listed('part', bytes.length, sum) + listed('"older"', 2);
      const more = `<IsTruncated>${number < PARTS.length}</IsTruncated>`;
      response.end(`<ListPartsResult>${more}${parts}</ListPartsResult>`);
    }
  });
  const writtenStores = { mounts: ['s3://b'], storeOf: () => scripted.store };
  const world = await S3World.open({ writtenStores });
  const client = new S3Client({
    ...{ endpoint: world.endpoint, region: 'us-east-1', forcePathStyle: true, maxAttempts: 1 },
    credentials: { accessKeyId: KEY_ID, secretAccessKey: SECRET },
  });
  return {
    world,
    client,
    complete: (input) => client.send(new CompleteMultipartUploadCommand({ ...UPLOAD, ...input })),
    completions: () => scripted.requests.filter(({ method }) => method === 'POST'),
    [Symbol.asyncDispose]: async () => {
      client.destroy();
      await world[Symbol.asyncDispose]();
      await scripted[Symbol.asyncDispose]();
    },
  };
}

/** Uploads the parts with the checksums that the SDK computes, and lists them as clients do. */
async function uploadParts(
  { client }: Chain,
  name: ChecksumName,
): Promise<{ readonly listed: object; readonly field: string; readonly sums: Buffer[] }> {
  const algorithm = name.toUpperCase() as Uppercase<ChecksumName>;
  const field = `Checksum${algorithm}` as const;
  const Parts = [];
  for (const [index, Body] of PARTS.entries()) {
    const part = { ...UPLOAD, PartNumber: index + 1, Body, ChecksumAlgorithm: algorithm };
    const output = await client.send(new UploadPartCommand(part));
    Parts.push({ PartNumber: index + 1, ETag: output.ETag, [field]: output[field] });
  }
  const sums = Parts.map((part) => Buffer.from(String(part[field]), 'base64'));
  return { listed: { MultipartUpload: { Parts } }, field, sums };
}

for (const name of ['crc32', 'crc32c', 'crc64nvme'] as const) {
  test(`complete upload: the ${name} of the whole object is checked`, async (t) => {
    await using chain = await openChain();
    const { listed, field } = await uploadParts(chain, name);
    const wrong = { ...listed, [field]: sumOf(name, PARTS.toReversed()) };
    await t.throwsAsync(chain.complete(wrong), { name: 'BadDigest' });
    t.is(chain.completions().length, 0);
    const right = { ...listed, [field]: sumOf(name, PARTS) };
    t.like(await chain.complete({ ...right, ChecksumType: 'FULL_OBJECT' }), { ETag: '"all"' });
    await t.notThrowsAsync(chain.complete(right));
    await t.throwsAsync(chain.complete({ ...right, ChecksumType: 'COMPOSITE' }), {
      name: 'BadDigest',
    });
  });
}

for (const name of ['crc32', 'sha256'] as const) {
  test(`complete upload: the ${name} of the parts' checksums is checked`, async (t) => {
    await using chain = await openChain();
    const { listed, field, sums } = await uploadParts(chain, name);
    const right = sumOf(name, sums);
    for (const value of [right, `${right}-3`]) {
      await t.notThrowsAsync(chain.complete({ ...listed, [field]: value }));
    }
    for (const value of [`${right}-2`, sumOf(name, sums.slice(1))]) {
      await t.throwsAsync(chain.complete({ ...listed, [field]: value }), { name: 'BadDigest' });
    }
    for (const input of [
      { ...ONE_PART, [field]: `${right}-1` },
      { ...listed, [field]: 'no sum' },
    ]) {
      await t.throwsAsync(chain.complete(input), { name: 'InvalidRequest' });
    }
    t.is(chain.completions().length, 2);
  });
}

test('complete upload: the store gets the size, and a checksum that a peer cannot check', async (t) => {
  await using chain = await openChain({ listsParts: false });
  const { listed } = await uploadParts(chain, 'crc32');
  const ChecksumCRC32 = sumOf('crc32', PARTS);
  for (const parts of [listed, ONE_PART]) {
    await chain.complete({ ...parts, ChecksumCRC32, MpuObjectSize: 36 });
    t.like(chain.completions().at(-1)?.headers, {
      'x-amz-checksum-crc32': ChecksumCRC32,
      'x-amz-mp-object-size': '36',
    });
  }
});

test('complete upload: the checksum of a part is compared with the one that the store lists', async (t) => {
  await using chain = await openChain({ listsChecksums: true });
  const listing = (bytes: Buffer): Partial<CompleteMultipartUploadCommandInput> => ({
    MultipartUpload: {
      Parts: [{ PartNumber: 1, ETag: '"part"', ChecksumCRC32: sumOf('crc32', [bytes]) }],
    },
  });
  await t.throwsAsync(chain.complete(listing(PARTS[1]!)), {
    name: 'InvalidPart',
    message: /^Part 1 /,
  });
  t.is(chain.completions().length, 0);
  await t.notThrowsAsync(chain.complete(listing(PARTS[0]!)));
});

test('write to S3: a streamed body with a wrong checksum is the fault of the client', async (t) => {
  await using chain = await openChain();
  const input = { ...UPLOAD, Body: Buffer.alloc(1024 * 1024 + 1), ChecksumCRC32: 'AAAAAA==' };
  await t.throwsAsync(chain.client.send(new PutObjectCommand(input)), { name: 'BadDigest' });
  const part = new UploadPartCommand({ ...input, PartNumber: 1 });
  await t.throwsAsync(chain.client.send(part), { name: 'BadDigest' });
});

test('write to S3: a key that the store has as a directory is refused for good', async (t) => {
  const refusal = '<Error><Code>ExistingObjectIsDirectory</Code></Error>';
  await using chain = await openChain({ join: (response) => response.writeHead(409).end(refusal) });
  await t.throwsAsync(chain.complete(ONE_PART), { name: 'InvalidArgument' });
});

/** A store that sends its head at once. The test ends the response. */
async function openSlowChain(): Promise<Chain & { readonly joining: ServerResponse[] }> {
  const joining: ServerResponse[] = [];
  const join = (response: ServerResponse): void => {
    response.writeHead(200, { 'x-amz-version-id': 'seven' }).write(`${DECLARATION} `);
    joining.push(response);
  };
  return { ...(await openChain({ join })), joining };
}

test('complete upload: the client gets blanks while the store joins the parts', async (t) => {
  await using chain = await openSlowChain();
  const { host } = new URL(chain.world.endpoint);
  const target = '/b/k?uploadId=u';
  const headers = signed({ method: 'POST', target, host, payload: 'UNSIGNED-PAYLOAD' });
  const outgoing = httpRequest(chain.world.endpoint + target, { method: 'POST', headers });
  outgoing.end(
    '<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>1</ETag></Part></CompleteMultipartUpload>',
  );
  await waitFor(() => chain.joining.length === 1, { what: 'the store joins' });
  // A request behind the head of the store: when it has ended, the peer has read that head.
  await uploadParts(chain, 'crc32');
  chain.world.clock.advance(3_000);
  const [incoming] = (await once(outgoing, 'response')) as [IncomingMessage];
  t.like(incoming, {
    statusCode: 200,
    headers: { 'x-amz-version-id': 'seven', 'x-accel-buffering': 'no' },
  });
  let text = '';
  incoming.on('data', (chunk: Buffer) => (text += chunk.toString()));
  await waitFor(() => text.startsWith(`${DECLARATION}  `), { what: 'two blanks' });
  chain.joining[0]!.end(RESULT);
  await once(incoming, 'end');
  t.regex(text.slice(DECLARATION.length), /^ +<CompleteMultipartUploadResult .*all/);
});

const ENDINGS: readonly (readonly [string, string | undefined, string | undefined])[] = [
  ['its result', RESULT, undefined],
  ['an error', '<Error><Code>InvalidPart</Code></Error>', 'InvalidPart'],
  ['an error of its own', '<Error><Code>InternalError</Code></Error>', 'ServiceUnavailable'],
  ['no document', '', 'ServiceUnavailable'],
  ['a broken connection', undefined, 'ServiceUnavailable'],
];

for (const [what, ending, name] of ENDINGS) {
  test(`complete upload: behind the status 200 the store has ${what}`, async (t) => {
    await using chain = await openSlowChain();
    // First the peer has sent its own status, then it has not.
    for (const [index, waitMs] of [3_000, 0].entries()) {
      const completed = chain.complete(ONE_PART);
      await waitFor(() => chain.joining.length > index, { what: 'the store joins' });
      chain.world.clock.advance(waitMs);
      if (ending === undefined) chain.joining[index]!.destroy();
      else chain.joining[index]!.end(ending);
      if (name === undefined) t.like(await completed, { ETag: '"all"' });
      else await t.throwsAsync(completed, { name });
      t.is(chain.world.notices.at(-1), 'end s3://b/k changed');
    }
  });
}
