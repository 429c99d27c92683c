/** Routes for the users that live in the cluster: `/v1/users`. */
import * as z from 'zod';
import { accessPath, NAME_RULE, PRINCIPAL_NAME } from '../../../auth/access-file.ts';
import { limitsIn } from '../../../auth/cluster-users.ts';
import type { Stated } from '../../../auth/edit-access-file.ts';
import { PATH_FIELDS, rightsText } from '../../../auth/rights.ts';
import { durationOf } from '../../../base/model/path-rule.ts';
import { ANYONE_NAME } from '../../../base/model/principal-limits.ts';
import * as schemas from '../../../contract/schemas/users.ts';
import { fields, flag, pathText, present, text } from '../../../load/job/spec/fields.ts';
import { ROLES } from '../../../read/rights/principal.ts';
import { json, route, type Route } from '../route.ts';

const PATH_MAX_COUNT = 100;
const LIFETIME_MAX_MS = 3660 * 86_400_000;

const right = { role: 'admin', paths: 'all', isLocalIfOpen: true } as const;
const name = text.regex(PRINCIPAL_NAME, `must be ${NAME_RULE}`).meta({ examples: ['ann'] });
const LIST_RULE = `must be a list of 1 to ${PATH_MAX_COUNT} paths`;
const paths = z
  .array(pathText, LIST_RULE)
  .min(1, LIST_RULE)
  .max(PATH_MAX_COUNT, LIST_RULE)
  .optional();

const USER = {
  name: name.refine((it) => it !== ANYONE_NAME, 'stands for callers without a token'),
  role: z.enum(ROLES, `must be ${ROLES.join(', ')}`).optional(),
  paths: paths.describe('where that role holds; default: all paths'),
  read: paths.describe('paths with the role read'),
  load: paths.describe('paths with the role load'),
  maxKept: text.optional().describe('a size, or none'),
  maxJobs: text.optional().describe('a number, or none'),
  maxSchedules: text.optional().describe('a number, or none'),
};

export const USER_ROUTES = [
  route('GET /v1/users', {
    right,
    summary: 'List the users, with their roles, limits, tokens and key pairs, but no secrets',
    output: { 200: json(schemas.userList, 'the users') },
    run: (_, { services }) => services.users.list(),
  }),

  route('POST /v1/users/credentials', {
    right,
    change: 'unkeyed',
    summary: 'Make a token or a key pair. A new user needs a role, and a known one keeps its roles',
    body: fields('CredentialRequest', {
      ...USER,
      kind: z.enum(['token', 'key'], 'must be token or key'),
      label: text.regex(/^\P{C}{1,100}$/u, 'must be 1 to 100 printable characters').optional(),
      expires: text
        .transform((it) => (/^[\d.]+$/.test(it) ? NaN : Math.round(durationOf(it))))
        .refine((ms) => ms >= 1000 && ms <= LIFETIME_MAX_MS, 'must be a duration from 1s to 3660d')
        .optional()
        .meta({ examples: ['90d'] })
        .describe('after how long it ends; default: never'),
    }),
    output: { 200: json(schemas.newCredential, 'made') },
    run: async ({ body }, { services, note }) => {
      const { kind, label, expires: lifetimeMs } = body;
      const { rights, made } = await services.users.add({
        ...statedIn(body),
        kind,
        label,
        lifetimeMs,
      });
      const details = `new ${kind} ${made.id}, with the role ${rightsText(rights)}`;
      note({ action: 'user', subject: made.name, details });
      return made;
    },
  }),

  route('POST /v1/users/set', {
    right,
    change: 'keyed',
    summary: 'Replace the roles of a user, or change its limits. Its tokens stay',
    body: fields('UserRequest', {
      ...USER,
      allPaths: flag
        .optional()
        .describe('true: the role holds on all paths, not only on those that the user has'),
    }),
    output: { 200: json(schemas.user, 'changed') },
    run: async ({ body }, { services, attempt, note }) => {
      const user = await services.users.set(statedIn(body), body.allPaths === true, attempt);
      note({ action: 'user', subject: user.name, details: rightsText(user) });
      return user;
    },
  }),

  route('POST /v1/users/revoke', {
    right,
    change: 'keyed',
    summary: 'End a token or a key pair, or remove a user with all of them',
    body: fields('RevokeRequest', {
      name,
      id: text
        .regex(/^\w{1,64}$/, 'must be an id from the list of users')
        .optional()
        .describe('absent: the user is removed'),
    }),
    output: { 200: json(schemas.revoked, 'revoked') },
    run: async ({ body }, { services, attempt, note }) => {
      await services.users.revoke(body.name, body.id, attempt);
      note({
        action: 'user',
        subject: body.name,
        details: body.id ? `revoked ${body.id}` : 'removed',
      });
      return present(body);
    },
  }),
] satisfies readonly Route[];

/** @throws invalid_argument */
function statedIn(body: {
  readonly [Field in keyof typeof USER]: z.output<(typeof USER)[Field]>;
}): Stated {
  const { role, maxKept, maxJobs, maxSchedules } = body;
  const lists = PATH_FIELDS.map((field) => [field, body[field]?.map(accessPath)] as const);
  return {
    name: body.name,
    rights: present({ role, ...Object.fromEntries(lists) }),
    limits: limitsIn(present({ maxKept, maxJobs, maxSchedules })),
  };
}
