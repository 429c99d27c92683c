/** Single tests that only the campaign runs. A whole file of them belongs in a folder `campaign`. */
import { IS_CAMPAIGN } from './depth.ts';
import { requires } from './requires.ts';

/** As {@link requires}, for a further variant of something that `.ci/run` shows once. */
export function inCampaignWith(missing: string | undefined): ReturnType<typeof requires> {
  return IS_CAMPAIGN ? requires(missing) : () => undefined;
}

/** As `test.serial`, for such a variant. */
export const inCampaign = inCampaignWith(undefined);
