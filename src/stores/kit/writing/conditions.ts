/**
 * Decides what the conditions of a write are worth in a store that speaks S3, and makes them hold.
 *
 * Only AWS is trusted. Other stores may ignore a condition without a sign: Google does, MinIO did until
 * 2024, and Ceph does at the end of an upload in parts. So the peer asks for the version just before the
 * request, or before the last piece of its body. Writes to one path take turns from there to their
 * response. What reaches the store in that time by another way can be lost.
 *
 * A store may also refuse a condition that holds. Ceph takes `If-Match` only without quotes, and with
 * versioning not at all; R2 demands the quotes; SeaweedFS 4.18 refuses it for a source that was uploaded in
 * parts. Such a request is sent in the other form, and at last without the condition. That is remembered
 * for requests of its kind.
 *
 * An *exclusive* write cannot do with a comparison. It needs a store that is trusted, or that a probe has seen
 * refuse a second write of one name.
 */
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { unlessAborted } from '../../../base/stop-signal.ts';
import type { UnderStoreDependencies } from '../../dependencies.ts';
import type { CopiedRange, PutRequest, WriteField } from '../../store-writer.ts';
import { inDoubt, isUnable } from '../../write-outcome.ts';
import { bareEtag } from '../etags.ts';
import { unlessMissing } from '../failures.ts';
import type { HttpStore } from '../http-store.ts';
import { canSendAgain, sendAgain } from './kept-bodies.ts';
import { randomInt } from '../../../base/random.ts';

/** `unproven`: conditions are sent and compared. `ignored`: they are only compared. */
export type Worth = 'obeyed' | 'unproven' | 'ignored';

export function isAws(origin: string): boolean {
  return /(?:^|\.)s3[a-z0-9.-]*\.amazonaws\.com(?:\.cn)?$/.test(new URL(origin).hostname);
}

export function worthAt(origin: string): Worth {
  if (isAws(origin)) return 'obeyed';
  const { hostname } = new URL(origin);
  return /(?:^|\.)storage\.googleapis\.com$/.test(hostname) ? 'ignored' : 'unproven';
}

export interface ConditionalWrite extends Pick<
  PutRequest,
  'path' | 'fields' | 'isExclusive' | 'seenVersion'
> {
  readonly kind: 'writes' | 'uploads in parts' | 'copies' | 'copies of parts' | 'deletes';
  readonly body?: PutRequest['body'];
  /** `fields` have its condition. */
  readonly source?: CopiedRange;
}

/** Sends the write with these fields. @param beforeChange for {@link Upload.beforeChange} */
type Send<T> = (fields: readonly WriteField[], beforeChange?: () => Promise<void>) => Promise<T>;

/** How the store takes the conditions of one kind of request. */
interface Habit {
  /** `If-Match` has no quotes. */
  readonly isBare: boolean;
  /** Refusals in a row of conditions that held. */
  readonly refusedCount: number;
  /** It is not sent the conditions that match this until that time. */
  readonly without?: { readonly names: RegExp; readonly untilMs: number };
}

const USUAL: Habit = { isBare: false, refusedCount: 0 };
const OF_TARGET = /^if-(?:none-)?match$/;
const OF_SOURCE = /^x-amz-copy-source-if-/;
const OF_VERSIONS = /^(?:if-match$|x-amz-copy-source-if-)/;
/** Both forms, and the first one again: a version may have been away for the moment of one refusal. */
const REFUSED_MAX_COUNT = 3;
/** A store may be upgraded, or its bucket changed. */
const WITHOUT_MS = 3_600_000;

export class WriteConditions {
  readonly #store: Pick<HttpStore, 'stat'>;
  readonly #worth: () => Worth | Promise<Worth>;
  readonly #dependencies: UnderStoreDependencies;
  readonly #habits = new Map<string, Habit>();
  /** By path: the end of the last write that has asked for its turn. */
  readonly #turns = new Map<string, Promise<unknown>>();
  /** On the main thread: the kinds whose conditions the store has refused. */
  readonly #refusedKinds = new Set<string>();
  readonly #noteRefused: (kind: string) => Promise<void>;
  #proof: { readonly isObeyed: Promise<boolean>; readonly untilMs: number } | undefined;

  constructor(
    store: Pick<HttpStore, 'stat' | 'mount'>,
    worth: () => Worth | Promise<Worth>,
    dependencies: UnderStoreDependencies,
  ) {
    this.#store = store;
    this.#worth = worth;
    this.#dependencies = dependencies;
    this.#noteRefused = dependencies.onMainThread('refused-conditions', (kind: string) => {
      const message = 'the store refuses conditions that hold, so the peer compares versions';
      if (!this.#refusedKinds.has(kind))
        dependencies.logger.warn(message, { path: store.mount.path, kind });
      this.#refusedKinds.add(kind);
      return Promise.resolve();
    });
  }

  /** See {@link StoreWriter.conditionDoubt}. */
  async doubt(): Promise<string | undefined> {
    const kinds = [...this.#refusedKinds].join(', ');
    if (kinds !== '') return `the store refuses conditions that hold, for ${kinds}`;
    return {
      obeyed: undefined,
      unproven: 'the store is not known to obey the conditions of writes',
      ignored: 'the store ignores the conditions of writes',
    }[await this.#worth()];
  }

  /** @param probe gets a name that no file has @throws method_not_allowed unless exclusive writes are safe */
  async requireObeyed(probe: (name: string) => Promise<boolean>): Promise<void> {
    const { clock, random } = this.#dependencies;
    const worth = await this.#worth();
    if (worth === 'obeyed') return;
    if (worth === 'unproven' && clock.nowMs() >= (this.#proof?.untilMs ?? -Infinity)) {
      const isObeyed = probe(`~ringload-check-${randomInt(random, 2 ** 48)}`);
      this.#proof = { isObeyed, untilMs: clock.nowMs() + WITHOUT_MS };
      isObeyed.catch(() => (this.#proof = undefined));
    }
    if ((await this.#proof?.isObeyed) === true) return;
    const message = 'the store does not obey If-None-Match, so two writers could get the same name';
    throw new RingloadError('method_not_allowed', message);
  }

  /** See {@link StoreWriter.inTurn}. */
  async inTurn<T>(path: string, work: () => Promise<T>): Promise<T> {
    let end = (): void => undefined;
    await this.#queue(path, new Promise<void>((resolve) => (end = resolve)));
    return work().finally(end);
  }

  /** @throws ufs_changed; ufs_unavailable if a body that cannot be sent again has met the wrong form */
  async send<T>(write: ConditionalWrite, signal: AbortSignal, send: Send<T>): Promise<T> {
    if (!write.source && !has(write.fields, OF_TARGET)) return send(write.fields);
    const atOnce = (): Promise<void> => Promise.resolve();
    if (write.isExclusive === true) return send(write.fields, atOnce);
    if (write.seenVersion !== undefined) return this.#send(write, signal, send, atOnce);
    const { path } = write;
    let end = (): void => undefined;
    const ended = new Promise<void>((resolve) => (end = resolve));
    let turn: Promise<unknown> | undefined;
    const takeTurn = () => unlessAborted((turn ??= this.#queue(path, ended)), signal);
    return this.#send(write, signal, send, takeTurn).finally(end);
  }

  async #send<T>(
    write: ConditionalWrite,
    signal: AbortSignal,
    send: Send<T>,
    takeTurn: () => Promise<unknown>,
  ): Promise<T> {
    const { clock } = this.#dependencies;
    const worth = await this.#worth();
    const key = keyOf(write);
    /** The store has said that it does not implement this request, which may be for its conditions. */
    let isTrial = false;
    /** It stands in for the first comparison. */
    const seen = [write.seenVersion];
    for (let round = 1; ; round++) {
      const known = this.#habits.get(key) ?? USUAL;
      const habit = clock.nowMs() < (known.without?.untilMs ?? Infinity) ? known : USUAL;
      const isLeftOut = (name: string): boolean =>
        habit.without?.names.test(name) === true ||
        ((isTrial || worth === 'ignored') && OF_TARGET.test(name));
      const fields = write.fields.flatMap(([name, value]): WriteField[] =>
        isLeftOut(name)
          ? []
          : [[name, habit.isBare && name === 'if-match' ? bareEtag(value) : value]],
      );
      const isSourceLoose = write.source !== undefined && !has(fields, OF_SOURCE);
      const compare = async (): Promise<void> => {
        if (isSourceLoose) await this.#compareSource(write, signal);
        if (!has(write.fields, OF_TARGET)) return;
        const isSent = !write.fields.some(([name]) => OF_TARGET.test(name) && isLeftOut(name));
        if (isSent && worth === 'obeyed') return;
        await takeTurn();
        await this.#compareTarget(write, signal, seen.pop()).catch((thrown: unknown) => {
          // The keys of a mount may allow writes, and no reads.
          if (!isSent || toRingloadError(thrown).code !== 'ufs_forbidden') throw thrown;
        });
      };
      let result: T;
      try {
        result = await send(fields, compare);
      } catch (thrown) {
        const error = toRingloadError(thrown);
        if (isUnable(error) && has(fields, OF_TARGET) && canSendAgain(write.body)) {
          isTrial = true;
          continue;
        }
        const isDoubted = worth !== 'obeyed' && has(fields, OF_VERSIONS) && refuses(error, habit);
        if (!isDoubted || round > 2 * REFUSED_MAX_COUNT || !(await this.#holds(write, signal)))
          throw thrown;
        // Writes that were under way together have met the same habit.
        if ((this.#habits.get(key) ?? USUAL) === known) await this.#afterRefusal(write, habit);
        if (canSendAgain(write.body)) continue;
        throw sendAgain(error);
      }
      if (isTrial) await this.#leaveOut(write, OF_TARGET);
      else if (habit.refusedCount > 0) this.#habits.set(key, { ...habit, refusedCount: 0 });
      if (!isSourceLoose || write.source.path === write.path) return result;
      return this.#compareSource(write, signal).then(
        () => result,
        (thrown: unknown) => Promise.reject(inDoubt(thrown)),
      );
    }
  }

  async #afterRefusal(write: ConditionalWrite, habit: Habit): Promise<void> {
    const refusedCount = habit.refusedCount + 1;
    if (refusedCount >= REFUSED_MAX_COUNT) return this.#leaveOut(write, OF_VERSIONS);
    this.#habits.set(keyOf(write), { ...habit, isBare: !habit.isBare, refusedCount });
  }

  async #leaveOut(write: ConditionalWrite, names: RegExp): Promise<void> {
    const untilMs = this.#dependencies.clock.nowMs() + WITHOUT_MS;
    this.#habits.set(keyOf(write), { ...USUAL, without: { names, untilMs } });
    await this.#noteRefused(write.kind).catch(() => undefined);
  }

  /** False also if the store does not tell. */
  #holds(write: ConditionalWrite, signal: AbortSignal): Promise<boolean> {
    const both = [this.#compareTarget(write, signal), this.#compareSource(write, signal)];
    return Promise.all(both).then(
      () => true,
      () => false,
    );
  }

  /** @throws ufs_not_found for a delete that has nothing left to do */
  async #compareTarget(
    { kind, path, fields }: ConditionalWrite,
    signal: AbortSignal,
    seen?: string | null,
  ): Promise<void> {
    if (!has(fields, OF_TARGET)) return;
    const given = new Map(fields);
    const found =
      seen === undefined
        ? await this.#store.stat(path, signal).catch(unlessMissing)
        : seen !== null && { version: seen };
    const tags = given.get('if-match')?.split(/\s*,\s*/);
    if (!found && kind === 'deletes')
      throw new RingloadError('ufs_not_found', `${path} does not exist`);
    const isMet = found
      ? !given.has('if-none-match') &&
        tags?.some((it) => [found.version, '*'].includes(bareEtag(it)))
      : tags === undefined;
    if (isMet !== true) throw unmet(path);
  }

  async #compareSource({ source }: ConditionalWrite, signal: AbortSignal): Promise<void> {
    const found = source && (await this.#store.stat(source.path, signal));
    if (found && found.version !== source.version) throw unmet(source.path);
  }

  /** Resolves when the writes before this one have ended. */
  #queue(path: string, ended: Promise<void>): Promise<unknown> {
    const before = this.#turns.get(path) ?? Promise.resolve();
    const own: Promise<unknown> = Promise.all([before, ended]).then(
      () => this.#turns.get(path) === own && this.#turns.delete(path),
    );
    this.#turns.set(path, own);
    return before;
  }
}

function has(fields: readonly WriteField[], names: RegExp): boolean {
  return fields.some(([name]) => names.test(name));
}

/** Requests with one key have the same conditions, on objects that were stored in the same way. */
function keyOf({ kind, fields }: ConditionalWrite): string {
  const conditions = fields.filter(([name]) => OF_TARGET.test(name) || OF_SOURCE.test(name));
  const marked = conditions.map(([name, tag]) => (/-\d+"?$/.test(tag) ? `${name} in parts` : name));
  return [kind, ...marked.sort()].join();
}

/** Whether the store says that a version does not match, or that its form is wrong. */
function refuses({ details }: RingloadError, { isBare }: Habit): boolean {
  const { status, s3Code, isCompared } = details;
  return isCompared !== true && (status === 412 || (isBare && s3Code === 'InvalidArgument'));
}

function unmet(path: string): RingloadError {
  const details = { status: 412, s3Code: 'PreconditionFailed', isCompared: true };
  return new RingloadError('ufs_changed', `${path} does not meet the condition`, { details });
}
