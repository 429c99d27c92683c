/** The header fields of a request. */

export type Field = readonly [name: string, value: string];

/** Headers by lower-case name. There are few of them: looking through all is faster than a `Map`. */
export class HeaderMap {
  /** Whether the name of any field begins with `if-`. */
  hasConditions = false;
  readonly #names: string[] = [];
  readonly #values: string[] = [];

  constructor(fields: readonly Field[]) {
    for (const [name, value] of fields) this.#add(name, value);
  }

  /** @param flat names and values in turn */
  static ofFlat(flat: readonly string[]): HeaderMap {
    const headers = new HeaderMap([]);
    for (let at = 0; at + 1 < flat.length; at += 2)
      headers.#add(flat[at] ?? '', flat[at + 1] ?? '');
    return headers;
  }

  /** The value of a header; empty if absent. Repeated headers are joined by commas (RFC 9110). */
  get(name: string): string {
    const first = this.#names.indexOf(name);
    if (first < 0) return '';
    const isOne = this.#names.indexOf(name, first + 1) < 0;
    return isOne ? (this.#values[first] ?? '') : this.all(name).join(', ');
  }

  /** The first value of a header. */
  find(name: string): string | undefined {
    const first = this.#names.indexOf(name);
    return first < 0 ? undefined : this.#values[first];
  }

  all(name: string): readonly string[] {
    return this.#values.filter((_, at) => this.#names[at] === name);
  }

  names(): Iterable<string> {
    return new Set(this.#names);
  }

  #add(name: string, value: string): void {
    const known = name.toLowerCase();
    this.hasConditions ||= known.startsWith('if-');
    this.#names.push(known);
    this.#values.push(value);
  }
}
