/** What a load or a rule does that its author may not expect. */
import type { JSX } from 'preact';
import { Cell } from '../state/cell.ts';
import { Icon } from './icon.tsx';

/** The warnings of the last load that this page has submitted. */
export const submitted = new Cell<{ readonly jobId: string; readonly warnings: readonly string[] }>(
  {
    jobId: '',
    warnings: [],
  },
);

export function Warning({ text }: { readonly text: string | undefined }): JSX.Element | null {
  if (text === undefined) return null;
  return (
    <div class="banner warn">
      <Icon name="bad" />
      <div>{text}</div>
    </div>
  );
}
