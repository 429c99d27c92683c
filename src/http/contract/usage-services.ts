/** What the routes ask about who uses the caches. */
import type { Principal } from '../../read/rights/principal.ts';
import type { ValueOf } from './schemas/json-schema.ts';
import type * as schemas from './schemas/usage.ts';

export type Usage = ValueOf<typeof schemas.usage>;
export type PathUsage = ValueOf<typeof schemas.pathUsage>;
export type OwnerUsage = ValueOf<typeof schemas.ownerUsage>;

export interface UsageService {
  /** An admin sees all principals, any other principal itself. */
  view(viewer: Principal): Promise<Usage>;
}
