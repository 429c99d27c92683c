/**
 * Shares look-ups of a path among readers, one at a time. A reader that comes while a look-up runs
 * shares the next one. So every answer belongs to a question that was asked after its reader came,
 * and no reader gets a version that was replaced before.
 */
interface Line<T> {
  readonly running: Promise<T>;
  following: Promise<T> | undefined;
}

export class SharedStat<T> {
  readonly #lines = new Map<string, Line<T>>();

  /** The result of `stat`, which the first reader of each look-up calls. */
  run(path: string, stat: () => Promise<T>): Promise<T> {
    const line = this.#lines.get(path);
    if (!line) return this.#start(path, stat);
    const begin = (): Promise<T> => this.#start(path, stat);
    line.following ??= line.running.then(begin, begin);
    return line.following;
  }

  #start(path: string, stat: () => Promise<T>): Promise<T> {
    const running = stat();
    const line: Line<T> = { running, following: undefined };
    this.#lines.set(path, line);
    const end = (): void => {
      if (this.#lines.get(path) === line) this.#lines.delete(path);
    };
    running.then(end, end);
    return running;
  }
}
