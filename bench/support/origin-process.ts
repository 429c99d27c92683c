/** The process behind `origin.ts`: BUCKET PREFIX COUNT SIZE_BYTES [ETAG]; prints its endpoint. */
import { once } from 'node:events';
import { NumberedObjects } from '../../tests/support/sample-objects.ts';
import type { ObjectSource, VirtualObject } from '../../src/cli/sample/object-set.ts';
import { type Interceptor, startSampleStore } from '../../src/cli/sample/sample-store.ts';

const [bucket = '', prefix = '', count, sizeBytes, etag] = process.argv.slice(2);
const numbered = new NumberedObjects({
  prefix,
  count: Number(count),
  sizeBytes: Number(sizeBytes),
});

/** SIGHUP gives the object in the middle its next version. */
const changedKey = prefix + String(Number(count) >> 1).padStart(NumberedObjects.DIGITS, '0');
let version = 1;
process.on('SIGHUP', () => (version += 1));
const current = (object: VirtualObject): VirtualObject =>
  object.key === changedKey ? { ...object, version } : object;
const objects: ObjectSource = {
  find(key) {
    const object = numbered.find(key);
    return object && current(object);
  },
  *following(after) {
    for (const object of numbered.following(after)) yield current(object);
  },
};

/** Listings tell the ETag that another server gives to all objects. */
const withEtag: Interceptor = async (request, proceed) => {
  const reply = proceed();
  if (request.operation !== 'list' || etag === undefined) return reply;
  const pieces: Uint8Array[] = [];
  for await (const piece of reply.body) pieces.push(piece);
  const xml = Buffer.concat(pieces)
    .toString()
    .replaceAll(/<ETag>[^<]*<\/ETag>/g, `<ETag>&quot;${etag}&quot;</ETag>`);
  const body = Buffer.from(xml);
  return {
    ...reply,
    headers: { ...reply.headers, 'content-length': `${body.length}` },
    body: [body],
  };
};

await using store = await startSampleStore({ bucket, objects, intercept: withEtag });
console.log(store.endpoint);
await once(process, 'SIGTERM');
