/** The figures of `get -r`, and their bar on a terminal. */
import { formatCount, formatDuration, formatRate, formatSize } from '../text/format.ts';
import { RateMeter } from '../progress/reporter.ts';
import { renderBar } from '../progress/view.ts';
import type { Terminal } from '../terminal.ts';

const DRAW_MS = 200;

export class CopyProgress implements Disposable {
  isListed = false;
  /** The files that have to be fetched, as far as they are listed. */
  readonly wanted = { files: 0, bytes: 0 };
  readonly saved = { files: 0, bytes: 0 };
  arrivedBytes = 0;
  failedCount = 0;
  readonly #terminal: Terminal;
  readonly #rate = new RateMeter();
  readonly #timer: NodeJS.Timeout | undefined;
  #frame = 0;

  constructor(terminal: Terminal) {
    this.#terminal = terminal;
    if (!terminal.isInteractive) return;
    this.#timer = setInterval(() => this.#draw(), DRAW_MS);
    this.#draw();
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#terminal.draw('');
  }

  #draw(): void {
    const { wanted, arrivedBytes, isListed, failedCount } = this;
    this.#rate.add(performance.now(), arrivedBytes);
    const perSecond = this.#rate.perSecond() ?? 0;
    const leftS = Math.ceil(Math.max(0, wanted.bytes - arrivedBytes) / perSecond);
    const atLeast = isListed ? '' : '≥';
    const view = {
      state: 'COPYING',
      fraction: isListed ? Math.min(0.99, arrivedBytes / Math.max(1, wanted.bytes)) : undefined,
      bytes: `${formatSize(arrivedBytes)}/${atLeast}${formatSize(wanted.bytes)}`,
      files: `${formatCount(this.saved.files)}/${atLeast}${formatCount(wanted.files)} files`,
      rate: perSecond > 0 ? formatRate(perSecond) : '',
      eta: isListed ? `ETA ${perSecond > 0 ? formatDuration(1000 * leftS) : '-'}` : 'listing',
      peers: '',
      failed: failedCount === 0 ? '' : `${formatCount(failedCount)} failed`,
      note: '',
    };
    const { stderrColumns: columns, colorAllowed: color } = this.#terminal;
    this.#terminal.draw(renderBar(view, { columns, color, frame: this.#frame++ }));
  }
}
