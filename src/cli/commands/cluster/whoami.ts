/** `whoami`: the principal that a peer takes the caller for. */
import { limitTexts } from '../../../auth/file-limits.ts';
import { rightsText } from '../../../auth/rights.ts';
import type { CliContext } from '../../context.ts';
import { printable } from '../../text/format.ts';

export async function runWhoami(context: CliContext): Promise<number> {
  const client = await context.connect();
  const caller = await client.whoami();
  const limits = limitTexts(caller.limits ?? {}).map((limit) => limit.join(' '));
  await context.print(caller, () => [
    caller.hasToken
      ? `signed in as ${caller.name}`
      : 'not signed in: this peer serves you without a token',
    printable(`role: ${rightsText(caller)}`),
    ...(limits.length > 0 ? [`limits: ${limits.join(', ')}`] : []),
  ]);
  return 0;
}
