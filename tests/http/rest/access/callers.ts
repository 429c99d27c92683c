/** Principals of tests: the token of each is its name. */
import type { Principal } from '../../../../src/read/rights/principal.ts';
import type { Callers } from '../../../../src/http/rest/access/guard.ts';

export function callersWith(...principals: readonly Principal[]): Callers {
  return {
    wantsTokens: true,
    guardsMetrics: true,
    find: (token) => principals.find(({ name }) => name === token),
  };
}

export const BY_ROLE = callersWith(
  { name: 'reader', role: 'read' },
  { name: 'loader', role: 'load' },
  { name: 'keeper', role: 'admin' },
);
