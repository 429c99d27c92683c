/** Warnings go to stderr, also with `--quiet` and `--json`. */
import { printable } from './format.ts';

export function printWarnings(
  terminal: { error(text: string): void },
  warnings: string | readonly string[] = [],
): void {
  for (const text of [warnings].flat()) terminal.error(`ringload: warning: ${printable(text)}`);
}
