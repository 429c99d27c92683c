/** Reads the secrets that the `credentials` of a mount name. */
import { readFileSync } from 'node:fs';
import { RingloadError } from '../../base/errors.ts';
import type { MountConfig } from '../mounts.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';

/** So long a file is not read again, because each request asks for it. */
const KEPT_MS = 1_000;
/** So long after a change, a refused request may be one that was sent with the values before. */
const IN_FLIGHT_MS = 5_000;

export class Secrets {
  readonly #mount: MountConfig;
  readonly #dependencies: Pick<UnderStoreDependencies, 'env' | 'clock'>;
  #changedAtMs = -Infinity;
  #kept: { readonly values: readonly string[]; readonly atMs: number } | undefined;

  readonly #textOf: (file: Buffer) => string;

  /** @param textOf for files that may be binary. It may throw a RingloadError */
  constructor(
    mount: MountConfig,
    dependencies: Pick<UnderStoreDependencies, 'env' | 'clock'>,
    textOf = (file: Buffer): string => file.toString(),
  ) {
    this.#textOf = textOf;
    this.#mount = mount;
    this.#dependencies = dependencies;
  }

  /**
   * In the order of the setting, without white space around them. None if the setting is absent or
   * `anonymous`. The same array as long as the values stay the same.
   * @throws ufs_credentials naming the variable or the file that is missing
   */
  values(): readonly string[] {
    const atMs = this.#dependencies.clock.nowMs();
    if (this.#kept && atMs - this.#kept.atMs < KEPT_MS) return this.#kept.values;
    const { kind, ...places } = this.#mount.credentials ?? { kind: 'anonymous' };
    // The names of the members sort in the order of the setting.
    const inOrder = Object.entries<string>(places).sort();
    const read = inOrder.map(([, place]) => this.#read(kind.startsWith('env'), place));
    const last = this.#kept?.values;
    const values = last?.every((value, at) => value === read[at]) === true ? last : read;
    if (last && values !== last) this.#changedAtMs = atMs;
    this.#kept = { values, atMs };
    return values;
  }

  /** Reads them again at once, after the store has refused them. @returns whether they are new */
  renew(): boolean {
    const last = this.#kept?.values;
    if (last) this.#kept = { values: last, atMs: -Infinity };
    try {
      this.values();
      return this.#dependencies.clock.nowMs() - this.#changedAtMs < IN_FLIGHT_MS;
    } catch {
      return false;
    }
  }

  #read(isVariable: boolean, place: string): string {
    let why = isVariable ? `the variable ${place} is not set` : `the file ${place} is empty`;
    try {
      const value = isVariable ? this.#dependencies.env[place] : this.#textOf(readFileSync(place));
      if (value?.trim()) return value.trim();
    } catch (thrown) {
      if (thrown instanceof RingloadError) why = `the file ${place} ${thrown.message}`;
      else why = `the file ${place} cannot be read`;
    }
    throw new RingloadError(
      'ufs_credentials',
      `store ${this.#mount.path} has no credentials: ${why}`,
    );
  }
}
