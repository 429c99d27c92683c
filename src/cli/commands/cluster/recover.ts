/** `cluster recover`: says what may be lost, asks, and waits until the survivors work as a cluster. */
import { createInterface } from 'node:readline';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { ClusterView, RecoveryPlan } from '../../../contract/values.ts';
import type { RingloadClient } from '../../../client/client.ts';
import { pause } from '../../../client/peer-caller.ts';
import type { CliContext } from '../../context.ts';
import { formatCount, plural, printable, tableLines } from '../../text/format.ts';
import type { CommandInput } from '../../input.ts';
import { lostLines, lostSnapshots } from '../../snapshots/snapshot.ts';

const POLL_MS = 200;

export async function runClusterRecover(context: CliContext, input: CommandInput): Promise<number> {
  const client = await context.connect();
  const plan = await client.recovery.plan();
  const lost = await lostSnapshots(context, client);
  const lines = [...planLines(plan), ...lostLines(lost)];
  const result = { ...plan, ...(lost.length > 0 && { lostSnapshots: lost }) };
  if (input.flag('dryRun')) {
    await context.print({ ...result, recovered: false }, () => lines);
    return 0;
  }
  for (const line of lines) context.terminal.error(line);
  if (!input.flag('yes')) await confirm(context);
  try {
    await client.recovery.run(plan.lost.map(({ id }) => id));
  } catch (thrown) {
    // No log decides a recovery, so only the members show whether an earlier attempt has made it.
    const isRefused = toRingloadError(thrown).code === 'conflict';
    if (!isRefused || hasLost(await client.cluster(), plan)) throw thrown;
  }
  await untilWorking(context, client, plan);
  await context.print({ ...result, recovered: true }, () => [
    `recovered: the cluster has a leader and ${plural(plan.survivors.length, 'member')}`,
    'Delete the data directory of a lost host before it joins again.',
  ]);
  return 0;
}

function planLines({ sourceId, survivors, lost, kept }: RecoveryPlan): string[] {
  const source = printable(survivors.find(({ id }) => id === sourceId)?.address ?? sourceId);
  const counts = [
    plural(kept.mounts, 'store'),
    plural(kept.rules, 'rule'),
    plural(kept.schedules, 'schedule'),
    plural(kept.jobs, 'job'),
  ];
  const rows = [
    ...survivors.map(({ address, id, lastIndex }) => [
      address,
      id,
      `stays: its log ends at entry ${formatCount(lastIndex)}`,
    ]),
    ...lost.map(({ address, id, reason }) => [address, id, `is removed permanently: ${reason}`]),
  ];
  return [
    ...tableLines(
      ['PEER', 'ID', 'OUTCOME'],
      rows.map((row) => row.map(printable)),
    ),
    '',
    `Kept: the caches of the survivors, and the state of ${source}: ${counts.join(', ')}.`,
    'May be lost: changes that only the removed peers stored, even acknowledged ones (stores, rules,',
    'schedules, jobs, frees), and cached data without a copy on a survivor, which the store still has.',
    'Warning: removed peers that still run, or start again, stop only when they reach a survivor.',
    'Until then they can run apart as a second cluster. Make sure that they are off.',
  ];
}

/** @throws conflict unless the next line on stdin is `yes` */
async function confirm(context: CliContext): Promise<void> {
  context.terminal.error("This cannot be undone. Type 'yes' to recover the cluster:");
  const signal = context.interrupt();
  const lines = createInterface({ input: process.stdin, signal });
  const response = await lines[Symbol.asyncIterator]().next();
  lines.close();
  process.stdin.destroy();
  signal.throwIfAborted();
  if (response.done !== true && response.value.trim() === 'yes') return;
  throw new RingloadError('conflict', 'not confirmed, so nothing has changed; scripts pass --yes');
}

function hasLost({ members }: ClusterView, { lost }: RecoveryPlan): boolean {
  return members.some((member) => lost.some(({ id }) => id === member.id));
}

async function untilWorking(
  context: CliContext,
  client: RingloadClient,
  plan: RecoveryPlan,
): Promise<void> {
  const untilMs = performance.now() + context.outageMaxMs();
  for (;;) {
    const view = await client.cluster();
    if (!view.stale && !hasLost(view, plan)) return;
    if (performance.now() > untilMs) {
      const message = 'the recovery is stored, but no leader responds yet: see ringload doctor';
      throw new RingloadError('deadline_exceeded', message);
    }
    await pause(POLL_MS, context.interrupt());
  }
}
