/**
 * `run --cluster --hub`: the hub's clients read from the cluster, with the job's token and on the job's snapshots.
 *
 * They know only one address. It is `HF_ENDPOINT` if that leads to the cluster, perhaps through a load balancer.
 * Otherwise it is a peer that responds at the start of the job.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { getCACertificates } from 'node:tls';
import { HUB_TOKEN_MAX_LENGTH } from '../../../auth/job-credentials.ts';
import { invalidArgument, RingloadError } from '../../../base/errors.ts';
import type { RingloadClient } from '../../../client/client.ts';
import { hubEndpointOf, isOfHub, whyNoRepository } from '../../text/reader-addresses.ts';
import { printWarnings } from '../../text/warn.ts';
import { hubVariablesFor } from '../hub-variables.ts';
import type { ServiceOptions } from '../services.ts';
import type { ClusterPlan } from './cluster-plan.ts';
import { formerPeerIn } from './job-access.ts';
import { choicesFor, TOO_LONG_FOR_LLAMA, tokenFor } from './job-variables.ts';
import { leadsToPeer } from './peer-endpoints.ts';
import type { StandingCluster } from './standing-cluster.ts';

/** A directory with such a file is a model. */
const OF_MODEL = /\/(?:(?:adapter_)?config\.json|model_index\.json|[^/]*\.gguf)$/;
const LISTED_MAX_COUNT = 1000;
/** `huggingface_hub`, `hf_xet` and llama.cpp take the first, and `requests` the second. */
const CA_VARIABLES = ['SSL_CERT_FILE', 'REQUESTS_CA_BUNDLE'];

/**
 * @param paths as `RINGLOAD_SNAPSHOT_PATH` has them
 * @throws invalid_argument, conflict
 */
export async function jobHubVariables(
  cluster: Pick<StandingCluster, 'connect'>,
  options: ServiceOptions,
  { peers, token = '', caFile, paths: wanted }: ClusterPlan,
  paths: readonly string[],
): Promise<Record<string, string>> {
  const { env } = process;
  let origin = '';
  await using client = cluster.connect(options.signal, (answering) => (origin = answering));
  const view = await client.cluster();
  const former = formerPeerIn(view);
  if (former) throw new RingloadError('conflict', `${former}, which cannot serve --hub to a job`);
  for (const [at, { path }] of wanted.entries())
    await requireServed(client, options, path, paths[at] ?? path);

  const given = URL.parse(env['HF_ENDPOINT'] ?? '');
  const caFiles = [caFile, ...CA_VARIABLES.map((name) => env[name])];
  const isGiven = given && (await leadsToPeer(given.href, { view, peers, caFiles }));
  // A password in the given one would take the place of the job's token.
  const endpoint = isGiven
    ? given.origin + given.pathname.replace(/\/$/, '')
    : hubEndpointOf({ restEndpoint: origin, address: origin });
  const ofJob = tokenFor({ snapshots: choicesFor(paths) }, token);
  if (ofJob.length > HUB_TOKEN_MAX_LENGTH) printWarnings(options.terminal, TOO_LONG_FOR_LLAMA);
  const needsCa = caFile !== undefined && endpoint.startsWith('https:');
  return {
    ...hubVariablesFor(endpoint, ofJob, env),
    ...(needsCa && (await caVariables(caFile, options.workspace, env))),
  };
}

/**
 * A program that asked for such a model by its name would get the hub's model of that name, or none. With a mount,
 * it may as well read the model there.
 */
async function requireServed(
  client: RingloadClient,
  { plan, terminal }: ServiceOptions,
  path: string,
  shown: string,
): Promise<void> {
  if (isOfHub(path) || (await client.repositories.nameOf(path)) !== undefined) return;
  const page = await client.children({ path: shown, limit: LISTED_MAX_COUNT }).catch(() => {});
  if (!page?.files.some((file) => OF_MODEL.test(file.path))) return;
  const why = whyNoRepository(path);
  if (plan.folders.every(({ isWritten }) => isWritten))
    throw invalidArgument(`--hub cannot serve this model: ${why}. Read it through --mount instead`);
  printWarnings(terminal, `only its mount has this model: ${why}`);
}

/** Such a variable replaces all that a client trusts, so its new file has those certificates too. */
async function caVariables(
  caFile: string,
  workspace: string,
  env: NodeJS.ProcessEnv,
): Promise<Record<string, string>> {
  const ofCluster = await readFile(caFile, 'utf8');
  const usual = [...getCACertificates('default'), ...getCACertificates('system')];
  const entries = CA_VARIABLES.map(async (name) => {
    const own = await readFile(env[name] ?? '', 'utf8').catch(() => undefined);
    const file = join(workspace, `${name}.pem`);
    await writeFile(file, [...(own === undefined ? new Set(usual) : [own]), ofCluster].join('\n'));
    return [name, file] as const;
  });
  return Object.fromEntries(await Promise.all(entries));
}
