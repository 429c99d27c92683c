/** `cluster plan-restart`. */
import { invalidArgument, toRingloadError } from '../../../base/errors.ts';
import type { CliContext } from '../../context.ts';
import type { CommandInput } from '../../input.ts';
import { printable } from '../../text/format.ts';
import { memberNamed } from './cluster.ts';

export async function runPlanRestart(context: CliContext, input: CommandInput): Promise<number> {
  const [name] = input.args;
  const within = input.flag('cancel') ? '0s' : (input.text('within') ?? '15m');
  if (/^[\d.]+$/.test(within))
    throw invalidArgument(`--within ${within} needs a unit, as in ${within}m`);
  const plan = async (): Promise<string> => {
    const client = await context.connect();
    const member = name === undefined ? undefined : memberNamed(await client.cluster(), name);
    await client.planRestart({ within, ...(member && { member: member.id }) });
    const who = member?.address ?? 'each member, one at a time,';
    return input.flag('cancel')
      ? `no restart${member ? ` of ${who}` : ''} is planned`
      : `${who} may stop now, and has ${within} to be back; until then nothing is copied for it`;
  };
  const result = await plan().then(
    (text) => ({ planned: !input.flag('cancel'), text }),
    (thrown: unknown) => {
      const { code, message } = toRingloadError(thrown);
      if (!input.flag('ifPossible') || code === 'invalid_argument') throw thrown;
      return { planned: false, text: `no restart is planned, so each one copies data: ${message}` };
    },
  );
  await context.print({ planned: result.planned }, () => [printable(result.text)]);
  return 0;
}
