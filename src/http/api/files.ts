/** Ringload's API for files: metadata, listing, placement, bytes. */
import { invalidArgument } from '../../base/errors.ts';
import { checkFilePath, jobPathOf, quoted } from '../../job/spec/canonical-path.ts';
import type { HttpDeps, HttpRouter } from '../context.ts';
import { parseRange } from '../../base/http/byte-range.ts';
import { replyJson } from '../reply.ts';
import { serveContent } from './content.ts';

const LIST_LIMIT_MAX = 1_000;

export function mountFiles(router: HttpRouter, deps: HttpDeps): void {
  router.get('/v1/files', async (ctx) => {
    const path = checkFilePath(ctx.state.query.allowOnly('path').require('path'));
    if (ctx.method === 'GET' && parseRange(ctx.get('Range')) !== undefined) {
      await serveContent(ctx, deps, path);
      return;
    }
    replyJson(ctx, await ctx.state.services.files.stat(path));
  });

  router.get('/v1/files/content', async (ctx) => {
    await serveContent(ctx, deps, checkFilePath(ctx.state.query.allowOnly('path').require('path')));
  });

  router.get('/v1/files/list', async (ctx) => {
    const query = ctx.state.query.allowOnly('root', 'after', 'limit');
    const root = checkFilePath(jobPathOf(query.require('root')));
    const after = query.get('after');
    const limit = limitOf(query.get('limit'));
    const page = await ctx.state.services.files.list(
      after === undefined || after === ''
        ? { root, limit }
        : { root, limit, after: checkFilePath(after) },
    );
    replyJson(ctx, page);
  });

  router.get('/v1/files/children', async (ctx) => {
    const query = ctx.state.query.allowOnly('path', 'after', 'limit', 'recursive');
    const path = checkFilePath(jobPathOf(query.require('path')));
    const after = query.get('after');
    const limit = limitOf(query.get('limit'));
    const isRecursive = query.boolean('recursive', false);
    const request = {
      path,
      limit,
      isRecursive,
      ...(after !== undefined && after !== '' && { after }),
    };
    const { directories } = ctx.state.services;
    const page = await deps.requestLimits.directories.run(() => directories.children(request));
    replyJson(ctx, page);
  });

  router.get('/v1/files/placement', async (ctx) => {
    const query = ctx.state.query.allowOnly('path', 'from');
    const path = checkFilePath(query.require('path'));
    const from = indexOf(query.get('from'));
    replyJson(ctx, await ctx.state.services.files.placement(path, from));
  });
}

function indexOf(text: string | undefined): number {
  if (text === undefined) return 0;
  if (/^\d{1,15}$/.test(text)) return Number(text);
  const message = `parameter from ${quoted(text)} must be the index of a segment`;
  throw invalidArgument(message);
}

function limitOf(text: string | undefined): number {
  if (text === undefined) return LIST_LIMIT_MAX;
  const limit = /^\d{1,6}$/.test(text) ? Number(text) : 0;
  if (limit < 1 || limit > LIST_LIMIT_MAX) {
    throw invalidArgument(
      `parameter limit ${quoted(text)} must be between 1 and ${LIST_LIMIT_MAX}`,
    );
  }
  return limit;
}
