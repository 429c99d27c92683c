/** The variables with which `--hub` sends the hub's clients to a peer, whatever the user has set for the real hub. */

/** @param token it has to have the form of the hub's, or llama.cpp does not send it */
export function hubVariablesFor(
  endpoint: string,
  token: string,
  env: NodeJS.ProcessEnv,
): Record<string, string> {
  // The clients would send the job's token to a proxy.
  const host = new URL(endpoint).hostname.replace(/^\[(.*)\]$/, '$1');
  const direct = env['no_proxy'] ?? env['NO_PROXY'];
  const exceptions = direct === '*' ? direct : [direct, host].filter(Boolean).join(',');
  return {
    HF_ENDPOINT: endpoint,
    HF_TOKEN: token,
    no_proxy: exceptions,
    NO_PROXY: exceptions,
    // llama.cpp prefers this name.
    ...(env['MODEL_ENDPOINT'] && { MODEL_ENDPOINT: endpoint }),
    ...(env['HF_HUB_DISABLE_IMPLICIT_TOKEN'] && { HF_HUB_DISABLE_IMPLICIT_TOKEN: '0' }),
  };
}
