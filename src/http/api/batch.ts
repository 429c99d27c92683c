/** `POST /v1/files/batch`: many files in one answer. */
import type { HttpContext, HttpDeps } from '../context.ts';
import type { BatchRequest } from '../batch/batch-request.ts';
import { FRAMES } from '../batch/frames.ts';
import { PackedEntries } from '../batch/packed.ts';
import { TAR } from '../batch/tar.ts';
import { streamBody } from '../stream-body.ts';

export async function serveBatch(
  ctx: HttpContext,
  deps: HttpDeps,
  { format: name, items }: BatchRequest,
): Promise<void> {
  const format = name === 'tar' ? TAR : FRAMES;
  await deps.requestLimits.batches.run(async () => {
    const packed = new PackedEntries({
      names: items.map((item) => item.name),
      results: ctx.state.services.batches.gather(items.map((item) => item.wanted)),
      format,
      recycle: (chunk) => ctx.state.services.files.recycle?.(chunk),
    });
    ctx.status = 200;
    ctx.set('Content-Type', format.type);
    const recycle = (chunk: Uint8Array): void => {
      packed.recycle(chunk);
    };
    await streamBody(ctx, { chunks: packed, recycle }, deps);
  });
}
