/** Gives each pass of a driver its change number, before the pass lists anything. */
import type { PassNumber } from '../../../../versions/loads/pass-number.ts';

export class PassNumbers {
  /** Undefined before the first listing, and in an import. */
  current: PassNumber | undefined;
  readonly #take: () => Promise<PassNumber> | undefined;
  #taking: { readonly pass: number; readonly ended: Promise<unknown> | undefined } | undefined;

  constructor(take: () => Promise<PassNumber> | undefined) {
    this.#take = take;
  }

  /** Runs `list` once the pass has its number. @throws when the number is not committed */
  async before(pass: number, list: () => Promise<void>): Promise<void> {
    if (this.#taking?.pass !== pass)
      this.#taking = { pass, ended: this.#take()?.then((number) => (this.current = number)) };
    const taking = this.#taking;
    if (taking.ended) await taking.ended;
    return list();
  }
}
