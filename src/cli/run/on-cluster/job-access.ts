/** Asks the cluster what `job-variables.ts` has to know. */
import { splitJobToken } from '../../../auth/job-credentials.ts';
import { invalidArgument } from '../../../base/errors.ts';
import { chosenPath } from '../../../base/model/snapshots/chosen-snapshots.ts';
import { livePathOf } from '../../../base/model/snapshots/snapshot-path.ts';
import type { RingloadClient } from '../../../client/client.ts';
import type { ClusterView } from '../../../contract/values.ts';
import type { Terminal } from '../../terminal.ts';
import { printWarnings } from '../../text/warn.ts';
import type { ClusterPlan } from './cluster-plan.ts';
import { choicesFor, jobVariables, USE_VERSIONED_PATH } from './job-variables.ts';
import { leadsToPeer } from './peer-endpoints.ts';

/**
 * The variables that keep the job's program on its snapshots.
 * @param paths as `RINGLOAD_SNAPSHOT_PATH` has them
 * @param env the program's, without the variables that others set for it
 */
export async function jobAccess(
  client: RingloadClient,
  { peers, token, caFile }: ClusterPlan,
  paths: readonly string[],
  terminal: Terminal,
  env: NodeJS.ProcessEnv = process.env,
): Promise<Record<string, string>> {
  const outer = splitJobToken(token)?.snapshots;
  const chosen = paths.find((path) => chosenPath(outer, path) !== path);
  if (chosen !== undefined)
    throw invalidArgument(
      `${chosen} cannot follow its publications here, because this run is part of a job that reads one snapshot of it`,
    );
  // In a live store the ordinary path stays live.
  const shown = paths.map(async (path) => {
    const ordinary = livePathOf(path);
    return ordinary !== path && (await client.isLive(ordinary)) ? ordinary : path;
  });
  const snapshots = choicesFor(await Promise.all(shown));
  if (snapshots === '') return {};
  const warn = (text: string): void => printWarnings(terminal, text);
  const view = await client.cluster();
  const former = formerPeerIn(view);
  if (former) {
    warn(
      `${former}, so only a mount keeps the job on its snapshot: without one, ${USE_VERSIONED_PATH}`,
    );
    return {};
  }
  const caFiles = [caFile, env['AWS_CA_BUNDLE'], env['SSL_CERT_FILE'], env['REQUESTS_CA_BUNDLE']];
  const cluster = {
    isAt: (url: string) => leadsToPeer(url, { view, peers, caFiles }),
    hasKey: (id: string) => client.hasKey(id),
  };
  return jobVariables({ snapshots, token, env, cluster, warn });
}

/** Names a peer that would refuse a job's credentials, and its version. */
export function formerPeerIn({ members, guests = [] }: ClusterView): string | undefined {
  const all = [...members.filter(({ state }) => state !== 'left'), ...guests];
  const found = all.find(({ version }) => version?.startsWith('0.9.'));
  return found && `the peer ${found.address} runs ${found.version ?? ''}`;
}
