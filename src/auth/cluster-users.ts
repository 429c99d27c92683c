/**
 * The principals in force at a peer: those of its access file, and those of the cluster's state. As with stores,
 * the file wins where both have a name, and the cluster's tokens of that name count for nothing.
 */
import { repeat, type Clock, type Timer } from '../base/clock.ts';
import { LIMIT_NAMES, parseLimit, type PrincipalLimits } from '../base/model/principal-limits.ts';
import type {
  CredentialRecord,
  LimitTexts,
  UserRecord,
} from '../cluster/state/records/user-record.ts';
import { AccessList, type AccessEntry } from './access-list.ts';
import { unseal } from './credentials.ts';

export interface AccessSource {
  /** Undefined: there are no principals, and a token counts for nothing. */
  readonly list: AccessList | undefined;
  /** Why the newest access file is not in force. */
  readonly trouble: string | undefined;
  /** Of the access file. */
  readonly summary: string;
  onChange(listener: () => void): void;
}

const EXPIRY_CHECK_MS = 1000;

export class ClusterUsers implements AccessSource {
  readonly file: AccessSource;
  list: AccessList | undefined;
  readonly #secrets: readonly string[];
  readonly #clock: Clock;
  readonly #listeners: (() => void)[] = [];
  #users: readonly UserRecord[] | undefined;
  #timer: Timer | undefined;

  /** @param secrets of the cluster */
  constructor(file: AccessSource, secrets: readonly string[], clock: Clock) {
    [this.file, this.list, this.#secrets, this.#clock] = [file, file.list, secrets, clock];
    file.onChange(() => this.#merge());
  }

  get trouble(): string | undefined {
    return this.file.trouble;
  }

  get summary(): string {
    return this.file.summary;
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Takes each new state. A cluster that has had users goes on wanting tokens when the last one is removed. */
  follow(users: readonly UserRecord[] | undefined): void {
    if (users === this.#users) return;
    this.#users = users;
    this.#merge();
  }

  close(): void {
    this.#timer?.cancel();
  }

  #merge(): void {
    const { list: filed } = this.file;
    const wallMs = this.#clock.wallMs();
    const names = new Set(filed?.principals.map(({ name }) => name));
    const users = (this.#users ?? []).filter(({ name }) => !names.has(name));
    const entries = users.map((user) => this.#entryOf(user, wallMs));
    this.list = this.#users ? (filed ?? new AccessList([])).with(entries) : filed;
    const nextMs = users
      .flatMap(({ credentials }) => credentials)
      .reduce(
        (ms, { expiresAtMs = 0 }) => (expiresAtMs > wallMs ? Math.min(ms, expiresAtMs) : ms),
        Infinity,
      );
    this.#timer?.cancel();
    // The wall clock may jump, so no timer can be set for that moment.
    if (nextMs < Infinity)
      this.#timer = repeat(this.#clock, EXPIRY_CHECK_MS, () => {
        if (this.#clock.wallMs() >= nextMs) this.#merge();
      });
    for (const listener of this.#listeners) listener();
  }

  #entryOf({ name, rights, limits, credentials }: UserRecord, wallMs: number): AccessEntry {
    const valid = credentials.filter(({ expiresAtMs = Infinity }) => expiresAtMs > wallMs);
    const keys = valid.flatMap((each) => {
      const secret = secretKeyOf(each, this.#secrets);
      return secret === undefined ? [] : [[each.id, secret] as const];
    });
    const tokenHashes = valid.flatMap(({ hash }) => hash ?? []);
    return { name, ...rights, limits: limitsIn(limits), tokenHashes, keys: new Map(keys) };
  }
}

/** Undefined for a token, and if none of the secrets opens it. */
export function secretKeyOf(
  { id, sealed = [] }: CredentialRecord,
  secrets: readonly string[],
): string | undefined {
  return sealed
    .values()
    .flatMap((each) => secrets.values().map((secret) => unseal(id, each, secret)))
    .find(Boolean);
}

/** @throws invalid_argument */
export function limitsIn(texts: LimitTexts): PrincipalLimits {
  return Object.fromEntries(
    LIMIT_NAMES.flatMap((name) =>
      texts[name] === undefined ? [] : [[name, parseLimit(name, texts[name])]],
    ),
  );
}
