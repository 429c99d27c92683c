/** The client's calls about schedules, snapshots and the setup. */
import type { FileChange, SnapshotDiff } from '../base/model/reports/file-changes.ts';
import type { PlacementKind } from '../base/model/placement.ts';
import { placementChange } from '../contract/schemas/cluster.ts';
import * as setup from '../contract/schemas/setup.ts';
import * as snapshots from '../contract/schemas/snapshots.ts';
import type { PeerCaller } from './peer-caller.ts';
import { ifNotFound } from './responses.ts';
import { call, readReport, send, sender, type Routes } from './route-calls.ts';
import type { EndedTag } from '../retention/cache-report.ts';
import type { SetupEntry } from '../contract/values.ts';

/** A check looks at every file, and each store of a setup waits for all peers. */
const LONG = { timeoutMs: 600_000 };

export const scheduleCalls = (caller: PeerCaller) => ({
  set: (body: Routes['POST /v1/schedules']['body']) =>
    send(caller, call('POST /v1/schedules', setup.scheduleAccepted, {}, body)),
  list: async () => {
    const request = call('GET /v1/schedules', setup.scheduleList, {});
    return (await send(caller, request)).schedules;
  },
  remove: async (id: string) => {
    await send(caller, call('DELETE /v1/schedules/:id', setup.scheduleRemoved, { id }));
  },
});

export const snapshotCalls = (caller: PeerCaller) => ({
  list: async (path?: string, check = false, frees = false) => {
    const input = { path, check: `${check}`, ...(frees && { frees: 'true' }) };
    return send(
      caller,
      call('GET /v1/snapshots', snapshots.snapshotList, input),
      check ? LONG : {},
    );
  },
  /** The snapshot that an id, a number or a tag means. It works without a leader. Undefined: there is none. */
  named: async (path: string, id: string) => {
    const request = call('GET /v1/snapshots', snapshots.snapshotList, { path, id });
    return (await send(caller, request)).snapshots.at(0);
  },
  /** As `named`, with whether a leader has confirmed it. */
  lookUp: (input: { readonly path: string; readonly id: string }) =>
    send(caller, call('GET /v1/snapshots', snapshots.snapshotList, input)),
  /** Those that reads at and below the path get now. A peer of 0.9.0 tells none. */
  shown: async (path: string) => {
    const request = call('GET /v1/snapshots/shown', snapshots.shownSnapshots, { path });
    return (await send(caller, request).catch(ifNotFound))?.snapshots ?? [];
  },
  /** The training jobs that have a name. It works without a leader. */
  jobs: (input: Routes['GET /v1/snapshots/jobs']['input'] = {}) =>
    send(caller, call('GET /v1/snapshots/jobs', snapshots.namedJobList, input)),
  startJob: sender(caller, 'POST /v1/snapshots/jobs/start', snapshots.namedJobStarted),
  reportJob: sender(caller, 'POST /v1/snapshots/jobs/report', snapshots.namedJobReported),
  forgetJob: sender(caller, 'POST /v1/snapshots/jobs/forget', snapshots.namedJobsForgotten),
  rollBack: sender(caller, 'POST /v1/snapshots/rollback', snapshots.snapshot),
  /** It first looks for every file of the snapshot. */
  promote: (body: Routes['POST /v1/snapshots/promote']['body']) =>
    send(caller, call('POST /v1/snapshots/promote', snapshots.snapshot, {}, body), LONG),
  handOver: sender(caller, 'POST /v1/snapshots/hand-over', snapshots.snapshot),
  /** Resolves with the ids. @param onEndedTags gets the tags that have ended with these snapshots, if any have */
  remove: async (
    body: Routes['POST /v1/snapshots/remove']['body'],
    onEndedTags?: (tags: readonly EndedTag[]) => void,
  ) => {
    const request = call('POST /v1/snapshots/remove', snapshots.snapshotsRemoved, {}, body);
    const { removed, endedTags } = await send(caller, request);
    if (endedTags) onEndedTags?.(endedTags);
    return removed;
  },
  tag: sender(caller, 'POST /v1/snapshots/tag', snapshots.snapshot),
  untag: sender(caller, 'POST /v1/snapshots/untag', snapshots.snapshotUntagged),
  /**
   * Passes the files that differ between two snapshots to `onChanges`, page by page, and resolves with the totals.
   * @param request `to` defaults to `current`, and `from` to the snapshot that was current when that one was published
   */
  diff: (
    {
      limit,
      ...request
    }: Omit<Routes['GET /v1/snapshots/diff']['input'], 'limit'> & {
      readonly limit?: number | undefined;
    },
    onChanges?: (changes: readonly FileChange[]) => void | Promise<void>,
  ): Promise<SnapshotDiff> => {
    const input = { ...request, limit: limit?.toString() };
    let count = 0;
    return readReport(
      caller,
      call('GET /v1/snapshots/diff', snapshots.diffEvent, input),
      async (line) => {
        // The peer repeats its last line while it has no new one.
        if (!('changes' in line) || line.offset !== count) return;
        count += line.changes.length;
        await onChanges?.(line.changes);
      },
    );
  },
  /** Takes or renews a hold. */
  hold: sender(caller, 'POST /v1/snapshots/hold', snapshots.snapshot),
  release: sender(caller, 'POST /v1/snapshots/release', snapshots.snapshotReleased),
});

export const setupCalls = (caller: PeerCaller) => ({
  export: () => send(caller, call('GET /v1/cluster/setup', setup.setupExported, {})),
  /** Changes how owners are chosen. Each peer first goes through its catalogue for up to 10 seconds. */
  place: (placement: PlacementKind, dryRun: boolean) => {
    const request = call('POST /v1/cluster/placement', placementChange, {}, { placement, dryRun });
    return send(caller, request, { timeoutMs: 60_000 });
  },
  apply: async (
    body: SetupEntry,
    { dryRun, prune, ...more }: Record<'dryRun' | 'prune', boolean> & Forced,
  ) => {
    const input = { dryRun: String(dryRun), prune: String(prune), ...forced(more) };
    const request = call('POST /v1/cluster/setup', setup.setupApplied, input, body);
    return (await send(caller, request, dryRun ? {} : LONG)).changes;
  },
});

export interface Forced {
  /** Switch a store to or from `writes=live` also where that affects snapshots. */
  readonly force?: boolean;
}

export function forced({ force }: Forced = {}): { force?: string } {
  return force === true ? { force: 'true' } : {};
}
