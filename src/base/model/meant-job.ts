/**
 * Which of the jobs with one name that name means: the active one, because a retry may have started an older
 * job again, and else the newest.
 * @param jobs the oldest first
 */
export function meantAmong<Job extends { readonly state: string }>(
  jobs: readonly Job[],
  isActive: (state: Job['state']) => boolean,
): Job | undefined {
  return jobs.find(({ state }) => isActive(state)) ?? jobs.at(-1);
}
