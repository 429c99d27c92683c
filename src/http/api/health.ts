/** Routes for orchestrators and monitoring: health, readiness, metrics, version. */
import { NOBODY } from '../../access/principal.ts';
import { textFor } from '../../access/shown-text.ts';
import { invalidArgument } from '../../base/errors.ts';
import { quoted } from '../../job/spec/canonical-path.ts';
import type { HttpDeps, HttpRouter } from '../context.ts';
import { RETRY_AFTER_S } from '../problem.ts';
import { replyJson, replyText } from '../reply.ts';

export function mountHealth(router: HttpRouter, deps: HttpDeps): void {
  const { health, metrics } = deps.services;

  // These routes check no dependencies, because a restart of the peer would not repair a dependency.
  for (const path of ['/healthz', '/livez']) {
    router.get(path, (ctx) => {
      replyJson(ctx, { status: 'ok' });
    });
  }

  router.get('/readyz', (ctx) => {
    const purpose = purposeOf(ctx.state.query.get('check'));
    // Everybody may ask, and the reason of a broken access file may quote a path.
    const shown = (text: string): string => textFor(ctx.state.caller ?? NOBODY, text);
    const reasons = health.notReadyReasons(purpose).map(shown);
    const warnings = health.warnings().map(shown);
    if (reasons.length === 0) {
      replyJson(ctx, { status: 'ready', check: purpose, reasons, warnings });
      return;
    }
    ctx.set('Retry-After', String(RETRY_AFTER_S));
    replyJson(ctx, { status: 'not ready', check: purpose, reasons, warnings }, 503);
  });

  /** One text serves all requests that arrive while it is made. */
  let rendered: Promise<string> | undefined;
  router.get('/metrics', async (ctx) => {
    rendered ??= metrics.render().finally(() => {
      rendered = undefined;
    });
    replyText(ctx, metrics.contentType, await rendered);
  });

  router.get('/version', (ctx) => {
    replyJson(ctx, { name: 'ringload', version: deps.version });
  });
}

function purposeOf(check: string | undefined): 'loads' | 'reads' {
  if (check === undefined || check === 'load' || check === 'loads') return 'loads';
  if (check === 'read' || check === 'reads') return 'reads';
  throw invalidArgument(`parameter check ${quoted(check)} is unknown: use loads or reads`);
}
