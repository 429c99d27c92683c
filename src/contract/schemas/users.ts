/** Responses of the routes for users. */
import {
  choice,
  count,
  flag,
  listOf,
  named,
  object,
  optional,
  text,
  yes,
} from '../../base/model/json-schema.ts';
import { ROLES } from '../../read/rights/principal.ts';

const about = {
  id: { ...text, description: 'of a key pair, its access key id' },
  label: optional(text),
  madeAtMs: count,
  expiresAtMs: optional(count),
};

export const user = named('User', {
  name: text,
  role: choice(ROLES),
  paths: optional(listOf(text), 'absent: all paths'),
  loadPaths: optional(listOf(text), 'present if it has the role load only on these'),
  limits: object({
    maxKept: optional(text),
    maxJobs: optional(text),
    maxSchedules: optional(text),
  }),
  credentials: listOf(object({ ...about, kind: choice(['token', 'key']) })),
  inFile: optional(yes, 'it is in the access file of this peer, whose tokens are not listed'),
});

export const userList = named('UserList', { users: listOf(user), stale: flag });

export const newCredential = named('NewCredential', {
  name: text,
  ...about,
  token: optional(text, 'shown only this once'),
  secretAccessKey: optional(text, 'shown only this once'),
});

export const revoked = named('Revoked', { name: text, id: optional(text) });
