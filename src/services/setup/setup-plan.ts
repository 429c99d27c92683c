/**
 * Compares a setup with the cluster state, and finds the commands that make the state match it. Pure.
 * Each command is tried on a copy of the state, so whatever the cluster would refuse is a fault of the
 * plan, and nothing has been changed by then.
 */
import { invalidArgument, RingloadError, toRingloadError } from '../../base/errors.ts';
import { RULE_FIELDS, type PathRule, type RuleChanges } from '../../base/model/path-rule.ts';
import { formatExactSize } from '../../base/units.ts';
import { scheduleOf } from '../../cluster/state/apply/apply-schedule.ts';
import { withTimes } from '../../cluster/state/snapshots/directory-filters.ts';
import { withScheduledCount } from '../../cluster/state/snapshots/snapshot-settings.ts';
import { apply } from '../../cluster/state/apply/apply.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { Command } from '../../cluster/state/commands.ts';
import { isSameLoad, rootsOf } from '../../cluster/state/records/job-record.ts';
import { changedMount, type MountRecord } from '../../cluster/state/records/mount-record.ts';
import { RulesInForce } from '../../cluster/state/rule-book.ts';
import type { ScheduleRecord } from '../../cluster/state/records/schedule-record.ts';
import { didYouMean } from '../../admin/config/nearest.ts';
import { isJsonObject } from '../../contract/strict-json.ts';
import { quoted } from '../../load/job/spec/canonical-path.ts';
import { partialLoadWarnings } from '../../load/job/report/partial-warnings.ts';
import {
  departureWarnings,
  expiryOf,
  expiryWarnings,
  loweredCountWarnings,
} from '../../load/job/snapshots/snapshot-warnings.ts';
import type { SpecBounds } from '../../load/job/spec/parse-spec.ts';
import type { JobSpec } from '../../load/job/spec/spec.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import { withInherited } from '../../stores/inner-stores.ts';
import * as entries from './entries.ts';
import { ANYONE } from '../../read/rights/principal.ts';
import type { ScheduleRequest, Setup, SetupChange, SetupEntry } from '../../contract/values.ts';
import { setup } from '../../contract/schemas/setup.ts';
import { checkLiveSwitch, type MountCommand } from '../../admin/mounts/live-switch.ts';
import { liveInsideError } from '../../load/job/listing/job-preflight.ts';

export interface PlanOptions extends SpecBounds {
  /** Remove what the setup does not have. */
  readonly prune: boolean;
  /** Switch stores to or from `writes=live` also where that affects snapshots. */
  readonly force?: boolean;
  /** The principal. It is the maker of the snapshots of a new schedule that names none. */
  readonly by?: string | undefined;
  /** The mounts of this peer's configuration. */
  readonly configured: readonly MountRecord[];
  readonly segmentMaxBytes: number;
  readonly newId: () => string;
  readonly atMs: number;
}

export interface Step {
  readonly change: SetupChange;
  readonly command: Command;
}

const SECTIONS = Object.keys(setup.properties ?? {}) as (keyof Setup)[];
const FAULT_MAX_COUNT = 20;

/** In the order of paths, so that equal states give equal files. */
export function setupOf({ mounts, rules, schedules }: ClusterState): Setup {
  const sorted = <T>(all: Iterable<T>, key: (each: T) => string): T[] =>
    [...all].sort((a, b) => (key(a) < key(b) ? -1 : 1));
  const lasting = [...rules.values()].map(entries.lastingRule).filter(hasFields);
  return {
    mounts: sorted(mounts.values(), ({ path }) => path).map(entries.mountEntry),
    rules: sorted(lasting, ({ path }) => path).map(entries.ruleEntry),
    schedules: sorted(schedules.values(), ({ spec }) => rootsOf(spec).join('\n')).map((each) =>
      entries.scheduleEntry(each as ScheduleRecord<JobSpec>),
    ),
  };
}

/** @throws invalid_argument with a line for each fault: `rules[2].ttl: …` */
export function planSetup(state: ClusterState, given: SetupEntry, options: PlanOptions): Step[] {
  return new SetupPlan(state, options).stepsTo(given);
}

/** What was read of an entry, and its place in the setup. */
interface Placed<T> {
  readonly value: T;
  readonly place: string;
  readonly entry: SetupEntry;
}

class SetupPlan {
  readonly #options: PlanOptions;
  readonly #steps: Step[] = [];
  readonly #faults: string[] = [];
  /** After the steps so far. */
  #state: ClusterState;

  constructor(state: ClusterState, options: PlanOptions) {
    this.#state = state;
    this.#options = options;
  }

  stepsTo(given: SetupEntry): Step[] {
    this.#checkSections(given);
    const isSamePath = (a: { path: string }, b: { path: string }): boolean => a.path === b.path;
    const mounts = this.#read(given, 'mounts', entries.parseMountEntry, isSamePath);
    const areMountsKnown = this.#faults.length === 0;
    const rules = this.#read(given, 'rules', entries.parseRuleEntry, isSamePath);
    const schedules = this.#read(
      given,
      'schedules',
      (entry) => entries.parseScheduleEntry(entry, this.#options),
      (a, b) => isSameLoad(a.spec, b.spec),
    );
    // Otherwise every path below a faulty mount would be a fault, too.
    if (areMountsKnown) {
      const { prune } = this.#options;
      if (prune) this.#pruneSchedules(schedules.map(({ value }) => value));
      if (prune) this.#pruneRules(rules.map(({ value }) => value.path));
      const whole = withInherited(
        mounts.map(({ value }) => value),
        [...this.#options.configured, ...this.#state.mounts.values()],
      );
      for (const [at, each] of mounts.entries())
        this.#attempt(each, () => this.#setMount(changedMount(each.value, whole[at] ?? {})));
      // This ends the schedules below them, so those of the setup are set afterwards.
      if (prune) this.#pruneMounts(mounts.map(({ value }) => value.path));
      for (const each of rules) this.#attempt(each, () => this.#setRule(each.value));
      for (const each of schedules) this.#attempt(each, () => this.#setSchedule(each.value));
    }
    if (this.#faults.length === 0) return this.#steps;
    const moreCount = this.#faults.length - FAULT_MAX_COUNT;
    const more = moreCount > 0 ? [`and ${moreCount} more faults`] : [];
    throw invalidArgument([...this.#faults.slice(0, FAULT_MAX_COUNT), ...more]);
  }

  #checkSections(given: SetupEntry): void {
    const names = SECTIONS.join(', ');
    if (Object.keys(given).length === 0) this.#faults.push(`the setup has none of ${names}`);
    for (const name of Object.keys(given)) {
      if (SECTIONS.some((known) => known === name)) continue;
      const hint = didYouMean(name, SECTIONS) || `: use ${names}`;
      const place = /^[\w-]{1,40}$/.test(name) ? `${name}: ` : '';
      this.#faults.push(`${place}section ${quoted(name)} is unknown${hint}`);
    }
  }

  #read<T>(
    given: SetupEntry,
    section: (typeof SECTIONS)[number],
    parse: (entry: SetupEntry) => T,
    isSame: (a: T, b: T) => boolean,
  ): Placed<T>[] {
    const list = given[section] ?? [];
    const read: Placed<T>[] = [];
    if (!Array.isArray(list)) {
      this.#faults.push(`${section}: must be a list, whose entries begin with '- path: …'`);
      return read;
    }
    for (const [index, entry] of list.entries()) {
      const place = `${section}[${index}]`;
      if (!isJsonObject(entry)) {
        this.#faults.push(`${place}: must have names and values, such as 'path: s3://bucket'`);
        continue;
      }
      this.#attempt({ place, entry }, () => {
        const value = parse(entry);
        const twin = read.find((other) => isSame(other.value, value));
        if (twin) throw invalidArgument(`${twin.place} has the same path: make one entry of both`);
        read.push({ value, place, entry });
      });
    }
    return read;
  }

  /** Notes a refusal as a fault of the entry, or of the field that the refusal names first. */
  #attempt({ place, entry }: Omit<Placed<unknown>, 'value'>, work: () => void): void {
    try {
      work();
    } catch (thrown) {
      if (!(thrown instanceof RingloadError)) throw toRingloadError(thrown);
      const words = thrown.message.split(/[^\w-]+/, 2);
      const field = words.find((word) => Object.hasOwn(entry, word));
      this.#faults.push(`${place}${field === undefined ? '' : `.${field}`}: ${thrown.message}`);
    }
  }

  #add(change: SetupChange, command: Command, warnings: readonly string[] = []): void {
    const { state, result } = apply(this.#state, command);
    if (!result.ok) throw new RingloadError(result.error.code, result.error.message);
    this.#state = state;
    this.#steps.push({ change: { ...change, ...(warnings.length > 0 && { warnings }) }, command });
  }

  #setMount(mount: MountRecord): void {
    const { path } = mount;
    const known = this.#state.mounts.get(path);
    const change = changeOf(
      'mount',
      path,
      known && entries.mountEntry(known),
      entries.mountEntry(mount),
    );
    if (!change) return;
    const changes = Object.fromEntries(change.fields.map((name) => [name, mount[name] ?? null]));
    const command: MountCommand = known
      ? { kind: 'mount.set', path, changes }
      : { kind: 'mount.add', mount };
    const { configured, force = false } = this.#options;
    const warning = checkLiveSwitch({ state: this.#state, configured, force }, command);
    this.#add(change, command, warning === undefined ? [] : [warning]);
  }

  /** A rule without fields is removed. */
  #setRule(rule: PathRule): void {
    const { path } = rule;
    const known = entries.lastingRule(this.#state.rules.get(path) ?? { path });
    const [before, after] = [known, rule].map((each) =>
      hasFields(each) ? entries.ruleEntry(each) : undefined,
    );
    const change = changeOf('rule', path, before, after);
    if (!change) return;
    if (after) this.#requireMounted(path);
    const fields = RULE_FIELDS.filter((name) => !isEqual(known[name], rule[name]));
    const changes: RuleChanges = Object.fromEntries(
      fields.map((name) => [name, rule[name] ?? null]),
    );
    const warnings = expiryWarnings(this.#state, expiryOf(changes), [path]);
    this.#add(change, { kind: 'rule.set', path, changes }, warnings);
  }

  #setSchedule(given: ScheduleRequest): void {
    const { configured, segmentMaxBytes, newId, atMs, by } = this.#options;
    const { spec } = given;
    const known = scheduleOf(this.#state, spec) as ScheduleRequest | undefined;
    const isAdopted = spec.snapshot ?? (!known && by !== ANYONE.name);
    const owner = spec.owner ?? known?.spec.owner ?? (isAdopted ? by : undefined);
    const owned = owner ? { ...spec, owner } : spec;
    const settings = { ...given, spec: withScheduledCount(this.#state, owned, known?.spec) };
    const before = known && entries.scheduleEntry(known);
    const change = changeOf('schedule', spec.path, before, entries.scheduleEntry(settings));
    if (!change) return;
    const mounts = [...this.#state.mounts.values(), ...configured];
    const rules = new RulesInForce(
      () => this.#state,
      () => mounts,
    );
    for (const path of rootsOf(spec)) {
      this.#requireMounted(path);
      if (rules.freshnessOf(path) !== 'skip') continue;
      throw invalidArgument(`path ${quoted(path)} has the freshness skip, so it is never cached`);
    }
    const inside = spec.snapshot && rules.live.inside(spec.path);
    if (inside) throw liveInsideError(spec.path, inside);
    if (spec.segmentSizeBytes > segmentMaxBytes) {
      const rule = `is more than a cache file holds: at most ${formatExactSize(segmentMaxBytes)}`;
      throw invalidArgument(`segmentSize ${spec.segmentSizeBytes} ${rule}`);
    }
    const warnings = [
      ...departureWarnings(this.#state, withTimes(this.#state, spec, atMs)),
      ...partialLoadWarnings(this.#state, spec),
      ...loweredCountWarnings(this.#state, settings.spec),
    ];
    this.#add(change, { kind: 'schedule.set', id: newId(), settings, atMs }, warnings);
  }

  #requireMounted(path: string): void {
    const mounts = [...this.#state.mounts.values(), ...this.#options.configured];
    if (mounts.some((mount) => isAtOrBelow(mount.path, path))) return;
    throw invalidArgument(`path ${quoted(path)} is in no store: add one to 'mounts:'`);
  }

  #pruneSchedules(kept: readonly ScheduleRequest[]): void {
    for (const { id, spec } of this.#state.schedules.values()) {
      if (kept.some((each) => isSameLoad(each.spec, spec))) continue;
      this.#add(removalOf('schedule', spec.path), { kind: 'schedule.remove', id });
    }
  }

  #pruneRules(kept: readonly string[]): void {
    for (const path of this.#state.rules.keys()) if (!kept.includes(path)) this.#setRule({ path });
  }

  #pruneMounts(wanted: readonly string[]): void {
    const { configured, atMs } = this.#options;
    const kept = configured.map(({ path }) => path);
    for (const path of this.#state.mounts.keys()) {
      if (wanted.includes(path)) continue;
      this.#add(removalOf('mount', path), { kind: 'mount.remove', path, kept, atMs });
    }
  }
}

/** Undefined if the entries are equal. */
function changeOf(
  kind: SetupChange['kind'],
  path: string,
  before: SetupEntry | undefined,
  after: SetupEntry | undefined,
): SetupChange | undefined {
  if (!after) return before && removalOf(kind, path);
  if (!before) return { action: 'add', kind, path, fields: [] };
  const names = Object.keys({ ...before, ...after });
  const fields = names.filter((name) => !isEqual(before[name], after[name]));
  return fields.length === 0 ? undefined : { action: 'change', kind, path, fields };
}

function removalOf(kind: SetupChange['kind'], path: string): SetupChange {
  return { action: 'remove', kind, path, fields: [] };
}

function isEqual(a: unknown, b: unknown): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

function hasFields(rule: PathRule): boolean {
  return Object.keys(rule).length > 1;
}
