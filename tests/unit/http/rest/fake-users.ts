/** A cluster without users, which takes every change. */
import type { HttpServices } from '../../../../src/http/rest/services.ts';

export const FAKE_USERS: HttpServices['users'] = {
  list: async () => ({ users: [], stale: false }),
  add: async ({ name }) => ({
    made: { name, id: '3f9c01b27a44', madeAtMs: 0, token: 'rl_new' },
    rights: { role: 'read' },
  }),
  set: async ({ name }) => ({ name, role: 'read', limits: {}, credentials: [] }),
  revoke: async () => undefined,
};
