/** Routes for the cluster: members, audit, history, checks, reports for support, mounts. */
import * as z from 'zod';
import { invalidArgument, RingloadError } from '../../../base/errors.ts';
import { isUuid, peerId, type PeerId } from '../../../base/ids.ts';
import { PLACEMENTS } from '../../../base/model/placement.ts';
import { quoted } from '../../../load/job/spec/canonical-path.ts';
import type { Use } from '../access/use.ts';
import { boolean, json, route, whole, type Route } from '../route.ts';
import { isPrincipal } from '../../../cluster/state/shares.ts';
import { formatExactDuration } from '../../../base/units.ts';
import { RESTART_MAX_MS } from '../../../cluster/state/planned-restarts.ts';
import { durationOf } from '../../../base/model/path-rule.ts';
import { fields, flag, present, text } from '../../../load/job/spec/fields.ts';
import * as schemas from '../../../contract/schemas/cluster.ts';
import {
  HISTORY_MAX_COUNT,
  type SentSettings,
  type CheckResult,
  type MountAnswer,
} from '../../../contract/values.ts';
import type { JsonObject } from '../../../contract/strict-json.ts';
import { mayUse, partsOf, textFor, type Principal } from '../../../read/rights/principal.ts';

const member = z.string().transform(memberOf);
const MEMBER_RULE = "must be a member's id";
const memberId = z
  .string(MEMBER_RULE)
  .toLowerCase()
  .refine(isUuid, MEMBER_RULE)
  .meta({ format: 'uuid' })
  .transform(peerId);
const ACTIONS_ON_MEMBERS = ['transfer', 'remove', 'restart', 'recover', 'placement'];

export const forceSwitch = boolean(false).describe(
  'true switches a store to or from `writes=live` also where that affects snapshots',
);

export const CLUSTER_ROUTES = [
  route('GET /v1/cluster', {
    right: { role: 'read', paths: 'own' },
    summary:
      'Show members, leader and ring. The header `Ringload-Body-Max-Bytes` has the size of the largest request body that this peer takes',
    output: { 200: json(schemas.cluster, 'cluster') },
    run: async (_, { services, caller, ctx }) => {
      ctx.set('Ringload-Body-Max-Bytes', String(services.limits.bodyMaxBytes));
      const view = await services.cluster.view();
      if (caller.paths === undefined) return view;
      const snapshotsAtRisk = view.snapshotsAtRisk?.filter(({ root }) => mayUse(caller, root));
      // They name mounts, and other paths are not told to a caller with paths of its own.
      return {
        ...view,
        differences: [],
        troubles: [],
        ...(view.ailments && { ailments: [] }),
        ...(snapshotsAtRisk && { snapshotsAtRisk }),
        ...(view.keptPaths && {
          keptPaths: view.keptPaths.filter(({ path }) => mayUse(caller, path)),
        }),
        ...(view.nextSnapshots && {
          nextSnapshots: view.nextSnapshots.filter(({ path }) => mayUse(caller, path)),
        }),
        ...(view.failedLoads && { failedLoads: checksFor(caller, view.failedLoads) }),
      };
    },
  }),

  route('GET /v1/cluster/audit', {
    right: { role: 'admin', paths: 'own' },
    summary: 'List the last 1,000 changes that clients made, with who made them',
    output: { 200: json(schemas.audit, 'changes, oldest first') },
    run: async (_, { services, caller }) => {
      const view = await services.audit.view();
      const entries = view.entries.filter(
        ({ who, action, subject }) =>
          who === caller.name || ACTIONS_ON_MEMBERS.includes(action) || mayUse(caller, subject),
      );
      return { ...view, entries };
    },
  }),

  route('POST /v1/cluster/transfer', {
    right: { role: 'admin', paths: 'none' },
    change: 'unkeyed',
    summary: 'Make another member the leader',
    body: fields('TransferRequest', { to: memberId }),
    output: { 200: json(schemas.transferred, 'the new leader') },
    run: async ({ body: { to } }, { services, note }) => {
      await services.cluster.transferLeadership(to);
      note({ action: 'transfer', subject: to });
      return { to };
    },
  }),

  route('POST /v1/cluster/restart', {
    right: { role: 'admin', paths: 'none' },
    change: 'keyed',
    summary:
      'Plan a restart, during which nothing is copied for the member. Refused if a snapshot needs the member',
    body: fields('RestartRequest', {
      member: memberId.optional().describe('absent: each member, one at a time'),
      within: text
        .transform(durationOf)
        .refine(
          (ms) => ms <= RESTART_MAX_MS,
          `must be a duration of at most ${formatExactDuration(RESTART_MAX_MS)}`,
        )
        .transform(Math.round)
        .meta({ examples: ['15m'] })
        .describe('the time in which it is back; 0s ends the plan'),
    }),
    output: { 200: json(schemas.restartPlanned, 'planned') },
    run: async ({ body: { member: id, within: withinMs } }, { services, attempt, note }) => {
      await services.cluster.planRestart(id, withinMs, attempt);
      note({
        action: 'restart',
        subject: id ?? 'all members',
        details: withinMs > 0 ? `within ${formatExactDuration(withinMs)}` : 'cancelled',
      });
      return { withinMs };
    },
  }),

  route('DELETE /v1/cluster/members/:id', {
    right: { role: 'admin', paths: 'none' },
    change: 'keyed',
    summary: 'Drain and remove a member',
    input: {
      id: member.describe('a UUID'),
      force: boolean(false).describe('true removes a dead member without a drain'),
    },
    output: { 200: json(schemas.removed, 'removed') },
    run: async ({ id, force }, { services, attempt, note }) => {
      await services.cluster.remove(id, { force }, attempt);
      note({ action: 'remove', subject: id, ...(force && { details: 'force' }) });
      return { removed: id };
    },
  }),

  route('POST /v1/cluster/placement', {
    right: { role: 'admin', paths: 'none' },
    change: 'keyed',
    summary: 'Spread copies over zones, or stop doing so. Data moves from peer to peer',
    body: fields('PlacementRequest', {
      placement: z.enum(PLACEMENTS, `must be ${PLACEMENTS.join(' or ')}`),
      dryRun: flag.optional().transform(Boolean).describe('true only shows what would move'),
    }),
    output: { 200: json(schemas.placementChange, 'what moves') },
    run: async ({ body: { placement, dryRun } }, { services, attempt, note }) => {
      const change = await services.cluster.place(placement, dryRun, attempt);
      if (!dryRun) note({ action: 'placement', subject: placement });
      return change;
    },
  }),

  route('GET /v1/cluster/recovery', {
    right: { role: 'admin', paths: 'none', isLocalIfOpen: true },
    summary:
      'Show which members a recovery would keep and remove. Fails with `conflict` while a quorum is reachable',
    output: { 200: json(schemas.recoveryPlan, 'the plan') },
    run: (_, { services }) => services.cluster.recover(),
  }),

  route('POST /v1/cluster/recovery', {
    right: { role: 'admin', paths: 'none', isLocalIfOpen: true },
    change: 'unkeyed',
    summary:
      'Make a cluster of the survivors after the quorum is lost. Acknowledged changes may be lost. Without a token, only from the host of the peer',
    body: fields('RecoveryRequest', {
      lost: z
        .array(memberId, 'must be a list of ids')
        .describe('the ids of all lost members of the plan'),
    }),
    output: { 200: json(schemas.recoveryPlan, 'the recovery is durable; a leader follows') },
    run: async ({ body: { lost } }, { services, note }) => {
      const plan = await services.cluster.recover(lost);
      note({ action: 'recover', subject: plan.sourceId, details: `without ${lost.join(' ')}` });
      return plan;
    },
  }),

  route('GET /v1/self', {
    right: { role: 'read', paths: 'none' },
    summary: 'Show this peer. Works without a quorum',
    output: { 200: json(schemas.self, 'this peer') },
    run: (_, { services }) => services.cluster.self(),
  }),

  route('GET /v1/whoami', {
    right: { role: 'read', paths: 'none' },
    summary:
      'Show the principal of the caller, with its roles, paths and limits. Works without a quorum',
    input: { key: z.string().optional().describe('the id of a key pair') },
    output: { 200: json(schemas.caller, 'the caller') },
    run: ({ key }, { caller, deps }) => {
      const hasKey = key === undefined ? key : deps.services.hasKey?.(key) === true;
      const { name, role, paths, loadPaths, limits } = caller;
      return {
        name,
        hasToken: isPrincipal(name),
        role,
        ...present({ hasKey, paths, loadPaths, limits }),
      };
    },
  }),

  route('GET /v1/history', {
    right: { role: 'read', paths: 'none' },
    summary:
      'Show what each peer read and loaded in the last hour, in steps of 10 seconds. Works without a quorum',
    input: {
      steps: whole(`must be 1 to ${HISTORY_MAX_COUNT}`, 1, HISTORY_MAX_COUNT)
        .default(HISTORY_MAX_COUNT)
        .describe(`only this many of the newest steps, 1 to ${HISTORY_MAX_COUNT}`),
    },
    output: { 200: json(schemas.history, 'amounts per step, newest last') },
    run: ({ steps }, { services }) => services.history.view(steps),
  }),

  route('POST /v1/doctor', {
    right: { role: 'admin', paths: 'own' },
    summary:
      'Let every peer check itself: disks, limits, stores, the connections to the others, and what is open to whom. Takes 10 seconds at most',
    output: {
      200: json(schemas.checks, 'what is wrong, what could be better, and what is in order'),
    },
    run: async (_, { services, caller }) => {
      const { cluster, peers, ...rest } = await services.doctor.run(caller);
      return {
        ...rest,
        cluster: checksFor(caller, cluster),
        peers: peers.map((peer) => ({ ...peer, checks: checksFor(caller, peer.checks) })),
      };
    },
  }),

  route('GET /v1/doctor/faults', {
    right: { role: 'read', paths: 'own' },
    summary:
      'List what `POST /v1/doctor` finds wrong, from a run that is up to 30 seconds old and measures no speeds. Only an admin gets the details',
    output: { 200: json(schemas.faults, 'what is wrong') },
    run: async (_, { services, caller }) => ({
      faults: faultsFor(caller, await services.doctor.faults()),
    }),
  }),

  route('GET /v1/support', {
    right: { role: 'admin', paths: 'all' },
    summary: 'Return the last log lines, metrics, settings and state of a peer, without secrets',
    input: { peer: member.optional().describe('id of a member; absent: the peer that is asked') },
    output: { 200: json(schemas.peerReport, 'files') },
    run: ({ peer }, { services }) => services.support.report(peer),
  }),

  route('GET /v1/mounts', {
    right: { role: 'read', paths: 'own' },
    summary: 'List the stores, and whether each peer can use them',
    output: { 200: json(schemas.mountList, 'mounts') },
    run: async (_, { services, caller }) => {
      const list = await services.mounts.list();
      const shown = list.mounts
        .filter(({ path }) => partsOf(caller, path).length > 0)
        .map((mount) => ({
          ...mount,
          // The reason is the error of the last request to the store, whoever caused it.
          peers: mount.peers.map((peer) =>
            peer.reason === undefined ? peer : { ...peer, reason: textFor(caller, peer.reason) },
          ),
        }));
      return { ...list, mounts: shown };
    },
  }),

  route('POST /v1/mounts', {
    right: { role: 'admin', paths: 'own' },
    change: 'keyed',
    summary:
      'Add a store (a bucket, or a prefix of it) on all peers. Inside another store, it takes the endpoint and the credentials of that one, unless it names an endpoint',
    input: {
      force: forceSwitch.describe(
        'true also adds a store that no peer can use, or one that switches snapshots to or from `writes=live`',
      ),
    },
    body: { schema: () => schemas.mount, parse: mountOf },
    output: { 200: json(schemas.mountAnswer, 'in force') },
    run: async ({ body: { path, settings }, force }, call) =>
      noted(
        call,
        await call.services.mounts.add(ownStore(call, path), settings, call.attempt, force),
      ),
  }),

  route('PATCH /v1/mounts', {
    right: { role: 'admin', paths: 'own' },
    change: 'keyed',
    summary: 'Change settings of a store of the cluster',
    input: { force: forceSwitch },
    body: { schema: () => schemas.mountChange, parse: mountOf },
    output: { 200: json(schemas.mountAnswer, 'in force') },
    run: async ({ body: { path, settings }, force }, call) =>
      noted(
        call,
        await call.services.mounts.set(ownStore(call, path), settings, call.attempt, force),
      ),
  }),

  route('DELETE /v1/mounts', {
    right: { role: 'admin', paths: 'own' },
    change: 'keyed',
    summary:
      'Remove a store from the cluster. Its loads end, and its cached data is freed; the data in the store does not change',
    input: { path: z.string().describe('path of the store') },
    output: { 200: json(schemas.mountRemoved, 'removed') },
    run: async ({ path }, call) => {
      const response = await call.services.mounts.remove(ownStore(call, path), call.attempt);
      if (response.removed) call.note({ action: 'mount', subject: path, details: 'removed' });
      return response;
    },
  }),
] satisfies readonly Route[];

/** @throws not_found if the text is not an id, because then no member can have it */
function memberOf(given: string): PeerId {
  const id = given.toLowerCase();
  if (isUuid(id)) return peerId(id);
  throw new RingloadError('not_found', `no member has the id ${quoted(id)}`);
}

function mountOf({ path, ...settings }: JsonObject): { path: string; settings: SentSettings } {
  if (typeof path === 'string') return { path, settings };
  throw invalidArgument('field path must be the path of a store, such as s3://bucket/data');
}

/** The refusal does not repeat the path, because a key may have been typed into it. */
function ownStore({ caller }: Use, path: string): string {
  if (mayUse(caller, path)) return path;
  const own = caller.paths?.join(', ') ?? '';
  throw new RingloadError('forbidden', `${caller.name} may only add stores below ${own}`);
}

function noted({ note }: Use, response: MountAnswer): MountAnswer {
  const { path, ...settings } = response.mount;
  note({ action: 'mount', subject: path, details: JSON.stringify(settings) });
  return response;
}

function checksFor<Check extends Pick<CheckResult, 'path' | 'text'>>(
  caller: Principal,
  checks: readonly Check[],
): readonly Check[] {
  return checks
    .filter(({ path }) => path === undefined || mayUse(caller, path))
    .map((check) => ({ ...check, text: textFor(caller, check.text) }));
}

/** A caller is also told that a store around its paths has a fault. Only an admin learns what a fault is. */
function faultsFor(caller: Principal, all: readonly CheckResult[]): readonly CheckResult[] {
  const isAdmin = caller.role === 'admin';
  const untold = all.filter(({ path }) =>
    path === undefined || mayUse(caller, path) ? !isAdmin : partsOf(caller, path).length > 0,
  );
  const vague = [...new Set(untold.map(({ subject }) => subject))].map((subject): CheckResult => ({
    level: 'wrong',
    subject,
    text: `the check "${subject}" has found a fault`,
    remedy: 'ask an admin to run: ringload doctor',
  }));
  return [...(isAdmin ? checksFor(caller, all) : []), ...vague];
}
